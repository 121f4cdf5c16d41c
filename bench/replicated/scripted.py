"""The report's parts that bench/services, bench/mirror and bench/tiering measure."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from .common import OUT, ROOT
from .matrix import CORELOG, IS_WARM
from .parts import MIRROR, OTHER, SERVICES, TIERING, VALUE
from .runner import Runner
from .scenarios import STEAL

# Each script's flags, before scaling.
SIZES = {
    SERVICES: {"seconds": 2, "schemas": 10_000},
    MIRROR: {"seconds": 5, "mib": 256, "jvm-warm-up": 150},
    TIERING: {"seconds": 10, "mib": 512},
}


def measure_scripted(runner: Runner, part: str, names: list[str]) -> None:
    options = runner.options
    if CORELOG not in runner.systems:
        return
    assert not options.corelog_set, f"bench/{part} takes no --corelog-set"
    flags = [f"--{flag}={max(round(size * options.scale), 1)}"
             for flag, size in SIZES[part].items()]
    if part == TIERING:
        # A real store does not share the broker's disk.
        flags.append(f"--store-dir={options.tmpfs}")
    with tempfile.NamedTemporaryFile() as file, subprocess.Popen(
            [sys.executable, ROOT / "bench" / part, *names, *flags, f"--rounds={options.rounds}",
             f"--corelog={runner.binaries[CORELOG]}", f"--bench={runner.bench}", f"--dir={OUT}",
             f"--json={file.name}"], stdout=subprocess.DEVNULL) as script:
        try:
            script.wait()
        finally:
            script.terminate()
            record(runner, part, Path(file.name))
    assert script.returncode == 0, f"bench/{part} has failed"


def record(runner: Runner, part: str, path: Path) -> None:
    for row in map(json.loads, path.read_text().splitlines()):
        for system, samples in (CORELOG, row["a"]), (OTHER, row["b"]):
            for number, sample in enumerate(samples if row["key"] else [], 1):
                values = {VALUE: sample["value"], STEAL: sample["steal_percent"],
                          "CPU per request, µs": sample["cpu_us"],
                          IS_WARM: False if system == OTHER and "†" in row["name"] else None}
                runner.round = number
                runner.record_values(f"{row['key']}/{part}", system, {
                    metric: value for metric, value in values.items() if value is not None})
