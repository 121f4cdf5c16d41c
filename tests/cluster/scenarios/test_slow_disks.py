"""Follows the remedies for a disk that syncs or discards slowly."""

import contextlib
import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from tests.clients.python.protocol import Unsupported

from .. import machine
from ..admin import require, until
from ..commands import await_finding, await_none
from ..nodes import Node, scrape
from ..plans import staged
from ..processes import spawn
from ..stage import Stage
from ..workload import Ledger

MIB = 1 << 20
DISK_BYTES = 8 << 30
# For writes and discards together.
BYTES_PER_S = 4 * MIB
DAEMON = [
    "qemu-storage-daemon", "--chardev", "stdio,id=control", "--monitor", "chardev=control",
    "--object", "throttle-group,id=limit",
    "--blockdev", "driver=file,node-name=image,filename=slow.img,cache.no-flush=on,discard=unmap",
    "--blockdev", "driver=throttle,node-name=disk,file=image,throttle-group=limit,discard=unmap",
    "--export", "type=fuse,id=e,node-name=disk,mountpoint=export,writable=on"]


class SlowDisk:
    """An ext4 without a journal, where `discard` makes a truncation wait for the device."""

    def __init__(self, directory: Path, cleanup: contextlib.ExitStack) -> None:
        machine.need_private_namespaces()
        if shutil.which(DAEMON[0]) is None:
            raise Unsupported(f"needs {DAEMON[0]}")
        self.point, image, export = (directory / name for name in ("slow", "slow.img", "export"))
        self.point.mkdir()
        export.touch()
        machine.run("truncate", "--size", str(DISK_BYTES), image)
        cleanup.callback(image.unlink)
        machine.run("mkfs.ext4", "-q", "-F", "-O", "^has_journal", image)
        self.daemon = spawn(DAEMON, cwd=directory, bufsize=0, stdin=subprocess.PIPE,
                            stdout=subprocess.DEVNULL)
        cleanup.enter_context(self.daemon)
        cleanup.callback(self.daemon.kill)

        def is_exported() -> None:
            if self.daemon.poll() is not None:
                raise Unsupported(f"{DAEMON[0]} has ended; it needs FUSE")
            require(export.stat().st_size == DISK_BYTES, "the daemon offers no disk")

        until(is_exported)
        cleanup.callback(machine.run, "umount", "--lazy", export)
        machine.run("mount", "-o", "loop,noinit_itable", export, self.point)
        cleanup.callback(machine.run, "umount", "--lazy", self.point)
        self.execute("qmp_capabilities")

    def execute(self, command: str, **arguments: object) -> None:
        assert self.daemon.stdin is not None
        self.daemon.stdin.write(json.dumps({"execute": command, "arguments": arguments}).encode())

    def throttle(self) -> None:
        self.execute("qom-set", path="limit", property="limits", value={"bps-write": BYTES_PER_S})


@contextlib.contextmanager
def slow_broker(stage: Stage) -> Iterator[tuple[Node, SlowDisk, Ledger]]:
    """A further broker with a producer. Its journal is on a fast volume, so commits pass."""
    node = stage.cluster.add_broker("corelog")
    with contextlib.ExitStack() as cleanup:
        disk = SlowDisk(node.directory, cleanup)
        data = disk.point / "data"
        data.mkdir()
        node.data.mkdir()
        (data / "journal").symlink_to(node.data)
        node.settings |= {"log.dirs": data, "journal.file.bytes": "4MiB", "journal.files": 16}
        node.start()
        ledger = Ledger(stage.cluster, "steady", 1)
        stage.admin.create(ledger.topic, [(node.id,)])
        ledger.start()
        cleanup.callback(ledger.over.set)
        yield node, disk, ledger
        ledger.await_progress()
        ledger.finish()
        ledger.check(stage.admin)
        node.stop()


def fill(stage: Stage, node: Node, topic: str, mib: int) -> None:
    stage.admin.create(topic, [(node.id,)], file_delete_delay_ms=0)
    ledger = Ledger(stage.cluster, topic, 1)
    for _ in range(2 * mib):
        ledger.send(MIB // 2)
    ledger.finish()


@staged("slow-sync", "combined", is_checked=False, is_loaded=False)
def test_slow_sync(stage: Stage) -> None:
    """Another program has minutes of writes in the page cache."""
    with slow_broker(stage) as (node, disk, ledger):
        disk.throttle()
        stage.expect_errors(node, "asks to be fenced")  # A large batch bypasses the journal.
        other = disk.point / "other"
        other.mkdir()
        for number in range(100):
            (other / str(number)).write_bytes(bytes(BYTES_PER_S))
        await_finding(stage, "slow_sync", f"broker {node.id}", "move other programs' writes")
        ledger.await_progress()
        shutil.move(other, node.directory)
        await_none(stage, "slow_sync")


@staged("deletion-backlog", "combined", is_checked=False, is_loaded=False)
def test_deletion_backlog(stage: Stage) -> None:
    """The discards would take nine minutes."""
    with slow_broker(stage) as (node, disk, _):
        topics = {"small": 64, "large": 2200}
        for topic, mib in topics.items():
            fill(stage, node, topic, mib)
        machine.run("sync", "--file-system", disk.point)
        disk.throttle()
        stage.expect_errors(node, "asks to be fenced")  # Writes wait behind the discards.
        machine.run("mount", "-o", "remount,discard", disk.point)

        def backlog() -> float:
            return scrape(node)["corelog_deletion_backlog_bytes"]

        stage.admin.delete("small")
        until(lambda: require(backlog() > 0, "nothing is being freed"))
        time.sleep(2)  # A backlog grows only by later deletions.
        stage.admin.delete("large")
        await_finding(stage, "deletion_backlog", str(disk.point), "without `discard`")
        machine.run("mount", "-o", "remount,nodiscard", disk.point)
        until(lambda: require(backlog() == 0, "the backlog stays"))
        await_none(stage, "deletion_backlog")
