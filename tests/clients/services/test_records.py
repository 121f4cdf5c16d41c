"""Pages, truncation, CSV and lenient decoding of `corelog consume`, and `produce --json`."""

import base64
import csv
import functools
import io
import json
import secrets
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Producer

from tests.clients.services.console_support import Console, await_commands, export_path, first
from tests.clients.suite.report import eventually, expect
from tests.cluster.ports import free_port

START = 1_700_000_000_000
LARGE = "--config=max.message.bytes=20000000"
SCHEMA = json.dumps({"type": "record", "name": "Sale", "fields": [{"name": "id", "type": "long"}]})


def encoded(data):
    return {"base64": base64.b64encode(data).decode()}


def create(node, topic, *flags, partitions=1):
    node.cli("topic", "create", topic, f"--partitions={partitions}", "--config=retention.ms=-1",
             *flags)


def produce(node, topic, records, *flags):
    node.cli("produce", topic, "--json", *flags, input="\n".join(map(json.dumps, records)))


def consume(node, topic, *flags, user="admin"):
    text = node.cli("consume", topic, "-o", "json", *flags, user=user)
    return [json.loads(line) for line in text.split("\n") if line]


def numbers(records):
    return [int(record["value"]) for record in records]


def numbered(count, partitions):
    """Record N has the value N, and is newer than record N - 1."""
    return [{"partition": n * n % partitions, "timestamp": START + n, "value": str(n)}
            for n in range(count)]


def test_newest_and_oldest_merge_partitions(site):
    node, topic = site.plain, "records-merge"
    create(node, topic, partitions=7)
    produce(node, topic, numbered(3000, 7))
    for flags, expected in [
        (["--newest=5"], range(2999, 2994, -1)),
        (["--oldest=5"], range(5)),
        (["--newest=9999"], range(2999, -1, -1)),
        (["--newest=3", "--filter=value<20"], [19, 18, 17]),
        (["--oldest=3", "--filter=value~^29..$"], [2900, 2901, 2902]),
        (["--newest=3", "--filter=key"], []),
        (["--newest=2", "--partition=0"], [2996, 2989]),
        (["--newest=2", "--partition=3"], []),
        (["--newest=2", f"--to=@{START + 100}"], [99, 98]),
        (["--oldest=2", f"--from=@{START + 100}"], [100, 101]),
        (["--newest=2", "--from=end", "--to=start"], []),
    ]:
        expect(numbers(consume(node, topic, *flags)), list(expected), f"the records of {flags}")
    expect(node.cli("consume", topic, "--newest=2"), "2999\n2998\n", "the text")
    for flags, words in [
        (["--newest=0"], "--newest"),
        (["--newest=1", "--oldest=1"], "cannot be used with"),
        (["--newest=1", "-n1"], "cannot be used with"),
        (["--cursors"], "--newest"),
        (["--max-field-bytes=1"], "-o json"),
        (["--to=9:1"], "partition 9"),
    ]:
        done = node.attempt("consume", topic, *flags)
        assert done.returncode and words in done.stderr, (flags, done.stderr)


def test_cursors_neither_repeat_nor_miss_records(site):
    node, topic = site.plain, "records-cursors"
    create(node, topic, partitions=5)
    produce(node, topic, numbered(100, 5))
    *seen, last = consume(node, topic, "--newest=30", "--cursors")
    top = last["cursors"]["newer"]
    produce(node, topic, [{"partition": 2, "value": "100"}, {"partition": 2, "value": "101"}])
    while last["cursors"]["has_older"]:
        *page, last = consume(node, topic, "--newest=30", "--cursors",
                              f"--to={last['cursors']['older']}")
        seen += page
    expect(numbers(seen), list(range(99, -1, -1)), "all pages")
    expect(numbers(consume(node, topic, "--oldest=30", f"--from={top}")), [100, 101], "the newer")


