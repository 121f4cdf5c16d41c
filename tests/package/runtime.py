"""Stands in for a container engine: runs the Dockerfile's last stage, and containers of it.

A container has its own network, host name and process ids, a read-only root, 64 KiB of locked
memory and no io_uring. It has no cgroup. A bridge joins the containers and reaches nothing else.
"""

import ctypes
import errno
import itertools
import json
import os
import resource
import signal
import socket
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

import seccomp
from common import DEADLINE, Skipped, run
from sandbox import PATH, wait_until

CHECKOUT = Path(__file__).resolve().parents[2]
CLONE_NEWUTS, CLONE_NEWNET = 0x0400_0000, 0x4000_0000
NUMBERS = itertools.count(2)


def unshare(flags):
    assert ctypes.CDLL(None).unshare(flags) == 0


def isolate():
    """Leaves the machine's network for one with only the bridge."""
    unshare(CLONE_NEWNET)
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    steps = "link set lo up\nlink add hub up type bridge\naddress add 192.0.2.1/24 dev hub\n"
    run("ip", "-batch", "-", input=steps)


class Image:
    """An overlay of `base`. Only a base other than this machine gets the Dockerfile's packages."""

    def __init__(self, scratch, base, binaries):
        assert os.getpid() == 1, "tests/package/run starts this in new namespaces"
        self.root, upper, work = (scratch / name for name in ("image", "layer", "layer.work"))
        run("install", "-d", self.root, upper, work)
        layers = f"lowerdir={base},upperdir={upper},workdir={work}"
        if error := run("mount", "-t", "overlay", "-o", layers, "overlay", self.root, check=False):
            raise Skipped(f"no overlay of {base}: {error.strip()}")
        if "\ncorelog:" in (self.root / "etc/passwd").read_text():
            raise Skipped("Corelog is installed on this machine")
        run("cp", "--archive", "--force", "/dev/null", "/dev/urandom", self.root / "dev")
        run("cp", "--remove-destination", "/etc/hosts", self.root / "etc")
        self.environment, self.config = {"PATH": PATH}, {}
        stage = (CHECKOUT / "Dockerfile").read_text().replace("\\\n", "").split("\nFROM ")[-1]
        for line in stage.splitlines()[1:]:
            match line.split():
                case [] | ["#", *_]:
                    pass
                case ["RUN", "apt-get", *_] if base == Path("/"):
                    pass
                case ["RUN", *_]:
                    command = ["chroot", self.root, "sh", "-c", line.removeprefix("RUN")]
                    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
                case ["COPY", "--from=build", "/out/", target]:
                    programs = binaries / "corelog", binaries / "corelog-bench"
                    run("install", *programs, f"{self.root}{target}")
                case ["COPY", source, target]:
                    target += source if target.endswith("/") else ""
                    run("install", "-D", "-m", "644", CHECKOUT / source, f"{self.root}{target}")
                case ["ENV", pair]:
                    self.environment.update([pair.split("=", 1)])
                case ["USER" | "WORKDIR" | "VOLUME" | "EXPOSE" | "ENTRYPOINT" | "CMD" as key, *_]:
                    self.config[key] = line.removeprefix(key).strip()
                case _:
                    raise AssertionError(f"unknown instruction: {line}")


@dataclass
class Spec:
    # The name under which the other containers find it.
    name: str
    hostname: str
    environment: dict
    # The mount points of its volumes.
    volumes: list
    # Each HOST:PORT:PORT.
    ports: list = field(default_factory=list)
    # Kubernetes gives a new volume to root and this group. Docker copies the image's directory.
    group: int | None = None


