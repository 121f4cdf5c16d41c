"""What one client writes, every other reads byte for byte."""

import contextlib
import hashlib
import itertools
import pathlib
import subprocess

import pytest

from tests.clients.suite.clients import TESTED
from tests.clients.python.protocol import Record, Unsupported
from tests.clients.suite.report import expect
from tests.clients.suite.scenarios import CODECS, make, noise
from tests.clients.suite.tools import CONSOLE_CONSUMER, CONSOLE_PRODUCER, checked

RECORDS = 60
BULK_S = 900
LINE_CHARACTERS = 100_000


def certified(writer):
    """Records whose value opens with the SHA-256 of the rest."""
    def payload(index):
        size = index * index * 3
        words = b"%s was here\n" % writer.encode()
        return noise(index, size) if index % 2 else words * (size // len(words))

    return [
        Record(hashlib.sha256(payload(i)).hexdigest().encode() + payload(i),
               b"%s:%d" % (writer.encode(), i), 0) for i in range(RECORDS)]


@pytest.fixture(scope="module")
def writers(clients):
    """For each codec the clients that have appended to its partition, in their order."""
    return {}


def append(client, codec, writers, prefix):
    """One shared partition per codec, to which each client appends once."""
    topic = f"{prefix}-matrix-{codec}"
    if codec not in writers:
        make(client.helper, topic)
        writers[codec] = []
    if client.name not in writers[codec]:
        client.produce(topic, certified(client.name), codec=codec)
        writers[codec].append(client.name)


@pytest.mark.parametrize("codec", CODECS)
@pytest.mark.parametrize("client", TESTED, indirect=True)
def test_matrix_writes(client, codec, writers, prefix):
    append(client, codec, writers, prefix)


@pytest.mark.parametrize("codec", CODECS)
@pytest.mark.parametrize("client", TESTED, indirect=True)
def test_matrix_reads(client, codec, writers, prefix, clients):
    for writer in TESTED:
        with contextlib.suppress(Unsupported):
            append(clients[writer], codec, writers, prefix)
    written = writers[codec]
    assert written, "no client wrote"
    check(client.consume(f"{prefix}-matrix-{codec}", 0, RECORDS * len(written)), written)


def check(found, written):
    expect(len(found), RECORDS * len(written), f"records of {', '.join(written)}")
    keys = [record.key.decode() for record in found]
    wanted = [f"{writer}:{index}" for writer in written for index in range(RECORDS)]
    expect(keys, wanted, "keys in the order of the writers")
    for record in found:
        expect(hashlib.sha256(record.value[64:]).hexdigest().encode(), record.value[:64],
               f"checksum of {record.key.decode()}")


def kcat_writes(tools, topic, path):
    checked(tools.kcat("-P", "-t", topic, "-p", "0", "-z", "zstd", "-l", str(path)), BULK_S)


def console_producer_writes(tools, topic, path):
    with open(path, "rb") as lines:
        checked(tools.command(
            CONSOLE_PRODUCER, "--topic", topic, "--compression-codec", "lz4",
            "--request-timeout-ms", "30000"), BULK_S, stdin=lines)


@pytest.mark.parametrize("write", [kcat_writes, console_producer_writes])
def test_corpus(tools, helper, topic, write, path):
    """A real text, a line a record, from a file through console tools back to the same bytes."""
    make(helper, topic)
    write(tools, topic, path)
    with open(path, "rb") as text:
        wanted = hashlib.file_digest(text, "sha256").hexdigest()
        text.seek(0)
        count = str(sum(1 for _ in text))
    for reader in (
            tools.command(CONSOLE_CONSUMER, "--topic", topic, "--partition", "0", "--offset",
                          "earliest", "--max-messages", count, "--timeout-ms", "30000"),
            tools.kcat("-C", "-q", "-t", topic, "-p", "0", "-o", "0", "-c", count)):
        with subprocess.Popen(["timeout", str(BULK_S), *reader], stdout=subprocess.PIPE,
                              stderr=tools.log) as process:
            found = hashlib.file_digest(process.stdout, "sha256").hexdigest()
        expect(found, wanted, f"SHA-256 of what {reader[0]} printed")
        expect(process.returncode, 0, f"exit status of {reader[0]}")


@pytest.fixture(scope="module", params=[3, pytest.param(300, marks=pytest.mark.soak)])
def path(request, tmp_path_factory):
    """The source of the Go toolchain, again and again up to so many megabytes."""
    path, left = tmp_path_factory.mktemp("corpus") / "text", request.param * 1_000_000
    with open(path, "wb") as out:
        for line in source_lines():
            if left <= 0:
                break
            left -= out.write(line)
    return path


def source_lines():
    """Lines that console tools take as they are: no empty, no huge one, nothing but UTF-8."""
    root = subprocess.run(["go", "env", "GOROOT"], check=True, capture_output=True, text=True)
    source = sorted(pathlib.Path(root.stdout.strip(), "src").rglob("*.go"))
    for path in itertools.cycle(filter(pathlib.Path.is_file, source)):
        lines = path.open(encoding="utf-8", newline="")
        with lines, contextlib.suppress(UnicodeDecodeError):
            for line in lines:
                if line.endswith("\n") and "\r" not in line and 1 < len(line) < LINE_CHARACTERS:
                    yield line.encode()
