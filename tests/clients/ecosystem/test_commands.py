"""The same commands against Apache Kafka and Corelog, whose output must be the same."""

import contextlib
import dataclasses
import difflib
import pathlib
import re
import shlex
import string
import subprocess

import pytest

from tests.clients.differential import known
from tests.clients.ecosystem import scene
from tests.clients.ecosystem.clusters import Cluster
from tests.clients.suite.clients import CACHE
from tests.clients.ecosystem.outputs import comparable
from tests.clients.suite.peer import Peer
from tests.clients.ecosystem.programs import JAVA, PATIENCE_S, Program, installed
from tests.clients.suite.scenarios import START_MS
from tests.clients.suite.tools import JVM

pytestmark = [pytest.mark.soak, pytest.mark.xdist_group("ecosystem-commands")]

HERE = pathlib.Path(__file__).resolve().parent
PACKAGE = "org.apache.kafka.tools."
# The class behind each of Kafka's scripts: those that are given the broker, and the others.
TOOLS = {name: PACKAGE + main for name, main in {
    "acls": "AclCommand", "broker-api-versions": "BrokerApiVersionsCommand",
    "configs": "ConfigCommand",
    "client-metrics": "ClientMetricsCommand", "console-consumer": "consumer.ConsoleConsumer",
    "console-producer": "ConsoleProducer", "consumer-groups": "consumer.group.ConsumerGroupCommand",
    "consumer-perf-test": "ConsumerPerformance", "delegation-tokens": "DelegationTokenCommand",
    "delete-records": "DeleteRecordsCommand", "e2e-latency": "EndToEndLatency",
    "features": "FeatureCommand", "get-offsets": "GetOffsetShell", "groups": "GroupsCommand",
    "leader-election": "LeaderElectionCommand", "log-dirs": "LogDirsCommand",
    "metadata-quorum": "MetadataQuorumCommand", "producer-perf-test": "ProducerPerformance",
    "reassign-partitions": "reassign.ReassignPartitionsCommand",
    "share-groups": "consumer.group.ShareGroupCommand",
    "streams-application-reset": "StreamsResetter", "streams-groups": "streams.StreamsGroupCommand",
    "topics": "TopicCommand", "transactions": "TransactionsCommand",
    "verifiable-consumer": "VerifiableConsumer",
}.items()}
OTHERS = {"cluster": PACKAGE + "ClusterTool"}


@dataclasses.dataclass
class Command:
    line: str
    input: str = ""
    shown: tuple = ()


@pytest.fixture(scope="module")
def both(tested, tmp_path_factory):
    """The broker under test, and Apache Kafka."""
    with contextlib.ExitStack() as running:
        yield [Cluster(running, tmp_path_factory.mktemp("broker"), it) for it in (tested, None)]


@pytest.fixture(scope="module")
def host(both):
    command = [*JVM, "-cp", f"{CACHE}/java:{CACHE}/reference-jars/*", "ToolHost"]
    return both[0].own(Peer("tools", command, both[0].files / "tools.log", None))


def sections(path):
    """README.md has the format."""
    for paragraph in path.read_text().split("\n\n"):
        title, *lines = re.sub(r"\n +", " ", paragraph).splitlines()
        commands = []
        for line in lines:
            if line.startswith("< "):
                commands[-1].input += line[2:] + "\n"
            elif line.startswith("> "):
                commands[-1].shown += (line[2:],)
            elif not line.startswith("#"):
                commands.append(Command(line))
        yield title.strip("[]"), commands


SECTIONS = {f"{script}/{title}": commands for script in ("tools", "rpk")
            for title, commands in sections(HERE / f"{script}.txt")}


@pytest.mark.parametrize("name", SECTIONS)
def test_output_differs_only_as_listed(tested, both, host, name):
    entries = {entry: pattern for entry, pattern in known.entries(HERE).items()
               if entry.startswith(f"{name} |") and tested}
    faults, found = [], []
    for command in SECTIONS[name]:
        ours, theirs = (output(command, host, it) for it in both)
        # Two that fail alike, say of a wrong flag, must not pass for that.
        wanted = ("exit status 1" if command.line.startswith("!") else "exit status 0",
                  *command.shown)
        faults += [f"{command.line}: Kafka does not show {text!r}"
                   for text in wanted if not any(text in line for line in theirs)]
        lines = list(difflib.unified_diff(theirs, ours, n=0))[2:]
        found += [f"{name} | {command.line} | {line}" for line in lines if line[0] in "+-"]
    known.expect_none(faults + known.unlisted(found, entries))


def output(command, host, cluster):
    """Runs it; the lines that are to be compared."""
    def filled(text):
        return string.Template(text).substitute(
            BROKER=cluster.bootstrap, INPUT=file, FIFTH=START_MS + 5)

    file = cluster.files / "input"
    file.write_text(filled(command.input))
    tool, *arguments = shlex.split(filled(command.line.removeprefix("!")))
    scene.settle(cluster)
    if tool == "rpk":
        done = subprocess.run(
            [installed(tool), "-X", f"brokers={cluster.bootstrap}", *arguments], text=True,
            input=command.input, capture_output=True, timeout=PATIENCE_S,
            env={"HOME": cluster.files})  # none of the user's profiles
        status, text = done.returncode, done.stdout + done.stderr
    else:
        broker = ["--bootstrap-server", cluster.bootstrap] if tool in TOOLS else []
        status, text, _ = host.call(
            "run", main=(TOOLS | OTHERS)[tool], arguments=broker + arguments, input=command.input)
    print(f"{cluster.broker.kind}$ {command.line}\n{text}")
    return [*comparable(text, command.line, cluster), f"exit status {status}"]


def test_replica_verification(cluster):
    """The one tool that never ends."""
    scene.settle(cluster)
    command = [*JAVA, PACKAGE + "ReplicaVerificationTool", "--broker-list", cluster.bootstrap,
               "--topics-include", "events", "--time", "-2", "--report-interval-ms", "500"]
    with Program(cluster.files / "replica-verification", command) as tool:
        tool.until(lambda: bool(tool.said("max lag is 0 for partition events")), True, "a report")
