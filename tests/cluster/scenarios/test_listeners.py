"""Brokers with one listener for clients and one for each other, as in docs/cluster.md."""


from confluent_kafka import Producer

from ..admin import PATIENCE_S, ask, require, until
from ..client import SPREAD_REPLICAS, client_settings
from ..launch import ARRANGEMENTS
from ..nodes import CorelogBroker, Node, scrape
from ..plans import staged
from ..stage import Stage
from ..workload import Workload, compare
from .shared import leader_hints

CONNECTIONS = "kafka_server_socket_server_metrics_connection_count"

SEPARATE = staged("listeners", *ARRANGEMENTS, is_loaded=False, is_isolated=False,
                  has_broker_listener=True)


def connections(node: Node, listener: str) -> float:
    prefix = f"{CONNECTIONS}{{listener={listener},"
    return sum(count for name, count in scrape(node).items() if name.startswith(prefix))


def commit_one_record_each(stage: Stage, topic: str) -> None:
    """The producer disconnects on return."""
    producer = Producer(client_settings(stage.cluster, topic) | {"transactional.id": topic})
    producer.init_transactions(PATIENCE_S)
    producer.begin_transaction()
    for index in range(len(SPREAD_REPLICAS)):
        producer.produce(topic, b"", b"0", index)
    producer.commit_transaction(PATIENCE_S)


@SEPARATE
def test_separation(stage: Stage) -> None:
    """Clients learn only their listener, and records and markers travel over the other."""
    topic, brokers = "spread", stage.cluster.brokers
    stage.admin.create(topic, SPREAD_REPLICAS, min_insync_replicas=3)
    commit_one_record_each(stage, topic)

    def attempt() -> None:
        for partition in stage.admin.await_partitions(topic, lambda one: len(one.isr) == 3):
            records = compare(stage.admin, partition).committed()
            require(records == [(0, 0)], f"{partition} has the committed records {records}")
        for node in brokers:
            listed = {one.port for one in ask(node, "Metadata", 9, topics=[]).brokers}
            require(listed == {one.port for one in brokers}, f"{node} lists the ports {listed}")
            if isinstance(node, CorelogBroker):
                clients, peers = connections(node, "CLIENTS"), connections(node, "BROKERS")
                require(clients == 0 and peers >= len(brokers) - 1,
                        f"{node} has {clients} connections of clients and {peers} of brokers")

    until(attempt)
    leader_hints(stage)


@SEPARATE
def test_workload(stage: Stage) -> None:
    """Groups, and transactions in both protocols."""
    load = Workload(stage.admin)
    try:
        load.start()
        load.finish()
    finally:
        load.close()
