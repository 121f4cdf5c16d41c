"""curl produces and consumes through a REST gateway of Apache Camel."""

import json

from broker import free_port
from programs import PATIENCE_S, http
from tools import checked

from . import packages, topics
from .deployment import HOST
from .flow import Flow, check_records

CURL = ["curl", "--silent", "--show-error", "--fail-with-body", "--fail-early", "--noproxy", "*"]
REQUESTS_PER_READ = 100


def start(deployment):
    url = f"http://{HOST}:{free_port()}"
    deployment.file("application.properties", deployment.block("gateway"))
    deployment.file("routes.yaml", deployment.block("gateway-routes", url=url))
    jars = packages.maven("camel")
    deployment.java("camel", "-cp", f".:{jars}/*", "org.apache.camel.main.Main")
    deployment.until(lambda: http(f"{url}/next") == "", "the gateway")
    return url


def run(deployment):
    url, received = start(deployment), []

    def write(orders):
        for order in orders:
            checked([*CURL, "--json", json.dumps(order), f"{url}/orders"], PATIENCE_S)

    def read():
        urls = [f"{url}/next"] * REQUESTS_PER_READ
        lines = checked([*CURL, "--write-out", r"\n", *urls], PATIENCE_S).splitlines()
        received.extend(json.loads(line) for line in lines if line)
        return received

    flow = Flow(deployment, write, read)
    flow.lose_node(lambda: deployment.coordinator("gateway"))
    orders = flow.finish()
    flow.check(orders, may_repeat=True)
    stored = topics.reader(deployment, "orders")
    deployment.until(lambda: len(stored()) >= len(orders), "all records in the topic")
    check_records(stored(), orders)
