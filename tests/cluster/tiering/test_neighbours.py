"""Kafka's tools, a mirror and an earlier release meet a tiered topic."""

from .. import upgrading
from ..admin import require, until
from ..commands import corelog, expect_refusal
from ..mirroring.mirror import Mirror
from ..mirroring.sites import open_source
from ..nodes import CorelogNode
from ..plans import staged
from ..stage import Stage
from .history import RECORDS, History, write_transactions
from .sites import MINIO, SINGLE, THREE, TOOLS, await_offload
from .stores import install_minio

EARLIER = upgrading.QUEUES

NEIGHBOURS = staged("neighbours", **THREE, **MINIO)


@NEIGHBOURS
def test_kafka_tools(stage: Stage) -> None:
    history = History(stage, "tooled")

    def tool(main: str, words: str) -> str:
        return stage.cluster.tool(main, "--bootstrap-server", stage.cluster.bootstrap,
                                  "--topic", history.topic, *words.split())

    def alter(configs: str) -> None:
        main = "kafka.admin.ConfigCommand"
        tool(main, f"--alter --add-config {configs}")
        until(lambda: require(set(configs.split(",")) <= set(tool(main, "--describe").split()),
                              f"kafka-configs does not show {configs}"))

    def offset(time: object) -> int:
        return int(tool(f"{TOOLS}.GetOffsetShell", f"--time {time}").split(":")[-1])

    history.write()
    alter("remote.storage.enable=true,local.retention.ms=1,segment.ms=200")
    await_offload(stage, history.topic)
    assert (newest := offset("max-timestamp")) == RECORDS - 1, newest
    alter("local.retention.ms=-2,segment.ms=86400000")
    history.write()
    wanted = {"earliest": 0, "earliest-local": RECORDS, "latest-tiered": RECORDS - 1,
              "earliest-pending-upload": RECORDS, "latest": 2 * RECORDS,
              "max-timestamp": 2 * RECORDS - 1}
    wanted |= {str(one.timestamp): one.offset for one in history.records[7::RECORDS]}
    assert (found := {time: offset(time) for time in wanted}) == wanted, found
    alter("remote.log.copy.disable=true")
    printed = tool(f"{TOOLS}.consumer.ConsoleConsumer",
                   f"--partition 0 --offset earliest --max-messages {2 * RECORDS}")
    assert "\n".join(one.value.decode() for one in history.records) in printed, printed[-300:]
    alter("remote.storage.enable=false,remote.log.delete.on.disable=true")
    until(lambda: require(offset("earliest") == RECORDS, "the log start has not risen"))


@NEIGHBOURS
def test_mirror(stage: Stage) -> None:
    """The source's history is in its store. The copy is tiered too, before its promotion."""
    history = History(open_source(stage, SINGLE), "mirrored")
    write_transactions(history)
    history.offload()
    history.write()
    copy = Mirror("standby", history.stage, stage)
    copy.create(f"--topics {history.topic}")
    copy.await_copy([history.topic])
    assert copy.compare([history.topic])
    history.stage = stage
    history.offload()
    assert copy.promote() == [history.topic]
    assert copy.compare([history.topic])
    history.write()
    history.check()
    copy.source.check_logs()


@staged("earlier-neighbour", **THREE, has_minio=True,
        needs=[install_minio, lambda: upgrading.built(EARLIER)])
def test_earlier_release(stage: Stage) -> None:
    """Such a node prevents tiering, and cannot join while a topic is tiered."""
    old, history = stage.cluster.broker(3), History(stage, "upgraded")
    assert isinstance(old, CorelogNode)
    own = old.settings
    former = {name: it for name, it in own.items() if not name.startswith("remote.")}
    # The cluster has raised the level when it took its store.
    until(lambda: require("corelog.version" in corelog(stage, "feature list"), "no level is set"))
    corelog(stage, "feature downgrade corelog.version=0")
    old.settings = former
    upgrading.restart(stage, old, upgrading.built(EARLIER))
    history.write()
    enable = "config set topic upgraded remote.storage.enable=true"
    expect_refusal(stage, enable, "pgrade")
    old.stop()
    expect_refusal(stage, enable, "pgrade")
    old.settings = own
    upgrading.restart(stage, old, stage.cluster.binary)
    history.offload()
    history.check()
    new = stage.cluster.add_broker("corelog")
    new.settings = {name: it for name, it in new.settings.items() if name in former}
    new.binary = upgrading.built(EARLIER)
    for node in stage.cluster.nodes:
        stage.expect_errors(node, "regist", "corelog.version")
    new.launch()
    until(lambda: require("corelog.version" in new.output(), "the node names no level"))
    assert not new.is_ready(), f"{new} has joined"
    new.close()
    stage.cluster.brokers.remove(new)
