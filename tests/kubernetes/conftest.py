"""A real Kubernetes of each version, for the soak. It needs root."""

import pytest

from tests.kubernetes import tools
from tests.kubernetes.cluster import Cluster
from tests.package import podman

PACKAGES = "containerd", "conntrack", "iptables", "openssl", "curl"


@pytest.fixture(scope="package", params=tools.VERSIONS)
def cluster(request, binary, tmp_path_factory):
    # Nothing can be downloaded from within the namespaces.
    with podman.required():
        podman.need(*PACKAGES)
        prefix = tools.kubernetes(request.param)
    tools.minio()
    images = {"docker.io/library/corelog:latest": binary,
              f"docker.io/library/corelog:{podman.EARLIER}": podman.earlier_binary()}
    with podman.isolated():
        for name, corelog in images.items():
            podman.build(name, podman.pack(binary.parent, corelog))
        yield Cluster(prefix, images, tmp_path_factory.mktemp(f"kubernetes-{request.param}"))
