"""Flink SQL keeps running totals, and writes them with the exactly-once Kafka sink."""

import json

import sql

from tests.cluster.admin import ask
from tests.cluster.ports import free_port

from . import topics
from .deployment import HOST
from .flow import Flow, totals

# The SQL client runs the job in its own process.
LOCAL = {
    "execution.target": "local", "execution.attached": True, "table.dml-sync": True,
    "parallelism.default": 2, "rest.address": HOST, "rest.bind-address": HOST,
    "jobmanager.rpc.address": HOST, "jobmanager.bind-host": HOST,
    "taskmanager.host": HOST, "taskmanager.bind-host": HOST}


def start(deployment, name, settings):
    job = deployment.block("flink", state_dir=deployment.scratch / "checkpoints")
    deployment.file("config.yaml", json.dumps(LOCAL | settings | {"rest.port": free_port()}))
    return deployment.java(
        name, "-Dlog4j2.level=INFO", "--add-opens=java.base/java.util=ALL-UNNAMED",
        "-cp", ":".join(map(str, sql.install_flink())), "org.apache.flink.table.client.SqlClient",
        *(word for jar in sql.jars_for(job, []) for word in ("--jar", jar)),
        "--history", deployment.scratch / "history",
        "--file", deployment.file("job.sql", job),
        FLINK_CONF_DIR=deployment.directory)


def open_transaction_coordinator(deployment):
    def coordinators():
        return [node for node in deployment.cluster.brokers
                if ask(node, "ListTransactions", 0, state_filters=["Ongoing"],
                       producer_id_filters=[]).transaction_states]

    return deployment.until(coordinators, "an open transaction")[0]


def latest_checkpoint(deployment):
    complete = [path.parent for path in deployment.scratch.glob("checkpoints/*/chk-*/_metadata")]
    return max(complete, key=lambda path: int(path.name.removeprefix("chk-")))


def run(deployment):
    deployment.create("totals")
    job = start(deployment, "first", {})
    flow = Flow(deployment, topics.writer(deployment.client()), topics.reader(deployment, "totals"))
    flow.lose_node(lambda: open_transaction_coordinator(deployment))

    # A restored sink commits the checkpoint's transactions again, and aborts the later ones.
    deployment.kill(job)
    checkpoint = latest_checkpoint(deployment).as_uri()
    start(deployment, "second", {"execution.state-recovery.path": checkpoint})
    flow.advance("after the restore")

    orders = flow.finish()
    topics.await_committed(deployment, "flink", orders)
    flow.check(totals(orders))
