"""A release of the chart in a namespace of its own, and a writer that checks it."""

import contextlib
import json
import re
import ssl
import subprocess
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from tests.kubernetes.cluster import DEADLINE, create, get, issue, kubectl, until
from tests.kubernetes.tools import CHART
from tests.package.podman import call

PARTITIONS = 6
# The three nodes are one machine, whose cores the pods share.
# Readiness alone must make an update safe, as it must before Kubernetes 1.34.
SMALL = {"resources": {"requests": {"cpu": "100m", "memory": "256Mi"}}, "minReadySeconds": 0}
TOO_FEW = KafkaError.NOT_ENOUGH_REPLICAS, KafkaError.NOT_ENOUGH_REPLICAS_AFTER_APPEND


class Release:
    def __init__(self, cluster, namespace, name):
        self.cluster, self.namespace, self.name = cluster, namespace, name
        self.service = f"{name}.{namespace}.svc"
        self.values = dict(SMALL)

    def kubectl(self, *arguments, **options):
        return kubectl("--namespace", self.namespace, *arguments, **options)

    def get(self, *arguments):
        return get("--namespace", self.namespace, *arguments)

    def helm(self, *arguments, **options):
        return call("helm", "--namespace", self.namespace, *arguments, timeout=None, **options)

    def deploy(self, *flags, **values):
        """Installs or upgrades, with these values over the previous ones."""
        notes = self.helm("upgrade", "--install", self.name, CHART, f"--timeout={DEADLINE}s",
                          "--values=-", *flags, input=json.dumps(self.values | values))
        self.values |= values
        return notes

    def force(self):
        """Helm 4 needs a flag to change a field that kubectl has set."""
        return ["--force-conflicts"] if self.helm("version", "--short").startswith("v4") else []

    def replace(self):
        """Helm 3 needs a flag to remove a field that a failed upgrade has added."""
        return ["--force"] if self.helm("version", "--short").startswith("v3") else []

    def refuses(self, reason, *flags, hook="before", **values):
        """The hook fails, and the StatefulSet is as it was."""
        before = self.get("statefulset", self.name)["spec"]
        self.fails(reason, *flags, hook=hook, **values)
        assert self.get("statefulset", self.name)["spec"] == before

    def fails(self, reason, *flags, hook, **values):
        try:
            self.deploy(*flags, **values)
        except AssertionError as error:
            assert re.search("(pre|post)-(install|upgrade)", str(error)), error
        else:
            raise AssertionError(f"{values} were accepted")
        log = self.kubectl("logs", f"job/{self.name}-{hook}")
        assert reason in log, log

    def secret(self, name, entries):
        manifest = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
                    "stringData": entries}
        self.kubectl("apply", "--filename=-", input=json.dumps(manifest))

    def pods(self):
        pods = self.get("pods", f"--selector=app.kubernetes.io/name={self.name}")["items"]
        return {int(pod["metadata"]["name"].rpartition("-")[2]): pod for pod in pods}

    def uids(self):
        return {node: pod["metadata"]["uid"] for node, pod in self.pods().items()}

    def ready(self):
        return {node for node, pod in self.pods().items()
                if "deletionTimestamp" not in pod["metadata"]
                and any(one["type"] == "Ready" and one["status"] == "True"
                        for one in pod["status"].get("conditions", []))}

    def corelog(self, words, node=0, **options):
        return self.kubectl("exec", "--stdin", f"{self.name}-{node}", "--container=corelog", "--",
                            "corelog", *words.split(), **options)

    def status(self):
        """Fails unless the cluster is healthy."""
        return json.loads(self.corelog("cluster status --output json"))

    def settle(self, nodes=3, voters=3):
        """Waits for ready pods of the newest template, and a healthy cluster of just these."""
        def is_settled():
            found = self.get("statefulset", self.name)
            state, pods = found["status"], self.pods().values()
            assert state.get("observedGeneration") == found["metadata"]["generation"], state
            revisions = {pod["metadata"]["labels"]["controller-revision-hash"] for pod in pods}
            assert revisions == {state["updateRevision"]} and len(pods) == nodes, state
            assert self.ready() == set(range(nodes)), state
            return self.status()

        status = until(is_settled)
        assert [node["id"] for node in status["nodes"]] == list(range(nodes)), status
        assert {one["id"] for one in status["quorum"]["voters"]} == set(range(voters)), status
        assert not any(node["drained"] for node in status["nodes"]), status
        return status

    def ledger(self, topic="ledger", configs="", **client):
        self.corelog(f"topic create {topic} --partitions {PARTITIONS} {configs}")
        return Ledger(topic, {"bootstrap.servers": f"{self.service}:9092", "log_level": 0} | client)

    def describe(self):
        """For a failed test."""
        text = self.kubectl("get", "all,persistentvolumeclaims,events", "--output=wide")
        for name in self.kubectl("get", "pods", "--output=name").split():
            for flags in [], ["--previous"]:
                log = self.kubectl("logs", name, "--all-containers", *flags, check=False)
                text += f"\n== {name} {flags}\n{log}"
        return text


