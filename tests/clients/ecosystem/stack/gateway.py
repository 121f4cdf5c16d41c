"""curl produces through a REST gateway of Apache Camel."""

import json
import socket

from tests.clients.ecosystem.programs import PATIENCE_S
from tests.clients.suite.tools import checked
from tests.cluster.ports import free_port

from . import packages, topics
from .deployment import HOST
from .flow import Flow

CURL = ["curl", "--silent", "--show-error", "--fail-with-body", "--fail-early", "--noproxy", "*"]


def start(deployment):
    port = free_port()
    url = f"http://{HOST}:{port}"
    deployment.file("application.properties", deployment.block("gateway"))
    deployment.file("routes.yaml", deployment.block("gateway-routes", url=url))
    jars = packages.maven("camel")
    deployment.java("camel", "-cp", f".:{jars}/*", "org.apache.camel.main.Main")
    deployment.until(lambda: socket.create_connection((HOST, port)), "the gateway").close()
    return url


def run(deployment):
    url = start(deployment)

    def write(orders):
        for order in orders:
            checked([*CURL, "--json", json.dumps(order), f"{url}/orders"], PATIENCE_S)

    flow = Flow(deployment, write, topics.reader(deployment, "orders"))
    flow.lose_node(lambda: deployment.cluster.brokers[0])
    flow.check(flow.finish())
