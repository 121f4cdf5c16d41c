"""Starts, updates and failures of pods."""

import json
import re
import time

import pytest

from tests.kubernetes.cluster import until
from tests.kubernetes.release import release
from tests.kubernetes.tools import MANIFEST
from tests.package.podman import CHECKOUT, EARLIER, call

pytestmark = [pytest.mark.soak, pytest.mark.xdist_group("kubernetes")]

# Several periods of the readiness probe.
HOLD_S = 30


def evict(site, node):
    pod = f"{site.name}-{node}"
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
    path = f"/api/v1/namespaces/{site.namespace}/pods/{pod}/eviction"
    return site.kubectl("create", "--raw", path, "--filename=-", input=json.dumps(eviction),
                        check=False)


def holds(condition):
    end = time.monotonic() + HOLD_S
    while time.monotonic() < end:
        condition()
        time.sleep(2)


def test_an_update_waits_for_slow_followers(cluster):
    with release(cluster, "rolling") as site:
        site.deploy("--wait", settings={"replica.fetch.max.bytes": 8192})
        site.settle()
        throttled = "--config follower.replication.throttled.replicas=*"
        with site.ledger(configs=throttled) as ledger:
            # Only a follower outside the ISR is throttled. This one cannot catch up.
            site.corelog("config set broker all follower.replication.throttled.rate=1000")
            first = site.uids()
            site.deploy(settings={"replica.fetch.max.bytes": 8192, "log.segment.bytes": 1 << 29})
            until(lambda: site.uids().get(2, first[2]) != first[2])
            until(lambda: "corelog ready on" in site.kubectl("logs", "logs-2"))

            def waits():
                assert site.ready() == {0, 1} and site.uids()[1] == first[1], site.ready()

            holds(waits)
            assert "disruption budget" in evict(site, 0)
            site.corelog("config set broker all follower.replication.throttled.rate=1000000")
            site.settle()
        ledger.never_lacked_replicas()
        assert not set(first.values()) & set(site.uids().values())
        assert re.search("536870912|512MiB", site.corelog("config get broker 0 log.segment.bytes"))


def test_a_wrong_setting_stops_one_pod_until_the_rollback(cluster):
    with release(cluster, "rollback") as site:
        site.deploy()
        site.settle()
        with site.ledger() as ledger:
            first = site.uids()
            site.deploy(settings={"num.partitons": 3})
            until(lambda: "CORELOG_NUM_PARTITIONS" in site.kubectl("logs", "logs-2"))
            site.helm("rollback", site.name, "--wait", "--timeout=10m")
            site.settle()
        ledger.never_lacked_replicas()
        assert [site.uids()[node] == first[node] for node in range(3)] == [True, True, False]


def test_a_second_update_waits_for_the_pod_that_the_first_has_stopped(cluster):
    with release(cluster, "second") as site:
        site.deploy("--wait")
        site.settle()
        with site.ledger() as ledger:
            first = site.uids()
            site.deploy(settings={"num.partitions": 2})
            until(lambda: site.uids().get(1, first[1]) != first[1])
            site.helm("rollback", site.name, "--timeout=10m")
            assert site.ready() >= {0, 1}, site.ready()
            site.settle()
        ledger.never_lacked_replicas()


def test_failed_peers_leave_a_pod_ready_and_all_pods_restart(cluster):
    with release(cluster, "failures") as site:
        site.deploy()
        cluster_id = site.settle()["cluster_id"]
        with site.ledger() as ledger:
            hosts = {node: pod["spec"]["nodeName"] for node, pod in site.pods().items()}
            # A pod can only start on the Kubernetes node that has its volume.
            site.kubectl("cordon", *hosts.values())
            try:
                for node in 2, 1:
                    site.kubectl("delete", "pod", f"logs-{node}", "--grace-period=1")

                    def others_are_ready(count=node):
                        assert site.ready() == set(range(count)), site.ready()

                    holds(others_are_ready)
                    assert "disruption budget" in evict(site, 0)
                    if node == 2:
                        ledger.progresses()
                        ledger.never_lacked_replicas()
            finally:
                site.kubectl("uncordon", *hosts.values())
            site.settle()
            ledger.progresses()
            for grace in 120, 1:
                site.kubectl("delete", "pods", "--all", f"--grace-period={grace}")
                assert site.settle()["cluster_id"] == cluster_id
                ledger.progresses()


def test_the_manifest_of_an_earlier_release_is_updated_and_adopted(cluster):
    earlier = call("git", "-C", CHECKOUT, "show", f"{EARLIER}:{MANIFEST.relative_to(CHECKOUT)}")
    with release(cluster, "earlier", "corelog") as site:
        earlier = earlier.replace("image: corelog", f"image: corelog:{EARLIER}")
        site.kubectl("apply", "--filename=-", input=earlier)
        cluster_id = site.settle()["cluster_id"]
        assert "0.3.0" in site.corelog("--version")

        def claims():
            return {one["metadata"]["uid"] for one in site.get("persistentvolumeclaims")["items"]}

        first = claims()
        with site.ledger() as ledger:
            site.kubectl("apply", "--filename", MANIFEST)
            assert site.settle()["cluster_id"] == cluster_id
            assert "0.3.0" not in site.corelog("--version")
            pods, site.values = site.uids(), {}
            site.deploy("--take-ownership", *site.force())
            site.deploy(*site.force(), nodes=4)
            site.settle(4)
        ledger.never_lacked_replicas()
        assert first < claims() and pods.items() < site.uids().items()
