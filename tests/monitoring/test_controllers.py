"""The dashboard and the alerts of Corelog's controllers."""

import pytest

from tests.cluster.launch import OWN, Cluster
from tests.monitoring.prometheus import Prometheus

pytestmark = pytest.mark.soak

ALERTS = 'ALERTS{alertname=~".*(Controller|Unclean).*"}'


def fires(prometheus, name, node):
    prometheus.await_data(
        f'ALERTS{{alertname="{name}",alertstate="firing",instance="{node.http_address}"}}')


def elect_uncleanly(prometheus, cluster):
    first, second = cluster.brokers
    prometheus.client("topic create risky --replication-factor 2 --config min.insync.replicas=1 "
                      "--config unclean.leader.election.enable=true")
    second.stop()
    first.stop()
    second.start()


def test_panels_have_data_and_alerts_fire(binary, tmp_path):
    with Cluster(binary, tmp_path / "cluster", ["corelog"] * 2, controllers=2, controller_kind=OWN,
                 is_standalone=True) as cluster:
        voter, waiting = cluster.controllers
        with Prometheus(tmp_path, cluster.broker(1), [voter, waiting], is_hasty=True) as prometheus:
            prometheus.check_panels(of_controllers=True)
            prometheus.check_names()
            fires(prometheus, "CorelogControllerNotVoter", waiting)
            prometheus.await_no_data(f'{ALERTS} and on (instance) up{{instance="$instance"}}')
            elect_uncleanly(prometheus, cluster)
            fires(prometheus, "CorelogUncleanElection", voter)
            voter.kill()
            fires(prometheus, "CorelogDown", voter)
            fires(prometheus, "CorelogNoActiveController", waiting)
