"""Runs the chart's pods in a real Kubernetes: pods.py BINARIES VERSION [WORD...]

With words, only the tests run whose names have one of them.
"""

import functools
import os
import shutil
import sys
from pathlib import Path

from tests.kubernetes import features, scaling, tools, updates
from tests.kubernetes.cluster import Cluster
from tests.package import podman
from tests.package.common import Skipped, run_tests

binaries, version, *words = sys.argv[1:]
tests = [test for module in (updates, scaling, features) for test in module.TESTS
         if not words or any(word in test.__name__ for word in words)]
try:
    prefix, minio = tools.kubernetes(version), tools.minio()
except Skipped as reason:
    podman.skip(reason)
earlier = podman.call(podman.CHECKOUT / "scripts/lib/build-commit", updates.EARLIER, timeout=None)

podman.enter()
images = {"docker.io/library/corelog:latest": None,
          f"docker.io/library/corelog:{updates.EARLIER}": Path(earlier.strip())}
for name, corelog in images.items():
    podman.build(name, podman.pack(binaries, corelog))
logs = tools.HOME / f"logs-{version}"
shutil.rmtree(logs, ignore_errors=True)
logs.mkdir()
print(f"Kubernetes {version}, with logs in {os.path.relpath(logs)}", flush=True)
cluster = Cluster(prefix, images, logs)
cluster.minio = minio
sys.exit(run_tests([functools.wraps(test)(functools.partial(test, cluster)) for test in tests]))
