"""Different clients in one consumer group: each understands what any other, as the leader, says."""

import pytest

from tests.clients.suite.members import Group, places, span
from tests.clients.python.protocol import Record
from tests.clients.suite.scenarios import make

PARTITIONS = 12
CLASSIC, CONSUMER = "classic", "consumer"

# Who is in the group, in the order in which they come and go.
GROUPS = {
    "classic": [
        ("librdkafka", CLASSIC), ("java", CLASSIC), ("kafka-python", CLASSIC),
        ("kafkajs", CLASSIC), ("aiokafka", CLASSIC), ("franz-go", CLASSIC)],
    "consumer": [
        ("librdkafka", CONSUMER), ("java-async", CONSUMER), ("franz-go", CONSUMER)],
    # A group that is upgraded from one protocol to the other while it works.
    "upgrade": [
        ("java", CLASSIC), ("librdkafka", CONSUMER), ("aiokafka", CLASSIC),
        ("java-async", CONSUMER)],
}


@pytest.mark.parametrize("kind", GROUPS)
def test_mixed_group(clients, helper, name, kind):
    """Everybody gets a part; one after the other leaves; all records are read, each once."""
    members = [(clients[client], protocol) for client, protocol in GROUPS[kind]]
    make(helper, name, PARTITIONS)
    with Group(name, protocol=None) as group:
        for client, protocol in members:
            group.open(group.own_process(client), [name], protocol=protocol)
        group.settle(places(name, PARTITIONS))
        # Under KIP-848 each member gives up its surplus at its own heartbeat.
        share = PARTITIONS // len(members)
        group.until(lambda: all(len(member.held) == share for member in group.members),
                    lambda: f"{share} partitions for each member")
        group.settle(places(name, PARTITIONS))
        for offset in range(len(members)):
            helper.produce(name, [
                Record(b"%d" % offset, partition=partition) for partition in range(PARTITIONS)])
            group.read(span(name, PARTITIONS, offset, offset + 1))
            group.commit()
            if len(group.members) > 1:
                group.close(group.members[0])
                group.settle(places(name, PARTITIONS))
