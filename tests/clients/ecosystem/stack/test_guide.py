"""The blocks of docs/connect.md, and `corelog connect` against their worker."""

import contextlib
import itertools
import json
import os
import random
import secrets
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from installer import ROOT

from tests.clients.ecosystem.programs import PATIENCE_S, Program, http, postgres
from tests.clients.suite.report import expect
from tests.clients.suite.tools import checked
from tests.cluster.ports import free_port
from tests.cluster.security import ADMIN

from . import manual
from .connect import install
from .deployment import HOST, Deployment

pytestmark = pytest.mark.soak

BLOCKS = manual.blocks_of(ROOT / "docs/connect.md")
IDS, PAUSE_S = 40, 0.5
NUMBERS = itertools.count(IDS)
# Too long to be stored in its row, also after compression.
LONG = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 300) n)"
CHANGES = (
    "INSERT INTO orders VALUES ({id}, 'Zoë ''{n}''', {n}.25) ON CONFLICT DO NOTHING",
    f"INSERT INTO orders VALUES ({{id}}, 'long', -0.01, {LONG}) ON CONFLICT DO NOTHING",
    "UPDATE orders SET amount = amount + 1 WHERE id = {id}",
    "UPDATE orders SET note = NULL, placed = NULL WHERE id = {id}",
    "UPDATE orders SET id = {n} WHERE id = {id}",
    "DELETE FROM orders WHERE id = {id}",
    "DELETE FROM orders WHERE id = {id}; INSERT INTO orders VALUES ({id}, 'again', {n})",
)


class Guide:
    """A reader's shell, database and worker."""

    def __init__(self, running, logs, corelog, **environment):
        install("debezium", "jdbc")
        self.running, self.logs, self.directory = running, logs, logs / "shell"
        self.directory.mkdir(parents=True)
        (self.directory / "corelog").symlink_to(Path(corelog).resolve())
        self.address, self.worker = f"{HOST}:{free_port()}", None
        port, _ = running.enter_context(postgres(logs))
        self.environment = os.environ | environment | {
            "PATH": f"{self.directory}:{os.environ['PATH']}", "PGCLIENTENCODING": "UTF8",
            "PGHOST": HOST, "PGPORT": port, "PGUSER": "postgres",
            "PGPASSWORD": secrets.token_hex(), "CORELOG_CONNECT_URL": f"http://{self.address}"}

    def run(self, *command, text=""):
        return checked(command, PATIENCE_S, env=self.environment, cwd=self.directory, input=text)

    def follow(self, block):
        said = self.run("bash", "-euc", BLOCKS[block])
        assert self.environment["PGPASSWORD"] not in said, said

    def connect(self, *arguments, text=""):
        return json.loads(self.run("corelog", "connect", *arguments, "-o", "json", text=text))

    def sql(self, database, text):
        return self.run("psql", database, "-XAtc", text).splitlines()

    def start(self, block, **environment):
        self.follow("tables")
        command = ["bash", "-c", f'exec "$0"/{BLOCKS[block].strip()} --listen {self.address}', ROOT]
        self.worker = self.running.enter_context(Program(
            self.logs / "worker", command, cwd=self.directory, env=self.environment | environment))
        self.worker.until(lambda: len(self.worker.said("connect ready")), 1, "the ready line")
        self.follow("connectors")
        self.await_equal("after the snapshot")
        self.follow("changes")
        self.await_equal("after the guide's changes")
        expect(self.sql("reports", "SELECT customer, amount FROM orders"), ["ann|20.00"], "rows")

    def await_equal(self, when):
        def differences():
            expect([it for it in self.connect("list")["connectors"] if it["error"]], [], "failures")
            source, copy = (set(self.sql(name, "TABLE orders")) for name in ("shop", "reports"))
            return [row[:100] for row in sorted(source ^ copy)[:10]]

        self.worker.until(differences, [], f"the rows that differ {when}")

    def advance(self, when):
        """Waits until the copy has a row that is written now."""
        self.sql("shop", f"INSERT INTO orders SELECT min(id) - 1000, '{when}' FROM orders")
        query = f"SELECT customer FROM orders WHERE customer = '{when}'"
        self.worker.until(lambda: self.sql("reports", query), [when], "the new row")

    @contextlib.contextmanager
    def changing(self, when):
        """Rows change while the context lasts. Then the tables must become equal."""
        stopping, choices = threading.Event(), random.Random(when)

        def change():
            while True:
                self.sql("shop", ";".join(
                    one.format(id=choices.randrange(IDS), n=next(NUMBERS))
                    for one in choices.choices(CHANGES, k=40)))
                if stopping.wait(PAUSE_S):
                    return

        with ThreadPoolExecutor(1) as pool:
            changer = pool.submit(change)
            try:
                yield
            finally:
                stopping.set()
            changer.result()
        self.advance(f"the end {when}")
        self.await_equal(when)
        print(f"{len(self.sql('reports', 'TABLE orders'))} equal rows {when}")


