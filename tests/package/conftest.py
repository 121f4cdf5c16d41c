"""Packages of the binaries under test, and podman to run them, which needs root."""

import shutil

import pytest

from tests.package import podman, tools
from tests.package.machine import booted


def package(binaries, output):
    podman.call(podman.CHECKOUT / "scripts/package", "--binaries", binaries, "--output", output,
                "--fast", timeout=None)


@pytest.fixture(scope="package")
def installed():
    with podman.required():
        tools.install()


@pytest.fixture(scope="package")
def dist(installed, binary, tmp_path_factory):
    """The directory with the .deb and the tarball."""
    package(binary.parent, directory := tmp_path_factory.mktemp("dist"))
    yield directory
    shutil.rmtree(directory)


@pytest.fixture(scope="package")
def earlier(dist, binary, tmp_path_factory):
    """The broker of an earlier release. Its .deb is in the directory `earlier` of `dist`."""
    corelog, binaries = podman.earlier_binary(), tmp_path_factory.mktemp("earlier")
    shutil.copy(corelog, binaries / "corelog")
    shutil.copy(binary.with_name("corelog-bench"), binaries)
    package(binaries, dist / "earlier")
    return corelog


@pytest.fixture(scope="module")
def containers(installed):
    """From here on the module has no network. Fixtures of a wider scope come first."""
    with podman.isolated():
        yield


@pytest.fixture(scope="module")
def machine(dist, containers):
    with booted(dist) as machine:
        yield machine
