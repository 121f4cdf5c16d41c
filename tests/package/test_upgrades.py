"""From an earlier release to today's, with Compose and with dpkg."""

from pathlib import Path

import pytest

from tests.package import podman
from tests.package.common import consume, produce, run
from tests.package.machine import dpkg, inside, install_deb, show
from tests.package.podman import CHECKOUT, EARLIER
from tests.package.stack import Ledger, Stack, check_services

pytestmark = [pytest.mark.soak, pytest.mark.xdist_group("package")]


@pytest.fixture(scope="module")
def images(binary, earlier, containers):
    for tag, corelog in ("today", binary), ("earlier", earlier):
        podman.build(tag, podman.pack(binary.parent, corelog))


@pytest.mark.parametrize("name", ["one-node", "three-nodes"])
def test_compose_file_upgrades(binary, earlier, images, name):
    """From the earlier release's image and compose file to today's, node by node."""
    path, file = f"packaging/compose/{name}.yml", podman.scratch() / "earlier.yml"
    file.write_text(podman.call("git", "-C", CHECKOUT, "show", f"{EARLIER}:{path}"))
    podman.run("tag", "earlier", "corelog")
    with Stack(CHECKOUT / path) as stack:
        Stack(file).up()
        podman.run("tag", "today", "corelog")
        nodes = stack.nodes()
        with Ledger(binary, range(9092, 9092 + len(nodes))) as ledger:
            for node, service in zip(nodes, stack.services(), strict=True):
                ledger.advances()
                assert node.eventually("corelog --version") == version(earlier)
                stack.up("--no-deps", service)
                assert node.eventually("corelog --version") == version(binary)
                node.eventually("corelog cluster status --bootstrap 127.0.0.1:19092")
            ledger.advances()
        for index in range(len(nodes)):
            check_services(8080 + 10 * index, f"avro-{index}")


def version(corelog):
    return podman.call(corelog, "--version")


# Last, since the machine is a container beside those of a compose file.
@inside()
def test_deb_upgrades_while_it_serves(earlier, machine):
    dpkg("--install", *Path("/dist/earlier").glob("*.deb"))
    run("systemctl", "enable", "--now", "corelog")
    produce("earlier")
    before = run("corelog", "--version")
    assert "downgrading" not in install_deb()
    running = run(f"/proc/{show('MainPID')}/exe", "--version")
    assert before != running == run("corelog", "--version"), (before, running)
    consume("earlier")
    dpkg("--purge", "corelog")
