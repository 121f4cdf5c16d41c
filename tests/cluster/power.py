"""Power cuts of three combined nodes at one instant: their directories are on one recorded disk.

The disk works as that of tests/crash/power.rs. `qemu-storage-daemon` records each write and flush
under a real ext4. After a cut the disk has all flushed writes, and the others whole, torn or not.
"""

import contextlib
import functools
import os
import random
import shutil
import signal
import struct
import subprocess
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from tests.clients.python.protocol import Unsupported
from tests.clients.suite.report import Report

from . import checks, machine
from .admin import require, until
from .client import LEDGER
from .launch import ARRANGEMENTS, Cluster
from .nodes import Node
from .operating import corelog
from .processes import spawn
from .stage import Options, Stage
from .voters import recovering_cleanly
from .workload import Ledger

DISK_BYTES = 8 << 30
SECTOR = 512
# After the recording's first sector, each entry has one with these fields, and then its bytes.
ENTRY = struct.Struct("<QQQ")
FLUSH, DISCARD = 1, 4
RECORDER = [
    "qemu-storage-daemon",
    "--blockdev", "driver=file,node-name=cached,filename=cached.img,cache.no-flush=on",
    "--blockdev", "driver=file,node-name=log,filename=writes.log,cache.no-flush=on",
    "--blockdev", "driver=blklogwrites,node-name=disk,file=cached,log=log,log-sector-size=512",
    "--export", "type=fuse,id=e,node-name=disk,mountpoint=export,writable=on"]
# Long enough for a response that is given too early to reach its client.
PAUSE_S = 0.1
LOAD_S = (0.2, 1.5)
# So that writes are in flight at most cuts.
BUSY_PAUSE_S = 0.005
BOOT_ID = "/proc/sys/kernel/random/boot_id"
# So that some cuts meet a snapshot of the quorum or of a broker.
SNAPSHOTS = {"metadata.log.max.record.bytes.between.snapshots": 16 << 10}
FREEZE_TRIES = 200

# A position on the disk, and the bytes for it.
Write = tuple[int, memoryview]


def writes(entries: memoryview) -> tuple[list[Write], list[Write], int]:
    """The writes before the last flush, those after it, and the end of that flush's entry."""
    flushed: list[Write] = []
    cached: list[Write] = []
    at = flushed_end = 0
    while at + SECTOR <= len(entries):
        sector, sectors, flags = ENTRY.unpack_from(entries, at)
        start, at = at + SECTOR, at + SECTOR * (1 if flags & DISCARD else 1 + sectors)
        if at > len(entries):
            break
        if flags & FLUSH:
            flushed += cached
            cached, flushed_end = [], at
        elif start < at:
            cached.append((sector * SECTOR, entries[start:at]))
    return flushed, cached, flushed_end


def survivors(cached: Sequence[Write], chance: random.Random) -> Iterator[Write]:
    """Of each write nothing, all, or some sectors."""
    for position, data in cached:
        share = chance.choice((0, 0.5, 1))
        for at in range(0, len(data), SECTOR):
            if chance.random() < share:
                yield position + at, data[at:at + SECTOR]


class RecordedDisk:
    def __init__(self, directory: Path, is_shared: bool) -> None:
        """With `is_shared`, nodes reach the disk through bindfs, which ignores `syncfs`."""
        machine.need_private_namespaces()
        self.directory, self.point = directory, directory / "disk"
        self.durable, self.export = directory / "durable.img", directory / "export"
        self.recorder: subprocess.Popen[bytes] | None = None
        # A planted fault: a cut loses the entries from this position on, flushed or not.
        self.lies_from: int | None = None
        self.point.mkdir(parents=True)
        self.folder = directory / "folder" if is_shared else self.point
        self.folder.mkdir(exist_ok=True)
        with open(self.durable, "wb") as file:
            file.truncate(DISK_BYTES)
        machine.run("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_journal_init=1", self.durable)

    def switch_on(self) -> None:
        machine.run("cp", "--sparse=always", self.durable, self.directory / "cached.img")
        for path in (self.export, self.directory / "writes.log"):
            path.write_bytes(b"")
        if shutil.which(RECORDER[0]) is None:
            raise Unsupported(f"needs {RECORDER[0]}")
        recorder = self.recorder = spawn(RECORDER, cwd=self.directory)

        def is_exported() -> None:
            if recorder.poll() is not None:
                raise Unsupported(f"{RECORDER[0]} has ended; it needs FUSE")
            require(self.export.stat().st_size == DISK_BYTES, "the recorder offers no disk")

        until(is_exported, pause_s=0.02)
        machine.run("mount", "-o", "loop,noinit_itable", self.export, self.point)
        if self.folder != self.point:
            machine.run("bindfs", self.point, self.folder)

    def entries(self, start: int = 0) -> memoryview:
        with open(self.directory / "writes.log", "rb") as recording:
            recording.seek(SECTOR + start)
            return memoryview(recording.read())

    def freeze(self, chance: random.Random) -> None:
        """Stops the disk, if possible at a moment when it has writes that are not flushed."""
        assert self.recorder is not None
        start, wanted = 0, chance.randint(1, 3)
        for _ in range(FREEZE_TRIES):
            self.recorder.send_signal(signal.SIGCONT)
            time.sleep(chance.uniform(0, 0.004))
            self.recorder.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, self.recorder.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            _, cached, flushed_end = writes(self.entries(start))
            start += flushed_end
            if len(cached) >= wanted:
                return

    def cut(self, nodes: Sequence[Node]) -> None:
        """The nodes die before their writes to the frozen disk fail."""
        assert self.recorder is not None
        try:
            for node in nodes:
                node.send(signal.SIGKILL)
        finally:
            self.recorder.kill()
        for node in nodes:
            node.await_exit()
        self.close()

    def restore(self, chance: random.Random) -> int:
        """Returns the number of writes that had not been flushed."""
        flushed, cached, _ = writes(self.entries()[:self.lies_from])
        with open(self.durable, "r+b") as image:
            for position, data in (*flushed, *survivors(cached, chance)):
                image.seek(position)
                image.write(data)
        try:
            self.switch_on()
        except Unsupported as why:
            raise AssertionError(f"the disk does not return: {why}") from None
        return len(cached)

    def close(self) -> None:
        for point in dict.fromkeys((self.folder, self.point)):
            with contextlib.suppress(Unsupported):
                machine.run("umount", "--lazy", "--no-canonicalize", point)
        if self.recorder is not None:
            self.recorder.kill()
            self.recorder.wait()
        with contextlib.suppress(Unsupported):
            machine.run("umount", "--lazy", "--no-canonicalize", self.export)


