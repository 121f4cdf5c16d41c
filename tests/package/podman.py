"""Podman with storage, networks and cgroups of its own, and the image of the Dockerfile.

    podman.enter()                                    # first: it runs the script again
    podman.build("corelog", podman.pack(binaries))
    podman.run("run", "--detach", "--name=n", "corelog")

Nothing is pulled: debootstrap makes the base image. Only builds reach the machine's network. No
container outlives the script. Health checks have no timer, since podman takes that from systemd.
"""

import contextlib
import ctypes
import fcntl
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "corelog")
SUITE = re.search(r"BASE_IMAGE=debian:(\w+)", (CHECKOUT / "Dockerfile").read_text())[1]
BASE = f"localhost/debian:{SUITE}"
CGROUPS = Path("/sys/fs/cgroup")
OUTER_NETWORK = Path("/run/outer-network")
CLONE_NEWCGROUP, CLONE_NEWNET = 0x0200_0000, 0x4000_0000
DEADLINE = 600
# Podman's defaults may exceed the machine's. A container with a `--ulimit` must repeat these.
LIMITS = ["nofile={0}:{0}".format(resource.getrlimit(resource.RLIMIT_NOFILE)[1]), "nproc=4096:4096"]
ULIMITS = [f"--ulimit={limit}" for limit in LIMITS]

# As in Debian's own image.
FASTER = {
    "etc/dpkg/dpkg.cfg.d/unsafe-io": "force-unsafe-io",
    "etc/apt/apt.conf.d/no-languages": 'Acquire::Languages "none";',
}
ENGINE = """[containers]
default_ulimits = {limits}
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
image_copy_tmp_dir = "{scratch}"
[network]
network_backend = "netavark"
network_config_dir = "{scratch}/networks"
"""
STORAGE = """[storage]
driver = "overlay"
graphroot = "{scratch}/storage"
runroot = "/run/containers/storage"
"""


def call(*command, input="", check=True, timeout=DEADLINE):
    """Returns the command's output, followed by its errors if it has failed."""
    done = subprocess.run(command, input=input, capture_output=True, text=True, timeout=timeout)
    output = done.stdout + (done.stderr if done.returncode else "")
    assert not check or done.returncode == 0, f"{command}: {done.returncode}: {output}"
    return output


def run(*arguments, **options):
    return call("podman", *arguments, **options)


def scratch():
    """A directory on the checkout's disk, which is deleted at the end."""
    return Path(os.environ["PODMAN_SCRATCH"])


def enter():
    """Returns in new namespaces, with the image BASE. Exits if no container can run here."""
    if "PODMAN_SCRATCH" not in os.environ:
        if os.geteuid() != 0 or call("unshare", "--mount", "--net", "--pid", "true", check=False):
            skip("they need root and namespaces")
        if not shutil.which("dpkg"):
            skip("the tools are Debian's")
        call(CHECKOUT / "tests/package/need-podman", timeout=None)
        base_archive()
        sys.exit(supervise())
    try:
        isolate()
        run("import", base_archive(), BASE)
        run("run", "--rm", BASE, "true")
    except (AssertionError, OSError) as error:
        skip(str(error).strip().splitlines()[-1])


def skip(reason):
    if os.environ.get("REQUIRE_CONTAINERS"):
        sys.exit(f"FAILED containers: {reason}")
    print(f"skipped containers: {reason}\n0 passed, 0 failed, 1 skipped")
    sys.exit()


def supervise():
    """Runs this script under an init process, whose end kills every container."""
    (CHECKOUT / "target").mkdir(exist_ok=True)
    home = Path(tempfile.mkdtemp(prefix="podman.", dir=CHECKOUT / "target"))
    command = ["unshare", "--mount-proc", "--ipc", "--pid", "--fork", "--kill-child"]
    command += ["catatonit", "--", *sys.orig_argv]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        return subprocess.call(command, env=os.environ | {"PODMAN_SCRATCH": str(home)})
    finally:
        for _, _, parent in hierarchies():
            remove_cgroup(parent / home.name)
        call("rm", "-rf", "--one-file-system", home)


def hierarchies():
    """Mount point, mount arguments and this process's cgroup, for each hierarchy of cgroup v1."""
    own = [line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines()]
    for line in Path("/proc/self/mounts").read_text().splitlines():
        _, point, kind, options, *_ = line.split()
        for names, path in own if Path(point).parent == CGROUPS else []:
            if kind == "cgroup" and f",{names}," in f",{options},":
                yield Path(point), ["-t", kind, "-o", names], Path(point + path)
            elif kind == "cgroup2" and not names:
                yield Path(point), ["-t", kind], Path(point + path)


