"""Writes the fixtures of a release: small data directories, made by that release's own binary.

    scripts/python -m tests.releases.make BINARY NAME

NAME is the release's version. tests/releases/NAME.tar.gz is a single node, and
tests/releases/clusters/NAME.tar.gz has three combined nodes. tests/releases/sites/NAME.tar.gz is a
node with a tiered topic, a backup in `store/`, and a mirror of the node in `source/`. Each holds
`data/`, as SIGKILL left it, and `expected.json`, which lists what the clients sent and had
acknowledged. `cargo test -p corelog --test cli release` opens every fixture. Never regenerate an
existing one with a later binary.

Since 0.4.0 the single node and the cluster also have holding topics and queues with a back-off.
Their records must wait until a test releases them, however many years later. So the holding topics
are paused, and the back-off lasts a day from each start.
"""

import json
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
from pathlib import Path

from confluent_kafka import AcknowledgeType, Consumer, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.cluster.nodes import CorelogBroker, kill_together

# Far older than the default retention of seven days.
TIMESTAMP = 1_600_000_000_000
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
SETTINGS = [
    "memory.per.core=128MiB",
    "journal.file.bytes=1MiB",
    "journal.files=4",
    "message.max.bytes=200000",
    "offsets.topic.num.partitions=2",
]
TEN_CENTURIES_MS = str(1000 * 365 * 24 * 3600 * 1000)
NODES = (1, 2, 3)
# Time enough to pause a holding topic before such a record is due.
SOON_MS = 60_000
# A scheduler learns of a pause and stores its progress within this time.
SCHEDULER_S = 5
TRANSACTION_SETTING = "transaction.state.log.num.partitions=2"
HOST = "127.0.6.1"
CLUSTER_SETTINGS = [
    "process.roles=broker,controller",
    "controller.listener.names=CONTROLLER",
    "controller.quorum.voters=" + ",".join(f"{node}@{HOST}:2119{node}" for node in NODES),
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
    "http.listener=off",
    "min.insync.replicas=2",
    "metadata.log.max.record.bytes.between.snapshots=4KiB",
]
REGISTRY = f"{HOST}:21081"
SOURCE = "127.0.6.2:21092"
# For the releases after 0.2.0. Of three nodes, the first to start gets the registry's port.
QUEUE_SETTINGS = [
    "share.coordinator.state.topic.num.partitions=1",
    "log.cleaner.backoff.ms=100",
    f"schema.registry.listener={REGISTRY}",
    "services.ports.optional=true",
]
SCHEMAS = {
    "AVRO": '{"type":"record","name":"NAME","fields":[{"name":"id","type":"long"}]}',
    "JSON": '{"title":"NAME","type":"object"}',
    "PROTOBUF": 'syntax = "proto3"; message NAME { int64 id = 1; }',
}


class Nodes:
    """They run during a `with` block, and die at one instant at its end."""

    def __init__(self):
        self.nodes, self.logs = [], tempfile.TemporaryDirectory()

    def add(self, binary, data, settings, address=None):
        node = CorelogBroker(1, Path(self.logs.name, data.name), Path(binary).resolve())
        if address:
            node.host, port = address.split(":")
            node.port = int(port)
        node.settings = {"log.dirs": data, "listeners": f"PLAINTEXT://{node.address}"}
        node.settings |= dict(setting.split("=", 1) for setting in settings)
        self.nodes.append(node)
        self.config = {"bootstrap.servers": self.nodes[0].address}

    def __enter__(self):
        for node in self.nodes:
            node.launch()
        for node in self.nodes:
            node.await_ready()
        return self

    def __exit__(self, *_):
        kill_together([node for node in self.nodes if node.is_running])
        self.logs.cleanup()

    def stop(self):
        for node in self.nodes:
            node.send(signal.SIGTERM)
        assert not any(node.await_exit() for node in self.nodes)


class Broker(Nodes):
    def __init__(self, binary, data, settings, listen=None):
        super().__init__()
        self.add(binary, data, [*settings, "http.listener=off"], listen)


