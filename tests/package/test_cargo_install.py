"""Tests the binary that `cargo install` has put under a root: ROOT COMMIT.

The binary is copied out of the checkout, and runs there with an empty environment.
"""

import http.client
import os
import re
import shutil
import socket
import sys
import tempfile
from pathlib import Path

from tests.package.common import DEADLINE, broker, consume, produce, run, run_tests

ROOT, COMMIT = Path(sys.argv[1]), sys.argv[2]
CORELOG = "./corelog"
START = [CORELOG, "start", "--listen", "127.0.0.1:0", "--set", "http.listener=off"]


def cargo_install_names_its_commit():
    version = run(CORELOG, "--version")
    commit = re.fullmatch(r"corelog \S+ \((\w+)\)\n", version)
    assert commit and COMMIT.startswith(commit[1]), version


def cargo_install_serves_records():
    for step in produce, consume:
        with broker(START, env={}) as address:
            step("installed", CORELOG, address)


def cargo_install_has_the_services():
    for service, path, wanted in [("console", "/", b"<script"), ("rest", "/topics", b"installed"),
                                  ("schema.registry", "/schemas/types", b"AVRO")]:
        with socket.create_server(("127.0.0.1", 0)) as free:
            address = f"127.0.0.1:{free.getsockname()[1]}"
        with broker([*START, "--set", f"{service}.listener={address}"], env={}):
            connection = http.client.HTTPConnection(address, timeout=DEADLINE)
            connection.request("GET", path)
            body = connection.getresponse().read()
            connection.close()
            assert wanted in body, f"{service}: {body}"


# Not in /tmp, which may be a tmpfs.
with tempfile.TemporaryDirectory(dir="/var/tmp") as elsewhere:
    shutil.copy(ROOT / "bin/corelog", elsewhere)
    os.chdir(elsewhere)
    sys.exit(run_tests([cargo_install_names_its_commit, cargo_install_serves_records,
                        cargo_install_has_the_services]))
