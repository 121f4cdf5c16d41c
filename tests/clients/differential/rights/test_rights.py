#!/usr/bin/env python3
"""Puts every API to Apache Kafka and Corelog under every right, and compares; see ../README.md."""

import argparse
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator

HERE = pathlib.Path(__file__).resolve().parent
CACHE = HERE.parents[1] / ".cache"

from tests.clients.differential import compare, known
from tests.clients.differential.interview import KAFKA_AT_ONCE, SHARE_AND_STREAMS
from tests.clients.differential.rights import controller, table
from tests.clients.differential.rights.matrix import ADMIN, Matrix, User, outline
from tests.clients.suite.broker import SMALL, Broker
from tests.cluster.ports import free_port

USERS = " ".join(f'user_{user}="{user}"' for user in (ADMIN, *table.PRINCIPALS))
MODULE = (
    "org.apache.kafka.common.security.plain.PlainLoginModule required "
    f'username="{ADMIN}" password="{ADMIN}" {USERS};'
)
SECURITY = (
    "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms=PLAIN",
    "sasl.mechanism.inter.broker.protocol=PLAIN",
    f"listener.name.plaintext.plain.sasl.jaas.config={MODULE}",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    f"super.users=User:{ADMIN};User:ANONYMOUS",
    "delegation.token.secret.key=for-tests",
)
# These follow SECURITY, on a node with a controller listener.
CONTROLLER = (
    "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
    "sasl.mechanism.controller.protocol=PLAIN",
    f"listener.name.controller.plain.sasl.jaas.config={MODULE}",
    "inter.broker.listener.name=PLAINTEXT",
)
BOTH = (
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "group.initial.rebalance.delay.ms=0",
    "auto.create.topics.enable=true",
    "group.consumer.assignment.interval.ms=0",
    "group.consumer.session.timeout.ms=600000",
    "group.consumer.max.session.timeout.ms=600000",
    *SHARE_AND_STREAMS,
)
KAFKA = (
    "controller.quorum.append.linger.ms=0",
    "group.coordinator.append.linger.ms=0",
    "group.consumer.assignor.offload.enable=false",
    "broker.session.timeout.ms=600000",
    "log.cleaner.dedupe.buffer.size=2097152",
    "num.network.threads=1",
    *KAFKA_AT_ONCE,
)
CORELOG = ("group.consumer.quick.heartbeat.interval.ms=5000",)
CLUSTER_ID = "5L6g3nShT-eMCtK--X86sw"
JAVA = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:MaxJavaStackTraceDepth=4"
# A broker's handler does not ask for it: it is for the loggers of a controller.
CONTROLLER_ONLY = {("IncrementalAlterConfigs", ("ClusterAction", "Cluster"))}
# For tagged fields that Kafka lacks. Tests of verify, activity, mirrors and tiering cover them.
CORELOG_ONLY = {
    ("DescribeLogDirs", right)
    for right in (("Read", "Topic"), ("Describe", "Topic"), ("Describe", "Group"),
                  ("Alter", "Cluster"), ("AlterConfigs", "Cluster"), ("ClusterAction", "Cluster"))
}
# For a group's dead-letter topic, which Kafka does not check. The tests of redrives cover it.
CORELOG_ONLY |= {(api, ("Write", "Topic")) for api in ("AlterConfigs", "IncrementalAlterConfigs")}
# They decide whether internal topics are created, which only a status's wording shows at once.
IN_BACKGROUND = {("StreamsGroupHeartbeat", ("Create", kind)) for kind in ("Cluster", "Topic")}

