"""A disposable copy of this machine, with a real systemd that manages only Corelog's unit.

The root is an overlay, and /proc/sys and /sys are read-only, so nothing outside changes. systemd
runs as a user manager, which does not set up the machine, on a mock cgroup tree. It runs as root
and listens on the system manager's sockets, so that User=, the hardening and `systemctl` work.
"""

import contextlib
import os
import shutil
import subprocess
import time
from pathlib import Path

from common import DEADLINE, Skipped, run

UNITS = Path("/run/units")
LOG = Path("/run/corelog.log")
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def enter(scratch, checkout):
    """Switches to the overlay, in which the checkout is empty and /dist has the packages."""
    assert os.getpid() == 1, "tests/package/run starts this in new namespaces"
    root, upper, work = (scratch / name for name in ("root", "upper", "work"))
    for directory in root, upper, work:
        directory.mkdir()
    layers = f"lowerdir=/,upperdir={upper},workdir={work}"
    if error := run("mount", "-t", "overlay", "-o", layers, "overlay", root, check=False):
        raise Skipped(f"no overlay of /: {error.strip()}")
    run("mount", "-t", "proc", "proc", root / "proc")
    run("mount", "--bind", "-o", "ro", root / "proc/sys", root / "proc/sys")
    run("mount", "-t", "sysfs", "-o", "ro", "sysfs", root / "sys")
    for path in "dev", "run", "sys/fs/cgroup", checkout.relative_to("/"):
        (root / path).mkdir(parents=True, exist_ok=True)
        run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", root / path)
    # No console, kernel log or disk.
    for name in "null", "zero", "full", "random", "urandom", "ptmx":
        run("cp", "--archive", f"/dev/{name}", root / "dev")
    for name in "pts", "shm":
        (root / "dev" / name).mkdir()
    (root / "dist").mkdir(exist_ok=True)
    run("mount", "--bind", scratch / "dist", root / "dist")
    os.chdir(root)
    run("pivot_root", ".", ".")
    run("umount", "--lazy", ".")
    os.chdir("/")
    os.environ.clear()
    os.environ.update(PATH=PATH, HOME="/root", LANG="C.UTF-8")
    # The brokers run a shard on every core. Many would exceed a user's default limits.
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:2])
    run("ip", "link", "set", "lo", "up")
    installed = "/etc/corelog", "/var/lib/corelog", "/usr/local/bin/corelog"
    if any(Path(path).exists() for path in installed):
        raise Skipped("Corelog is installed on this machine")
    # Images for containers forbid service starts, and exclude man pages.
    Path("/usr/sbin/policy-rc.d").unlink(missing_ok=True)
    shutil.rmtree("/etc/dpkg/dpkg.cfg.d", ignore_errors=True)


def start_systemd():
    """Returns whether it runs. From version 256 on it refuses the mock tree, which is cgroup v1."""
    if int(run("systemctl", "--version").split()[1]) >= 256:
        return False
    for directory in UNITS / "corelog.service.d", "/run/systemd/system", "/run/empty":
        Path(directory).mkdir(parents=True)
    for target in "default", "basic", "network-online":
        (UNITS / f"{target}.target").write_text("[Unit]\n")
    (UNITS / "corelog.service.d/log.conf").write_text(
        f"[Service]\nStandardOutput=append:{LOG}\nLimitCORE=0\n"
        "ExecStopPost=/bin/echo result: $SERVICE_RESULT\n"
    )
    for group in "init.scope", "app.slice/corelog.service":
        directory = Path("/sys/fs/cgroup/systemd", group)
        directory.mkdir(parents=True)
        (directory / "cgroup.procs").symlink_to("/dev/null")
    environment = {
        "XDG_RUNTIME_DIR": "/run",
        # The parent of StateDirectory=, before and after version 254.
        "XDG_CONFIG_HOME": "/var/lib",
        "XDG_STATE_HOME": "/var/lib",
        "SYSTEMD_UNIT_PATH": str(UNITS),
        "SYSTEMD_GENERATOR_PATH": "/run/empty",
        "SYSTEMD_ENVIRONMENT_GENERATOR_PATH": "/run/empty",
    }
    command = ["/lib/systemd/systemd", "--user"]
    # The system manager's umask, which lets every user write to the notification socket.
    subprocess.Popen(command, env=os.environ | environment, umask=0)
    wait_until(lambda: run("systemctl", "is-system-running", check=False) == "running\n")
    return True


def link_unit(path):
    """The manager sees none of this machine's units, and so needs a link to Corelog's."""
    (UNITS / "corelog.service").unlink(missing_ok=True)
    (UNITS / "corelog.service").symlink_to(path)
    run("systemctl", "daemon-reload")


@contextlib.contextmanager
def override(lines):
    """Adds lines to the unit's [Service] section."""
    path = UNITS / "corelog.service.d/override.conf"
    path.write_text(f"[Service]\n{lines}\n")
    run("systemctl", "daemon-reload")
    try:
        yield
    finally:
        path.unlink()
        run("systemctl", "daemon-reload")


def wait_until(condition):
    deadline = time.monotonic() + DEADLINE
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.1)
