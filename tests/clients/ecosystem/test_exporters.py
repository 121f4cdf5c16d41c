"""Exporters and Burrow must tell the offsets, members and lags of `scene`."""

import json
import os

import pytest

from tests.clients.ecosystem import scene
from tests.cluster.ports import free_port
from tests.clients.ecosystem.programs import Program, http, installed
from tests.clients.suite.report import expect

pytestmark = pytest.mark.soak

GROUPS = ("classic", "consumer", "idle")
LAGS = [end - committed for end, committed in zip(scene.ENDS, scene.COMMITTED)]


def scrape(port):
    lines = http(f"http://127.0.0.1:{port}/metrics").splitlines()
    pairs = (line.rsplit(" ", 1) for line in lines if not line.startswith("#"))
    return {series: float(value) for series, value in pairs}


def await_series(exporter, port, wanted):
    def wrong():
        found = scrape(port)
        return {series: found.get(series) for series, _ in wanted.items() - found.items()}

    exporter.until(wrong, {}, "series with wrong values")


def test_kafka_exporter(cluster):
    port = free_port()
    command = [installed("kafka_exporter"), f"--kafka.server={cluster.bootstrap}",
               f"--web.listen-address=127.0.0.1:{port}"]
    scene.settle(cluster)
    wanted = {
        "kafka_brokers": 1, 'kafka_topic_partitions{topic="events"}': 2,
        'kafka_topic_partition_current_offset{partition="1",topic="events"}': scene.ENDS[1],
        'kafka_topic_partition_in_sync_replica{partition="1",topic="events"}': 1,
        'kafka_consumergroup_members{consumergroup="classic"}': 1}
    for group in GROUPS:
        labels = f'{{consumergroup="{group}",topic="events"}}'
        wanted[f"kafka_consumergroup_lag_sum{labels}"] = sum(LAGS)
    with Program(cluster.files / "kafka_exporter", command) as exporter:
        await_series(exporter, port, wanted)


@pytest.mark.parametrize("mode", ["adminApi", "offsetsTopic"])
def test_kminion(cluster, mode):
    """It asks for the offsets of groups, or decodes their topic; and sends records to itself."""
    def probes(what):
        return sum(value for series, value in scrape(port).items()
                   if series.startswith(f"kminion_end_to_end_{what}_total"))

    port, command = free_port(), [installed("kminion")]
    settings = {
        "KAFKA_BROKERS": cluster.bootstrap, "EXPORTER_HOST": "127.0.0.1",
        "EXPORTER_PORT": str(port), "MINION_CONSUMERGROUPS_SCRAPEMODE": mode,
        "MINION_ENDTOEND_ENABLED": "true"}
    scene.settle(cluster)
    wanted = {
        'kminion_kafka_topic_high_water_mark_sum{topic_name="events"}': sum(scene.ENDS),
        'kminion_kafka_topic_log_dir_size_total_bytes{topic_name="events"}': scene.BYTES,
        'kminion_kafka_consumer_group_members{group_id="classic"}': 1}
    for group in GROUPS:
        labels = f'{{group_id="{group}",topic_name="events"}}'
        wanted[f"kminion_kafka_consumer_group_topic_lag{labels}"] = sum(LAGS)
    with Program(cluster.files / "kminion", command, env=os.environ | settings) as exporter:
        await_series(exporter, port, wanted)
        for what in ("messages_received", "offset_commits"):
            exporter.until(lambda: probes(what) > 0, True, what)
        # A commit that fails is counted among `offset_commits`, too.
        for what in ("messages_produced_failed", "offset_commits_failed"):
            expect(probes(what), 0, what)


def test_burrow(cluster):
    """It decodes offsets and members from __consumer_offsets."""
    def told(group, field):
        found = json.loads(http(f"http://{address}/v3/kafka/one/consumer/{group}"))
        return [partition[field] for partition in found["topics"].get("events", [])]

    address, command = f"127.0.0.1:{free_port()}", [installed("Burrow")]
    scene.settle(cluster)
    source = {"class-name": "kafka", "servers": [cluster.bootstrap]}
    (cluster.files / "burrow.json").write_text(json.dumps({
        "httpserver": {"default": {"address": address}}, "cluster": {"one": source},
        "consumer": {"one": source | {"cluster": "one"}}}))
    with Program(cluster.files / "burrow", command, cwd=cluster.files) as monitor:
        for group in GROUPS:
            monitor.until(lambda: told(group, "current-lag"), LAGS, f"lags of {group}")
        monitor.until(lambda: told("classic", "owner"), ["/127.0.0.1"] * 2, "owners")