# Automatic creation also needs Describe, and either right suffices. So each shows when the other
# is denied, against a principal with only Describe.
ALTERNATIVES = {
    ("Metadata", ("Create", "Cluster")): ("Create", "Topic"),
    ("Metadata", ("Create", "Topic")): ("Create", "Cluster"),
}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--corelog", metavar="BINARY", required=True, help="the broker to test")
    parser.add_argument("--dir", metavar="DIR", help="where the brokers keep their data meanwhile")
    chosen = parser.parse_args()
    subprocess.run([HERE.parents[3] / "scripts/lib/client-tests.sh", CACHE, "java"], check=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))  # stops the broker, too
    os.environ["JDK_JAVA_OPTIONS"] = JAVA
    log = CACHE / "rights.log"
    log.write_text("")
    with tempfile.TemporaryDirectory(dir=chosen.dir) as directory:
        data = pathlib.Path(directory).resolve()
        (data / "security.properties").write_text("\n".join(SECURITY))
        broker = Broker.corelog(chosen.corelog, data / "corelog", log, *BOTH, *CORELOG)
        broker.command += ["--config", data / "security.properties"]
        with running(broker):
            matrix = Matrix(broker.address, str(data / "corelog"))
            served = matrix.admin.served()
            corelog = matrix.run(served)
        broker = only_voter(chosen.corelog, data / "voter", log)
        with running(broker):
            matrix = controller.ControllerMatrix(User(broker.address, str(broker.data), ADMIN))
            by_controller = matrix.served()
            decided = matrix.run(by_controller)
        broker = Broker.reference(data / "kafka", log, *SECURITY, *CONTROLLER, *BOTH, *KAFKA)
        with running(broker):
            matrix = Matrix(broker.address, str(data / "kafka/logs"))
            kafka = matrix.run(served)
            kafka |= controller.ControllerMatrix(matrix.admin).run(by_controller)
    unchecked = [*unused_rights(served, corelog), *controller.unprotected(by_controller, decided)]
    return report(served | by_controller, kafka, corelog | decided, unchecked)


def only_voter(binary: str, data: pathlib.Path, log: pathlib.Path) -> Broker:
    """A cluster of one node, since a single node has no controller listener."""
    port, config = free_port(), data.with_suffix(".properties")
    node = (
        "process.roles=broker,controller",
        "node.id=1",
        f"log.dirs={data}",
        f"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{port + 1}",
        f"controller.quorum.bootstrap.servers=127.0.0.1:{port + 1}",
        "controller.listener.names=CONTROLLER",
        "http.listener=off",
    )
    settings = dict(line.split("=", 1) for line in (*node, *SMALL, *SECURITY, *CONTROLLER))
    config.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    formatting = ["format", "--config", config, "--cluster-id", CLUSTER_ID, "--standalone"]
    subprocess.run([binary, *formatting], check=True, stdout=subprocess.DEVNULL)
    return Broker("Corelog", [binary, "start", "--config", config], port, data, log)


@contextlib.contextmanager
def running(broker: Broker) -> Iterator[None]:
    try:
        broker.start()
        yield
    finally:
        if broker.process:
            broker.process.kill()
            broker.process.wait()


def differences(kafka, corelog):
    """Lines `API versions | case | difference`, each with the principals that see it."""
    principals = {}
    for key in kafka | corelog:
        api, version, case, principal = key
        for line in compare.differences(kafka.get(key), corelog.get(key)):
            principals.setdefault(((api, version, case), line), []).append(principal)
    return compare.lines(
        (key, f"{line} | {' '.join(who) if len(who) <= 3 else f'{len(who)} principals'}")
        for (key, line), who in principals.items()
    )


def unused_rights(served, answers):
    """The rights of the table that change no answer: a handler does not ask for them."""
    for api in served:
        cases = {key[:3] for key in answers if key[0] == api}
        if not cases:
            yield f"{api} is served, but has no case"
        for right in table.rows()[api]:
            pairs = (("none", table.only(right)), ("all", table.denied(right)))
            asked = cases
            if other_right := ALTERNATIVES.get((api, right)):
                pairs = ((table.only(("Describe", "Topic")), table.denied(other_right)),)
                asked = {case for case in cases if case[2].startswith("creating")}
            if (api, right) not in CONTROLLER_ONLY | CORELOG_ONLY | IN_BACKGROUND and all(
                outline(answers[(*case, one)]) == outline(answers[(*case, other)])
                for case in asked
                for one, other in pairs
            ):
                yield f"{api} has {' on '.join(right)} in its row, but no answer depends on it"


def report(served, kafka, corelog, unchecked):
    """One test for each API; the exit status."""
    found, entries = differences(kafka, corelog), known.entries(HERE)
    failures = [line for line in found if not any(it.fullmatch(line) for it in entries.values())]
    failures += [
        f"{entry} (listed, but does not occur)"
        for entry, pattern in entries.items()
        if not any(map(pattern.fullmatch, found))
    ]
    failures += unchecked
    for failure in failures:
        print("FAILED", failure)
    failed = {failure.split()[0] for failure in failures}
    print(f"{len(corelog)} answers compared, for {len(table.PRINCIPALS)} principals")
    print(f"{len(set(served) - failed)} passed, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
