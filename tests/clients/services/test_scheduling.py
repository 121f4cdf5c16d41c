"""Scheduled delivery on one broker, which all tests share: what arrives, and what is refused."""

import contextlib
import datetime
import struct

import pytest
from confluent_kafka import Consumer, KafkaError, Producer

from tests.clients.services.nodes import Site
from tests.clients.services.scheduling_support import (
    HOUR_MS,
    TARGET,
    WAIT_S,
    Schedule,
    bounds,
    create,
    headers_of,
    let_pass,
    now_ms,
    schedule,
)
from tests.clients.services.test_queues import ask, fill, work
from tests.clients.services.test_takeover import has
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import eventually, expect

pytestmark = pytest.mark.xdist_group("services-scheduling")


@pytest.fixture(scope="module")
def node(binary, tmp_path_factory):
    with contextlib.closing(Site(binary, tmp_path_factory.mktemp("scheduling"))) as site:
        yield site.node("shared", NO_SERVICES | {"log.retention.check.interval.ms": 200})


def producer_of(node, **settings):
    named = {name.replace("_", "."): value for name, value in settings.items()}
    return Producer(node.kafka_config() | {"log_level": 0} | named)


def flush(producer):
    expect(producer.flush(WAIT_S), 0, "the unsent records")


def rfc3339(ms, hours):
    zone = datetime.timezone(datetime.timedelta(hours=hours))
    time = datetime.datetime.fromtimestamp(ms // 1000, zone).replace(microsecond=ms % 1000 * 1000)
    return time.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def test_each_form_of_a_time_holds_a_record_back(node):
    later, producer, now = schedule(node, "forms"), producer_of(node), now_ms()
    due = now + 2000
    forms = {
        "epoch": ({"deliver-at": str(due)}, now),
        "utc": ({"deliver-at": rfc3339(due, 0)}, now),
        "east": ({"deliver-at": rfc3339(due, 5.5)}, now),
        "west": ({"Deliver-At": rfc3339(due, -8)}, now),
        "delay": ({"deliver-after": "2s"}, now),
        "from the timestamp": ({"deliver-after": "1h2s"}, now - HOUR_MS),
    }
    later.add(producer, "no header", now, headers={}, timestamp=now)
    for value, (headers, timestamp) in forms.items():
        later.add(producer, value, due, headers=headers, timestamp=timestamp)
    later.add(producer, "distant", now + HOUR_MS, headers={"deliver-after": "1h"})
    flush(producer)
    later.await_values("no header", *forms)
    expect([headers_of(record) for record in later.sent()], [[]] * 7, "the headers")
    later.await_metric("sent_records_total", 7)
    later.await_metric("waiting_records", 1)


def test_a_record_keeps_its_key_value_and_other_headers(node):
    later, producer = schedule(node, "whole"), producer_of(node)
    own = [("trace", b"1"), ("null", None), ("trace", b"\xff")]
    records = [(b"\x00\xfe", b"\xff" * 70_000), (b"tombstone", None), (None, b""), (b"", b"v")]
    for key, value in records:
        headers = [own[0], ("deliver-after", b"1s"), *own[1:]]
        producer.produce(later.name, value, key, headers=headers)
    flush(producer)
    settings = {"group.id": "whole", "auto.offset.reset": "earliest"}
    with contextlib.closing(Consumer(node.kafka_config() | settings)) as consumer:
        consumer.subscribe([later.target])
        found = consumer.consume(len(records), WAIT_S)
    expect([(one.key(), one.value(), one.headers()) for one in found],
           [(key, value, own) for key, value in records], "what a consumer group gets")


def test_a_share_group_gets_what_the_command_line_schedules(node):
    later = schedule(node, "shared")
    node.cli("config", "set", "group", "shared", "share.auto.offset.reset=earliest")
    now = now_ms()
    later.due_ms = {"at": now + 1000, "after": now + 2000}
    fill(node, later.name, ["at"], "--deliver-at", rfc3339(now + 1000, 2))
    # Neither the timestamp nor the time of a copied record shortens the delay.
    copied = '{"value":"after","timestamp":5,"headers":[{"name":"deliver-after","value":"0s"}]}'
    fill(node, later.name, [copied], "--json", "--deliver-after", "2s")
    expect(work(node, "shared", "-n", "2"), ["at", "after"], "the jobs")
    later.await_values("at", "after")


def test_records_come_by_due_time_and_then_by_offset(node):
    # The pause keeps a slow test from writing a record after a later one has been sent.
    later = schedule(node, "order", "delivery.paused=true")
    delays = {"e": 2000, "c": 1000, "a": -HOUR_MS, "d": 1000, "f": 2001, "b": 0}
    later.hold(delays)
    later.alter("delivery.paused=false")
    later.await_values(*"abcdef")


@pytest.mark.parametrize("codec", ["gzip", "snappy", "lz4", "zstd"])
def test_a_compressed_batch_has_a_time_for_each_record(node, codec):
    later = schedule(node, codec)
    producer, now = producer_of(node, compression_type=codec, linger_ms=WAIT_S * 1000), now_ms()
    values = [f"{number:0>100}" for number in range(20)]
    for number, value in enumerate(values):
        later.add(producer, value, now + (HOUR_MS if number % 2 else 1000))
    flush(producer)
    later.await_values(*values[::2])


@pytest.mark.parametrize("codec", ["none", "zstd"])
def test_a_bad_time_refuses_its_batch(node, codec):
    later = schedule(node, f"bad-{codec}", "delivery.max.delay.ms=1h")
    producer, now = producer_of(node, compression_type=codec, linger_ms=WAIT_S * 1000), now_ms()
    for headers in (
        [("deliver-at", "tomorrow")],
        [("deliver-at", None)],
        [("deliver-at", struct.pack(">q", now))],
        [("deliver-at", str(now + 2 * HOUR_MS))],
        [("deliver-after", "-5s")],
        [("deliver-after", "1s"), ("deliver-after", "2s")],
    ):
        errors = []
        for own in ([], headers):
            producer.produce(later.name, "x" * 500, headers=own,
                             on_delivery=lambda error, _, errors=errors: errors.append(error))
        flush(producer)
        codes = [error and error.code() for error in errors]
        expect(KafkaError.INVALID_RECORD in codes, True, f"a refusal of {headers} in {errors}")
        expect(node.cli("consume", later.name, "-f", "%h"), "", "the stored headers")
    for headers, cause in (
        (["deliver-at=2030-01-01T00:00:00"], "has no time zone"),
        ([f"deliver-at={now // 1000}"], "may be seconds"),
        (["deliver-after=600"], "lacks a unit"),
        (["deliver-after=1s", f"deliver-at={now}"], "not both"),
        (["deliver-after=2h"], "delivery.max.delay.ms"),
    ):
        end, flags = bounds(node, later.name), [f"--header={header}" for header in headers]
        done = node.attempt("produce", later.name, f"-z{codec}", *flags, input="x\n" * 3)
        expect((done.returncode, bounds(node, later.name)), (1, end), f"the result of {headers}")
        has(done.stderr, cause, "INVALID_RECORD")
    fill(node, later.target, ["an ordinary topic checks nothing"], "-H", "deliver-at=tomorrow")


def test_only_committed_records_are_sent(node):
    later = schedule(node, "transactions")
    producer = producer_of(node, transactional_id="scheduling")
    producer.init_transactions(WAIT_S)
    for value, end in (("aborted", producer.abort_transaction), ("a", producer.commit_transaction)):
        producer.begin_transaction()
        later.add(producer, value, now_ms())
        flush(producer)
        end(WAIT_S)
    later.await_values("a")
    producer.begin_transaction()
    later.add(producer, "open", now_ms())
    flush(producer)
    later.hold({"behind": 0})
    let_pass(node)
    expect(later.values(), ["a"], "the records during the transaction")
    producer.commit_transaction(WAIT_S)
    later.await_values("a", "open", "behind")


def test_retention_spares_waiting_records_and_takes_sent_ones(node):
    brief = ("retention.ms=1", "segment.ms=1")
    later = schedule(node, "retention", *brief, "delivery.grace.ms=500")
    for value, delay in {"first": 0, "near": 2000, "distant": HOUR_MS, "behind": 2000}.items():
        later.hold({value: delay})
    create(node, "retention.plain", *brief)
    fill(node, "retention.plain", ["expires"])
    eventually(lambda: bounds(node, "retention.plain"), (1, 1), "an ordinary topic's offsets")
    later.await_values("first", "near", "behind")
    eventually(lambda: bounds(node, later.name), (2, 4), "the holding topic's offsets")
    let_pass(node, 1500)
    expect(node.cli("consume", later.name).split(), ["distant", "behind"], "the held records")
    expect(later.metric("deleted_records_total"), 0, "the lost records")


def test_a_paused_topic_takes_records_and_sends_them_later(node):
    later = schedule(node, "paused")
    later.hold({"before": 0})
    later.await_values("before")
    later.alter("delivery.paused=true")
    has(node.cli("topic", "describe", later.name), "holding topic (paused): records go to `paused`")
    let_pass(node)
    later.hold({"during": 0})
    let_pass(node)
    expect(later.values(), ["before"], "the records during the pause")
    node.cli("topic", "alter", later.name, "--unset", "delivery.paused")
    later.await_values("before", "during")


def test_records_wait_for_a_missing_target(node):
    later = Schedule(node, "missing").create()
    for value in ("before its creation", "after its deletion"):
        later.hold({value: 0})
        let_pass(node)
        has(node.attempt("topic", "describe", later.target).stderr, "there is no topic")
        create(node, later.target)
        later.await_values(value)
        node.cli("topic", "delete", later.target)


def test_keys_choose_the_partitions_of_a_grown_target(node):
    later = schedule(node, "grown")
    later.hold({"first": 0})
    later.await_values("first")
    node.cli("topic", "grow", later.target, "--partitions", "5")
    let_pass(node)
    keys = [f"key-{number}" for number in range(20)]
    later.hold(dict.fromkeys(keys, 1000), has_keys=True)
    eventually(lambda: sorted(later.values()), sorted(["first", *keys]), "the records")
    create(node, "grown.direct", partitions=5)
    fill(node, "grown.direct", [f"{key}:" for key in keys], "-K:")
    direct = node.cli("consume", "grown.direct", "-f", r"%k %p\n").splitlines()
    found = [f"{one['key']} {one['partition']}" for one in later.sent() if one["key"]]
    expect(sorted(found), sorted(direct), "the keys' partitions")


def test_records_cannot_go_round(node):
    later = schedule(node, "round")
    Schedule(node, "round.unborn").create()
    for verb, topic, target, cause in (
        ("create", "round.own", "round.own", "its own target"),
        ("alter", later.name, later.name, "its own target"),
        ("alter", later.target, later.name, "holding topic"),
        ("alter", later.target, "round.third", "is the target of a holding topic"),
        ("create", "round.unborn", "round.unborn.later", "holding topic"),
        ("create", "round.first", later.name, "the target is a holding topic"),
        ("create", "round.offsets", "__consumer_offsets", "nor be a target"),
        ("create", "round.schemas", "_schemas", "nor be a target"),
    ):
        done = node.attempt("topic", verb, topic, f"--config={TARGET}={target}")
        has(done.stderr, cause, "INVALID_CONFIG")
    expect(ask(node, "topic", "describe", later.name)["target"], later.target, "the target")


def test_a_refused_record_holds_up_no_other_and_is_tried_again(node):
    create(node, "refusing", "cleanup.policy=compact")
    later, producer, due = Schedule(node, "refusing").create(), producer_of(node), now_ms() + 1000
    for value, key in (("a", "a"), ("keyless", None), ("b", "b")):
        later.add(producer, value, due, key=key)
    flush(producer)
    later.await_values("a", "b")

    def copies():
        return node.cli("consume", later.name, "--from=3", "-f", r"%v %h\n").splitlines()

    eventually(lambda: bool(copies()), True, "a copy of the refused record")
    has(copies()[0], "keyless ", "deliver-at=", "deliver-attempts=1", "deliver-error=")
    eventually(lambda: bool(later.metric("refused_records_total")), True, "a counted refusal")
    node.cli("topic", "alter", later.target, "--config", "cleanup.policy=delete")
    later.await_values("a", "b", "keyless")


def test_deleted_records_are_counted_and_the_others_are_sent(node):
    later = schedule(node, "deleted")
    later.hold({"gone": HOUR_MS, "gone too": HOUR_MS, "stays": 2000, "distant": HOUR_MS})
    eventually(lambda: later.metric("waiting_records") in (3, 4), True, "the waiting records")
    deletion = ("topic", "delete-records", later.name, "--before=2")
    has(node.cli(*deletion, "--dry-run"), "those that still wait will never reach `deleted`")
    node.cli(*deletion)
    later.hold({"new": 2000})
    later.await_values("stays", "new")
    later.await_metric("deleted_records_total", 2)
    later.await_metric("waiting_records", 1)


def test_a_holding_topic_that_is_created_again_starts_afresh(node):
    later = schedule(node, "again")
    later.hold({"a": 0, "b": 0, "never": HOUR_MS})
    later.await_values("a", "b")
    node.cli("topic", "delete", later.name)
    # These have the offsets of sent records, and earlier times.
    later.create().hold({"c": -HOUR_MS, "d": -HOUR_MS})
    later.await_values(*"abcd")
    later.await_metric("waiting_records", 0)
