"""A single node with MinIO: the mistakes of a first setup, and an outage."""

import secrets
from pathlib import Path

from .. import registry
from ..admin import EARLIEST_LOCAL
from ..commands import await_finding, await_health, corelog
from ..mirroring.logs import ends
from ..nodes import scrape
from ..plans import staged
from ..stage import Stage
from .history import RECORDS, History, expect_records
from .sites import (
    MINIO,
    SINGLE,
    await_offload,
    expect_store_errors,
    minio,
    restart,
    tier,
    topic_id,
)
from .stores import ENDPOINT, ENVIRONMENT, KEY, SECRET, URL, Proxy

WRONG = secrets.token_hex(20)

S3 = staged("s3", quick=True, is_checked=False, **SINGLE, **MINIO)


@S3
def test_mistakes(stage: Stage) -> None:
    """Each is named with its remedy, and no record leaves the disk meanwhile."""
    node, store = stage.cluster.broker(1), minio(stage)
    expect_store_errors(stage)
    store.allow_unsigned()
    with Proxy(store) as proxy:
        proxy.dropped = (b"authorization", b"if-match", b"if-none-match")
        restart(node, {ENDPOINT: proxy.url})
        history = History(stage, "kept")
        history.write()
        tier(stage, history.topic)
        await_finding(stage, "remote_store", "ignores conditional writes", "If-Match")
        for keys, changes, remedy in (
                ({"AWS_SECRET_ACCESS_KEY": WRONG}, {}, "the keys"),
                ({}, {URL: "s3://absent/site"}, "the bucket")):
            node.environment = ENVIRONMENT | keys
            restart(node, store.access() | changes)
            await_finding(stage, "remote_store", remedy=remedy)
    assert ends(stage, history.topic, EARLIEST_LOCAL) == [0]
    assert not store.objects(topic_id(stage, history.topic))
    restart(node, store.access())
    await_offload(stage, history.topic)
    history.check()
    await_health(stage)


@S3
def test_start_in_outage(stage: Stage) -> None:
    history, node = History.in_both_tiers(stage, "waiting"), stage.cluster.broker(1)
    expect_store_errors(stage)
    with minio(stage).outage():
        node.kill()
        node.start()
        consumer = history.consumer()
        history.write()
        expect_records(history.read(history.consumer(start=RECORDS)), history.records[RECORDS:])
        await_finding(stage, "remote_store", remedy="the network")
    expect_records(history.read(consumer), history.records)


@S3
def test_secrecy(stage: Stage) -> None:
    """The timeline has the findings of the earlier tests."""
    node = stage.cluster.broker(1)
    registry.call(node, "GET", "/subjects")
    process = Path(f"/proc/{node.process.pid}")
    child, = "".join(map(Path.read_text, process.glob("task/*/children"))).split()
    assert SECRET in (process / "environ").read_text()
    files = (node.log, stage.cluster.directory / "timeline.log", Path(f"/proc/{child}/environ"),
             Path(f"/proc/{child}/cmdline"))
    texts = {str(path): path.read_text() for path in files} | {
        "the settings": corelog(stage, "config get broker 1 --all"), "metrics": str(scrape(node))}
    assert "s3://" in texts["the settings"]
    for name, text in texts.items():
        assert not any(key in text for key in (KEY, SECRET, WRONG)), f"a key is in {name}"
