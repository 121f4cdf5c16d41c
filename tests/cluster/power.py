"""A cluster whose directories are on one recorded disk, which can lose its power.

The disk works as that of tests/crash/power.rs. `qemu-storage-daemon` records each write and flush
under a real ext4. After a cut the disk has all flushed writes, and the others whole, torn or not.
"""

import contextlib
import os
import random
import shutil
import signal
import struct
import subprocess
import time
import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.clients.python.protocol import Unsupported

from . import machine
from .admin import require, until
from .launch import Cluster
from .nodes import Node
from .processes import spawn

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
BOOT_ID = "/proc/sys/kernel/random/boot_id"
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
