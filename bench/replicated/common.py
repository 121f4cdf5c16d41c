"""Paths, builds, progress and options that `--cluster` and `--report` share."""

import argparse
import math
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
OUT = ROOT / "target/compare"
STARTED = time.monotonic()
CORES = len(os.sched_getaffinity(0))
# Prompt retention bounds the disk space of the bulk load.
RETENTION: dict[str, object] = {
    "log.retention.check.interval.ms": 1000, "log.segment.delete.delay.ms": 1000}


def check_options(parser: argparse.ArgumentParser, options: argparse.Namespace,
                  minimums: Mapping[str, float], binaries: Iterable[Path | None]) -> None:
    for name, minimum in minimums.items():
        if not minimum <= getattr(options, name) < math.inf:
            parser.error(f"--{name.replace('_', '-')} must be a number of at least {minimum}")
    for binary in filter(None, binaries):
        if not (binary.is_file() and os.access(binary, os.X_OK)):
            parser.error(f"{binary} is not an executable file")
    for setting in options.corelog_set:
        if "=" not in setting:
            parser.error(f"--corelog-set needs KEY=VALUE, not {setting!r}")


def lto_build(package: str) -> Path:
    try:
        subprocess.run(["cargo", "build", "--quiet", "--profile=lto", "-p", package], check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"cannot build {package}: {error}")
    return ROOT / "target/lto" / package


def pgo_build() -> Path:
    """The broker as the packages have it."""
    with subprocess.Popen([ROOT / "scripts/pgo"], process_group=0) as build:
        try:
            if build.wait() != 0:
                sys.exit("cannot build corelog: scripts/pgo has failed")
        finally:
            # After a signal. The build's compilers and brokers must end too.
            if build.returncode is None:
                os.killpg(build.pid, signal.SIGTERM)
    return ROOT / "target/pgo/corelog"


def unused_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def log(message: str) -> None:
    print(f"[{time.monotonic() - STARTED:4.0f} s] {message}", file=sys.stderr, flush=True)