@contextlib.contextmanager
def release(cluster, namespace, name="logs"):
    """The namespace admits only pods of the restricted security standard."""
    create({"apiVersion": "v1", "kind": "Namespace", "metadata": {
        "name": namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
    cluster.add_volumes(namespace, 3)
    one = Release(cluster, namespace, name)
    try:
        yield one
    except (AssertionError, KafkaException, subprocess.TimeoutExpired):
        print(one.describe())
        raise
    finally:
        one.helm("uninstall", name, "--ignore-not-found")
        one.kubectl("delete", "statefulsets,jobs", "--all")
        one.kubectl("delete", "pods", "--all", "--grace-period=1")
        kubectl("delete", "namespace", namespace)
        cluster.remove_volumes()


def certify(site, *names):
    """Puts a new certificate for the nodes into the Secret `tls`, and returns its DER form."""
    home = site.cluster.home
    own = [f"DNS:*.{site.name}-nodes.{site.namespace}.svc", f"DNS:{site.service}"]
    keystore = issue(home, "corelog", [*own, *names])
    site.secret("tls", {"tls-combined.pem": keystore.read_text(),
                        "ca.crt": (home / "ca.crt").read_text()})
    return ssl.PEM_cert_to_DER_cert((home / "corelog.crt").read_text())


class Ledger:
    """Writes with acks=all and no retries, so that every refusal shows. At the end, each
    acknowledged record must be at its offset."""

    def __init__(self, topic, client):
        self.topic, self.client = topic, client
        self.acknowledged, self.too_few, self.fewest_in_sync = [], 0, None
        self.last, self.longest_gap = {}, 0
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=work) for work in (self.write, self.watch)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        try:
            self.progresses()
        except AssertionError:
            self.stopping.set()
            raise
        return self

    def __exit__(self, failure, *_):
        try:
            if not failure:
                self.progresses()
                assert all(thread.is_alive() for thread in self.threads)
        finally:
            self.stopping.set()
            for thread in self.threads:
                thread.join()
        if not failure:
            self.verify()
            print(f"  {len(self.acknowledged)} records; the longest pause of a partition was "
                  f"{self.longest_gap:.1f} s", flush=True)

    def delivered(self, error, record):
        if error:
            self.too_few += error.code() in TOO_FEW
            return
        partition, now = record.partition(), time.monotonic()
        self.acknowledged.append((partition, record.offset(), record.value()))
        self.longest_gap = max(self.longest_gap, now - self.last.get(partition, now))
        self.last[partition] = now

    def write(self):
        options = {"acks": "all", "retries": 0, "message.timeout.ms": 20000}
        producer, number = Producer(self.client | options), 0
        while not self.stopping.wait(0.1):
            for partition in range(PARTITIONS):
                number += 1
                producer.produce(self.topic, b"%02000d" % number, partition=partition,
                                 on_delivery=self.delivered)
            producer.poll(0)
        producer.flush()

    def watch(self):
        admin = AdminClient(self.client)
        while not self.stopping.wait(0.3):
            with contextlib.suppress(KafkaException):
                partitions = admin.list_topics(self.topic, 5).topics[self.topic].partitions
                sizes = [len(one.isrs) for one in partitions.values()]
                sizes += [] if self.fewest_in_sync is None else [self.fewest_in_sync]
                self.fewest_in_sync = min(sizes, default=None)

    def progresses(self):
        since = len(self.acknowledged)
        until(lambda: len({one[0] for one in self.acknowledged[since:]}) == PARTITIONS)

    def never_lacked_replicas(self):
        assert self.fewest_in_sync >= 2, f"a partition had {self.fewest_in_sync} in-sync replicas"
        assert not self.too_few, f"{self.too_few} records were refused for too few replicas"

    def verify(self):
        wanted = {(partition, offset): value for partition, offset, value in self.acknowledged}
        assert len(wanted) == len(self.acknowledged), "an offset was acknowledged twice"
        consumer = Consumer(self.client | {"group.id": "ledger", "enable.auto.commit": False})
        end = time.monotonic() + DEADLINE
        with contextlib.closing(consumer):
            consumer.assign([TopicPartition(self.topic, one, 0) for one in range(PARTITIONS)])
            while wanted:
                assert time.monotonic() < end, f"{len(wanted)} are lost, first {min(wanted)}"
                for record in consumer.consume(1000, 1):
                    place = record.partition(), record.offset()
                    if not record.error() and place in wanted:
                        assert wanted.pop(place) == record.value(), f"{place} has another record"
