"""A real Prometheus with Corelog's alert rules, and the checks of the dashboard."""

import contextlib
import functools
import json
import re
import shutil
import subprocess
import time
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

from tests.cluster import CACHE, install
from tests.cluster.ports import free_port
from tests.cluster.processes import spawn

ATTEMPTS = 120
# The first words of the dashboard's rows that have data only if their feature is used.
FEATURES = ("Mirrors", "Remote", "Scheduled")


@functools.cache
def program(name):
    install("prometheus")
    return shutil.which(name) or CACHE / "prometheus/usr/bin" / name


def run(*command, given=""):
    return subprocess.check_output(command, input=given, text=True)


def get(url):
    with build_opener(ProxyHandler({})).open(f"http://{url}", timeout=30) as response:
        return response.read().decode()


def expect(what, holds, meanwhile=lambda: None):
    for _ in range(ATTEMPTS):
        with contextlib.suppress(OSError):
            if holds():
                return
        meanwhile()
        time.sleep(0.5)
    raise AssertionError(f"waited in vain for: {what}")


def write_rules(binary, folder, is_hasty=False):
    """Hasty alerts fire after a second."""
    rules = run(binary, "generate", "alerts")
    (folder / "alerts.yml").write_text(
        re.sub(r"for: \d+m", "for: 1s", rules) if is_hasty else rules)
    run(program("promtool"), "check", "rules", folder / "alerts.yml")


class Prometheus:
    """Scrapes `nodes`. The checks are about the first of them, and write to `broker`."""

    def __init__(self, folder, broker, nodes, is_hasty=False):
        self.binary, self.broker, self.http = broker.binary, broker, nodes[0].http_address
        self.folder, self.address = folder, f"127.0.0.1:{free_port()}"
        write_rules(self.binary, folder, is_hasty)
        targets = [node.http_address for node in nodes]
        (folder / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yml"],
            "scrape_configs": [{"job_name": "corelog", "static_configs": [{"targets": targets}]}],
        }))

    def __enter__(self):
        self.process = spawn([
            program("prometheus"), f"--config.file={self.folder}/prometheus.yml",
            f"--storage.tsdb.path={self.folder}/tsdb", f"--web.listen-address={self.address}",
            "--log.level=error"])
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def client(self, words, given=""):
        return run(self.binary, *words.split(), "--bootstrap", self.broker.address, given=given)

    def traffic(self):
        self.client("produce events", given="one\ntwo\n")
        self.client("consume events")

    def has_data(self, query):
        query = query.replace("$instance", self.http).replace("$__rate_interval", "1m")
        answer = json.loads(get(f"{self.address}/api/v1/query?{urlencode({'query': query})}"))
        return any(series["value"][1] != "NaN" for series in answer["data"]["result"])

    def await_data(self, query, meanwhile=lambda: None):
        expect(query, lambda: self.has_data(query), meanwhile)

    def await_no_data(self, query):
        expect(f"no {query}", lambda: not self.has_data(query))

    def rules_are_evaluated(self):
        groups = json.loads(get(f"{self.address}/api/v1/rules"))["data"]["groups"]
        return groups and all(rule["health"] == "ok" for rule in groups[0]["rules"])

    def check_panels(self, of_controllers, meanwhile=lambda: None, feature=None):
        is_wanted = False
        for panel in json.loads(run(self.binary, "generate", "dashboard"))["panels"]:
            if panel["type"] == "row":
                is_wanted = panel["title"].endswith("(controllers)") == of_controllers
                word = panel["title"].split()[0]
                is_wanted &= word == feature if feature else word not in FEATURES
            for target in panel.get("targets", []) if is_wanted else []:
                self.await_data(target["expr"], meanwhile)

    def check_running_broker(self, topic_flags=""):
        expect("the broker is ready", lambda: get(f"{self.http}/readyz"))
        self.client(f"topic create events --partitions 4 {topic_flags}")
        for number in range(3):  # one for each broker of a cluster to coordinate
            self.client(f"group reset readers-{number} --topic events --to earliest")
        self.check_panels(of_controllers=False, meanwhile=self.traffic)
        expect("all rules are evaluated", self.rules_are_evaluated)
        self.await_no_data('ALERTS{severity="critical"}')
        self.check_names()

    def check_names(self):
        # Kafka's names are what they are, conventions or not.
        lines = get(f"{self.http}/metrics").splitlines(True)
        run(program("promtool"), "check", "metrics",
            given="".join(line for line in lines if "kafka_" not in line))
