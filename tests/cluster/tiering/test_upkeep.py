"""An operator's work on tiered topics: repairs, reclaims, a full store, and Kafka's tools."""

import json
import re
import shutil
import subprocess
from datetime import UTC, datetime, timedelta

from ..admin import EARLIEST, EARLIEST_LOCAL, require, until
from ..commands import (
    COMMAND_S,
    ask,
    await_finding,
    await_health,
    command,
    corelog,
    printed_command,
)
from ..disks import damage, evict, segments
from ..machine import Disk
from ..mirroring.logs import ends
from ..nodes import kill_together, scrape
from ..plans import staged
from ..stage import Stage
from ..watch import ask_status
from .history import RECORDS, History, begin, expect_service, write_transactions
from .sites import (
    MINIO,
    SINGLE,
    THREE,
    TOOLS,
    VERIFY,
    attempt,
    await_upload,
    minio,
    restart,
    tier,
    topic_id,
)
from .stores import BUCKET, PREFIX, URL

OF_THREE = staged("upkeep", **THREE, **MINIO)


@OF_THREE
def test_common_damage(stage: Stage) -> None:
    """No replica has a sound copy of a segment, so only the store can repair it."""
    history, nodes = History(stage, "rotten"), stage.cluster.brokers
    tier(stage, history.topic, local_ms=86_400_000, segment_ms=1)
    history.write()
    history.write()
    await_upload(stage, history.topic, RECORDS)
    evict(stage, history.topic, *nodes)
    damage(*(segments(stage, node, history.topic)[0] for node in nodes))
    until(lambda: require(attempt(stage, "cluster verify rotten").returncode == 0, "no repair"))
    assert all(scrape(node)["corelog_damaged_batches_total"] for node in nodes), "no damage"
    assert ends(stage, history.topic, EARLIEST_LOCAL) == [0]
    history.check()
    await_health(stage)


@OF_THREE
def test_reclaim(stage: Stage) -> None:
    """The command waits for the store, and a log that agrees with the store loses nothing."""
    history = begin(stage, "reclaimed")
    with minio(stage).outage():
        running = subprocess.Popen(command(stage, "topic reclaim reclaimed -o json"),
                                   stdout=subprocess.PIPE)
        await_finding(stage, "remote_recovery_stalled", "reclaimed-0")
        assert ask(stage, "topic describe reclaimed")["remote"]["held"]
        assert running.poll() is None, "the command ends while the leader is held"
    printed, _ = running.communicate(timeout=COMMAND_S)
    assert running.returncode == 0, "the command fails"
    assert json.loads(printed)["partitions"] == [{"partition": 0, "end_offset": 2 * RECORDS}]
    stage.admin.settle()
    corelog(stage, "cluster verify reclaimed")
    expect_service(history)


@OF_THREE
def test_java_readers(stage: Stage) -> None:
    """`read_committed`, a group's reset to a time, and a deletion, all in the remote tier."""
    history = History(stage, "java-read")
    aborted = write_transactions(history)
    history.offload()
    history.write()

    def tool(main: str, words: str) -> str:
        return stage.cluster.tool(f"{TOOLS}.{main}", "--bootstrap-server", stage.cluster.bootstrap,
                                  *words.split())

    values = [one.value.decode() for one in history.records if one not in aborted]
    printed = tool("consumer.ConsoleConsumer",
                   "--topic java-read --partition 0 --offset earliest "
                   f"--isolation-level read_committed --max-messages {len(values)}")
    assert "\n".join(values) in printed, printed[-300:]

    wanted = history.records[RECORDS + 7]
    time = datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=wanted.timestamp)
    tool("consumer.group.ConsumerGroupCommand",
         "--reset-offsets --execute --group timed --topic java-read "
         f"--to-datetime {time.replace(tzinfo=None).isoformat(timespec='milliseconds')}")
    assert stage.admin.committed("timed", history.topic, [0]) == [wanted.offset]

    order = stage.cluster.directory / "deletion.json"
    order.write_text(json.dumps({"version": 1, "partitions": [
        {"topic": history.topic, "partition": 0, "offset": wanted.offset}]}))
    tool("DeleteRecordsCommand", f"--offset-json-file {order}")
    assert ends(stage, history.topic, EARLIEST) == [wanted.offset]
    del history.records[:RECORDS + 7]
    history.check()


def await_unknown_topic(stage: Stage, topic: str) -> None:
    """Until status names the folder with this id. The operator adopts the store if advised to."""
    adopted: set[str] = set()

    def require_reported() -> None:
        findings = [one for one in ask_status(stage.cluster)[1] if one["kind"] == "remote_store"]
        stage.note(f"status has {findings}")
        advised = {key for one in findings for key in re.findall("`(adopt-.*?)`", one["remedy"])}
        for key in advised - adopted:
            minio(stage).request(f"{BUCKET}/{PREFIX}/{key}", b"")
        adopted.update(advised)
        require(any(f"unknown topics: 1, first {topic}" in one["problem"] for one in findings),
                f"{topic} is not reported in {findings}")

    until(require_reported, pause_s=1)


@OF_THREE
def test_recovered_quorum(stage: Stage) -> None:
    """The survivor has missed a topic and a keeper's start. The topic's objects stay."""
    known, (*lost, survivor) = begin(stage, "known"), stage.cluster.brokers
    survivor.stop()
    restart(lost[0])
    missed = History(stage, "missed", lost)
    missed.write()
    missed.offload()
    folder = topic_id(stage, missed.topic)
    objects = minio(stage).objects(folder)
    assert objects, "nothing is uploaded"
    kill_together(lost)
    subprocess.run([stage.cluster.binary, "cluster", "recover", "--config", survivor.properties,
                    "--yes"], check=True, capture_output=True, timeout=COMMAND_S)
    for node in lost:
        shutil.rmtree(node.data / "quorum")
    stage.cluster.start_all([survivor, *lost])
    for node in lost:
        corelog(stage, printed_command(await_finding(stage, "not_a_voter", f"node {node.id}")))
    await_unknown_topic(stage, folder)
    assert "missed" not in corelog(stage, "topic list")
    stage.admin.settle()
    known.check()
    expect_service(known)
    await_unknown_topic(stage, folder)
    assert minio(stage).objects(folder) == objects


@staged("upkeep-single", is_checked=False, **SINGLE)
def test_full_store(stage: Stage) -> None:
    """The store moves to a disk of its own, which then fills. The node also starts meanwhile."""
    def require_advice() -> None:
        require(re.search("(add|free) space", attempt(stage, "cluster status").stdout),
                "the status does not say that the store is full")

    history, node = begin(stage, "crowded"), stage.cluster.broker(1)
    disk = Disk(node.directory / "store-disk")
    assert stage.running
    stage.running.callback(disk.close)
    node.stop()
    node.settings[URL] = f"file://{shutil.move(node.data / 'remote', disk.point / 'store')}"
    node.start()
    history.check()
    disk.fill()
    history.write()
    tier(stage, history.topic)
    await_finding(stage, "remote_upload_stalled", "crowded-0")
    until(require_advice)
    assert ends(stage, history.topic, EARLIEST_LOCAL) == [RECORDS]
    history.check()

    node.kill()
    disk.fill()
    node.start()
    history.write()
    until(require_advice)
    assert ends(stage, history.topic, EARLIEST_LOCAL) == [RECORDS]
    history.check()
    disk.free()
    history.offload()
    corelog(stage, VERIFY)
    expect_service(history)
