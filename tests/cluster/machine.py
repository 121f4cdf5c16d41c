"""A network namespace and a small disk for each node, visible only to the test that made them."""

import contextlib
import ctypes
import itertools
import os
import shutil
import subprocess
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

from tests.clients.python.protocol import Unsupported

from .processes import own_parent

NAMESPACES = Path("/proc/thread-self/ns")
CLONE_FS, CLONE_NEWNS, CLONE_NEWNET = 0x200, 0x2_0000, 0x4000_0000
# The network namespaces of `private_namespaces`.
PRIVATE: set[str] = set()
BRIDGE = "cluster"
# A documentation range (RFC 5737). The namespace has no route to any other network.
CLIENT_HOST = "192.0.2.1"
HOST_NUMBERS = itertools.cycle(range(2, 255))
DISK_BYTES = 768 << 20
# The nftables match for every packet.
ALL = ""


def run(*command: str | Path, stdin: str | None = None) -> None:
    """Runs a system tool. Its failure is a limit of this machine."""
    try:
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    except OSError as error:
        raise Unsupported(f"{command[0]}: {error}") from error
    if done.returncode != 0:
        raise Unsupported(f"{' '.join(map(str, command))}: {done.stderr.strip()}")


def call_libc(name: str, *arguments: int) -> None:
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def network() -> str:
    return os.readlink(NAMESPACES / "net")


@contextlib.contextmanager
def private_namespaces() -> Iterator[None]:
    """Own mounts and an own network for this thread and all that it starts, if that is allowed."""
    try:
        # The way in, and the right to come back.
        run("nsenter", f"--net={NAMESPACES}/net", f"--mount={NAMESPACES}/mnt",
            "unshare", "--net", "--mount", "ip", "link", "set", "lo", "up")
        is_allowed = True
    except Unsupported:
        is_allowed = False
    with contextlib.ExitStack() as stack:
        if is_allowed:
            former = [stack.enter_context(open(NAMESPACES / kind)) for kind in ("net", "mnt")]
            call_libc("unshare", CLONE_NEWNET | CLONE_NEWNS)
            stack.callback(return_to, [file.fileno() for file in former], os.getcwd())
            run("mount", "--make-rprivate", "/")
            PRIVATE.add(network())
            stack.callback(PRIVATE.remove, network())
            run("ip", "link", "set", "lo", "up")
            with contextlib.suppress(Unsupported):  # each Link reports the missing bridge
                run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:01", "type", "bridge")
                run("ip", "address", "add", f"{CLIENT_HOST}/24", "dev", BRIDGE)
                run("ip", "link", "set", BRIDGE, "up")
        with own_parent():
            yield


def return_to(namespaces: list[int], directory: str) -> None:
    # A thread that shares its working directory with others cannot change its mounts.
    call_libc("unshare", CLONE_FS)
    for descriptor in namespaces:
        call_libc("setns", descriptor, 0)
    os.chdir(directory)


def need_private_namespaces() -> None:
    if network() not in PRIVATE:
        raise Unsupported("needs root, unshare(1) and ip(8)")


class Link:
    """A network namespace with one address on the bridge."""

    def __init__(self, handle: Path) -> None:
        need_private_namespaces()
        number = next(HOST_NUMBERS)
        self.handle, self.host, self.device = handle, f"192.0.2.{number}", f"node{number}"
        self.enter = ["nsenter", f"--net={handle}"]
        handle.touch()
        run("unshare", f"--net={handle}", "true")
        try:
            run("ip", "link", "add", self.device, "up", "master", BRIDGE, "type", "veth",
                "peer", "name", "eth0", "netns", handle)
            run(*self.enter, "ip", "-batch", "-",
                stdin=f"address add {self.host}/24 dev eth0\nlink set eth0 up\nlink set lo up\n")
        except Unsupported:
            self.close()
            raise

    def cut(self, hosts: Iterable[str], incoming: str | None = ALL,
            outgoing: str | None = ALL) -> None:
        """Silently drops the packets from and to these hosts that match. None matches no packet."""
        listed = ", ".join(hosts)
        chains = "".join(
            f"chain {hook} {{ type filter hook {hook} priority 0; "
            f"ip {peer} {{ {listed} }} {match} drop; }}\n"
            for hook, peer, match in (("input", "saddr", incoming), ("output", "daddr", outgoing))
            if match is not None)
        run(*self.enter, "nft", "--file", "-", stdin=f"table ip cut {{\n{chains}}}\n")

    def heal(self) -> None:
        run(*self.enter, "nft", "delete", "table", "ip", "cut")

    def close(self) -> None:
        with contextlib.suppress(Unsupported):
            run("ip", "link", "delete", self.device)
        run("umount", "--lazy", self.handle)


class Disk:
    """An ext4 file system in a sparse image file."""

    def __init__(self, point: Path) -> None:
        need_private_namespaces()
        self.point, self.ballast = point, point / "ballast"
        image = point.with_suffix(".img")
        point.mkdir(exist_ok=True)
        with open(image, "wb") as file:
            file.truncate(DISK_BYTES)
        run("mkfs.ext4", "-q", "-F", "-m", "0", "-b", "4096", "-E", "lazy_journal_init=1", image)
        run("mount", "-o", "loop,noinit_itable", image, point)

    def fill(self) -> None:
        """Allocates every free block."""
        with open(self.ballast, "ab") as file:
            step = DISK_BYTES
            while step >= 4096:
                try:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, step)
                except OSError:
                    step //= 2

    def leave(self, free: int) -> None:
        """Allocates all but `free` bytes."""
        with open(self.ballast, "wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(self.point).free - free)

    def keep_full(self, seconds: float) -> None:
        """Also takes the blocks that are freed meanwhile."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            self.fill()
            time.sleep(0.5)

    def free(self) -> None:
        self.ballast.unlink()

    def close(self) -> None:
        run("umount", "--lazy", self.point)
        shutil.rmtree(self.point, ignore_errors=True)
