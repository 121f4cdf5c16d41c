"""Tests the binary that `cargo install --git` makes of the last commit, a release build.

The binary is copied out of the checkout, and runs there with an empty environment.
"""

import contextlib
import http.client
import re
import shutil
import subprocess
import tempfile

import pytest

from tests.cluster.ports import free_port
from tests.package.common import DEADLINE, broker, consume, produce, run
from tests.package.podman import CHECKOUT

pytestmark = [pytest.mark.soak, pytest.mark.xdist_group("cargo-install")]

CORELOG = "./corelog"
START = [CORELOG, "start", "--listen", "127.0.0.1:0", "--set", "http.listener=off"]


@pytest.fixture(scope="module", autouse=True)
def head(tmp_path_factory):
    """Installs this commit, and works in a directory that has only its binary."""
    commit = run("git", "-C", CHECKOUT, "rev-parse", "HEAD").strip()
    root = tmp_path_factory.mktemp("root")
    subprocess.run(["cargo", "install", "--locked", "--git", f"file://{CHECKOUT}", "--rev", commit,
                    "--root", root, "corelog"], cwd=CHECKOUT, check=True)
    # Not in /tmp, which may be a tmpfs.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as elsewhere, contextlib.chdir(elsewhere):
        shutil.copy(root / "bin/corelog", elsewhere)
        yield commit


def test_cargo_install_names_its_commit(head):
    version = run(CORELOG, "--version")
    commit = re.fullmatch(r"corelog \S+ \((\w+)\)\n", version)
    assert commit and head.startswith(commit[1]), version


def test_cargo_install_serves_records():
    for step in produce, consume:
        with broker(START, env={}) as address:
            step("installed", CORELOG, address)


def test_cargo_install_has_the_services():
    with broker(START, env={}) as address:
        run(CORELOG, "topic", "create", "listed", "--bootstrap", address)
    for service, path, wanted in [("console", "/", b"<script"), ("rest", "/topics", b"listed"),
                                  ("schema.registry", "/schemas/types", b"AVRO")]:
        address = f"127.0.0.1:{free_port()}"
        with broker([*START, "--set", f"{service}.listener={address}"], env={}):
            connection = http.client.HTTPConnection(address, timeout=DEADLINE)
            connection.request("GET", path)
            body = connection.getresponse().read()
            connection.close()
            assert wanted in body, f"{service}: {body}"
