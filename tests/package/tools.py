"""Installs what these tests need. `scripts/python -m tests.package.tools` does it beforehand."""

import contextlib
import shutil

from tests.clients.python.protocol import Unsupported
from tests.package import podman


def install():
    podman.need()
    podman.call(podman.CHECKOUT / "scripts/package", "--tools", timeout=None)
    compose = podman.CACHE / "compose"
    if not (compose / "bin/docker-compose").exists() and shutil.which("micromamba"):
        podman.call("micromamba", "create", "--quiet", "--yes", "--prefix", compose,
                    "--override-channels", "--channel", "conda-forge", "docker-compose=5.5.1",
                    timeout=None)


if __name__ == "__main__":
    # The tests say why they are skipped.
    with contextlib.suppress(Unsupported):
        install()