class Cluster(Nodes):
    def __init__(self, binary, data, settings):
        super().__init__()
        for node in NODES:
            address = f"{HOST}:2109{node}"
            listeners = f"PLAINTEXT://{address},CONTROLLER://{HOST}:2119{node}"
            own = [*settings, *CLUSTER_SETTINGS, f"node.id={node}", f"listeners={listeners}"]
            self.add(binary, data / str(node), own, address)


def corelog(binary, broker, line, text=""):
    variables = {"CORELOG_BOOTSTRAP": broker.config["bootstrap.servers"],
                 "CORELOG_SCHEMA_REGISTRY_URL": f"http://{REGISTRY}",
                 "CORELOG_NEW_PASSWORD": "example"}
    return subprocess.check_output([binary, *line.split()], env=variables, input=text, text=True)


def has_queues(binary):
    """Share groups, the registry and purged offsets came in one release."""
    return subprocess.run([binary, "help", "schema"], capture_output=True).returncode == 0


def has_schedules(binary):
    """Holding topics, back-off and `corelog queue` came in one release."""
    return subprocess.run([binary, "help", "queue"], capture_output=True).returncode == 0


def replicas_of(broker):
    return len(NODES) if isinstance(broker, Cluster) else 1


def create_topic(broker, expected, name, configs):
    admin = AdminClient(broker.config)
    admin.create_topics([NewTopic(name, 1, replicas_of(broker), config=configs)])[name].result()
    expected["topics"][name] = {"configs": configs, "records": [[]]}


def write_purged(binary, broker, expected, data):
    """Waits until compaction has removed a tombstone, which takes a manifest of version 7."""
    create_topic(broker, expected, "purged", {
        "cleanup.policy": "compact", "delete.retention.ms": "0", "segment.ms": "1",
        "min.cleanable.dirty.ratio": "0.01"})
    producer = Producer(broker.config)
    for value in ("deleted", None):
        producer.produce("purged", value, "gone", timestamp=TIMESTAMP)

    def is_purged(manifests):
        return any('"purged"' in corelog(binary, broker, f"log dump {path} -o json")
                   for path in manifests.glob("*.manifest"))

    while not all(map(is_purged, data.rglob("manifest"))):
        send(producer, expected, "purged", 0, "kept")
        time.sleep(1)
    expected["manifest"] = 7


def write_jobs(broker, expected, name):
    """Leaves finished, released and undelivered jobs in a queue.

    Returns the offset and the delivery count of each next delivery, for the last two kinds.
    """
    producer, verdicts = Producer(broker.config), "ACCEPT RELEASE REJECT ACCEPT RELEASE".split()
    for verdict in verdicts:
        send(producer, expected, name, 0, verdict)
    config = {"group.id": name, "share.acknowledgement.mode": "explicit"}
    worker, messages = ShareConsumer(broker.config | config), []
    worker.subscribe([name])
    while not messages:
        messages = list(worker.poll(1))
    for message, verdict in zip(messages, verdicts, strict=True):
        worker.acknowledge(message, AcknowledgeType[verdict])
    assert not any(worker.commit_sync(30).values())
    worker.close()
    released = [[offset, 2] for offset, verdict in enumerate(verdicts) if verdict == "RELEASE"]
    return released, [[send(producer, expected, name, 0, "new"), 1]]


def write_queue(binary, broker, expected, name):
    create_topic(broker, expected, name, {"retention.ms": "-1"})
    corelog(binary, broker, f"config set group {name} share.auto.offset.reset=earliest")
    released, new = write_jobs(broker, expected, name)
    expected.setdefault("queues", {})[name] = released + new


def write_backoff(binary, broker, expected, name):
    create_topic(broker, expected, name, {"retention.ms": "-1"})
    corelog(binary, broker,
            f"queue create {name} --backoff 1d --replication-factor {replicas_of(broker)}")
    released, new = write_jobs(broker, expected, name)
    expected.setdefault("backoffs", {})[name] = {"waiting": released, "new": new}


