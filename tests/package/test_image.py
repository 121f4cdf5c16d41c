"""The long tests of the image: BINARIES EARLIER_COMMIT EARLIER_BINARY [PART_OF_A_NAME...]."""

import functools
import os
import sys
from pathlib import Path

from tests.package import podman
from tests.package.common import run_tests
from tests.package.load import check_limits
from tests.package.podman import CHECKOUT
from tests.package.stack import Ledger, Stack, check_image, check_services

BINARIES, EARLIER, EARLIER_BINARY = Path(sys.argv[1]), sys.argv[2], Path(sys.argv[3])
CORELOG = BINARIES / "corelog"
# In place of the official image of Rust. The crates come from this machine's cache.
RUST = f"""FROM {podman.BASE}
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes \\
    --no-install-recommends g++ make libssl-dev pkg-config python3
RUN tar -c -C /toolchain --exclude=html --exclude=man . | tar -x -C /usr/local
ENV CARGO_HOME=/cargo CARGO_NET_OFFLINE=true
"""


def git(*arguments):
    return podman.call("git", "-C", CHECKOUT, *arguments)


@functools.cache
def image(corelog):
    tag = "today" if corelog == CORELOG else "earlier"
    podman.build(tag, podman.pack(BINARIES, corelog))
    return tag


def check_upgrade(name):
    """From the earlier release's image and compose file to today's, node by node."""
    path, earlier = f"packaging/compose/{name}.yml", podman.scratch() / "earlier.yml"
    earlier.write_text(git("show", f"{EARLIER}:{path}"))
    podman.run("tag", image(EARLIER_BINARY), "corelog")
    with Stack(CHECKOUT / path) as stack:
        Stack(earlier).up()
        podman.run("tag", image(CORELOG), "corelog")
        nodes = stack.nodes()
        with Ledger(CORELOG, range(9092, 9092 + len(nodes))) as ledger:
            for node, service in zip(nodes, stack.services(), strict=True):
                ledger.advances()
                assert node.eventually("corelog --version") == version(EARLIER_BINARY)
                stack.up("--no-deps", service)
                assert node.eventually("corelog --version") == version(CORELOG)
                node.eventually("corelog cluster status --bootstrap 127.0.0.1:19092")
            ledger.advances()
        for index in range(len(nodes)):
            check_services(8080 + 10 * index, f"avro-{index}")


def version(corelog):
    return podman.call(corelog, "--version")


def one_node_upgrades():
    check_upgrade("one-node")


def three_nodes_upgrade():
    check_upgrade("three-nodes")


def memory_suffices_on_epoll():
    check_limits(image(CORELOG), BINARIES)


def memory_suffices_on_io_uring():
    profile = f"--security-opt=seccomp={CHECKOUT}/packaging/seccomp.json"
    check_limits(image(CORELOG), BINARIES, profile)


def image_builds_from_source():
    toolchain = podman.call("rustc", "--print=sysroot").strip()
    podman.build_text("rust", RUST, f"--volume={toolchain}:/toolchain:ro")
    podman.call("nsenter", f"--net={podman.OUTER_NETWORK}", "cargo", "fetch", "--locked")
    crates = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo", "registry")
    commit = git("rev-parse", "--short", "HEAD").strip()
    podman.build_context("compiled", CHECKOUT, f"--volume={crates}:/cargo/registry:O",
                         RUST_IMAGE="localhost/rust", BASE_IMAGE=podman.BASE, BUILD_COMMIT=commit)
    assert commit in podman.run("run", "--rm", "compiled", "--version")
    check_image("compiled", CORELOG)


TESTS = [
    one_node_upgrades,
    three_nodes_upgrade,
    memory_suffices_on_epoll,
    memory_suffices_on_io_uring,
    image_builds_from_source,
]

os.chdir(CHECKOUT)
podman.enter()
words = sys.argv[4:] or [""]
sys.exit(run_tests([test for test in TESTS if any(word in test.__name__ for word in words)]))
