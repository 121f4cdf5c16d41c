"""The workload on three nodes with MinIO: faults, the loss of all disks, and restores."""

import functools
import re
import signal
import subprocess
from typing import Any

from .. import checks, faults
from ..admin import PATIENCE_S, partitions
from ..client import LEDGER
from ..commands import (
    ask,
    await_finding,
    await_health,
    command,
    corelog,
    expect_refusal,
    printed_command,
)
from ..mirroring.sites import open_source
from ..nodes import kill_together
from ..plans import staged
from ..stage import Stage
from .estate import TIERED, Estate, tier_workload
from .sites import (
    BACKUPS,
    MINIO,
    SINGLE,
    THREE,
    await_offload,
    expect_store_errors,
    minio,
    topic_id,
)
from .stores import BUCKET, ENDPOINT, PREFIX, Proxy

RESTORE = "cluster restore"

loaded = functools.partial(staged, **THREE | MINIO | {"is_loaded": True}, has_logins=True,
                           corelog_settings=BACKUPS)


@loaded("ledger")
def test_kill_leader(stage: Stage) -> None:
    prepare(stage)
    faults.kill(stage, stage.cluster.broker(1))


@loaded("ledger")
def test_dead_store(stage: Stage) -> None:
    """The leader crashes and returns meanwhile."""
    prepare(stage)
    with minio(stage).outage():
        await_finding(stage, "remote_upload_stalled")
        faults.kill(stage, stage.cluster.broker(1))
        stage.admin.settle()
        stage.workload.await_progress()


@loaded("ledger")
def test_wipe_leader(stage: Stage) -> None:
    prepare(stage)
    node = stage.cluster.broker(1)
    faults.wipe(stage, node)
    stage.admin.settle()
    assert re.search(f"{LEDGER}-0.* restarts at [1-9]", node.output()), f"{node} copies history"


@loaded("ledger")
def test_hung_store(stage: Stage) -> None:
    """The store later executes the requests of a leader that has died."""
    prepare(stage)
    minio(stage).send(signal.SIGSTOP)
    await_finding(stage, "remote_upload_stalled")
    stage.workload.await_progress()
    faults.kill(stage, stage.cluster.broker(1))
    minio(stage).send(signal.SIGCONT)


@loaded("ledger")
def test_kill_all(stage: Stage) -> None:
    prepare(stage)
    faults.kill_all(stage, stage.cluster.broker(1))


def open_heir(stage: Stage, arguments: dict[str, Any], proxy: Proxy | None = None) -> Stage:
    """An empty cluster with the same store."""
    settings = BACKUPS | minio(stage).access() | ({ENDPOINT: proxy.url} if proxy else {})
    heir = open_source(
        stage, arguments | {"corelog_settings": settings, "has_logins": True}, "restored")
    expect_store_errors(heir)
    return heir


def destroy(stage: Stage) -> None:
    """The clients write until the last moment."""
    kill_together(stage.cluster.nodes)
    stage.workload.close()
    stage.is_loaded = False
    for node in stage.cluster.nodes:
        node.wipe()


def check_heir(heir: Stage, estate: Estate, report: Any) -> None:
    heir.note(f"the restore reports {report}")
    estate.check(heir, report)
    await_offload(heir, *TIERED)
    for words in ("cluster verify", "cluster verify --remote"):
        corelog(heir, words)
    await_health(heir)
    heir.check_logs()


@loaded("ledger", is_checked=False)
def test_restore(stage: Stage) -> None:
    prepare(stage)
    estate = Estate(stage)
    destroy(stage)
    heir = open_heir(stage, THREE)
    await_finding(heir, "remote_store", "another cluster", RESTORE)
    check_heir(heir, estate, ask(heir, f"{RESTORE} --take-over"))


def interrupt(heir: Stage, proxy: Proxy, request: str) -> None:
    """Kills the command and the node while they wait for this request."""
    node, proxy.stalled = heir.cluster.broker(1), request
    proxy.has_stalled.clear()
    with subprocess.Popen(command(heir, f"{RESTORE} --take-over"), stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE) as running:
        is_reached = proxy.has_stalled.wait(PATIENCE_S)
        running.kill()
        assert is_reached, f"the restore sends no {request}: {running.stderr.read()[-400:]}"
    node.kill()
    node.start()


@loaded("interrupted", is_checked=False)
def test_interrupted_restore(stage: Stage) -> None:
    """Onto one node, which first meets a cluster that still writes."""
    prepare(stage)
    estate = Estate(stage)
    with Proxy(minio(stage)) as proxy:
        heir = open_heir(stage, SINGLE, proxy)
        expect_refusal(heir, RESTORE, "--take-over")
        destroy(stage)
        planned = ask(heir, f"{RESTORE} --dry-run --take-over")
        assert set(estate.ids) <= {one["name"] for one in planned["topics"]}, planned
        writes = [one for one in proxy.requests if one[:3] == "PUT" and "/probe/" not in one]
        assert not writes and not partitions(heir.cluster.broker(1)), writes
        objects = minio(stage).objects(estate.ids["java-copy"])
        for request in (f"PUT .*{estate.ids[LEDGER]}/1/manifest",
                        f"GET /{objects[len(objects) // 2]}"):
            interrupt(heir, proxy, request)
        finding = await_finding(heir, "restoring", remedy=RESTORE)
        proxy.stalled = None
        check_heir(heir, estate, ask(heir, printed_command(finding)))


@loaded("planted-loss", is_checked=False)
def test_planted_loss(stage: Stage) -> None:
    """The bucket gets an older manifest of one partition, and the check must fail."""
    prepare(stage)
    path = f"{BUCKET}/{PREFIX}/{topic_id(stage, LEDGER)}/1/manifest"
    older, estate = minio(stage).request(path), Estate(stage)
    destroy(stage)
    minio(stage).request(path, older)
    heir = open_heir(stage, SINGLE)
    try:
        estate.check(heir, ask(heir, f"{RESTORE} --take-over"))
    except checks.Anomaly as anomaly:
        assert f"{checks.LOST_MESSAGES}: {LEDGER}-1 lacks record" in str(anomaly), anomaly
    else:
        raise AssertionError("the check misses the loss")


def prepare(stage: Stage) -> None:
    """Precedes each test, so that each meets records in both tiers."""
    expect_store_errors(stage)
    tier_workload(stage)
