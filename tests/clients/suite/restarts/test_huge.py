"""A record of 90 MiB, on a broker with nothing but `message.max.bytes` raised."""

import pytest

from tests.cluster.logs import logged
from tests.clients.suite.peer import MIB
from tests.clients.python.protocol import Record, Unsupported
from tests.clients.suite.report import expect
from tests.clients.suite.scenarios import noise

RECORD_BYTES, LIMIT = 90 * MIB, 91 * MIB


@pytest.fixture(scope="module")
def broker(launch):
    """Corelog's memory follows the machine's. If it warns that it has too little, all is skipped."""
    with launch({"message.max.bytes": LIMIT}, is_small=False) as broker:
        for line in logged(broker.log).splitlines():
            if "message.max.bytes: this broker takes" in line:
                raise Unsupported(f"the default memory is too small here: {line}")
        yield broker


@pytest.mark.parametrize("client", ["java", "librdkafka", "franz-go"], indirect=True)
def test_record_of_90_mib(request, client, topic):
    request.addfinalizer(client.stop)  # it holds several copies of the record
    value = noise(client.name, RECORD_BYTES)
    client.helper.create(topic)
    expect(client.produce(topic, [Record(value, b"k", 0)], max_bytes=LIMIT), [0], "offsets")
    found = client.consume(topic, 0, 1, wait_ms=50_000)
    expect([len(record.value) for record in found], [RECORD_BYTES], "bytes read")
    expect(found[0].value == value, True, "they are those that were written")
