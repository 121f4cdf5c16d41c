"""Installs, runs, upgrades and removes the packages in the container of machine.py.

The tests are the steps of one installation's life. Alone, each installs what it needs.
"""

import contextlib
import hashlib
import os
import pwd
import re
import sys
import zlib
from pathlib import Path

import pytest

from tests.package import podman
from tests.package.common import RECORDS, broker, consume, produce, run, wait_until
from tests.package.launchers import check_scripts
from tests.package.machine import await_boot, dpkg, inside, install_deb, journal, show
from tests.package.podman import CHECKOUT

pytestmark = [pytest.mark.xdist_group("package"), pytest.mark.usefixtures("machine")]

CONFINED = Path(__file__).with_name("confined.py").read_text()
CONTAINER_CONFIG = (CHECKOUT / "packaging/container.toml").read_text()
PROFILES = [path.name for path in CHECKOUT.glob("tuning/*.toml")]
CONFIG = Path("/etc/corelog/corelog.toml")
DATA = Path("/var/lib/corelog")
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


def start_with_records():
    systemctl("start")
    if "deb" not in run("corelog", "topic", "list").split():
        produce("deb")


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


@pytest.fixture
def deb(machine):
    with inside():
        if not Path("/usr/bin/corelog").exists():
            install_deb()


@pytest.fixture(scope="module")
def tarball(machine):
    with inside():
        (tarball,) = Path("/dist").glob("*.tar.gz")
        run("tar", "-xf", tarball, "-C", "/usr/local", "--strip-components=1", "--no-overwrite-dir")


@inside()
def test_deb_installs_its_files_and_starts_nothing():
    assert "systemctl enable --now corelog" in install_deb()
    check_files("/usr", "/usr/lib/debug/usr/bin")
    assert Path("/usr/share/zsh/vendor-completions/_corelog").exists()
    needs = run("dpkg-query", "--show", "--showformat=${Depends} ${Recommends}", "corelog")
    assert all(name in needs for name in ("libc6 (>= ", "libssl3", "ca-certificates")), needs
    assert str(CONFIG) in run("dpkg-query", "--show", "--showformat=${Conffiles}", "corelog")
    assert (DATA.owner(), DATA.stat().st_mode & 0o777) == ("corelog", 0o750)
    assert not data_files() and show("ActiveState") == "inactive"


@inside()
def test_deb_has_the_scripts(deb):
    check_scripts("/usr")


@inside()
def test_configs_are_valid_also_with_their_examples(deb):
    examples = Path("/run/examples.toml")
    text = re.sub(r"(?m)^#(?=[a-z\[])", "", CONFIG.read_text())
    cluster = re.search(r"(?m)^#   (listeners = .*)", text)[1]
    text = re.sub(r"(?m)^listeners = .*", cluster, text)
    examples.write_text(text)
    for path in CONFIG, examples, *Path("/usr/share/corelog/tuning").glob("*.toml"):
        assert run("corelog", "config", "check", path).endswith("\nok\n"), path


@inside()
def test_unit_has_limits_for_128_shards(deb):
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


@inside()
def test_container_config_serves_under_the_seccomp_profile(deb):
    config = Path("/run/container.toml")
    config.write_text(CONTAINER_CONFIG)
    run("install", "-d", "-o", "9092", "/srv/container")
    environment = {
        "CORELOG_CONFIG": str(config),
        "CORELOG_DATA_DIR": "/srv/container",
        "CORELOG_ADVERTISED_LISTENERS": "127.0.0.1:9092",
    }
    for step in produce, consume:
        command = ["/usr/bin/python3", "-c", CONFINED, "/bin/corelog", "start"]
        with broker(command, user=9092, group=9092, env=environment):
            step("container")
            run("corelog", "topic", "create", "deleted")
            run("corelog", "topic", "delete", "deleted")
            run("corelog", "status")


@inside()
def test_service_serves_as_its_user_on_loopback_only(deb):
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


@inside()
def test_upgrade_keeps_the_config_and_restarts_only_a_running_service(deb):
    start_with_records()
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


@inside()
def test_watchdog_restarts_a_frozen_broker(deb):
    start_with_records()
    systemctl("stop")
    with override("WatchdogSec=3\nLimitCORE=0"):
        systemctl("start")
        frozen = int(show("MainPID"))
        assert frozen > 0
        run("sh", "-c", f"kill -STOP {frozen}")
        wait_until(lambda: show("NRestarts") != "0")
    systemctl("restart")
    assert "Failed with result 'watchdog'" in journal()
    consume("deb")


@inside()
def test_wait_for_a_quorum_outlasts_the_start_timeout(deb):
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


@inside()
def test_invalid_settings_fail_the_start_without_a_restart(deb):
    systemctl("stop")
    valid = CONFIG.read_text()
    CONFIG.write_text("no.such.setting = 1\n" + valid)
    said = run("systemctl", "start", "corelog", check=False)
    CONFIG.write_text(valid)
    assert (show("ActiveState"), show("ExecMainStatus")) == ("failed", "2"), said
    systemctl("reset-failed")


@inside()
def test_remove_and_purge_keep_the_data(deb):
    start_with_records()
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


@inside()
def test_tarball_installs_its_files(tarball):
    check_files("/usr/local", "/usr/local/bin")


@inside()
def test_tarball_has_the_scripts(tarball):
    check_scripts("/usr/local")


@pytest.fixture(scope="module")
def tarball_service(tarball):
    """Enabled and running, with a directory outside /var/lib, and with records."""
    with inside():
        if "\ncorelog:" in Path("/etc/passwd").read_text():
            run("userdel", "corelog")
        run("systemd-sysusers", "corelog.conf")
        run("install", "-D", "-m", "644", "/usr/local/share/corelog/corelog.toml", CONFIG)
        run("install", "-d", "-o", "corelog", "-g", "corelog", "/srv/disk")
        CONFIG.write_text(CONFIG.read_text().replace(f'"{DATA}"', '"/srv/disk"'))
        run("systemctl", "daemon-reload")
        run("systemctl", "enable", "--now", "corelog")
        produce("tarball")


@inside()
def test_tarball_serves_from_a_directory_outside_var_lib(tarball_service):
    assert Path("/proc", show("MainPID"), "exe").readlink() == Path("/usr/local/bin/corelog")
    systemctl("stop")
    assert show("Result") == "success" and Path("/srv/disk/meta.properties").exists()


def test_enabled_service_starts_at_boot(machine, tarball_service):
    machine.stop()
    podman.run("start", machine.name)
    await_boot(machine)
    assert machine.execute("cat", "/proc/1/comm") == (0, "systemd\n")
    assert machine.execute("systemctl", "is-active", "corelog") == (0, "active\n")
    assert machine.eventually("corelog consume tarball").startswith(RECORDS)
