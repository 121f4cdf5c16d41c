"""The scheduler's process: when it runs, what it survives, and what it reports."""

import json
import os
import signal

import pytest
from confluent_kafka import Producer

from tests.clients.services.scheduling_support import (
    HOUR_MS,
    TARGET,
    WAIT_S,
    Schedule,
    create,
    now_ms,
    schedule,
    scheduler_of,
)
from tests.clients.services.test_queues import fill
from tests.clients.services.test_takeover import has
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import eventually, expect


@pytest.fixture
def node(site):
    return site.node("scheduling", NO_SERVICES)


def restart(node):
    node.broker.restart()


def crash(node):
    node.kill()
    node.start()


def kill_scheduler(node):
    os.kill(scheduler_of(node), signal.SIGKILL)


def test_the_process_runs_only_for_a_holding_topic(node):
    create(node, "plain")
    fill(node, "plain", ["x"], "-H", "deliver-after=1s")
    expect(node.child(), None, "a child without a holding topic")
    later = schedule(node, "jobs")
    eventually(lambda: scheduler_of(node) is not None, True, "a scheduler")
    node.cli("topic", "delete", later.name)
    eventually(node.child, None, "a child after the deletion")


@pytest.mark.parametrize("interrupt", [restart, crash, kill_scheduler])
def test_each_record_arrives_once_despite(node, interrupt):
    later = schedule(node, "jobs")
    # Some are sent before the interruption, some around it, and some after it.
    delays = {str(number): number * 30 for number in range(100)}
    later.hold({"distant": HOUR_MS} | delays)
    eventually(lambda: bool(later.values()), True, "a first record")
    interrupt(node)
    later.hold({"last": 3000})
    later.await_values(*delays, "last")
    later.await_metric("waiting_records", 1)


def test_more_records_than_memory_holds_arrive_in_order(site):
    # The scheduler must also do with transactions that are shorter than it asks for.
    node = site.node("crowded", NO_SERVICES | {"transaction.max.timeout.ms": 20_000})
    later = Schedule(node, "jobs")
    create(node, later.target)
    # Each partition gets 1 MiB, which is too little for the small records or the large ones.
    create(node, later.name, f"{TARGET}=jobs", "delivery.paused=true", partitions=64)
    producer, start = Producer(node.kafka_config()), now_ms()
    for number in range(8000):
        value = str(number) + "x" * (300_000 if number % 2000 == 0 else 200)
        later.add(producer, value, start - number * 7919 % 8000, partition=0)
    expect(producer.flush(WAIT_S), 0, "the unsent records")
    later.await_metric("waiting_records", 8000)
    later.alter("delivery.paused=false")
    later.await_values(*sorted(later.due_ms, key=later.due_ms.get))


def test_status_and_metrics_name_overdue_records(node):
    def status():
        done = node.attempt("cluster", "status", "-o", "json")
        found = [one for one in json.loads(done.stdout)["findings"] if one["kind"] == "scheduler"]
        return done.returncode, json.dumps(found)

    later = Schedule(node, "mistyped").create()
    later.hold({"due": -HOUR_MS, "distant": HOUR_MS})
    eventually(lambda: status()[0], 10, "the exit code without a target")
    has(status()[1], later.name, "corelog topic create")
    later.await_metric("waiting_records", 2)
    eventually(lambda: later.metric("overdue_seconds") > 0, True, "an overdue record")
    create(node, later.target)
    later.await_values("due")
    eventually(status, (0, "[]"), "the status with a target")
    for name, value in (("waiting_records", 1), ("sent_records_total", 1), ("overdue_seconds", 0)):
        later.await_metric(name, value)
