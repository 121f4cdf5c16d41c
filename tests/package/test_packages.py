"""Installs, runs, upgrades and removes the packages in the container of systemd.py.

The tests are the steps of one installation's life, and run in order.
"""

import contextlib
import hashlib
import json
import os
import pwd
import re
import signal
import subprocess
import sys
import zlib
from pathlib import Path

import seccomp

from tests.package.common import broker, consume, produce, run, run_tests, wait_until
from tests.package.launchers import check_scripts

CHECKOUT = Path(__file__).resolve().parents[2]
CONTAINER_CONFIG = (CHECKOUT / "packaging/container.toml").read_text()
PROFILES = [path.name for path in CHECKOUT.glob("tuning/*.toml")]
CONFIG = Path("/etc/corelog/corelog.toml")
DATA = Path("/var/lib/corelog")
EARLIER = list(Path("/dist/earlier").glob("*.deb"))
UNIT = "lib/systemd/system/corelog.service"
# Under the prefix of either package.
FILES = [
    UNIT,
    "share/man/man1/corelog.1.gz",
    "share/man/man1/corelog-start.1.gz",
    "share/bash-completion/completions/corelog",
    "share/fish/vendor_completions.d/corelog.fish",
    "share/corelog/seccomp.json",
    "share/doc/corelog/LICENSE",
    "share/doc/corelog/THIRD-PARTY-NOTICES",
    "share/doc/corelog/docs/install.md",
    *(f"share/corelog/tuning/{name}" for name in PROFILES),
]
# The number on every architecture. An old libseccomp does not know the name.
CACHESTAT = 451


def dpkg(*arguments):
    return run("dpkg", "--no-triggers", "--force-unsafe-io", *arguments)


def install_deb():
    return dpkg("--install", *Path("/dist").glob("*.deb"))


def journal():
    run("journalctl", "--sync")
    return run("journalctl", "--unit", "corelog", "--output", "cat")


@contextlib.contextmanager
def override(lines):
    """Adds lines to the unit's [Service] section."""
    path = Path("/run/systemd/system/corelog.service.d/override.conf")
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"[Service]\n{lines}\n")
    run("systemctl", "daemon-reload")
    try:
        yield
    finally:
        path.unlink()
        run("systemctl", "daemon-reload")


def systemctl(action):
    run("systemctl", action, "corelog")


def show(name):
    return run("systemctl", "show", "--value", "--property", name, "corelog").strip()


def data_files():
    files = (path for path in DATA.rglob("*") if path.is_file())
    return {path: hashlib.sha1(path.read_bytes()).digest() for path in files}


def check_files(prefix, symbols):
    for path in FILES:
        assert Path(prefix, path).stat().st_size > 0, path
    for name in "corelog", "corelog-bench":
        binary, debug = Path(prefix, "bin", name), Path(symbols, f"{name}.debug")
        sections = run("readelf", "--section-headers", "--wide", binary)
        # rustc loads the name of its GDB script with the program, so stripping keeps that section.
        sections = sections.replace(".debug_gdb_scripts", "")
        assert ".symtab" not in sections and ".debug_" not in sections, sections
        assert ".symtab" in run("readelf", "--section-headers", "--wide", debug)
        run("objcopy", "--dump-section", ".gnu_debuglink=/run/link", binary, "/run/copy")
        link = Path("/run/link").read_bytes()
        assert link.startswith(f"{debug.name}\0".encode()), link
        assert link[-4:] == zlib.crc32(debug.read_bytes()).to_bytes(4, sys.byteorder)
    assert run("systemd-analyze", "verify", "--man=no", Path(prefix, UNIT)) == ""


def deb_installs_its_files_and_starts_nothing():
    assert "systemctl enable --now corelog" in install_deb()
    check_files("/usr", "/usr/lib/debug/usr/bin")
    assert Path("/usr/share/zsh/vendor-completions/_corelog").exists()
    needs = run("dpkg-query", "--show", "--showformat=${Depends} ${Recommends}", "corelog")
    assert all(name in needs for name in ("libc6 (>= ", "libssl3", "ca-certificates")), needs
    assert str(CONFIG) in run("dpkg-query", "--show", "--showformat=${Conffiles}", "corelog")
    assert (DATA.owner(), DATA.stat().st_mode & 0o777) == ("corelog", 0o750)
    assert not data_files() and show("ActiveState") == "inactive"


def deb_has_the_scripts():
    check_scripts("/usr")


def configs_are_valid_also_with_their_examples():
    examples = Path("/run/examples.toml")
    text = re.sub(r"(?m)^#(?=[a-z\[])", "", CONFIG.read_text())
    cluster = re.search(r"(?m)^#   (listeners = .*)", text)[1]
    text = re.sub(r"(?m)^listeners = .*", cluster, text)
    examples.write_text(text)
    for path in CONFIG, examples, *Path("/usr/share/corelog/tuning").glob("*.toml"):
        assert run("corelog", "config", "check", path).endswith("\nok\n"), path


