"""The dashboard and the alerts of Corelog's controllers. Run by scripts/monitoring."""

import re
import tempfile
from pathlib import Path

from tests.cluster.launch import OWN, Cluster
from tests.monitoring import check

ALERTS = 'ALERTS{alertname=~".*(Controller|Unclean).*"}'


def fires(name, node):
    query = f'ALERTS{{alertname="{name}",alertstate="firing",instance="{node.http_address}"}}'
    check.expect(f"{name} fires for {node}", lambda: check.has_data(query))


def elect_uncleanly(cluster):
    first, second = cluster.brokers
    check.client("topic create risky --replication-factor 2 --config min.insync.replicas=1 "
                 "--config unclean.leader.election.enable=true")
    second.stop()
    first.stop()
    second.start()


def main():
    rules = re.sub(r"for: \d+m", "for: 1s", check.run(check.BINARY, "generate", "alerts"))
    with (tempfile.TemporaryDirectory(dir=check.BINARY.parent) as folder,
          Cluster(check.BINARY, Path(folder) / "cluster", ["corelog"] * 2, controllers=2,
                  controller_kind=OWN, is_standalone=True) as cluster):
        voter, waiting = cluster.controllers
        check.KAFKA, check.HTTP = cluster.broker(1).address, voter.http_address
        with check.prometheus(Path(folder), rules, [waiting.http_address]):
            check.check_panels(of_controllers=True)
            check.check_names()
            fires("CorelogControllerNotVoter", waiting)
            check.expect("no alert of the voter", lambda: not check.has_data(
                f'{ALERTS} and on (instance) up{{instance="$instance"}}'))
            elect_uncleanly(cluster)
            fires("CorelogUncleanElection", voter)
            voter.kill()
            fires("CorelogDown", voter)
            fires("CorelogNoActiveController", waiting)


main()
