"""A stage for the tests of queues."""

from tests.clients.suite.report import say

from .queues import Queue
from .stage import SETTINGS, Stage

QUEUE_SETTINGS = SETTINGS | {
    "share.coordinator.state.topic.num.partitions": 3,
    # So that a load meets both snapshots and updates.
    "share.coordinator.snapshot.update.records.per.snapshot": 20,
    "group.share.min.heartbeat.interval.ms": 1000, "group.share.heartbeat.interval.ms": 1000,
    "log.cleaner.backoff.ms": 500,
}


class QueueStage(Stage):
    """A cluster whose only workload is a queue."""

    queue: Queue

    def open(self) -> None:
        super().open()
        assert self.running is not None
        self.queue = self.new_queue()
        self.running.callback(self.queue.close)
        self.queue.start()
        self.queue.await_progress()
        self.admin.settle()

    def new_queue(self) -> Queue:
        kinds = ["librdkafka", "librdkafka"] + ["java"] * self.options.is_long
        # A Java leader gives a dead letter up after a few attempts.
        return Queue(self.admin, kinds=kinds, has_letters=not self.cluster.admits_java)

    def check(self) -> None:
        super().check()
        self.queue.await_progress()
        self.queue.check_letters()
        self.check_logs()

    def finish(self) -> None:
        say(f"{self.name}: {self.queue.finish()}")
        super().finish()
