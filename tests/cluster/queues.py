"""A share group at work on a ledger, and the check of what its workers were told."""

import base64
import collections
import itertools
import threading
import time
from collections.abc import Sequence
from typing import Any, Protocol

from . import checks, replicas
from .admin import PATIENCE_S, Admin, ask, partitions, require, until
from .checks import Backoff, Delivery, Numbered, Release
from .client import LEDGER_REPLICAS, REJOIN_S, SPREAD_REPLICAS, Client, adapter
from .nodes import Node
from .workload import Ledger

GROUP_RESOURCE, SHARE_KEY = 32, 2
# The limit is above what the faults of one test can use up.
GROUP_CONFIGS = {"share.auto.offset.reset": "earliest", "share.delivery.count.limit": "10",
                 "share.record.lock.duration.ms": "15000"}
RELEASE_EVERY, REJECT_EVERY, REJECTED = 7, 50, 10
# With a back-off, such a record is released so often.
RELEASES = 3
POLL_MS = 200
# A client may return a record two polls after the one that has fetched it.
BUFFERED_POLLS = 2


class Source(Protocol):
    """A client that knows which records a queue has."""

    acknowledged: list[list[Numbered]]
    over: threading.Event

    def start(self) -> None: ...
    def is_alive(self) -> bool: ...
    def check_health(self) -> None: ...
    def await_progress(self) -> None: ...
    def finish(self) -> None: ...


def judge(number: int, count: int, releases: int) -> str:
    if number % RELEASE_EVERY == 3 and count <= releases:
        return "release"
    return "reject" if number % REJECT_EVERY == REJECTED else "accept"


class Worker(Client):
    """A share consumer in a process of its own, which starts again when it is killed."""

    pause_s = 0.02
    recovery_s = REJOIN_S

    def __init__(self, queue: "Queue", name: str, kind: str) -> None:
        cluster = queue.admin.cluster
        super().__init__(cluster, name)
        self.queue, self.is_open, self.is_paused, self.is_doomed = queue, False, False, False
        self.polls: collections.deque[float] = collections.deque(maxlen=BUFFERED_POLLS + 1)
        self.settings |= queue.settings
        self.adapter = adapter(cluster, name, kind, self.settings["bootstrap.servers"])

    def step(self) -> None:
        if self.is_paused:
            self.recover()
            return
        if not self.is_open:
            settings = {key: value for key, value in self.settings.items() if key != "logger"}
            self.adapter.call("share_open", id=self.name, group=self.queue.name, explicit=True,
                              topics=[self.queue.name], exactly=0, settings=settings)
            self.is_open = True
        self.polls.append(time.monotonic())
        polled = self.adapter.call("share_poll", id=self.name, ms=POLL_MS)
        if not polled:
            return
        got, releases = time.monotonic(), RELEASES if self.queue.backoff else 1
        held = [Delivery(self.name, index, offset, int(key), self.polls[0], got, count)
                for index, offset, count, key in polled]
        types = [judge(one.number, one.attempt, releases) for one in held]
        if self.queue.may_deliver_stale:
            self.queue.stale.update(held)
        self.queue.deliveries += held
        if self.is_doomed:
            self.recover()
            self.is_doomed = False
            return
        finishing = [one for one, it in zip(held, types, strict=True) if it != "release"]
        self.queue.finished.update((one.partition, one.number) for one in finishing)
        confirmed = self.adapter.call("share_acknowledge", id=self.name, types=types)
        release = Release(got, time.monotonic())
        self.queue.releases.update(
            (one, release) for one, it in zip(held, types, strict=True)
            if it == "release" and one.partition in confirmed)
        for one in finishing:
            if one.partition in confirmed:
                self.queue.confirmed.setdefault((one.partition, one.offset), time.monotonic())
        self.queue.rejected.update(
            (one.partition, one.number) for one, it in zip(held, types, strict=True)
            if it == "reject" and one.partition in confirmed)
        self.progress += bool(confirmed)

    def successes(self) -> int | None:
        """Those of all workers, since one worker may get all records."""
        has_work = self.queue.writer.is_alive() and not self.is_paused
        return len(self.queue.confirmed) if has_work else None

    def recover(self) -> None:
        """SIGKILL."""
        self.adapter.stop()
        self.is_open = False

    def close(self) -> None:
        self.adapter.stop()

    def kill(self) -> None:
        """Kills the process when it next holds records."""
        self.is_doomed = True
        self.await_count(lambda: int(not self.is_doomed), 1)


