"""Helm and the programs of Kubernetes, from conda-forge.

`scripts/python -m tests.kubernetes.tools` installs Helm beforehand.
"""

import contextlib
import functools
import shutil
from pathlib import Path

from installer import ROOT, Installer

from tests.clients.python.protocol import Unsupported

CHART = ROOT / "packaging/helm/corelog"
MANIFEST = ROOT / "packaging/kubernetes/corelog.yaml"
HOME = ROOT / "target/kubernetes"
# Helm's version for each of Kubernetes. Before 1.34, parallel pods ignore minReadySeconds.
VERSIONS = {"1.34.3": "4.2.0", "1.29.4": "3.19.0"}


def install(name, *pins):
    if not shutil.which("micromamba"):
        raise Unsupported(f"needs micromamba, which installs {name} from conda-forge")
    return Installer(HOME).install(name, " ".join(pins), lambda directory: [
        "micromamba", "create", "--yes", "--quiet", "--prefix", directory,
        "--override-channels", "--channel", "conda-forge", *pins])


@functools.cache
def helm():
    pin = f"kubernetes-helm={next(iter(VERSIONS.values()))}"
    return Path(shutil.which("helm") or install("helm", pin) / "bin/helm")


def kubernetes(version):
    """The prefix of a whole Kubernetes, apart from the container runtime."""
    return install(f"kubernetes-{version}", f"kubernetes-server={version}",
                   f"kubernetes-client={version}", f"kubernetes-helm={VERSIONS[version]}",
                   "etcd=3.4.16", "coredns=1.8.4", "cni-plugins=1.3.0")


def minio():
    return Installer(ROOT / "tests/clients/.cache/stack").conda("minio-server") / "bin/minio"


if __name__ == "__main__":
    # The tests say why they are skipped.
    with contextlib.suppress(Unsupported):
        helm()
