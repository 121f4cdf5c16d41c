"""The alert rules, and the dashboard of a single node with a mirror and an object store."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.cluster import single
from tests.monitoring.prometheus import Prometheus, program, write_rules

pytestmark = pytest.mark.soak


@pytest.mark.parametrize(
    "subject",
    ["security", "mirror", "store", "queue", "scheduler", "slow", "autopilot", "quorum"])
def test_alerts_fire_and_end(binary, tmp_path, subject):
    write_rules(binary, tmp_path)
    tests = shutil.copy(Path(__file__).with_name(f"{subject}_alerts.yml"), tmp_path)
    subprocess.run([program("promtool"), "test", "rules", tests], check=True)


def test_panels_have_data_and_failures_are_noticed(binary, tmp_path):
    (store := tmp_path / "store").mkdir()
    node = single.corelog(binary, tmp_path / "node", {
        "remote.log.storage.system.enable": "true", "remote.log.storage.url": f"file://{store}",
        "remote.log.backup.interval.ms": "2s"}, is_small=False)
    with Prometheus(tmp_path, node, [node]) as prometheus:
        with node:
            prometheus.check_running_broker()
            check_scheduler(prometheus)
            check_mirror(prometheus, single.corelog(binary, tmp_path / "source"))
            check_store(prometheus, store)
        prometheus.await_data('ALERTS{alertname="CorelogDown"}')


def check_scheduler(prometheus):
    prometheus.client("topic create later --config delivery.target.topic=events")
    prometheus.client("produce later", given="one\n")
    prometheus.await_data("corelog_scheduled_sent_records_total == 1")
    prometheus.check_panels(of_controllers=False, feature="Scheduled")
    prometheus.check_names()


def check_mirror(prometheus, source):
    with source:
        subprocess.run([source.binary, "topic", "create", "remote", "--bootstrap", source.address],
                       check=True)
        prometheus.client(f"mirror create standby --from {source.address}")
        prometheus.check_panels(of_controllers=False, feature="Mirrors")
        prometheus.check_names()
    prometheus.await_data('ALERTS{alertname="CorelogMirrorStopped"}')


def check_store(prometheus, store):
    prometheus.await_data("corelog_remote_size_bytes > 0")
    prometheus.await_data("corelog_backup_unsaved_seconds == 0")
    store.rename(store.with_name("unmounted"))
    prometheus.check_panels(of_controllers=False, meanwhile=prometheus.traffic, feature="Remote")
    for alert in ("CorelogStoreFails", "CorelogBackupLate"):
        prometheus.await_data(f'ALERTS{{alertname="{alert}"}}', prometheus.traffic)
    prometheus.check_names()