def remove_cgroup(root):
    """Waits for the killed processes to leave."""
    deadline = time.monotonic() + 60
    while root.exists() and time.monotonic() < deadline:
        for directory, _, _ in os.walk(root, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(directory)
        time.sleep(0.05)


def unshare(flags):
    assert ctypes.CDLL(None).unshare(flags) == 0, f"unshare({flags:#x}) has failed"


def nest_cgroups():
    """Keeps the containers under this process's limits. In cgroup v2 podman uses the root."""
    if not (found := list(hierarchies())):
        return
    for _, _, parent in found:
        group = parent / scratch().name
        group.mkdir()
        for name in "cpuset.cpus", "cpuset.mems":
            if (parent / name).exists():
                (group / name).write_text((parent / name).read_text())
        (group / "cgroup.procs").write_text("0")
    links = {path: path.readlink() for path in CGROUPS.iterdir() if path.is_symlink()}
    unshare(CLONE_NEWCGROUP)
    call("umount", "--recursive", CGROUPS)
    call("mount", "-t", "tmpfs", "tmpfs", CGROUPS)
    for point, arguments, _ in found:
        call("mount", "--mkdir", *arguments, "cgroup", point)
    for path, target in links.items():
        path.symlink_to(target)


def isolate():
    resolver = Path("/etc/resolv.conf").resolve()
    servers = resolver.read_text()
    for path in "/run", "/dev/shm", "/var/lib/containers":
        call("mount", "--mkdir", "-t", "tmpfs", "tmpfs", path)
    if not resolver.exists():
        resolver.parent.mkdir(parents=True, exist_ok=True)
        resolver.write_text(servers)
    nest_cgroups()
    OUTER_NETWORK.touch()
    call("mount", "--bind", f"/proc/{os.getpid()}/ns/net", OUTER_NETWORK)
    unshare(CLONE_NEWNET)
    call("ip", "link", "set", "lo", "up")
    for variable, text in ("CONTAINERS_CONF", ENGINE), ("CONTAINERS_STORAGE_CONF", STORAGE):
        path = scratch() / variable.lower()
        path.write_text(text.format(scratch=scratch(), limits=LIMITS))
        os.environ[variable] = str(path)


def base_archive():
    """A minimal Debian, made once."""
    archive = CACHE / f"debian-{SUITE}.tar"
    CACHE.mkdir(parents=True, exist_ok=True)
    with archive.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not archive.exists():
            with tempfile.TemporaryDirectory(dir=CACHE) as home:
                root, part = Path(home, "root"), Path(home, "tar")
                debootstrap = ["debootstrap", "--variant=minbase", SUITE, root]
                call("unshare", "--mount", *debootstrap, timeout=None)
                for path, line in FASTER.items():
                    (root / path).write_text(f"{line}\n")
                unused = ["--exclude=./var/cache/apt/*", "--exclude=./dev/*"]
                call("tar", "--create", "--file", part, "--directory", root, *unused, ".")
                part.rename(archive)
    return archive


def build_context(tag, context, *options, **arguments):
    """Builds the Dockerfile in `context` on the machine's network, with build arguments."""
    command = ["nsenter", f"--net={OUTER_NETWORK}", "podman", "build", "--tag", tag, *options]
    command += ["--network=host", "--pull=never", "--format=docker", *ULIMITS]
    command += [f"--build-arg={name}={value}" for name, value in arguments.items()]
    return call(*command, context, timeout=None)


def build_text(tag, dockerfile, *options):
    with tempfile.TemporaryDirectory(dir=scratch()) as context:
        Path(context, "Dockerfile").write_text(dockerfile)
        build_context(tag, context, *options)


def build(tag, tarball):
    """Builds the image from a tarball of `scripts/package` or of `pack`."""
    with tempfile.TemporaryDirectory(dir=scratch()) as context:
        files = "Dockerfile", ".dockerignore", "LICENSE", "packaging/container.toml"
        package = f"target/dist/{Path(tarball).name}"
        for source, name in *((CHECKOUT / name, name) for name in files), (tarball, package):
            call("install", "-D", "-m", "644", source, Path(context, name))
        build_context(tag, context, BASE_IMAGE=BASE, PACKAGE=package)


def pack(binaries, corelog=None):
    """A tarball with only the two programs of a directory, and empty notices.

    `corelog` is another broker, such as that of an earlier release.
    """
    home = Path(tempfile.mkdtemp(dir=scratch()))
    tree, tarball = home / "corelog", home / "corelog.tar.gz"
    call("install", "-D", "--strip", corelog or Path(binaries, "corelog"), tree / "bin/corelog")
    call("install", "--strip", Path(binaries, "corelog-bench"), tree / "bin")
    call("install", "-D", "/dev/null", tree / "share/doc/corelog/THIRD-PARTY-NOTICES")
    call("tar", "--create", "-I", "gzip -1", "--file", tarball, "--directory", home, tree.name)
    shutil.rmtree(tree)
    return tarball
