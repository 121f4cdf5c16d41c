"""kafka-metadata-shell and kafka-dump-log read a snapshot of the metadata."""

import pytest

from tests.clients.ecosystem.clusters import Cluster
from tests.clients.ecosystem.programs import JAVA_4_4, PATIENCE_S
from tests.clients.suite.report import eventually
from tests.clients.suite.tools import DUMP_LOG, checked, contains

pytestmark = pytest.mark.soak

SHELL = "org.apache.kafka.shell.MetadataShell"
OFTEN = {"metadata.log.max.record.bytes.between.snapshots": 4096}
ASKED = (("ls /image/topics/byName/kept", "0 1 2 id name"),
         ("cat /image/configs/TOPIC:kept/retention.ms", "12345678"))


def test_metadata_snapshot(running, tested, tmp_path):
    cluster = Cluster(running, tmp_path, tested, OFTEN)
    cluster.helper.create("kept", 3, retention_ms="12345678")
    cluster.helper.create("filler", 100)
    eventually(lambda: any(cluster.broker.data.rglob("0*.checkpoint")), True, "a snapshot", 60)
    cluster.broker.stop()
    snapshot = max(cluster.broker.data.rglob("0*.checkpoint"))
    for words, wanted in ASKED:
        shell = [*JAVA_4_4, SHELL, "--snapshot", snapshot, *words.split()]
        # At times the shell answers before it has the image. The file stays the same.
        eventually(lambda: checked(shell, PATIENCE_S).split(), wanted.split(), words, 90)
    dump = [*JAVA_4_4, DUMP_LOG, "--cluster-metadata-decoder", "--files", snapshot]
    contains(checked(dump, PATIENCE_S), '"name":"kept"', "SnapshotFooter")