class PoweredCluster(Cluster):
    """Its nodes read the boot id from a file, which is mounted only in the tests' namespace."""

    disk: RecordedDisk | None = None
    is_shared = False

    def prepare(self) -> None:
        self.disk = RecordedDisk(self.directory / "recorded", self.is_shared)
        self.disk.switch_on()
        self.reboot()
        machine.run("mount", "--bind", self.directory / "boot_id", BOOT_ID)
        super().prepare()
        for node in self.nodes:
            node.data = node.settings["log.dirs"] = self.disk.folder / f"node-{node.id}"

    def reboot(self) -> None:
        (self.directory / "boot_id").write_text(f"{uuid.uuid4()}\n")

    def close(self) -> None:
        super().close()
        if self.disk is not None:
            self.disk.close()
            with contextlib.suppress(Unsupported):
                machine.run("umount", "--lazy", BOOT_ID)


class FolderCluster(PoweredCluster):
    is_shared = True


def cut_power(stage: Stage) -> None:
    """One round. Nobody acts after the cut but to start the nodes."""
    cluster, workload = stage.cluster, stage.workload
    assert isinstance(cluster, PoweredCluster) and cluster.disk is not None
    stage.loss = checks.LATE_SYNC_LOSS
    with recovering_cleanly(stage):
        workload.ledger.pause_s = BUSY_PAUSE_S
        time.sleep(stage.chance.uniform(*LOAD_S))
        cluster.disk.freeze(stage.chance)
        time.sleep(PAUSE_S)
        cluster.disk.cut(cluster.nodes)
        workload.ledger.pause_s = Ledger.pause_s
        unflushed = cluster.disk.restore(stage.chance)
        stage.note(f"the power is back; {unflushed} writes were not flushed")
        cluster.reboot()
        cluster.start_all(cluster.nodes)
        workload.check_metadata()
        stage.admin.settle()
        workload.check()
    workload.await_progress()
    stage.check_logs()


def late_syncs(stage: Stage) -> str:
    """The disk confirms flushes that it has not done. Topic changes stop, to leave one loss."""
    cluster, changes = stage.cluster, stage.workload.changes
    assert isinstance(cluster, PoweredCluster) and cluster.disk is not None and changes is not None
    changes.over.set()
    changes.join()
    cluster.disk.lies_from = len(cluster.disk.entries())
    stage.workload.ledger.await_progress()
    return checks.LATE_SYNC_LOSS


def write_caching(stage: Stage) -> str:
    """After a crash, a broker with such a topic cannot claim to have all its records."""
    corelog(stage, f"topic alter {LEDGER} --config write.caching=true")
    stage.workload.await_progress()
    return checks.UNCLEAN_ELECTIONS


def fail(plant: Callable[[Stage], str], stage: Stage) -> None:
    """A round must find the anomaly that `plant` returns."""
    expected = plant(stage)
    try:
        cut_power(stage)
    except checks.Anomaly as anomaly:
        if anomaly.after(stage.loss).name != expected:
            raise
        stage.note(f"as planted: {anomaly}")
        stage.close(keeps_files=stage.options.keeps_files)
    else:
        raise AssertionError(f"the round has not found {expected}")


def powered(report: Report, options: Options, name: str, is_light: bool,
            make: type[Cluster] = PoweredCluster) -> Stage:
    return Stage(report, options, name, is_light=is_light, make=make, is_isolated=False,
                 controller_settings=SNAPSHOTS, **ARRANGEMENTS["combined"])


def run(report: Report, options: Options, rounds: int, is_shared: bool = False) -> None:
    name, make = ("power/folder", FolderCluster) if is_shared else ("power", PoweredCluster)
    with powered(report, options, name, is_light=not options.is_long, make=make) as stage:
        for number in range(1, rounds + 1):
            stage.test(f"round-{number}", cut_power, is_checked=False)


def run_planted(report: Report, options: Options) -> None:
    with powered(report, options, "power/planted", is_light=True) as stage:
        for plant in (late_syncs, write_caching):
            stage.test(plant.__name__.replace("_", "-"), functools.partial(fail, plant),
                       is_checked=False)
