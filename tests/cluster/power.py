"""Power cuts of three combined nodes at one instant: their directories are on one recorded disk.

The disk works as that of tests/crash/power.rs. `qemu-storage-daemon` records each write and flush
under a real ext4. After a cut the disk has all flushed writes, and the others whole, torn or not.
"""

import contextlib
import functools
import random
import shutil
import signal
import struct
import subprocess
import time
import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path

from protocol import Unsupported
from report import Report

from . import checks, machine
from .admin import require, until
from .client import LEDGER
from .launch import ARRANGEMENTS, Cluster
from .metadata import MetadataLog
from .nodes import LAUNCHED, Node
from .operating import corelog
from .stage import Options, Stage
from .voters import recovering_cleanly
from .workload import Ledger

DISK_BYTES = 8 << 30
SECTOR = 512
# An entry of the recording (dm-log-writes) has a sector with these fields, and then its bytes.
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
RESUMED = "resumes the epoch of its previous run"
# So that some cuts meet a snapshot of the quorum or of a broker.
SNAPSHOTS = {"metadata.log.max.record.bytes.between.snapshots": 16 << 10}
PLANTED_ROUNDS = 5

# A position on the disk, and the bytes for it.
Write = tuple[int, memoryview]


def writes(recording: memoryview) -> tuple[list[Write], list[Write]]:
    """The writes before the last flush, and those after it."""
    flushed: list[Write] = []
    cached: list[Write] = []
    at = SECTOR
    while at + SECTOR <= len(recording):
        sector, sectors, flags = ENTRY.unpack_from(recording, at)
        start, at = at + SECTOR, at + SECTOR * (1 if flags & DISCARD else 1 + sectors)
        if at > len(recording):
            break
        if flags & FLUSH:
            flushed += cached
            cached = []
        else:
            cached.append((sector * SECTOR, recording[start:at]))
    return flushed, cached


def survivors(cached: Sequence[Write], chance: random.Random) -> Iterator[Write]:
    """Of each write nothing, all, or some sectors."""
    for position, data in cached:
        share = chance.choice((0, 0.5, 1))
        for at in range(0, len(data), SECTOR):
            if chance.random() < share:
                yield position + at, data[at:at + SECTOR]


class RecordedDisk:
    def __init__(self, directory: Path) -> None:
        machine.need_private_namespaces()
        self.directory, self.point = directory, directory / "disk"
        self.durable, self.export = directory / "durable.img", directory / "export"
        self.recorder: subprocess.Popen[bytes] | None = None
        self.point.mkdir(parents=True)
        with open(self.durable, "wb") as file:
            file.truncate(DISK_BYTES)
        machine.run("mkfs.ext4", "-q", "-F", "-m", "0", "-E", "lazy_journal_init=1", self.durable)

    def switch_on(self) -> None:
        machine.run("cp", "--sparse=always", self.durable, self.directory / "cached.img")
        for path in (self.export, self.directory / "writes.log"):
            path.write_bytes(b"")
        if shutil.which(RECORDER[0]) is None:
            raise Unsupported(f"needs {RECORDER[0]}")
        recorder = self.recorder = subprocess.Popen(RECORDER, cwd=self.directory)
        LAUNCHED.append(recorder)

        def is_exported() -> None:
            if recorder.poll() is not None:
                raise Unsupported(f"{RECORDER[0]} has ended; it needs FUSE")
            require(self.export.stat().st_size == DISK_BYTES, "the recorder offers no disk")

        until(is_exported, pause_s=0.02)
        machine.run("mount", "-o", "loop,noinit_itable", self.export, self.point)

    def cut(self, nodes: Sequence[Node]) -> None:
        """No write ends any more. The nodes die before their writes fail."""
        assert self.recorder is not None
        self.recorder.send_signal(signal.SIGSTOP)
        time.sleep(PAUSE_S)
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
        flushed, cached = writes(memoryview((self.directory / "writes.log").read_bytes()))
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
        with contextlib.suppress(Unsupported):
            machine.run("umount", "--lazy", "--no-canonicalize", self.point)
        if self.recorder is not None:
            self.recorder.kill()
            self.recorder.wait()
        with contextlib.suppress(Unsupported):
            machine.run("umount", "--lazy", "--no-canonicalize", self.export)


class PoweredCluster(Cluster):
    """Its nodes read the boot id from a file, which is mounted only in the tests' namespace."""

    disk: RecordedDisk | None = None

    def prepare(self) -> None:
        self.disk = RecordedDisk(self.directory / "recorded")
        self.disk.switch_on()
        self.reboot()
        machine.run("mount", "--bind", self.directory / "boot_id", BOOT_ID)
        super().prepare()
        for node in self.nodes:
            node.data = node.settings["log.dirs"] = self.disk.point / f"node-{node.id}"

    def reboot(self) -> None:
        (self.directory / "boot_id").write_text(f"{uuid.uuid4()}\n")

    def close(self) -> None:
        super().close()
        if self.disk is not None:
            self.disk.close()
            with contextlib.suppress(Unsupported):
                machine.run("umount", "--lazy", BOOT_ID)


def cut_power(stage: Stage) -> None:
    """One round. Nobody acts after the cut but to start the nodes."""
    cluster, workload = stage.cluster, stage.workload
    assert isinstance(cluster, PoweredCluster) and cluster.disk is not None
    stage.loss = checks.LATE_SYNC_LOSS
    log = MetadataLog(stage.admin)
    with recovering_cleanly(stage, log):
        workload.ledger.pause_s = BUSY_PAUSE_S
        time.sleep(stage.chance.uniform(*LOAD_S))
        cluster.disk.cut(cluster.nodes)
        workload.ledger.pause_s = Ledger.pause_s
        unflushed = cluster.disk.restore(stage.chance)
        stage.note(f"the power is back; {unflushed} writes were not flushed")
        cluster.reboot()
        cluster.start_all(cluster.nodes)
        for node in cluster.nodes:
            assert RESUMED not in node.output(), f"{node} has not noticed the reboot"
        workload.check_metadata()
        stage.admin.settle()
        workload.check()
    workload.await_progress()
    stage.check_logs()


def acknowledge_early(stage: Stage) -> None:
    """With `write.caching` the brokers acknowledge before the sync, and a round must notice."""
    corelog(stage, f"topic alter {LEDGER} --config write.caching=true")
    stage.workload.await_progress()
    try:
        for _ in range(PLANTED_ROUNDS):
            cut_power(stage)
    except checks.Anomaly as anomaly:
        if anomaly.after(stage.loss).name != checks.LATE_SYNC_LOSS:
            raise
        stage.note(f"as expected: {anomaly}")
        stage.close(keeps_files=stage.options.keeps_files)
    else:
        raise AssertionError(f"{PLANTED_ROUNDS} power cuts have lost no cached record")


def run(report: Report, options: Options, rounds: int) -> None:
    powered = functools.partial(
        Stage, report, options, make=PoweredCluster, is_isolated=False,
        controller_settings=SNAPSHOTS, **ARRANGEMENTS["combined"])
    with powered("power", is_light=not options.is_long) as stage:
        for number in range(1, rounds + 1):
            stage.test(f"round-{number}", cut_power, is_checked=False)
    with powered("power/planted", is_light=True) as stage:
        stage.test("write-caching", acknowledge_early, is_checked=False)
