"""Podman with storage, networks and cgroups of its own, and the image of the Dockerfile.

    with podman.isolated():
        podman.build("corelog", podman.pack(binaries))
        podman.run("run", "--detach", "--name=n", "corelog")

Nothing is pulled: debootstrap makes the base image. Only builds reach the machine's network. No
container outlives the tests. Health checks have no timer, since podman takes that from systemd.
"""

import contextlib
import ctypes
import fcntl
import os
import re
import resource
import shutil
import subprocess
import tempfile
import time
from pathlib import Path
from unittest import mock

from tests.clients.python.protocol import Unsupported

CHECKOUT = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "corelog")
SUITE = re.search(r"BASE_IMAGE=debian:(\w+)", (CHECKOUT / "Dockerfile").read_text())[1]
BASE = f"localhost/debian:{SUITE}"
CGROUPS = Path("/sys/fs/cgroup")
OUTER_NETWORK = Path("/run/outer-network")
CLONE_FS, CLONE_NEWNS, CLONE_NEWCGROUP = 0x200, 0x2_0000, 0x0200_0000
CLONE_NEWIPC, CLONE_NEWNET = 0x0800_0000, 0x4000_0000
LIBC = ctypes.CDLL(None, use_errno=True)
# The last release, from which the soak upgrades.
EARLIER = "b83c5c66"
DEADLINE = 600
# On a busy machine, the containers together get the CPU time of this many processes.
PROCESSES = 6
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
    return call(*command_of(*arguments), **options)


def scratch():
    """A directory on the checkout's disk, which is deleted at the end."""
    return Path(os.environ["PODMAN_SCRATCH"])


def init_namespace(kind):
    return f"/proc/{os.environ['PODMAN_INIT']}/ns/{kind}"


def supervised(*command):
    """The command under the init process of `isolated`. It dies with the process that runs it."""
    return ["nsenter", f"--pid={init_namespace('pid_for_children')}",
            "setpriv", "--pdeathsig=KILL", *command]


def beside_podman(*command):
    """The command with podman's mounts and process ids."""
    return ["nsenter", f"--pid={init_namespace('pid_for_children')}",
            f"--mount={init_namespace('mnt')}", *command]


def command_of(*arguments):
    return beside_podman("podman", *arguments)


@contextlib.contextmanager
def required():
    """With REQUIRE_CONTAINERS, a machine that cannot run containers fails the tests."""
    try:
        yield
    except Unsupported as why:
        assert not os.environ.get("REQUIRE_CONTAINERS"), why
        raise


def need(*packages):
    """Installs podman, the base image, and Debian's packages that are named like their command."""
    if os.geteuid() != 0 or call("unshare", "--mount", "--net", "--pid", "true", check=False):
        raise Unsupported("containers need root and namespaces")
    if not shutil.which("dpkg"):
        raise Unsupported("the tools for containers are Debian's")
    call(CHECKOUT / "tests/package/need-podman", *packages, timeout=None)
    base_archive()


def earlier_binary():
    return Path(call(CHECKOUT / "scripts/lib/build-commit", EARLIER, timeout=None).strip())


@contextlib.contextmanager
def isolated():
    """Moves this thread into new namespaces, where podman has the image BASE. `need` comes first.

    The threads and processes that it starts meanwhile are in there too.
    """
    with contextlib.ExitStack() as stack:
        stack.enter_context(mock.patch.dict(os.environ))
        home = Path(tempfile.mkdtemp(prefix="podman.", dir=(CHECKOUT / "target").resolve()))
        os.environ["PODMAN_SCRATCH"] = str(home)
        stack.callback(call, "rm", "-rf", "--one-file-system", home)
        for _, _, parent in hierarchies():
            stack.callback(leave_cgroup, parent / home.name)
        stack.enter_context(returning("mnt", "net", "ipc", "cgroup"))
        with required():
            try:
                isolate()
                stack.enter_context(init_process())
                run("import", base_archive(), BASE)
                run("run", "--rm", BASE, "true")
            except (AssertionError, OSError) as error:
                raise Unsupported(str(error).strip().splitlines()[-1]) from error
        yield


@contextlib.contextmanager
def returning(*kinds):
    """At the end, this thread returns to its present namespaces of these kinds."""
    directory = Path.cwd()
    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(open(f"/proc/thread-self/ns/{kind}")) for kind in kinds]
        try:
            yield
        finally:
            enter(files)
            os.chdir(directory)


def enter(namespaces):
    """Moves this thread into the namespaces of these open files."""
    unshare(CLONE_FS)
    for file in namespaces:
        assert LIBC.setns(file.fileno(), 0) == 0, f"{file.name}: {os.strerror(ctypes.get_errno())}"


@contextlib.contextmanager
def init_process():
    """Its end kills every container. It ends with its input, so also when the tests are killed."""
    command = ["unshare", "--mount-proc", "--pid", "--fork", "--kill-child", "catatonit", "--",
               "sh", "-c", "echo ready && exec cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as init:
        assert init.stdout.readline(), "the init process has not started"
        os.environ["PODMAN_INIT"] = str(init.pid)
        yield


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


def leave_cgroup(root):
    """Removes it, once the killed processes have left too."""
    if root.exists():
        (root.parent / "cgroup.procs").write_text("0")
    deadline = time.monotonic() + 60
    while root.exists() and time.monotonic() < deadline:
        for directory, _, _ in os.walk(root, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(directory)
        time.sleep(0.05)


def unshare(flags):
    assert LIBC.unshare(flags) == 0, f"unshare({flags:#x}) has failed"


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
        # The scheduler weighs a group as one process, which would starve a cluster in it.
        for weighed in (group, group / "libpod_parent") if (parent / "cpu.shares").exists() else ():
            weighed.mkdir(exist_ok=True)
            (weighed / "cpu.shares").write_text(str(PROCESSES * 1024))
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
    unshare(CLONE_NEWNS | CLONE_NEWIPC)
    call("mount", "--make-rprivate", "/")
    resolver = Path("/etc/resolv.conf").resolve()
    servers = resolver.read_text()
    for path in "/run", "/dev/shm", "/var/lib/containers":
        call("mount", "--mkdir", "-t", "tmpfs", "tmpfs", path)
    if not resolver.exists():
        resolver.parent.mkdir(parents=True, exist_ok=True)
        resolver.write_text(servers)
    nest_cgroups()
    OUTER_NETWORK.touch()
    call("mount", "--bind", "/proc/self/ns/net", OUTER_NETWORK)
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
    command = beside_podman("nsenter", f"--net={OUTER_NETWORK}", "podman", "build", "--tag", tag)
    command += [*options, "--network=host", "--pull=never", "--format=docker", *ULIMITS]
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
