"""The long tests of the image: a load in little memory, and the image's own compilation."""

import os
from pathlib import Path

import pytest

from tests.package import podman
from tests.package.load import check_limits
from tests.package.podman import CHECKOUT
from tests.package.stack import check_image

pytestmark = [pytest.mark.soak, pytest.mark.xdist_group("package")]

# In place of the official image of Rust. The crates come from this machine's cache.
RUST = f"""FROM {podman.BASE}
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes \\
    --no-install-recommends g++ make libssl-dev pkg-config python3
RUN tar -c -C /toolchain --exclude=html --exclude=man . | tar -x -C /usr/local
ENV CARGO_HOME=/cargo CARGO_NET_OFFLINE=true
"""


@pytest.fixture(scope="module")
def image(binary, containers):
    podman.build("today", podman.pack(binary.parent))
    return "today"


@pytest.mark.parametrize("options", [
    [], [f"--security-opt=seccomp={CHECKOUT}/packaging/seccomp.json"]], ids=["epoll", "io_uring"])
def test_memory_suffices(binary, image, options):
    check_limits(image, binary.parent, *options)


def test_image_builds_from_source(binary, containers, monkeypatch):
    monkeypatch.chdir(CHECKOUT)
    toolchain = podman.call("rustc", "--print=sysroot").strip()
    podman.build_text("rust", RUST, f"--volume={toolchain}:/toolchain:ro")
    podman.call("nsenter", f"--net={podman.OUTER_NETWORK}", "cargo", "fetch", "--locked")
    crates = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo", "registry")
    commit = podman.call("git", "rev-parse", "--short", "HEAD").strip()
    podman.build_context("compiled", CHECKOUT, f"--volume={crates}:/cargo/registry:O",
                         RUST_IMAGE="localhost/rust", BASE_IMAGE=podman.BASE, BUILD_COMMIT=commit)
    assert commit in podman.run("run", "--rm", "compiled", "--version")
    check_image("compiled", binary)