def unit_has_limits_for_128_shards():
    """Under tiny limits, the broker names those that it needs."""
    core = str(min(os.sched_getaffinity(0)))
    start = ["corelog", "start", "--cores", core, "--set", "shards.per.core=128"]
    start += ["--set", "memory.per.core=64MiB", "--data-dir", "/run/unused"]
    refusal = run("prlimit", "--nofile=64", *start, check=False)
    needed = re.search(r"LimitNOFILE=(\d+)", refusal)
    assert needed, refusal
    unit = dict(re.findall(r"(?m)^(\w+)=(.*)", Path("/usr", UNIT).read_text()))
    connections = 100_000
    assert int(unit["LimitNOFILE"]) >= int(needed[1]) + 2 * connections
    assert (unit["LimitMEMLOCK"], unit["TasksMax"]) == ("infinity", "infinity")


def container_config_serves_under_the_seccomp_profile():
    """An unlisted system call kills the broker here, so that a tolerated failure shows too."""
    profile = json.loads(Path("/usr/share/corelog/seccomp.json").read_text())
    strict = seccomp.SyscallFilter(seccomp.KILL_PROCESS)
    operators = {"SCMP_CMP_EQ": seccomp.EQ, "SCMP_CMP_MASKED_EQ": seccomp.MASKED_EQ}
    for rule in profile["syscalls"]:
        is_allowed = {"SCMP_ACT_ALLOW": True, "SCMP_ACT_ERRNO": False}[rule["action"]]
        action = seccomp.ALLOW if is_allowed else seccomp.ERRNO(rule["errnoRet"])
        conditions = [
            seccomp.Arg(one["index"], operators[one["op"]], one["value"], one.get("valueTwo", 0))
            for one in rule.get("args", [])
        ]
        for name in rule["names"]:
            strict.add_rule(action, CACHESTAT if name == "cachestat" else name, *conditions)
    config = Path("/run/container.toml")
    config.write_text(CONTAINER_CONFIG)
    run("install", "-d", "-o", "9092", "/srv/container")
    environment = {
        "CORELOG_CONFIG": str(config),
        "CORELOG_DATA_DIR": "/srv/container",
        "CORELOG_ADVERTISED_LISTENERS": "127.0.0.1:9092",
    }
    for step in produce, consume:
        options = {"user": 9092, "group": 9092, "preexec_fn": strict.load, "env": environment}
        with broker(["/bin/corelog", "start"], stderr=subprocess.DEVNULL, **options):
            step("container")
            run("corelog", "topic", "create", "deleted")
            run("corelog", "topic", "delete", "deleted")
            run("corelog", "status")


def service_serves_as_its_user_on_loopback_only():
    systemctl("start")
    assert show("StatusText") == "serving on 127.0.0.1:9092"
    produce("deb")
    run("corelog-bench", "produce", "--bytes", "1MiB", "--warm-up", "0s", "--no-errors")
    status = Path(f"/proc/{show('MainPID')}/status").read_text()
    for line in f"Uid:\t{pwd.getpwnam('corelog').pw_uid}\t", "Seccomp:\t2", "CapBnd:\t" + "0" * 16:
        assert line in status, status
    process = Path("/proc", show("MainPID"))
    mounts = (process / "mounts").read_text()
    assert re.search(r" /etc \S+ ro,", mounts), mounts
    assert "anon_inode:[io_uring]" in run("ls", "-l", process / "fd")
    systemctl("reload")
    assert "corelog ready on 127.0.0.1:9092" in journal()
    sockets = run("ss", "--no-header", "--listening", "--tcp", "--numeric").splitlines()
    assert {line.split()[3] for line in sockets} == {"127.0.0.1:9092", "127.0.0.1:9404"}, sockets
    fed = show("WatchdogTimestampMonotonic")
    wait_until(lambda: show("WatchdogTimestampMonotonic") != fed)


def upgrade_keeps_the_config_and_restarts_only_a_running_service():
    systemctl("start")
    changed = "num.partitions = 3\n" + CONFIG.read_text()
    CONFIG.write_text(changed)
    before = show("MainPID")
    install_deb()
    assert CONFIG.read_text() == changed
    assert show("ActiveState") == "active" and show("MainPID") != before
    assert "with 3 partitions" in run("corelog", "topic", "create", "upgraded")
    consume("deb")
    systemctl("stop")
    assert show("Result") == "success"
    install_deb()
    assert show("ActiveState") == "inactive"


