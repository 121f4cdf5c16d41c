"""Kafka Streams: two instances, exactly once, each with standby replicas of the other's state."""

from tests.cluster import CACHE

from . import packages, topics
from .flow import Flow, totals


def instance(deployment, name, protocol):
    settings = deployment.block("streams", state_dir=deployment.scratch / name)
    settings += f"\ngroup.protocol={protocol}\n"
    newer = f"{CACHE}/reference-jars/*:" if protocol == "streams" else ""
    return deployment.java(name, "-cp", f"{packages.classes()}:{newer}{CACHE}/jars/*", "Totals",
                           deployment.file(f"{name}.properties", settings))


def run(deployment, protocol="classic"):
    deployment.create("totals")
    first, second = both = [instance(deployment, name, protocol) for name in ("first", "second")]
    flow = Flow(deployment, topics.writer(deployment.client()), topics.reader(deployment, "totals"))
    deployment.until(lambda: all(one.said("standby LOADED") for one in both), "standby tasks")
    flow.lose_node(lambda: deployment.coordinator("totals"))

    earlier = len(second.said("standby PROMOTED"))
    deployment.kill(first)
    flow.advance("with one instance")
    offsets = [int(line.split()[-1]) for line in second.said("standby PROMOTED")[earlier:]]
    assert offsets and min(offsets) > 0, f"standby tasks took over at the offsets {offsets}"

    orders = flow.finish()
    topics.await_committed(deployment, "totals", orders)
    flow.check(totals(orders))
