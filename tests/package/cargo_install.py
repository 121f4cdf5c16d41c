"""Tests the binary that `cargo install` has put under a root: ROOT COMMIT."""

import os
import re
import sys
from pathlib import Path

from common import broker, consume, produce, run, run_tests

ROOT, COMMIT = Path(sys.argv[1]), sys.argv[2]
CORELOG = ROOT / "bin/corelog"


def cargo_install_names_its_commit():
    version = run(CORELOG, "--version")
    commit = re.fullmatch(r"corelog \S+ \((\w+)\)\n", version)
    assert commit and COMMIT.startswith(commit[1]), version


def cargo_install_serves_records():
    start = [CORELOG, "start", "--listen", "127.0.0.1:0", "--set", "http.listener=off"]
    for step in produce, consume:
        with broker(start, env={}) as address:
            step("installed", CORELOG, address)


os.chdir(ROOT)
sys.exit(run_tests([cargo_install_names_its_commit, cargo_install_serves_records]))
