"""Failed jobs wait for their next delivery. The workers are librdkafka's share consumer."""

import collections
import contextlib
import itertools
import time

from confluent_kafka import AcknowledgeType, ShareConsumer

from tests.clients.services.nodes import PATIENT
from tests.clients.services.test_queues import WAIT_S, depth, describe, fields, fill
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import eventually, expect

BACKOFF_S = 0.2
OUTAGE_S = 3
# Longer than any test.
LONG_BACKOFF = "--backoff=1h"
# The default of share.partition.max.record.locks.
LOCKS = 2000


@contextlib.contextmanager
def stock_worker(node, name):
    own = {"group.id": name, "share.acknowledgement.mode": "explicit"}
    with contextlib.closing(ShareConsumer(node.kafka_config() | own)) as worker:
        worker.subscribe([name])
        yield worker


def poll(worker, fails=lambda job, delivery: False):
    """The jobs of one poll with their delivery counts. Those that fail are released."""
    taken = []
    for record in worker.poll(0.2):
        assert not record.error(), record.error()
        taken.append((int(record.value()), record.delivery_count()))
        verdict = AcknowledgeType.RELEASE if fails(*taken[-1]) else AcknowledgeType.ACCEPT
        worker.acknowledge(record, verdict)
    if taken:
        errors = [error for error in worker.commit_sync(WAIT_S).values() if error]
        expect(errors, [], "the errors of an acknowledgement")
    return taken


def take(node, name, count, fails=lambda job, delivery: False):
    """The deliveries of a new worker, which ends when it has so many."""
    taken = []
    with stock_worker(node, name) as worker:

        def total():
            while len(taken) < count and (some := poll(worker, fails)):
                taken.extend(some)
            return len(taken)

        eventually(total, count, "the number of deliveries")
    return sorted(taken)


def await_waiting(nodes, name, counts):
    """In each partition of `group describe`, and as a sum in the metrics of the coordinator."""

    def rows():
        return [row["waiting"] for row in describe(nodes[0], name)["partitions"]]

    def gauge():
        return sum(one.metric(f'corelog_share_waiting_records{{group="{name}') for one in nodes)

    eventually(rows, counts, "the waiting jobs")
    eventually(gauge, sum(counts), "the gauge of waiting jobs")


def test_an_outage_makes_no_dead_letters(site):
    node, name, jobs = site.plain, "backoff-outage", range(100)
    node.cli("queue", "create", name, "--partitions=1", f"--backoff={BACKOFF_S * 1000:.0f}ms")
    fill(node, name, jobs)
    times, finished = collections.defaultdict(list), []

    def fails(job, delivery):
        """Even on a slow machine, each job fails three times."""
        times[job].append(time.monotonic())
        has_recovered = delivery > 3 and times[job][-1] > times[job][0] + OUTAGE_S
        finished.extend([job] * has_recovered)
        return not has_recovered

    def count_finished():
        poll(worker, fails)
        return len(finished)

    with stock_worker(node, name) as worker:
        eventually(count_finished, len(jobs), "the number of finished jobs")
    expect(sorted(finished), list(jobs), "the finished jobs")
    for job, deliveries in times.items():
        pauses = [later - earlier for earlier, later in itertools.pairwise(deliveries)]
        # A busy machine only lengthens them. The broker's clock has whole milliseconds.
        short = [at for at, pause in enumerate(pauses) if pause < BACKOFF_S * 2**at - 0.01]
        expect(short, [], f"the short pauses of job {job} among {pauses}")
    eventually(lambda: depth(node, name), 0, "the depth")
    await_waiting([node], name, [0])
    expect(node.cli("consume", f"dlq.{name}"), "", "the dead letters")


def test_a_waiting_job_does_not_hold_up_those_behind_it(site):
    node, name, jobs = site.plain, "backoff-ahead", range(3 * LOCKS)
    node.cli("queue", "create", name, "--partitions=1", LONG_BACKOFF)
    fill(node, name, jobs)
    taken = take(node, name, len(jobs), lambda job, _: job == 0)
    expect(taken, [(job, 1) for job in jobs], "the deliveries")
    await_waiting([node], name, [1])
    [row] = describe(node, name)["partitions"]
    expect(fields(row, "start", "depth"), [0, 1], "the queue")
    lines = [line.split() for line in node.cli("group", "describe", name).splitlines()]
    head, cells = next(two for two in itertools.pairwise(lines) if two[0][:1] == ["topic"])
    expect(cells[head.index("waiting")], "1", "the column of waiting jobs")


def test_a_cluster_counts_the_waiting_jobs_of_all_partitions(site):
    # A secured node tells a scrape without a login no names of groups.
    nodes = site.new_cluster("backoff", PATIENT, is_secured=False)
    node, name, partitions = nodes[0], "backoff-spread", 6
    node.cli("queue", "create", name, f"--partitions={partitions}", LONG_BACKOFF)
    for partition in range(partitions):
        fill(node, name, [0, *[1] * partition], f"--partition={partition}")
    take(node, name, partitions + sum(range(partitions)), lambda job, _: job == 1)
    await_waiting(nodes, name, list(range(partitions)))


def test_a_job_waits_through_a_restart(site):
    node, name = site.node("backoff-restart", NO_SERVICES), "jobs"
    node.cli("queue", "create", name, "--partitions=1", LONG_BACKOFF)
    fill(node, name, [0, 1])
    expect(take(node, name, 2, lambda job, _: job == 0), [(0, 1), (1, 1)], "the first deliveries")
    node.kill()
    node.start()
    await_waiting([node], name, [1])
    fill(node, name, [2])
    expect(take(node, name, 1), [(2, 1)], "the deliveries after the restart")
    node.cli("config", "set", "group", name, "share.delivery.backoff.ms=100")
    expect(take(node, name, 1), [(0, 2)], "the deliveries after a shorter pause")
    await_waiting([node], name, [0])