def write_schedule(binary, broker, expected, name):
    """A paused holding topic. Its progress has sent and waiting records in turn."""
    holding, target = f"{name}-holding", f"{name}-target"
    create_topic(broker, expected, target, {"retention.ms": "-1"})
    # The scheduler chooses the offsets and timestamps there.
    del expected["topics"][target]
    # The retention has passed for all records, but the grace period keeps the sent ones too.
    create_topic(broker, expected, holding, {
        "delivery.target.topic": target, "delivery.max.delay.ms": TEN_CENTURIES_MS,
        "delivery.grace.ms": TEN_CENTURIES_MS, "retention.ms": "1000"})
    producer, sent = Producer(broker.config | {"enable.idempotence": True}), ["first", "second"]

    def hold(value, header, due):
        send(producer, expected, holding, 0, value, (header, str(due)))

    def has_sent():
        return corelog(binary, broker, f"consume {target}").split() == sent

    # A delay counts from TIMESTAMP, so these have passed.
    hold("first", "deliver-after", "10m")
    hold("distant", "deliver-at", "2900-01-01T00:00:00Z")
    hold("overtaken", "deliver-at", time.time_ns() // 1_000_000 + SOON_MS)
    hold("second", "deliver-after", "1h30m")
    wait_until(has_sent)
    corelog(binary, broker, f"config set topic {holding} delivery.paused=true")
    expected["topics"][holding]["configs"]["delivery.paused"] = "true"
    time.sleep(SCHEDULER_S)
    # Only its offset tells this record from the sent ones.
    hold("backdated", "deliver-at", TIMESTAMP)
    send(producer, expected, holding, 0, "untimed")
    time.sleep(SCHEDULER_S)
    assert has_sent(), f"{holding} was paused too late"
    expected.setdefault("schedules", {})[holding] = {
        "target": target, "sent": sent, "due": ["overtaken", "backdated", "untimed"]}


def write_schemas(binary, broker, expected, name):
    """A subject of each format. The one with the highest id is soft-deleted."""
    for kind, text in SCHEMAS.items():
        corelog(binary, broker, f"schema register {name}-{kind} - --format {kind.lower()}",
                text.replace("NAME", name))
    corelog(binary, broker, f"schema level {name}-AVRO --set FULL")
    corelog(binary, broker, f"schema delete {name}-PROTOBUF")
    last = expected["last_schema_id"] = expected.get("last_schema_id", 0) + len(SCHEMAS)
    lines = ["list", "list --deleted", f"level {name}-AVRO", f"show {name}-AVRO",
             f"show {name}-JSON", f"show --id {last}"]
    expected.setdefault("schemas", {}).update(
        {line: json.loads(corelog(binary, broker, f"schema {line} -o json")) for line in lines})


def write_services(binary, broker, expected, data, name):
    if has_queues(binary):
        if "purged" not in expected["topics"]:
            write_purged(binary, broker, expected, data)
        write_queue(binary, broker, expected, name)
        write_schemas(binary, broker, expected, name)
    if has_schedules(binary):
        write_backoff(binary, broker, expected, f"{name}-backoff")
        write_schedule(binary, broker, expected, name)


def write_security(binary, cluster, expected, user):
    """Adds a user with ACLs, and notes the output of the commands that list them."""
    def ask(line):
        return json.loads(corelog(binary, cluster, f"{line} -o json"))

    ask(f"user add {user}")
    ask(f"acl add --principal {user} --consumer --topic events --group readers")
    expected["listings"] = {kind: ask(f"{kind} list") for kind in ("user", "acl")}


def write_cluster(binary, data):
    """Each quorum directory gets a snapshot, and later entries in its log."""
    expected = {"topics": {}, "groups": {}, "transactions": {}, "aborted": []}
    settings = [*SETTINGS, TRANSACTION_SETTING]
    settings += QUEUE_SETTINGS if has_queues(binary) else []
    with Cluster(binary, data, settings) as cluster:
        expected |= identity(data / "1")
        create_topics(cluster, expected, has_retention=True, replicas=len(NODES))
        write_security(binary, cluster, expected, "alice")
        write_records(cluster, expected)
        write_closed_segment(cluster, expected)
        write_services(binary, cluster, expected, data, "stopped")
        cluster.stop()
    with Cluster(binary, data, settings) as cluster:
        write_records(cluster, expected)
        commit_offsets(cluster, expected)
        write_services(binary, cluster, expected, data, "killed")
        write_security(binary, cluster, expected, "bob")
        _open = write_transactions(cluster, expected)
    [expected["metadata_version"]] = {snapshot_level(binary, data / str(node)) for node in NODES}
    return expected


def snapshot_level(binary, data):
    command = [binary, "metadata", "dump", max(data.glob("quorum/*.checkpoint")), "-o", "json"]
    records = map(json.loads, subprocess.check_output(command).splitlines())
    return next(one["feature_level"] for one in records if one.get("name") == "metadata.version")


def identity(data):
    lines = (data / "meta.properties").read_text().splitlines()
    meta = dict(line.split("=", 1) for line in lines if "=" in line)
    return {"format": int(meta["corelog.format"]), "cluster": meta["cluster.id"]}


def create_topics(broker, expected, has_retention, replicas=1):
    keep = {"retention.ms": "-1"} if has_retention else {}
    topics = {
        "events": (2, keep),
        "segments": (1, keep | {"segment.bytes": str(2 << 20)}),
        "timed": (1, {"retention.ms": TEN_CENTURIES_MS}),
        "sized": (1, keep | {"retention.bytes": str(1 << 30)}),
        "compacted": (1, {"cleanup.policy": "compact"}),
        "empty": (1, keep),
    }
    admin = AdminClient(broker.config)
    for name, (partitions, configs) in topics.items():
        admin.create_topics([NewTopic(name, partitions, replicas, config=configs)])[name].result()
        expected["topics"][name] = {"configs": configs, "records": [[] for _ in range(partitions)]}


def send(producer, expected, topic, partition, value, header=("h", "1")):
    """Sends one record, notes it in the format of `corelog consume`, and returns its offset."""
    lines = expected["topics"][topic]["records"][partition]
    key, timestamp, results = f"key-{len(lines)}", TIMESTAMP + len(lines), []
    producer.produce(
        topic,
        value,
        key,
        partition,
        timestamp=timestamp,
        headers=[header],
        on_delivery=lambda error, message: results.append((error, message.offset())),
    )
    producer.flush()
    [(error, offset)] = results
    assert error is None, error
    lines.append(f"{offset} {timestamp} {key} {'='.join(header)} {value}")
    return offset


def write_records(broker, expected):
    for codec in CODECS:
        config = {"compression.type": codec, "enable.idempotence": True}
        producer = Producer(broker.config | config)
        for topic, partition in [("events", 0), ("events", 1), ("timed", 0), ("sized", 0)]:
            send(producer, expected, topic, partition, f"{codec} " * 50)
        send(producer, expected, "compacted", 0, codec)


def write_closed_segment(broker, expected):
    producer = Producer(broker.config)
    for number in range(35):
        send(producer, expected, "segments", 0, str(number % 10) * 70_000)


def commit_offsets(broker, expected):
    consumer = Consumer(broker.config | {"group.id": "readers"})
    offsets = [TopicPartition("events", 0, 3), TopicPartition("events", 1, 7)]
    assert not any(one.error for one in consumer.commit(offsets=offsets, asynchronous=False))
    consumer.close()
    expected["groups"]["readers"] = [one.offset for one in offsets]


def write_transactions(broker, expected):
    """Commits one, aborts one, and leaves one to time out. Returns the last one's producer."""
    consumer = Consumer(broker.config | {"group.id": "processors"})
    for position, name in enumerate(["committed", "aborted", "open"], start=1):
        config = {"transactional.id": name, "transaction.timeout.ms": 10_000}
        producer = Producer(broker.config | config)
        producer.init_transactions()
        producer.begin_transaction()
        offset = send(producer, expected, "events", 0, name)
        offsets = [TopicPartition("events", partition, position) for partition in (0, 1)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
        if name == "committed":
            producer.commit_transaction()
            expected["groups"]["processors"] = [position, position]
            expected["transactions"][name] = "CompleteCommit"
            continue
        if name == "aborted":
            producer.abort_transaction()
        expected["transactions"][name] = "CompleteAbort"
        expected["aborted"].append(offset)
    consumer.close()
    return producer


def write_directory(binary, data):
    expected = {"topics": {}, "groups": {}, "transactions": {}, "aborted": []}
    settings = SETTINGS + (QUEUE_SETTINGS if has_queues(binary) else [])
    settings += [TRANSACTION_SETTING] if has_schedules(binary) else []
    with Broker(binary, data, settings) as broker:
        expected |= identity(data)
        # Format 1 had neither retention nor transactions.
        is_first = expected["format"] == 1
        create_topics(broker, expected, has_retention=not is_first)
        write_records(broker, expected)
        write_closed_segment(broker, expected)
        write_services(binary, broker, expected, data, "stopped")
        broker.stop()
    # The second run's writes are only in the journal when it is killed.
    more = [] if is_first else [TRANSACTION_SETTING]
    with Broker(binary, data, settings + more) as broker:
        write_records(broker, expected)
        commit_offsets(broker, expected)
        write_services(binary, broker, expected, data, "killed")
        _open = None if is_first else write_transactions(broker, expected)
    return expected


def wait_until(holds):
    deadline = time.monotonic() + 120
    while not holds():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.5)


def write_site_records(binary, source, broker, expected):
    """Returns when the mirror has copied them, and the tiered ones are only in the store."""
    def ask(line):
        return corelog(binary, broker, line)

    write_records(broker, expected)
    for node, topic in [(source, "mirrored"), (broker, "tiered")]:
        producer = Producer(node.config | {"enable.idempotence": True})
        end = 1 + max(send(producer, expected, topic, 0, f"{topic} " * 50) for _ in range(5))
    wait_until(lambda: "mirrored" in ask("topic list"))
    wait_until(lambda: len(ask("consume mirrored").splitlines()) == end)
    described = "topic describe tiered -o json"
    wait_until(lambda: json.loads(ask(described))["partitions"][0]["remote"]["local_start"] == end)


def write_site(binary, data):
    expected = {"topics": {}, "groups": {}, "transactions": {}, "aborted": []}
    settings = [*SETTINGS, TRANSACTION_SETTING,
                "remote.log.storage.system.enable=true",
                f"remote.log.storage.url=file://{data.with_name('store')}",
                "remote.log.backup.interval.ms=1000", "remote.log.manager.task.interval.ms=200",
                "log.retention.check.interval.ms=200"]
    data.with_name("store").mkdir()
    with Broker(binary, data.with_name("source"), SETTINGS, SOURCE) as source:
        create_topic(source, expected, "mirrored", {"retention.ms": "-1"})
        with Broker(binary, data, settings) as broker:
            expected |= identity(data)
            create_topics(broker, expected, has_retention=True)
            create_topic(broker, expected, "tiered", {
                "remote.storage.enable": "true", "retention.ms": "-1", "local.retention.ms": "1"})
            corelog(binary, broker, f"mirror create standby --from {SOURCE}")
            write_site_records(binary, source, broker, expected)
            broker.stop()
        with Broker(binary, data, settings) as broker:
            commit_offsets(broker, expected)
            write_site_records(binary, source, broker, expected)
            # Ten intervals, for the backup to have everything.
            time.sleep(10)
            corelog(binary, broker, "cluster verify --remote")
        source.stop()
    return expected


def anonymous(entry):
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    binary, name = sys.argv[1:]
    here = Path(__file__).resolve().parent
    for folder, write in [(here, write_directory), (here / "clusters", write_cluster),
                          (here / "sites", write_site)]:
        # Not in /tmp, which may be a tmpfs.
        with tempfile.TemporaryDirectory(dir=here) as directory:
            root = Path(directory)
            expected = write(binary, root / "data")
            (root / "expected.json").write_text(json.dumps(expected, indent=1))
            with tarfile.open(folder / f"{name}.tar.gz", "x:gz") as archive:
                for path in sorted(root.iterdir()):
                    archive.add(path, path.name, filter=anonymous)


if __name__ == "__main__":
    main()
