"""Changes of the numbers of nodes and controllers."""

import threading

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.kubernetes.cluster import until
from tests.kubernetes.release import certify, release
from tests.kubernetes.tools import MANIFEST

pytestmark = [pytest.mark.soak, pytest.mark.xdist_group("kubernetes")]


def replicas(site):
    return [node["replicas"] for node in until(site.status)["nodes"]]


def test_brokers_join_and_leave_without_losing_a_replica(cluster):
    with release(cluster, "brokers") as site:
        site.deploy()
        site.settle()
        first = site.uids()
        with site.ledger() as ledger:
            site.deploy("--wait", nodes=5)
            site.settle(5)
            site.corelog("cluster balance")
            site.corelog("topic create lone --partitions 5 --replication-factor 1")
            with site.ledger("wide", "--replication-factor 4") as wide:
                held = replicas(site)
                assert all(held)
                site.refuses("--replication-factor", nodes=3)
                site.settle(5)
                assert replicas(site) == held
            site.corelog("topic alter wide --replication-factor 3")
            lone = "".join(f"{number}\n" for number in range(10000))
            site.corelog("produce lone", input=lone)

            site.deploy(nodes=3, scaling={"throttle": "2MiB"})
            site.settle(3)
            assert len(site.get("persistentvolumeclaims")["items"]) == 5
            # Revision 2 has five nodes. They return on their kept volumes.
            site.helm("rollback", site.name, "2", "--timeout=10m")
            site.settle(5)
            assert replicas(site)[3:] == [0, 0]
            site.corelog("cluster balance")
            assert all(replicas(site))
            site.helm("rollback", site.name, "1", "--wait", "--timeout=10m")
            site.settle(3)
        ledger.never_lacked_replicas()
        wide.verify()
        assert sorted(site.corelog("consume lone").split()) == sorted(lone.split())
        assert site.uids() == first


def test_no_broker_leaves_while_its_replicas_cannot_move(cluster):
    with release(cluster, "stuck") as site:
        site.deploy(nodes=4)
        site.settle(4)
        with site.ledger() as ledger:
            until(lambda: len(ledger.acknowledged) > 2000)
            # Helm gives up before the copy ends.
            site.refuses("", "--timeout=30s", nodes=3, scaling={"throttle": "1KiB"})
            until(lambda: site.status()["reassigning"])
            site.helm("rollback", site.name, "1", "--timeout=10m")
            until(lambda: not any(node["drained"] for node in site.status()["nodes"]))
            site.corelog("cluster balance --cancel")
            site.settle(4)
            assert all(replicas(site))

            # A cluster that is down loses no node, but can be repaired by an upgrade.
            site.deploy(settings={"num.partitons": 3})
            site.kubectl("delete", "pods", "--all", "--grace-period=1")
            site.refuses("does not respond", nodes=3, settings={})
            repair = threading.Thread(target=site.deploy, kwargs={"settings": {}})
            repair.start()
            until(lambda: "PARTITONS" not in str(site.get("statefulset", site.name)["spec"]))
            site.kubectl("delete", "pods", f"--selector=app.kubernetes.io/name={site.name}")
            repair.join()
            assert site.values["settings"] == {}
            site.settle(4)


def test_voters_join_and_leave(cluster):
    with release(cluster, "voters") as site:
        site.deploy(nodes=4)
        site.settle(4)
        with site.ledger() as ledger:
            site.deploy("--wait", nodes=5, controllers=5)
            site.settle(5, 5)
            site.deploy(nodes=4, controllers=3)
            site.settle(4, 3)
            # Nodes 3 and 4 still have the files of their former voters.
            site.helm("rollback", site.name, "2", "--timeout=10m")
            site.settle(5, 5)
        ledger.never_lacked_replicas()


def test_one_node_grows_to_three(cluster):
    with release(cluster, "one") as site:
        site.deploy(nodes=1, controllers=1)
        site.settle(1, 1)
        with site.ledger() as ledger:
            # The new pods fit no Kubernetes node, so the Job outlives Helm's timeout.
            term = {"matchExpressions": [{"key": "absent", "operator": "Exists"}]}
            nowhere = {"nodeAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
            site.fails("", "--timeout=45s", hook="after", nodes=3, controllers=3, affinity=nowhere)
            site.refuses("may still add voters")
            site.kubectl("delete", "job", f"{site.name}-after", "--cascade=foreground")
            site.deploy(*site.replace())
            site.settle(1, 1)

            consumer = Consumer(ledger.client | {"group.id": "readers"})
            consumer.commit(offsets=[TopicPartition("ledger", 0, 1)], asynchronous=False)
            consumer.close()
            assert "--replication-factor 3" in site.deploy(nodes=3, controllers=3)
            site.settle()
            for topic in "ledger", "__consumer_offsets":
                site.corelog(f"topic alter {topic} --replication-factor 3")
            assert len(set(replicas(site))) == 1
            site.corelog("config set broker all min.insync.replicas=2")
            site.refuses("broker all min.insync.replicas=1", nodes=2, controllers=1)
            assert "WARNING" not in site.deploy(controllers=1)
            site.settle(3, 1)


def test_installs_over_pods_and_volumes_are_guarded(cluster):
    with release(cluster, "installs", "corelog") as site:
        site.kubectl("apply", "--filename", MANIFEST)
        site.settle()
        adopt = "--take-ownership", *site.force()
        certify(site)
        with site.ledger() as ledger:
            site.refuses("with and without TLS", *adopt, security={"tlsSecret": "tls"})
            # Without a release in Helm's history, the next attempt is an install again.
            site.kubectl("delete", "secrets", "--selector=owner=helm")
            site.corelog("config set broker all min.insync.replicas=2")
            site.refuses("min.insync.replicas=1", *adopt, nodes=1, controllers=1)
            # Here the failed release stays, as it does for a user.
            site.deploy(*adopt, nodes=4)
            site.settle(4)
            site.corelog("cluster balance")
        held = replicas(site)
        site.helm("uninstall", site.name)
        site.fails("still hold replicas", hook="after", nodes=3)
        site.deploy(nodes=4)
        site.settle(4)
        assert replicas(site) == held
        ledger.verify()


def test_scaling_by_hand_and_a_deleted_stateful_set_lose_nothing(cluster):
    with release(cluster, "manual") as site:
        site.deploy(nodes=4)
        site.settle(4)
        with site.ledger() as ledger:
            held = replicas(site)
            site.kubectl("scale", "statefulset", site.name, "--replicas=3")
            site.refuses("still hold replicas", hook="after", nodes=3)
            site.deploy(*site.force(), nodes=4)
            site.settle(4)
            assert replicas(site) == held

            first = site.uids()
            site.kubectl("delete", "statefulset", site.name, "--cascade=orphan")
            site.deploy(nodes=3, storage={"size": "10Gi"})
            site.settle(3)
            assert replicas(site) == [6, 6, 6] and site.uids().items() < first.items()
        ledger.never_lacked_replicas()
