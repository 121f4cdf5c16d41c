"""Debian's systemd in a container, with the packages in /dist."""

import contextlib
import hashlib
import os
from pathlib import Path
from unittest import mock

from tests.package import podman
from tests.package.common import run, wait_until
from tests.package.stack import Container, container

NAME = "machine"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
# The masked units would change the machine's kernel.
MACHINE = f"""FROM {podman.BASE}
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes \\
    --no-install-recommends systemd binutils iproute2 python3 python3-seccomp
RUN systemctl mask systemd-binfmt systemd-sysctl systemd-modules-load systemd-random-seed \\
    proc-sys-fs-binfmt_misc.automount fstrim.timer
CMD ["/lib/systemd/systemd"]
"""
OPTIONS = [
    "--systemd=always",
    "--network=none",
    # For the unit's own namespaces, and to look into its process.
    "--cap-add=SYS_ADMIN,SYS_PTRACE",
    # Only the unit's filter applies, as on a host.
    "--security-opt=seccomp=unconfined",
    "--security-opt=apparmor=unconfined",
]


def load_image():
    """The image is built once, and kept."""
    archive = podman.CACHE / f"machine-{hashlib.sha1(MACHINE.encode()).hexdigest()[:8]}.tar"
    if archive.exists():
        podman.run("load", "--input", archive)
        return
    podman.build_text(NAME, MACHINE)
    part = archive.with_suffix(f".{os.getpid()}")
    podman.run("save", "--output", part, NAME)
    part.rename(archive)


@contextlib.contextmanager
def booted(dist):
    load_image()
    # The brokers run a shard on every core. Many would exceed a user's default limits.
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, sorted(cores)[:2])
    try:
        with container(*OPTIONS, f"--name={NAME}", f"--volume={dist}:/dist:ro", image=NAME) as node:
            await_boot(node)
            yield node
    finally:
        os.sched_setaffinity(0, cores)


def await_boot(node):
    wait_until(lambda: node.execute("systemctl", "is-active", "multi-user.target")[0] == 0, 0.5)


@contextlib.contextmanager
def inside():
    """Gives this thread the files and the network of the machine, and runs its commands there.

    It can then neither import a module nor start a thread. A failure shows the brokers' log.
    """
    pid = Container(NAME).inspect()["State"]["Pid"]
    namespaces = f"/proc/{os.environ['PODMAN_INIT']}/root/proc/{pid}/ns"
    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(open(f"{namespaces}/{it}")) for it in ("mnt", "net", "pid")]
        stack.enter_context(podman.returning("mnt", "net", "pid"))
        stack.enter_context(mock.patch.dict(os.environ, {"PATH": PATH}, clear=True))
        podman.enter(files)
        assert Path("/proc/1/comm").read_text() == "systemd\n" and Path("/dist").is_dir()
        try:
            yield
        except Exception as error:
            error.add_note(f"The log of the brokers:\n{journal()[-20_000:]}")
            raise


def dpkg(*arguments):
    return run("dpkg", "--no-triggers", "--force-unsafe-io", *arguments)


def install_deb():
    return dpkg("--install", *Path("/dist").glob("*.deb"))


def journal():
    run("journalctl", "--sync")
    return run("journalctl", "--unit", "corelog", "--output", "cat")


def show(name):
    return run("systemctl", "show", "--value", "--property", name, "corelog").strip()
