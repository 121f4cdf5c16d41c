"""The dashboard and the alerts of a cluster's broker. Run by scripts/monitoring."""

import json
import re
import signal
import tempfile
from pathlib import Path

from tests.cluster.launch import Cluster
from tests.monitoring import check

UNDER_REPLICATED = "kafka_server_replicamanager_underreplicatedpartitions"


def fires(name):
    query = f'ALERTS{{alertname="{name}",alertstate="firing"}}'
    check.expect(f"{name} fires", lambda: check.has_data(query))


def flap(follower):
    """The controller does not fence the paused follower, so each leader shrinks its ISR."""
    # A record for the paused broker would wait until the controller has fenced that broker.
    topic = check.run(check.BINARY, "topic", "describe", "events", "--output=json",
                      "--bootstrap", check.KAFKA)
    led = next(one["partition"] for one in json.loads(topic)["partitions"] if one["leader"] == 1)
    for number in range(1, 5):
        follower.send(signal.SIGSTOP)
        check.expect(f"shrink {number}", lambda: check.has_data(f"{UNDER_REPLICATED} > 0"),
                     lambda: check.client(f"produce events --acks 1 -p {led}", given="late\n"))
        follower.send(signal.SIGCONT)
        check.expect(f"expansion {number}", lambda: check.has_data(f"{UNDER_REPLICATED} == 0"))


def check_alerts(cluster):
    _, second, third = cluster.brokers
    check.expect("no alert of replication", lambda: not check.has_data(
        'ALERTS{alertname=~".*(Isr|Replicated|Leader|Follower|Controller).*"}'))
    check.client("topic create single --partitions 3 --replication-factor 1")
    flap(third)
    fires("CorelogIsrFlapping")
    third.stop()
    for name in ("CorelogUnderReplicated", "CorelogUnderMinIsr", "CorelogPartitionsLeaderless"):
        fires(name)
    cluster.controllers[0].kill()
    fires("CorelogNoController")
    second.kill()
    fires("CorelogLeaderUnreachable")


def main():
    rules = re.sub(r"for: \d+m", "for: 1s", check.run(check.BINARY, "generate", "alerts"))
    with (tempfile.TemporaryDirectory(dir=check.BINARY.parent) as folder,
          Cluster(check.BINARY, Path(folder) / "cluster",
                  settings={"replica.lag.time.max.ms": 2000},
                  controller_settings={"broker.session.timeout.ms": 60_000}) as cluster):
        first = cluster.broker(1)
        check.KAFKA, check.HTTP = first.address, first.http_address
        with check.prometheus(Path(folder), rules):
            check.check_running_broker("--config min.insync.replicas=3")
            check_alerts(cluster)


main()
