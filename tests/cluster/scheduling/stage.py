"""A stage on which scheduled records become the jobs of a queue with a back-off."""

import time

from tests.clients.suite.report import say

from ..admin import require, until
from ..checks import Arrival, Backoff
from ..queue_stage import QUEUE_SETTINGS, QueueStage
from ..queues import Queue
from .clocks import ClockedCluster, now_ms
from .ledger import KINDS, Schedule

HOLDING, TARGET = "later", "jobs"
BACKOFF = Backoff(first_ms=1000, max_ms=2000)
# A worker starts again after an error, and its partition waits for its former session.
SCHEDULE_SETTINGS = QUEUE_SETTINGS | {
    "group.share.min.session.timeout.ms": 10_000, "group.share.session.timeout.ms": 10_000}


class ScheduleStage(QueueStage):
    cluster: ClockedCluster
    schedule: Schedule

    def new_queue(self) -> Queue:
        assert self.running is not None
        self.schedule = Schedule(self.admin, HOLDING, TARGET, KINDS, self.cluster.jumps)
        self.running.callback(self.schedule.close)
        queue = Queue(self.admin, TARGET, KINDS, writer=self.schedule.reader, has_letters=True,
                      backoff=BACKOFF)
        self.schedule.create()
        for writer in self.schedule.writers:
            writer.start()
        return queue

    def open(self) -> None:
        """No fault comes before every client is at work."""
        def require_releases() -> None:
            releasing = {one.worker for one in self.queue.releases.copy()}
            for worker in self.queue.workers:
                worker.check_health()
                require(worker.name in releasing, f"{worker.name} has released no job")

        super().open()
        self.await_writers()
        until(require_releases)

    def await_writers(self) -> None:
        for writer, before in [(one, one.progress) for one in self.schedule.writers]:
            writer.await_count(lambda writer=writer: writer.progress, before + 2)

    def check(self) -> None:
        # First, since the queue's checks would give a doubled record another name.
        self.schedule.judge(TARGET, self.schedule.reader.arrivals)
        super().check()
        self.await_writers()
        self.schedule.check()
        self.check_workers()

    def check_workers(self) -> int:
        """Returns how many pauses it could judge."""
        offset_ms = now_ms() - time.monotonic() * 1000
        self.schedule.judge(f"for its workers, {TARGET}", [
            Arrival(one.number, (one.partition, one.offset), one.until * 1000 + offset_ms)
            for one in list(self.queue.deliveries)])
        return self.queue.check_pauses()

    def finish(self) -> None:
        say(f"{self.name}: {self.schedule.finish()}")
        super().finish()
        self.schedule.check()
        pauses = self.check_workers()
        say(f"{self.name}: {pauses} pauses judged, of {len(self.queue.releases)} releases")
        assert pauses, "no release was confirmed soon enough to judge its pause"
