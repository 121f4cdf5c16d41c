"""Kafka Connect: from a file to a file in both modes, and from PostgreSQL through Debezium."""

import json

import pytest

from tests.cluster.ports import free_port
from tests.clients.suite.connect import STRINGS
from tests.clients.ecosystem.programs import JAVA, Program, http, postgres
from tests.clients.suite.report import expect

pytestmark = pytest.mark.soak

INTERNAL = ("config", "offset", "status")
LINES = 500


class Worker(Program):
    def __init__(self, cluster, name, mode):
        self.url = f"http://127.0.0.1:{free_port()}"
        settings = {
            "bootstrap.servers": cluster.bootstrap, "group.id": name, "listeners": self.url,
            "key.converter": STRINGS, "value.converter": STRINGS,
            "plugin.discovery": "service_load", "offset.flush.interval.ms": 1_000}
        if mode == "standalone":
            settings["offset.storage.file.filename"] = cluster.files / f"{name}.offsets"
        for kind in INTERNAL:
            settings[f"{kind}.storage.topic"] = f"{name}-{kind}"
            settings[f"{kind}.storage.replication.factor"] = 1
        main = f"org.apache.kafka.connect.cli.Connect{mode.title()}"
        super().__init__(cluster.files / name, [*JAVA, main, cluster.properties(name, settings)])

    def ask(self, path, *request):
        return json.loads(http(f"{self.url}/connectors/{path}", *request))

    def add(self, name, config):
        self.until(lambda: self.ask(f"{name}/config", "PUT", config)["name"], name, "connector")
        self.until(lambda: [task["state"] for task in self.ask(f"{name}/status")["tasks"]],
                   ["RUNNING"], f"tasks of {name}")


@pytest.mark.parametrize("mode", ["standalone", "distributed"])
def test_files(cluster, mode):
    """A second life goes on where the first ended; in distributed mode by its topics alone."""
    source, sink = cluster.files / f"{mode}.in", cluster.files / f"{mode}.out"
    worker = Worker(cluster, mode, mode)
    for life in (1, 2):
        with source.open("a") as file:
            file.writelines(f"line {line} of life {life}\n" for line in range(LINES))
        with worker:
            if life == 1 or mode == "standalone":
                worker.add(f"{mode}-in", {
                    "connector.class": "FileStreamSource", "file": str(source), "topic": mode})
                worker.add(f"{mode}-out", {
                    "connector.class": "FileStreamSink", "file": str(sink), "topics": mode})
            worker.until(sink.read_text, source.read_text(), f"the copy in life {life}")
            for end, offset in (("in", {"position": source.stat().st_size}),
                                ("out", {"kafka_offset": life * LINES})):
                worker.until(
                    lambda: [it["offset"] for it in worker.ask(f"{mode}-{end}/offsets")["offsets"]],
                    [offset], "offsets")
            worker.stop()
    for kind in INTERNAL if mode == "distributed" else ():
        expect(cluster.helper.configs(f"{mode}-{kind}")["cleanup.policy"], "compact", kind)


def test_debezium(cluster):
    """A snapshot, then an insert, an update, and a delete with its tombstone."""
    def changes():
        values = [json.loads(it.value or "null") for it in cluster.read("shop.public.items")]
        return [value and (value["op"], value["after"]) for value in values]

    with (postgres(cluster.files) as (port, sql),
          Worker(cluster, "debezium", "distributed") as worker):
        sql("create table items (id int primary key, n int); insert into items values (1, 10)")
        worker.add("shop", {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": "127.0.0.1", "database.port": port, "database.user": "postgres",
            "database.dbname": "postgres", "plugin.name": "pgoutput", "topic.prefix": "shop",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter.schemas.enable": False, "topic.creation.default.partitions": 1,
            "topic.creation.default.replication.factor": -1})
        wanted = [("r", {"id": 1, "n": 10})]
        worker.until(changes, wanted, "the snapshot")
        sql("insert into items values (2, 20); update items set n = 11 where id = 1;"
            "delete from items where id = 2")
        wanted += [("c", {"id": 2, "n": 20}), ("u", {"id": 1, "n": 11}), ("d", None), None]
        worker.until(changes, wanted, "the changes")
