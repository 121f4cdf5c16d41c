"""The dashboard and the alerts of a cluster's broker."""

import json
import signal

import pytest

from tests.cluster.launch import Cluster
from tests.cluster.single import install_kafka
from tests.monitoring.prometheus import Prometheus

pytestmark = pytest.mark.soak

UNDER_REPLICATED = "kafka_server_replicamanager_underreplicatedpartitions"


def fires(prometheus, name):
    prometheus.await_data(f'ALERTS{{alertname="{name}",alertstate="firing"}}')


def flap(prometheus, follower):
    """The controller does not fence the paused follower, so each leader shrinks its ISR."""
    # A record for the paused broker would wait until the controller has fenced that broker.
    topic = prometheus.client("topic describe events --output=json")
    led = next(one["partition"] for one in json.loads(topic)["partitions"] if one["leader"] == 1)
    for _ in range(4):
        follower.send(signal.SIGSTOP)
        prometheus.await_data(f"{UNDER_REPLICATED} > 0", lambda: prometheus.client(
            f"produce events --acks 1 -p {led}", given="late\n"))
        follower.send(signal.SIGCONT)
        prometheus.await_data(f"{UNDER_REPLICATED} == 0")


def check_alerts(prometheus, cluster):
    _, second, third = cluster.brokers
    prometheus.await_no_data('ALERTS{alertname=~".*(Isr|Replicated|Leader|Follower|Controller).*"}')
    prometheus.client("topic create single --partitions 3 --replication-factor 1")
    flap(prometheus, third)
    fires(prometheus, "CorelogIsrFlapping")
    third.stop()
    for name in ("CorelogUnderReplicated", "CorelogUnderMinIsr", "CorelogPartitionsLeaderless"):
        fires(prometheus, name)
    cluster.controllers[0].kill()
    fires(prometheus, "CorelogNoController")
    second.kill()
    fires(prometheus, "CorelogLeaderUnreachable")


def test_panels_have_data_and_alerts_fire(binary, tmp_path):
    install_kafka()
    with Cluster(binary, tmp_path / "cluster", settings={"replica.lag.time.max.ms": 2000},
                 controller_settings={"broker.session.timeout.ms": 60_000}) as cluster:
        first = cluster.broker(1)
        with Prometheus(tmp_path, first, [first], is_hasty=True) as prometheus:
            prometheus.check_running_broker("--config min.insync.replicas=3")
            check_alerts(prometheus, cluster)
