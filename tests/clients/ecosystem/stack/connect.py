"""Kafka Connect with two workers: sources from PostgreSQL, and sinks into three stores."""

import json
import os

from installer import ROOT

from tests.clients.ecosystem.programs import http
from tests.clients.python.protocol import Unsupported
from tests.clients.suite.report import expect
from tests.clients.suite.tools import checked
from tests.cluster.admin import TRANSACTION
from tests.cluster.ports import free_port

from . import manual, topics
from .deployment import HOST
from .flow import STEP, Flow, order
from .stores import MongoDb, OpenSearch, Postgres, SeaweedFs

SCRIPT, INSTALL_S = ROOT / "scripts/connect", 1800


def install(*plugins):
    """Beforehand, so that a download does not count against the wait for a worker."""
    checked([SCRIPT, "--install", *plugins], INSTALL_S)


def start_worker(deployment, name, *plugins):
    url = f"http://{HOST}:{free_port()}"
    settings = deployment.file(f"{name}.properties", deployment.block("connect", url=url))
    login = deployment.file(f"{name}-login.properties", deployment.block("login"))
    deployment.run(name, [SCRIPT, *plugins, "--command-config", login, "--config", settings],
                   KAFKA_HEAP_OPTS="-Xmx768m", CORELOG_BOOTSTRAP="")
    return url


class Connector:
    """The manual's connector `name`, on workers of `scripts/connect PLUGIN`."""

    def __init__(self, deployment, name, plugin, **values):
        self.deployment, self.name = deployment, name
        install(plugin)
        urls = [start_worker(deployment, f"worker-{number}", plugin) for number in (1, 2)]
        deployment.until(lambda: all(http(f"{url}/health") for url in urls), "the workers")
        self.url = f"{urls[0]}/connectors/{name}"
        config = manual.settings(deployment.block(name, **values))
        self.tasks = int(config.get("tasks.max", 1))
        deployment.until(lambda: http(f"{self.url}/config", "PUT", config), "the connector")
        self.await_running()

    def is_running(self):
        status = json.loads(http(f"{self.url}/status"))
        parts = [status["connector"], *status["tasks"]]
        for part in parts:
            assert part["state"] != "FAILED", part.get("trace")
        return [part["state"] for part in parts] == ["RUNNING"] * (1 + self.tasks)

    def await_running(self):
        self.deployment.until(self.is_running, f"the tasks of {self.name}")

    def check_source(self, flow, may_repeat=False):
        flow.lose_node(lambda: self.deployment.coordinator(f"connect-{self.name}-0", TRANSACTION))
        flow.check(flow.finish(), may_repeat)
        self.await_running()

    def check_sink(self, read, may_repeat=False):
        group = f"connect-{self.name}"
        flow = Flow(self.deployment, topics.writer(self.deployment.client()), read)
        flow.lose_node(lambda: self.deployment.coordinator(group))
        orders = flow.finish()
        topics.await_committed(self.deployment, group, orders)
        flow.check(orders, may_repeat)
        self.await_running()


def other_users(deployment):
    """They must not read the connectors' passwords. Two workers must still reach each other."""
    if os.getuid():
        raise Unsupported("needs root, to act as another user")
    install()
    urls = [start_worker(deployment, f"worker-{number}") for number in (1, 2)]
    deployment.until(lambda: all(http(f"{url}/health") for url in urls), "the workers")
    for url in urls:
        for user, method, path, code in (("root", "GET", "connectors", "200"),
                                         ("root", "DELETE", "connectors/none", "404"),
                                         ("nobody", "GET", "connectors?expand=info", "403")):
            said = checked(["setpriv", f"--reuid={user}", "curl", "--disable", "--silent",
                            "--noproxy", "*", "--request", method, "--write-out", "%{http_code}",
                            f"{url}/{path}"])
            expect(said[-3:], code, f"the response to {user}, {said}")


def debezium(deployment):
    database, snapshot = Postgres(deployment), [order(number) for number in range(STEP)]
    database.insert(snapshot)
    connector = Connector(
        deployment, "debezium", "debezium", database_host=HOST, database_port=database.port)

    def row(message):
        change = topics.value(message)
        expect(change["op"], "r" if change["after"]["id"] < len(snapshot) else "c", "operation")
        return change["after"]

    read = topics.reader(deployment, "shop.public.orders", row)
    connector.check_source(Flow(deployment, database.insert, read, snapshot))


def jdbc_source(deployment):
    database, first = Postgres(deployment), [order(0)]
    database.sql("alter table orders add sent boolean default false")
    database.insert(first)
    connector = Connector(deployment, "jdbc-source", "jdbc-source", jdbc_url=database.url)
    read = topics.reader(deployment, "shop.orders")
    connector.check_source(Flow(deployment, database.insert, read, first), may_repeat=True)


def mongodb_sink(deployment):
    database = MongoDb(deployment)
    connector = Connector(deployment, "mongodb-sink", "mongodb", mongodb_url=database.url)
    connector.check_sink(database.rows)


def s3_sink(deployment):
    catalog, store = Postgres(deployment), SeaweedFs(deployment)
    deployment.create("connect-iceberg")
    connector = Connector(deployment, "s3-sink", "s3", jdbc_url=catalog.url,
                          s3_url=store.url, s3_key=store.key, s3_secret=store.secret)
    connector.check_sink(lambda: [
        row for table in catalog.rows("iceberg_tables")
        for row in store.iceberg_rows(table["metadata_location"])])


def opensearch_sink(deployment):
    store = OpenSearch(deployment)
    connector = Connector(deployment, "opensearch-sink", "opensearch", opensearch_url=store.url)
    connector.check_sink(store.rows, may_repeat=True)