def check_offsets(guide):
    for name, field in ("shop", "lsn"), ("reports", "kafka_offset"):
        guide.worker.until(
            lambda name=name, field=field: [
                it["offset"][field] > 0 for it in guide.connect("offsets", name)["offsets"]],
            [True], f"the offsets of {name}")
    guide.sql("reports", "DELETE FROM orders")
    guide.follow("replay")
    guide.advance("the replay")
    guide.await_equal("after the replay")
    guide.connect("stop", "shop")
    guide.worker.until(lambda: guide.connect("describe", "shop")["tasks"], [], "the tasks")
    guide.connect("reset-offsets", "shop", "--yes")
    expect(guide.connect("offsets", "shop"), {"offsets": []}, "the offsets after a reset")


def check_workers_output(guide):
    url = f"http://{guide.address}/connectors"
    guide.connect("alter", "reports", "--config", "http.headers=X-Tenant: pepper")
    config = json.loads(http(f"{url}/reports/config"))
    for path, state in ("/reports", "PAUSED"), ("?expand=info&expand=status", "STOPPED"):
        output = http(url + path)
        guide.connect("delete", "reports", "--yes")
        guide.connect("create", "reports", "--file=-", f"--config=initial_state={state}",
                      text=output)
        guide.worker.until(lambda: guide.connect("describe", "reports")["state"], state, "state")
        expect(json.loads(http(f"{url}/reports/config")), config, "the stored config")
    expect(guide.connect("describe", "reports")["config"]["http.headers"], "[hidden]", "headers")


def test_single(binary, cluster, tmp_path):
    with contextlib.ExitStack() as running:
        guide = Guide(running, tmp_path, binary, CORELOG_BOOTSTRAP=cluster.bootstrap)
        guide.start("worker")
        with guide.changing("after a TRUNCATE"):
            guide.advance("before the TRUNCATE")
            guide.sql("shop", "TRUNCATE orders; INSERT INTO orders VALUES (-5000)")
            guide.advance("after the TRUNCATE")
        check_offsets(guide)
        check_workers_output(guide)
        guide.worker.stop()


def test_secured(binary, tested, tmp_path):
    with Deployment(tmp_path, "connect", binary, not tested) as deployment:
        cluster, security = deployment.cluster, deployment.security
        deployment.enter_context(cluster)
        guide = Guide(
            deployment, tmp_path, binary, CORELOG_BOOTSTRAP=cluster.bootstrap,
            CORELOG_COMMAND_CONFIG=str(security.properties(ADMIN)), PASSWORD=security.password,
            CA_FILE=str(security.ca))
        guide.follow("user")
        guide.start("secured-worker", CORELOG_BOOTSTRAP=deployment.bootstrap)
        # Each in turn: thus the topic's leader, both coordinators and the active controller.
        for node in cluster.nodes:
            with guide.changing(f"without {node}"):
                deployment.admin.settle()
                guide.advance(f"before the kill of {node}")
                node.kill()
                guide.advance(f"after the kill of {node}")
            node.start()
        with guide.changing("after a kill of the worker"):
            guide.advance("before the kill of the worker")
            guide.worker.process.kill()
            guide.worker.process.wait()
            deployment.enter_context(guide.worker)
            guide.worker.until(lambda: first_listing(guide), ["reports", "shop"], "the connectors")
        deployment.check_nodes()


def first_listing(guide):
    """While a worker starts, `list` may fail, but must not find it empty."""
    try:
        names = [it["name"] for it in guide.connect("list")["connectors"]]
    except RuntimeError as error:
        return error
    assert names, "a starting worker has listed no connectors"
    return names
