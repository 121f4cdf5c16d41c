"""Boots Debian's systemd in a container, runs packages.py there, and boots again: DIST.

DIST has both packages, and may have the .deb of an earlier release in `earlier`.
"""

import os
import subprocess
import sys

from tests.package import podman
from tests.package.common import RECORDS, run_tests, wait_until
from tests.package.podman import CHECKOUT
from tests.package.stack import container

# The masked units would change the machine's kernel.
MACHINE = f"""FROM {podman.BASE}
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes \\
    --no-install-recommends systemd binutils iproute2 python3 python3-seccomp
RUN systemctl mask systemd-binfmt systemd-sysctl systemd-modules-load systemd-random-seed \\
    proc-sys-fs-binfmt_misc.automount fstrim.timer
CMD ["/lib/systemd/systemd"]
"""
OPTIONS = [
    "--systemd=always",
    "--network=none",
    # For the unit's own namespaces, and to look into its process.
    "--cap-add=SYS_ADMIN,SYS_PTRACE",
    # Only the unit's filter applies, as on a host.
    "--security-opt=seccomp=unconfined",
    "--security-opt=apparmor=unconfined",
    f"--volume={sys.argv[1]}:/dist:ro",
    *(f"--volume={CHECKOUT / path}:/checks/{path}:ro"
      for path in ("tests/package", "packaging", "tuning")),
]


def boot():
    wait_until(lambda: machine.execute("systemctl", "is-active", "multi-user.target")[0] == 0)


def enabled_service_starts_at_boot():
    machine.stop()
    podman.run("start", machine.name)
    boot()
    assert machine.execute("cat", "/proc/1/comm") == (0, "systemd\n")
    assert machine.execute("systemctl", "is-active", "corelog") == (0, "active\n")
    assert machine.eventually("corelog consume tarball").startswith(RECORDS)


podman.enter()
# The brokers run a shard on every core. Many would exceed a user's default limits.
os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:2])
podman.build_text("machine", MACHINE)
with container(*OPTIONS, image="machine") as machine:
    boot()
    script = "/checks/tests/package/packages.py"
    failed = subprocess.call(["podman", "exec", machine.name, "python3", "-B", script])
    sys.exit(run_tests([enabled_service_starts_at_boot]) or failed)