class Container:
    def __init__(self, image, spec, directory):
        self.image, self.spec, self.number = image, spec, next(NUMBERS)
        self.process, self.link = None, f"c{self.number}"
        self.home = directory / self.link
        self.root, self.hosts = self.home / "root", self.home / "hosts"
        self.root.mkdir(parents=True)
        self.hosts.touch()
        run("mount", "--bind", "-o", "ro", image.root, self.root)
        run("mount", "--bind", self.hosts, self.root / "etc/hosts")
        run("mount", "-t", "sysfs", "-o", "ro", "sysfs", self.root / "sys")
        for index, path in enumerate({image.config["VOLUME"], *spec.volumes}):
            volume = self.home / f"volume-{index}"
            if spec.group is None:
                run("cp", "--archive", self.path(path), volume)
            else:
                run("install", "-d", "-g", str(spec.group), "-m", "2775", volume)
                (volume / "lost+found").mkdir(0o700)
            run("mount", "--bind", volume, self.path(path))
        run("ip", "netns", "add", self.link)
        run("ip", *f"link add {self.link} up master hub type veth peer e netns {self.link}".split())
        self.readdress()
        self.proxies = [self.publish(*port.split(":")) for port in spec.ports]

    def readdress(self):
        self.address = f"192.0.2.{next(NUMBERS)}"
        steps = "link set lo up\nlink set e up\naddress flush dev e\n"
        steps += f"address add {self.address}/24 dev e\n"
        run("ip", "-netns", self.link, "-batch", "-", input=steps)

    def publish(self, *parts):
        *_, outer, inner = parts
        listen = f"TCP4-LISTEN:{outer},bind=127.0.0.1,reuseaddr,fork"
        command = ["socat", listen, f"TCP4:{self.address}:{inner}"]
        return subprocess.Popen(command, stderr=subprocess.DEVNULL)

    def path(self, inside):
        return Path(f"{self.root}{inside}")

    def confine(self):
        unshare(CLONE_NEWUTS)
        socket.sethostname(self.spec.hostname)
        cores = sorted(os.sched_getaffinity(0))
        os.sched_setaffinity(0, [cores[self.number // 2 % len(cores)]])
        resource.setrlimit(resource.RLIMIT_MEMLOCK, (64 << 10, 64 << 10))
        calls = seccomp.SyscallFilter(seccomp.ALLOW)
        for name in "setup", "enter", "register":
            calls.add_rule(seccomp.ERRNO(errno.EPERM), f"io_uring_{name}")
        calls.load()

    def spawn(self, command, **options):
        user, group = self.image.config["USER"].split(":")
        enter = ["nsenter", f"--net=/run/netns/{self.link}", "unshare", "--pid", "--fork"]
        enter += ["--mount-proc", "--root", self.root, "--wd", self.image.config["WORKDIR"]]
        enter += ["--setuid", user, "--setgid", group]
        options |= {"env": self.image.environment | self.spec.environment, "text": True}
        options |= {"preexec_fn": self.confine, "stderr": subprocess.STDOUT}
        return subprocess.Popen([*enter, *command], **options)

    def execute(self, *command, input=""):
        """Returns the exit code and the output."""
        process = self.spawn(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        output, _ = process.communicate(input, DEADLINE)
        return process.returncode, output

    def start(self):
        command = json.loads(self.image.config["ENTRYPOINT"]) + json.loads(self.image.config["CMD"])
        with (self.home / "log").open("w") as log:
            self.process = self.spawn(command, stdout=log)

    def log(self):
        return (self.home / "log").read_text() if self.process else ""

    def ready(self):
        """Waits for the ready line, and returns its cluster id. None if the process ends."""
        wait_until(lambda: "corelog ready on" in self.log() or self.process.poll() is not None)
        lines = (line for line in self.log().splitlines() if line.startswith("corelog ready on"))
        return next((line.split()[-1] for line in lines), None)

    def send(self, number):
        """Sends a signal to the container's process 1."""
        if self.process and self.process.poll() is None:
            pid = self.process.pid
            for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
                os.kill(int(child), number)

    def remove(self):
        self.send(signal.SIGKILL)
        for process in filter(None, [self.process, *self.proxies]):
            process.kill()
            process.wait()
        run("umount", "--lazy", self.root)
        run("rm", "-rf", "--one-file-system", self.home)


def announce(containers):
    """Gives the containers each other's addresses."""
    names = "".join(f"{one.address} {one.spec.name}\n" for one in containers)
    for one in containers:
        one.hosts.write_text(f"127.0.0.1 localhost\n{names}{one.address} {one.spec.hostname}\n")


def stop(*containers):
    for one in containers:
        one.send(signal.SIGTERM)
    codes = [one.process.wait(DEADLINE) for one in containers]
    assert not any(codes), codes