class Queue:
    """A topic and a share group of one name, a writer, and a worker of each of `kinds`.

    `settings` go to the librdkafka workers. `writer` replaces the ledger that writes to the
    topic, and `configs` are the topic's. With `has_letters` there is a dead-letter topic, of which
    the queue's leader leads only one partition.

    A deposed leader, Kafka's too, delivers records that its successor has finished until it learns
    of that. While `may_deliver_stale` this is no anomaly.
    """

    def __init__(self, admin: Admin, name: str = "queue",
                 kinds: Sequence[str] = ("librdkafka",) * 2,
                 settings: dict[str, Any] | None = None, writer: Source | None = None,
                 has_letters: bool = False, backoff: Backoff | None = None,
                 **configs: object) -> None:
        self.admin, self.name, self.settings = admin, name, settings or {}
        self.backoff, self.may_deliver_stale = backoff, False
        self.deliveries: list[Delivery] = []
        self.stale: set[Delivery] = set()
        # The confirmed ones.
        self.releases: dict[Delivery, Release] = {}
        # By number, the records that a worker has tried to accept or reject.
        self.finished: set[tuple[int, int]] = set()
        # By offset, when that was first confirmed.
        self.confirmed: dict[tuple[int, int], float] = {}
        admin.create(name, LEDGER_REPLICAS, min_insync_replicas=2, **configs)
        # By number, the records whose rejection was confirmed.
        self.rejected: set[tuple[int, int]] = set()
        self.letters, self.group_configs = f"dlq.{name}" if has_letters else None, GROUP_CONFIGS
        if self.letters:
            admin.create(self.letters, SPREAD_REPLICAS, min_insync_replicas=2,
                         errors_deadletterqueue_group_enable="true")
            self.group_configs = GROUP_CONFIGS | {
                "errors.deadletterqueue.topic.name": self.letters,
                "errors.deadletterqueue.copy.record.enable": "true"}
        if backoff:
            self.group_configs = self.group_configs | {
                "share.delivery.backoff.ms": str(backoff.first_ms),
                "share.delivery.backoff.max.ms": str(backoff.max_ms)}
        until(self.configure_group)
        self.writer = writer or Ledger(admin.cluster, name, len(LEDGER_REPLICAS))
        self.workers = [Worker(self, f"{name}-{kind}-{number}", kind)
                        for number, kind in enumerate(kinds)]

    def configure_group(self) -> None:
        resource = {"resource_type": GROUP_RESOURCE, "resource_name": self.name}
        configs = [{"name": name, "config_operation": 0, "value": value}
                   for name, value in self.group_configs.items()]
        result, = ask(self.admin.any_broker(), "IncrementalAlterConfigs", 1,
                      resources=[resource | {"configs": configs}]).responses
        require(result.error_code == 0, f"configuring the group {self.name}: {result}")
        for broker in self.admin.running():
            result, = ask(broker, "DescribeConfigs", 4, resources=[
                resource | {"configuration_keys": list(self.group_configs)}]).results
            found = {one.name: one.value for one in result.configs}
            require(found == self.group_configs, f"{broker} has the group configs {found}")

    def start(self) -> None:
        for client in (self.writer, *self.workers):
            client.start()

    def topic_id(self, topic: str) -> str:
        described, = until(lambda: ask(self.admin.any_broker(), "Metadata", 12,
                                       topics=[{"name": topic}])).topics
        return base64.urlsafe_b64encode(described.topic_id.bytes).decode().rstrip("=")

    def share_coordinators(self) -> list[Node]:
        """That of each partition."""
        keys = [f"{self.name}:{self.topic_id(self.name)}:{index}"
                for index in range(len(LEDGER_REPLICAS))]

        def attempt() -> list[Node]:
            found = ask(self.admin.any_broker(), "FindCoordinator", 6, key_type=SHARE_KEY,
                        coordinator_keys=keys).coordinators
            require(not any(one.error_code for one in found), f"share coordinators: {found}")
            return [self.admin.cluster.broker(one.node_id) for one in found]

        return until(attempt)

    def pause(self, is_paused: bool) -> None:
        """The workers' processes are gone while they are paused."""
        for worker in self.workers:
            worker.is_paused = is_paused
        if is_paused:
            until(lambda: require(not any(one.is_open for one in self.workers), "workers run"))

    def check(self) -> None:
        """Waits until the workers have finished all that is written by now."""
        written = [list(records) for records in self.writer.acknowledged]

        def attempt() -> None:
            for client in (self.writer, *self.workers):
                client.check_health()
            fresh = [one for one in list(self.deliveries) if one not in self.stale]
            checks.check_redeliveries(self.name, fresh, dict(self.confirmed))
            try:
                checks.check_finished(self.name, written, set(self.finished))
            except checks.Anomaly as anomaly:
                if time.monotonic() > deadline:
                    raise
                require(False, str(anomaly))

        deadline = time.monotonic() + PATIENCE_S
        until(attempt, 2 * PATIENCE_S)
        by_partition = itertools.groupby(sorted(self.deliveries, key=lambda one: one.partition),
                                         lambda one: one.partition)
        for index, deliveries in by_partition:
            numbers = dict(written[index])
            delivered = [(one.offset, one.number) for one in deliveries if one.offset in numbers]
            checks.check_present(f"{self.name}-{index}", written[index], delivered, "delivered")

    def check_pauses(self) -> int:
        """Returns how many pauses it could judge."""
        assert self.backoff
        return checks.check_pauses(
            self.name, self.backoff, list(self.deliveries), dict(self.releases))

    def check_letters(self) -> None:
        """Waits until each record whose rejection is confirmed by now has a dead letter."""
        rejected = set(self.rejected)

        def attempt() -> None:
            found = set()
            for partition in partitions(self.admin.any_broker(), self.letters):
                require(partition.leader >= 0, f"{partition} has no leader")
                leader = self.admin.cluster.broker(partition.leader)
                log = replicas.read(leader, partition, replicas.high_watermark(leader, partition))
                found |= {(partition.index, number)
                          for batch in log.batches for _, number in batch.records}
            require(rejected <= found, f"{self.letters} lacks {sorted(rejected - found)}")
            wrong = [one for one in found if one[1] % REJECT_EVERY != REJECTED]
            assert not wrong, f"{self.letters} has records that nobody has rejected: {wrong}"

        if self.letters:
            until(attempt)

    def await_progress(self) -> None:
        """Until a record that is written from now on is finished in each partition."""
        self.writer.await_progress()
        self.check()

    def finish(self) -> str:
        self.writer.finish()
        self.check()
        self.check_letters()
        return (f"{len(self.confirmed)} confirmed records in {len(self.deliveries)} deliveries, "
                f"{len(self.rejected)} of them rejected")

    def close(self) -> None:
        for client in (self.writer, *self.workers):
            client.over.set()
        for worker in self.workers:
            if process := worker.adapter.process:
                process.kill()
            if worker.is_alive():
                worker.join()
