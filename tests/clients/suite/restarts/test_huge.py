"""A record of 90 MiB, on a broker with nothing but `message.max.bytes` raised."""

from tests.clients.suite.peer import MIB
from tests.clients.python.protocol import Record
from tests.clients.suite.report import expect
from tests.clients.suite.scenarios import noise

RECORD_BYTES, LIMIT = 90 * MIB, 91 * MIB
SETTING = f"message.max.bytes={LIMIT}"
NAMES = {f"record-of-90-mib/{client}": client for client in ("java", "librdkafka", "franz-go")}


def run_all(report, clients, prefix):
    for name, client in NAMES.items():
        report.test(name, lambda: written_and_read(clients[client], prefix))
        clients[client].stop()  # it holds several copies of the record


def written_and_read(client, prefix):
    topic, value = f"{prefix}-huge-{client.name}", noise(client.name, RECORD_BYTES)
    client.helper.create(topic)
    expect(client.produce(topic, [Record(value, b"k", 0)], max_bytes=LIMIT), [0], "offsets")
    found = client.consume(topic, 0, 1, wait_ms=50_000)
    expect([len(record.value) for record in found], [RECORD_BYTES], "bytes read")
    expect(found[0].value == value, True, "they are those that were written")


def lacks_memory(report, broker):
    """Corelog's memory follows the machine's. If it warns that it has too little, all is skipped."""
    lines = broker.log.read_text(errors="replace").splitlines()
    last = next((line for line in lines if "message.max.bytes: this broker takes" in line), None)
    if last is None:
        return False
    for name in filter(report.wants, NAMES):
        report.count("skipped", f"skipped {name}: the default memory is too small here: {last}")
    return True
