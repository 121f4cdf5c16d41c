"""MirrorMaker 2 copies a topic and a group's offsets from Apache Kafka, exactly once."""

from tests.clients.ecosystem.clusters import Cluster
from tests.clients.ecosystem.programs import MIRROR_MAKER
from tests.clients.suite.report import expect
from tests.clients.suite.scenarios import make
from tests.cluster import CACHE
from tests.cluster.admin import TRANSACTION
from tests.cluster.ports import free_port

from . import topics
from .deployment import HOST
from .flow import Flow

COPY, GROUP = "kafka.orders", "billing"


def commit(kafka, offsets):
    kafka.await_coordinator(GROUP, "orders")
    kafka.helper.call("group_alter", group=GROUP, offsets=[
        ["orders", index, offset, "", -1] for index, offset in enumerate(offsets)])


def run(deployment):
    kafka = Cluster(deployment, deployment.directory / "kafka", None)
    make(kafka.helper, "orders", len(topics.PARTITIONS))
    commit(kafka, topics.ends([]))
    settings = deployment.block(
        "mirror", kafka_bootstrap=kafka.bootstrap, url=f"http://{HOST}:{free_port()}")
    deployment.java("mirror", "-cp", f"{CACHE}/jars/*:{CACHE}/ecosystem-jars/*", MIRROR_MAKER,
                    deployment.file("mirror.properties", settings))
    read = topics.reader(deployment, COPY, lambda message: message)
    flow = Flow(deployment, topics.writer({"bootstrap.servers": kafka.bootstrap}),
                lambda: list(map(topics.value, read())))
    flow.lose_node(lambda: deployment.coordinator("kafka-mm2-MirrorSourceConnector-0", TRANSACTION))
    orders = flow.finish()
    flow.check(orders)

    copies = [[one for one in read() if one.partition() == index] for index in topics.PARTITIONS]
    for index, copy in enumerate(copies):
        expect([(one.key().decode(), topics.value(one)) for one in copy],
               [(one["customer"], one) for one in orders[index::len(copies)]], f"{COPY}-{index}")
    commit(kafka, topics.ends(orders))
    ends = [copy[-1].offset() + 1 for copy in copies]
    deployment.until(lambda: deployment.admin.committed(GROUP, COPY, topics.PARTITIONS) == ends,
                     f"the translated offsets {ends}")