def watchdog_restarts_a_frozen_broker():
    systemctl("stop")
    with override("WatchdogSec=3\nLimitCORE=0"):
        systemctl("start")
        frozen = int(show("MainPID"))
        assert frozen > 0
        os.kill(frozen, signal.SIGSTOP)
        wait_until(lambda: show("NRestarts") != "0")
    systemctl("restart")
    assert "Failed with result 'watchdog'" in journal()
    consume("deb")


def wait_for_a_quorum_outlasts_the_start_timeout():
    systemctl("stop")
    run("install", "-d", "-o", "corelog", "/srv/voter")
    settings = [
        "CORELOG_NODE_ID=1",
        "CORELOG_DATA_DIR=/srv/voter",
        "CORELOG_LISTENERS=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
        "CORELOG_CONTROLLER_QUORUM_VOTERS=1@127.0.0.1:9093,2@127.0.0.2:9093,3@127.0.0.3:9093",
    ]
    with override(f"TimeoutStartSec=4\nEnvironment={' '.join(settings)}"):
        run("systemctl", "start", "--no-block", "corelog")
        late = re.compile(r"waiting for a leader of the quorum \(([5-9]|\d\d+) s\)")
        wait_until(lambda: late.fullmatch(show("StatusText")))
        assert show("SubState") == "start"
        systemctl("stop")
        assert show("Result") == "success"


def invalid_settings_fail_the_start_without_a_restart():
    systemctl("stop")
    valid = CONFIG.read_text()
    CONFIG.write_text("no.such.setting = 1\n" + valid)
    said = run("systemctl", "start", "corelog", check=False)
    CONFIG.write_text(valid)
    assert (show("ActiveState"), show("ExecMainStatus")) == ("failed", "2"), said
    systemctl("reset-failed")


def remove_and_purge_keep_the_data():
    systemctl("start")
    systemctl("enable")
    running = Path("/proc", show("MainPID"))
    dpkg("--remove", "corelog")
    assert not running.exists() and not Path("/usr/bin/corelog").exists() and CONFIG.exists()
    data = data_files()
    dpkg("--purge", "corelog")
    assert not CONFIG.exists() and not list(Path("/etc/systemd").rglob("corelog.service"))
    assert data and data_files() == data and DATA.owner() == "corelog"
    install_deb()
    systemctl("start")
    consume("deb")
    dpkg("--purge", "corelog")


def earlier_release_upgrades_while_it_serves():
    run("rm", "-r", DATA)
    dpkg("--install", *EARLIER)
    run("systemctl", "enable", "--now", "corelog")
    produce("earlier")
    before = run("corelog", "--version")
    assert "downgrading" not in install_deb()
    running = run(f"/proc/{show('MainPID')}/exe", "--version")
    assert before != running == run("corelog", "--version"), (before, running)
    consume("earlier")
    dpkg("--purge", "corelog")


def tarball_installs_its_files():
    (tarball,) = Path("/dist").glob("*.tar.gz")
    run("tar", "-xf", tarball, "-C", "/usr/local", "--strip-components=1", "--no-overwrite-dir")
    check_files("/usr/local", "/usr/local/bin")


def tarball_has_the_scripts():
    check_scripts("/usr/local")


def tarball_serves_from_a_directory_outside_var_lib():
    run("userdel", "corelog")
    run("systemd-sysusers", "corelog.conf")
    run("install", "-D", "-m", "644", "/usr/local/share/corelog/corelog.toml", CONFIG)
    run("install", "-d", "-o", "corelog", "-g", "corelog", "/srv/disk")
    CONFIG.write_text(CONFIG.read_text().replace(f'"{DATA}"', '"/srv/disk"'))
    run("systemctl", "daemon-reload")
    run("systemctl", "enable", "--now", "corelog")
    assert Path("/proc", show("MainPID"), "exe").readlink() == Path("/usr/local/bin/corelog")
    produce("tarball")
    systemctl("stop")
    assert show("Result") == "success" and Path("/srv/disk/meta.properties").exists()


TESTS = [
    deb_installs_its_files_and_starts_nothing,
    deb_has_the_scripts,
    configs_are_valid_also_with_their_examples,
    unit_has_limits_for_128_shards,
    container_config_serves_under_the_seccomp_profile,
    service_serves_as_its_user_on_loopback_only,
    upgrade_keeps_the_config_and_restarts_only_a_running_service,
    watchdog_restarts_a_frozen_broker,
    wait_for_a_quorum_outlasts_the_start_timeout,
    invalid_settings_fail_the_start_without_a_restart,
    remove_and_purge_keep_the_data,
    tarball_installs_its_files,
    tarball_has_the_scripts,
    tarball_serves_from_a_directory_outside_var_lib,
]

if EARLIER:
    TESTS.insert(TESTS.index(tarball_installs_its_files), earlier_release_upgrades_while_it_serves)
os.chdir("/")
if failed := run_tests(TESTS):
    print(f"The log of the brokers:\n{journal()}", file=sys.stderr)
sys.exit(failed)
