"""What commands and exporters find in a broker."""

import functools

from tests.clients.suite.members import Group, places
from tests.clients.suite.producers import Producer
from tests.clients.python.protocol import Record
from tests.clients.suite.report import eventually
from tests.clients.suite.scenarios import START_MS, make

ENDS, COMMITTED = (10, 20), (4, 7)
BYTES = 2_540  # of `events`
DAY_MS = 86_400_000


@functools.cache
def prepare(cluster):
    """The topic `events`, in which the groups `classic` and `consumer`, each with a member of that
    protocol, and `idle` lag by 6 and 13; the transactions `done` and `open` in `payments`.
    Returns the members."""
    helper, members = cluster.own(cluster.helper.twin()), []
    for topic, partitions in (("events", 2), ("payments", 1), ("mark", 1)):
        make(helper, topic, partitions)
    for partition, end in enumerate(ENDS):
        for i in range(end):  # one by one, so that batches and sizes are always the same
            helper.produce("events", [
                Record(b"value-%d" % i, b"key-%d" % i, partition, [("h", b"x")], START_MS + i)])
    for name, protocol in (("classic", "classic"), ("consumer", "consumer"), ("idle", "classic")):
        group = Group(name, protocol)
        member = group.open(helper, ["events"], session_ms=120_000)
        eventually(lambda: held(member), places("events", 2), "partitions of the member", 60)
        member.commit([["events", *place, "", -1] for place in enumerate(COMMITTED)])
        if name == "idle":
            group.close(member)
        members += group.members
    payment = [Record(b"payment", partition=0, timestamp=START_MS)]
    Producer(helper, "done").write("payments", payment)
    eventually(lambda: helper.offset("payments", "stable"), 2, "the end of the transaction")
    producer = Producer(helper, "open", timeout_ms=900_000)
    producer.begin()
    producer.send("payments", payment)
    return members


def held(member):
    told = member.client.call("group_poll", ids=[member.name], ms=10)
    member.take(told[member.name])
    return member.held


def settle(cluster):
    """Keeps the members in their groups, and waits until the broker shows all changes so far:
    Kafka's learns of them after its controller has answered, but in order."""
    for member in prepare(cluster):
        held(member)
    for mark in (str(2 * DAY_MS), str(DAY_MS)):
        cluster.helper.alter("mark", retention_ms=mark)
        eventually(lambda: cluster.helper.configs("mark")["retention.ms"], mark, "the mark")
