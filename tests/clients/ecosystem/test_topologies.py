"""Kafka Streams, at least once: its own examples, and joins."""

import collections
import random
import shutil

import pytest

from tests.clients.suite.members import SESSION_MS
from tests.clients.ecosystem.programs import JAVA, JAVA_4_4, Program
from tests.clients.python.protocol import Record
from tests.clients.suite.report import expect
from tests.clients.suite.scenarios import START_MS, make

pytestmark = pytest.mark.soak

WORD_COUNT = "org.apache.kafka.streams.examples.wordcount.WordCountDemo"
LINES, COUNTS = "streams-plaintext-input", "streams-wordcount-output"
STRINGS = "org.apache.kafka.common.serialization.Serdes$StringSerde"
ORDERS, CUSTOMERS = 100, 7


def application(cluster, name, main, protocol):
    settings = cluster.properties(name, {
        "bootstrap.servers": cluster.bootstrap, "application.id": name, "group.protocol": protocol,
        "state.dir": cluster.files / name, "commit.interval.ms": 500,
        "repartition.purge.interval.ms": 500, "consumer.session.timeout.ms": 2 * SESSION_MS,
        "default.key.serde": STRINGS, "default.value.serde": STRINGS})
    java = JAVA_4_4 if protocol == "streams" else JAVA
    return Program(cluster.files / name,
                   [*java, f"-Djava.io.tmpdir={cluster.files}", main, settings])


def latest(cluster, topic, decode):
    return {record.key.decode(): decode(record.value) for record in cluster.read(topic)}


def kill_broker(cluster):
    if cluster.broker.kind == "corelog":
        cluster.broker.kill()
        cluster.broker.start()


@pytest.mark.parametrize("protocol", ["classic", "streams"])
def test_word_count_demo(cluster, protocol):
    """Its second life has lost its disk, counts on from the changelog, and loses the broker."""
    helper, written, chance = cluster.helper, collections.Counter(), random.Random(1)
    shuffled = "words-KSTREAM-AGGREGATE-STATE-STORE-0000000003-repartition"
    for topic in (LINES, COUNTS):
        make(helper, topic, 2)
    sent = []

    def count_more(words, what):
        lines = [[f"w{chance.randrange(50)}" for _ in range(5)] for _ in range(200)]
        sent.extend(lines)
        written.update(word for line in lines for word in line)
        helper.produce(LINES, [Record(" ".join(line).encode()) for line in lines])
        words.until(lambda: latest(cluster, COUNTS, int.from_bytes), written, f"counts {what}")

    def committed():
        return [sum(max(at, 0) for at in cluster.positions("words", topic, 2))
                for topic in (LINES, shuffled)]

    for life in (1, 2):
        with application(cluster, "words", WORD_COUNT, protocol) as words:
            count_more(words, f"of life {life}")
            if life == 2:
                # At least once: what is not committed may count twice.
                words.until(committed, [len(sent), written.total()], "committed lines and words")
                kill_broker(cluster)
                count_more(words, "after the broker's restart")
            words.stop()
        expect(sum(cluster.positions("words", shuffled, 2)), written.total(), "words committed")
        shutil.rmtree(cluster.files / "words")


@pytest.mark.parametrize("protocol", ["classic", "streams"])
def test_joins(cluster, protocol):
    """A stream with a stream, a table and a global table; two tables by a foreign key."""
    def write(topic, pairs, at_ms):
        cluster.helper.produce(topic, [
            Record(value.encode(), key.encode(), timestamp=START_MS + at_ms)
            for key, value in pairs])

    orders = {f"o{i}": f"c{i % CUSTOMERS}" for i in range(ORDERS)}
    timely, late = list(orders)[::2], list(orders)[1::2]
    wanted = {
        "receipts": {order: f"{orders[order]}+paid-{order}" for order in timely},
        "states": {order: f"{who}+state-{order}" for order, who in orders.items()},
        "cities": {order: f"{who}+city-{who}" for order, who in orders.items()},
        "customers": {order: f"{who}+name-{who}" for order, who in orders.items()}}
    # One partition each: librdkafka would place keys otherwise than Streams does.
    for topic in ("orders", *wanted, *(f"with-{other}" for other in wanted)):
        make(cluster.helper, topic)
    write("customers", [(who, f"name-{who}") for who in set(orders.values())], 0)
    write("cities", [(who, f"city-{who}") for who in set(orders.values())], 0)
    write("states", [(order, f"state-{order}") for order in orders], 0)
    write("orders", orders.items(), 1_000)
    write("receipts", [(order, "late") for order in late], 60_000)
    write("receipts", [(order, f"paid-{order}") for order in timely], 2_000)
    with application(cluster, "joins", "Joins", protocol) as joining:
        for other, joined in wanted.items():
            joining.until(lambda: latest(cluster, f"with-{other}", bytes.decode), joined,
                          f"orders with {other}")
        kill_broker(cluster)
        write("customers", [(who, f"renamed-{who}") for who in set(orders.values())], 70_000)
        joining.until(lambda: latest(cluster, "with-customers", bytes.decode),
                      {order: f"{who}+renamed-{who}" for order, who in orders.items()},
                      "orders with customers after the broker's restart")