def test_newest_passes_markers_and_compaction_gaps(site):
    node = site.node("records-cleaner", {"log.cleaner.backoff.ms": 100,
                                         "log.retention.check.interval.ms": 200})
    create(node, "markers")
    producer = Producer(node.kafka_config() | {"transactional.id": "records-markers"})
    producer.init_transactions(60)
    for value in range(4):
        producer.begin_transaction()
        producer.produce("markers", str(value))
        producer.commit_transaction(60)
    del producer
    for count in (1, 3, 9):
        found = numbers(consume(node, "markers", f"--newest={count}"))
        expect(found, [3, 2, 1, 0][:count], f"{count} records between markers")

    settings = ("cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
    create(node, "gaps", *(f"--config={setting}" for setting in settings))
    produce(node, "gaps", [{"key": "first", "value": "0"}] + [{"key": "k", "value": "1"}] * 5000)

    def is_compacted():
        produce(node, "gaps", [{"key": "last", "value": "2"}])
        return len(consume(node, "gaps", "--filter=key=k")) == 1

    eventually(is_compacted, True, "the compaction", wait_s=120)
    found = consume(node, "gaps", "--newest=2", "--filter=key!=last")
    expect([record["offset"] for record in found], [5000, 0], "the offsets around the gap")


def test_large_records_are_truncated_and_copied_exactly(site):
    node, topic, copy = site.plain, "records-large", "records-large-copy"
    create(node, topic, LARGE, partitions=2)
    create(node, copy, LARGE, partitions=2)
    headers = [{"name": "h", "value": value} for value in (None, "", encoded(b"\xff"))]
    produce(node, topic, [
        {"partition": 1, "timestamp": START, "key": "", "value": None, "headers": headers * 500},
        {"partition": 0, "timestamp": START + 1, "value": "\u20ac" * 3_400_000 + "end"},
        {"partition": 1, "timestamp": START + 2, "value": encoded(b"\xff\0\r\n" * 2_500_000)},
    ])
    binary, text, tombstone = consume(node, topic, "--newest=9", "--max-field-bytes=4")
    expect(binary["value"], {"prefix": encoded(b"\xff\0\r\n"), "bytes": 10_000_000}, "binary")
    expect(text["value"], {"prefix": "\u20ac", "bytes": 10_200_003}, "text")
    expect(len(tombstone["headers"]) + tombstone["omitted_headers"], 1500, "the headers")
    found = consume(node, topic, "--max-field-bytes=4", "--filter=value~end$")
    expect(found, [text], "what a filter finds behind the prefix")
    for record in (text, tombstone):
        done = node.attempt("produce", copy, "--json", input=json.dumps(record))
        assert done.returncode == 1 and "truncated" in done.stderr, done.stderr

    whole = consume(node, topic, "--oldest=9", "--base64")
    produce(node, copy, whole)
    assert consume(node, copy, "--oldest=9", "--base64") == whole, "the copy differs"


def test_csv_has_no_formulas_and_loses_nothing(site):
    node, topic = site.plain, "records-csv"
    create(node, topic)
    values = [None, b"", b'a,"b"\r\nc', b"=cmd|' /C calc'!A0", b" +1", b"\t@x", b"'", b"\xf8\xff"]
    produce(node, topic, [{"key": "-1", "value": None if value is None else encoded(value),
                           "headers": [{"name": "=h", "value": '"'}]} for value in values])
    done = node.attempt("consume", topic, "--csv")
    rows = list(csv.DictReader(io.StringIO(done.stdout), strict=True))
    for row, value in zip(rows, values, strict=True):
        assert not any(cell.strip().startswith(tuple("=+-@")) for cell in row.values()), row
        expect(json.loads(row["headers"]), [{"name": "=h", "value": '"'}], "the headers")
        cell, encoding = row["value"], row["value_encoding"]
        cell = cell[1:] if encoding.startswith("escaped-") else cell
        restored = base64.b64decode(cell) if encoding.endswith("base64") else cell.encode()
        # The pipe is read with universal newlines.
        expected = value and value.replace(b"\r\n", b"\n")
        expect(None if encoding == "null" else restored, expected, f"the value of {row}")


def test_lenient_decoding_shows_every_record(site):
    node, topic, subject = site.secured, "records-lenient", "records-private"
    create(node, topic)
    console = Console.of(node)
    console.values("schema", "register", "--format=avro", subject, "-", input=SCHEMA)
    console.values("produce", topic, f"--value-schema={subject}", input='{"id": 7}')
    produce(node, topic, [{"value": "plain"}, {"value": encoded(b"\0\x7f\0\0\x01\xff")}])
    stored, flags = consume(node, topic), ("--decode=key,value", "--lenient", "--oldest=9")

    decoded, plain, unknown = console.values("consume", topic, *flags)
    expect((decoded["value"], decoded["value_schema"]["subject"]), ('{"id":7}', subject), "decoded")
    expect(plain, stored[1], "a record without a schema id")
    assert "not found" in unknown.pop("value_error").lower(), unknown
    expect(unknown, stored[2], "a record with an unknown id")
    strict = console.lines("consume", topic, "--decode=value", "--oldest=1")
    expect(strict[-1], {"exit": 0}, "the end of a page before the undecodable records")
    error = console.failure("consume", topic, "--decode=value", "--newest=1")
    assert "2 records could not" in error, error

    node.allow("bob", "--operation=read", f"--topic={topic}")
    denied = Console.of(node, "bob").values("consume", topic, *flags)
    absent = consume(node, topic, *flags, f"--registry=http://127.0.0.1:{free_port()}")
    for records in (denied, absent):
        errors = [record.pop("value_error", None) is not None for record in records]
        expect((records, errors), (stored, [True, False, True]), "the records as stored")


def test_a_live_view_skips_to_the_newest_and_ends_when_closed(site):
    node, topic = site.plain, "records-live"
    create(node, topic)
    console = Console.of(node)
    with console.stream("consume", topic, "--newest=3", "--follow", "--cursors") as lines:
        expect(first(lines, "value")["value"]["cursors"]["newer"], "start", "the first cursor")
        # The input of the console is sent as one batch.
        console.values("produce", topic, input="".join(f"{n}\n" for n in range(100)))
        *records, last = (first(lines, "value")["value"] for _ in range(4))
        expect((numbers(records), last["cursors"]["remaining"]), ([99, 98, 97], 97), "a round")
    await_commands(node, 0)
    with console.stream("consume", topic, "--follow", "--from=-1") as lines:
        expect(numbers([first(lines, "value")["value"]]), [99], "the last record")
    await_commands(node, 0)


def test_following_reads_new_partitions_and_notices_a_new_topic(site):
    node, topic = site.plain, "records-changing"
    create(node, topic)
    produce(node, topic, [{"value": "0"}])
    follow = functools.partial(Console.of(node).stream, "consume", topic, "--follow")

    def record(lines):
        return next(it["value"] for it in lines if "offset" in it.get("value", {}))

    with follow() as plain, follow("--newest=9", "--cursors") as paged:
        expect(numbers(map(record, (plain, paged))), [0, 0], "the first record")
        id = first(paged, "value")["value"]["cursors"]["topic_id"]
        node.cli("topic", "grow", topic, "--partitions=2")
        produce(node, topic, [{"partition": 1, "value": "1"}])
        expect(numbers(map(record, (plain, paged))), [1, 1], "the new partition's record")
        node.cli("topic", "delete", topic)
        create(node, topic)
        expect([first(it, "exit")["kind"] for it in (plain, paged)], ["no_topic"] * 2, "the ends")
    assert "created again" in Console.of(node).failure("consume", topic, f"--topic-id={id}")


def test_a_cursor_before_the_start_gets_a_warning(site):
    node, topic = site.plain, "records-trimmed"
    create(node, topic)
    produce(node, topic, numbered(4, 1))
    node.cli("topic", "delete-records", topic, "--before=3", "--partition=0")
    for flags in ([], ["--oldest=9"]):
        done = node.attempt("consume", topic, "--from=0:1", *flags)
        expect(done.stdout, "3\n", done.stderr)
        assert "offsets 1 to 2 of partition 0 have been deleted" in done.stderr, done.stderr


def test_the_console_outlives_batches_that_expand_hugely(site):
    node, topic = site.plain, "records-expanding"
    create(node, topic)
    # A broker refuses a batch that expands 10,000 times.
    noise = secrets.token_hex(20_000)
    for count in (15_000_000, 40_000_000):
        node.cli("produce", topic, "--compression=zstd", input=f'["{noise}",{"0," * count}1]')
    console = Console.of(node)
    console.values("topic", "list")
    child, flags = node.child(), ("--max-field-bytes=9", "--to=1", "--filter=value.15000001=1")

    def first_line(_):
        with console.stream("consume", topic, *flags) as lines:
            return next(line for line in lines if "value" in line or "exit" in line)

    # Each has its own reader, since any may get the first turn, and an unread one is refused.
    with ThreadPoolExecutor(3) as pool:
        for line in pool.map(first_line, range(3)):
            # On a busy machine the last one may not get its turn in time.
            assert "value" in line or "another large batch" in line["error"], line
    error = console.failure("consume", topic, "--from=1")
    assert "expands to more than" in error and "offset 2" in error, error
    node.await_log("refused a batch in the console")
    expect(node.child(), child, "the process of the services")
    expect(consume(node, topic, "--from=1", "--max-field-bytes=0")[0]["value_bytes"], 80_040_006,
           "the size at a terminal")


def test_offline_partitions_are_skipped_on_request(site):
    nodes = site.new_cluster("records-offline", is_secured=False)
    node, topic = nodes[0], "records-offline"
    create(node, topic, "--replication-factor=1", "--config=min.insync.replicas=1", partitions=3)
    produce(node, topic, [record | {"partition": n} for n, record in enumerate(numbered(3, 1))])

    def leaders():
        described = json.loads(node.cli("topic", "describe", topic, "-o", "json"))
        return [partition["leader"] for partition in described["partitions"]]

    lost = leaders().index(nodes[2].id)
    nodes[2].broker.stop()
    eventually(lambda: leaders()[lost] == nodes[2].id, False, "the lost leader", wait_s=60)
    done = node.attempt("consume", topic, "--newest=9", "--skip-offline")
    expect(done.stdout.split(), [str(n) for n in (2, 1, 0) if n != lost], done.stderr)
    assert f"1 partition without a leader: {lost}" in done.stderr, done.stderr


def test_read_committed_omits_aborted_and_open_transactions(site):
    node, topic = site.plain, "records-isolation"
    create(node, topic)
    first_writer, second_writer = writers = [
        Producer(node.kafka_config() | {"transactional.id": f"{topic}-{n}"}) for n in range(2)]

    def begin(writer, number):
        writer.begin_transaction()
        writer.produce(topic, str(number))
        expect(writer.flush(60), 0, "unsent records")

    for writer in writers:
        writer.init_transactions(60)
    begin(first_writer, 0)
    begin(second_writer, 1)
    first_writer.abort_transaction(60)
    second_writer.commit_transaction(60)
    begin(first_writer, 2)
    first_writer.commit_transaction(60)
    begin(second_writer, 3)
    produce(node, topic, [{"value": "4"}])
    eventually(lambda: numbers(consume(node, topic, "--oldest=2", "--cursors")[:-1]), [1, 2],
               "committed", wait_s=60)
    uncommitted = consume(node, topic, "--isolation-level=read_uncommitted")
    expect(numbers(uncommitted), [0, 1, 2, 3, 4], "all records")
    # Each waits for the transaction, so they run side by side.
    cases = [
        ([], "1 2", 1, True),
        (["--to=2100-01-01"], "1 2", 1, True),
        (["--to=2"], "1", 0, False),
        (["--from=7"], "", 1, True),
        (["--count=2"], "1 2", 0, False),
        (["--count=3"], "1 2", 1, True),
        (["--newest=1"], "2", 1, True),
        (["--newest=1", "--cursors"], "2", 0, True),
    ]
    with ThreadPoolExecutor(len(cases) + 1) as pool:
        export = pool.submit(node.console.get, export_path("consume", topic) + "&ticket=held")
        runs = pool.map(lambda case: node.attempt("consume", topic, *case[0]), cases)
        for done, (flags, values, code, tells) in zip(runs, cases, strict=True):
            found = done.stdout.split(), done.returncode, "open transaction" in done.stderr
            expect(found, (values.split(), code, tells), f"{flags}: {done.stderr}")
        assert export.exception(), "the export looks whole"
    assert "open transaction" in node.console.get("/api/export/held").ok()["error"]
    second_writer.abort_transaction(60)
    for flags, expected in [
        (["--follow", "--count=3"], [1, 2, 4]),
        (["--newest=2"], [4, 2]),
        (["--oldest=1"], [1]),
        (["--from=2"], [2, 4]),
        (["--to=1"], []),
    ]:
        expect(numbers(consume(node, topic, *flags)), expected, flags)
    assert "open transaction" not in node.attempt("consume", topic).stderr


def test_the_oldest_records_are_incomplete_if_an_older_one_is_hidden(site):
    node, topic = site.plain, "records-hidden"
    create(node, topic, partitions=2)
    produce(node, topic, [{"partition": 0, "timestamp": START + n, "value": str(n)}
                          for n in (0, 2, 3)])
    writer = Producer(node.kafka_config() | {"transactional.id": topic})
    writer.init_transactions(60)
    writer.begin_transaction()
    writer.produce(topic, "1", partition=1, timestamp=START + 1)
    expect(writer.flush(60), 0, "unsent records")
    cases = [("--oldest=1", "0", 0), ("--oldest=2", "0 2", 1), ("--oldest=4", "0 2 3", 1)]
    with ThreadPoolExecutor(len(cases)) as pool:
        runs = pool.map(lambda case: node.attempt("consume", topic, case[0]), cases)
        for done, (flag, values, code) in zip(runs, cases, strict=True):
            found = done.stdout.split(), done.returncode, "open transaction" in done.stderr
            expect(found, (values.split(), code, bool(code)), f"{flag}: {done.stderr}")
    writer.commit_transaction(60)
    expect(numbers(consume(node, topic, "--oldest=2")), [0, 1], "the records after the commit")
