"""Kafka's own command line tools. They share a JVM, which costs more to start than they do."""

import subprocess

from tests.cluster.logs import logged
from tests.clients.suite.peer import Peer
from tests.cluster import CACHE, nodes

TOPICS = "org.apache.kafka.tools.TopicCommand"
CONFIGS = "kafka.admin.ConfigCommand"
GET_OFFSETS = "org.apache.kafka.tools.GetOffsetShell"
API_VERSIONS = "org.apache.kafka.tools.BrokerApiVersionsCommand"
DUMP_LOG = "org.apache.kafka.tools.DumpLogSegments"
DELETE_RECORDS = "org.apache.kafka.tools.DeleteRecordsCommand"
CONSOLE_PRODUCER = "org.apache.kafka.tools.ConsoleProducer"
CONSOLE_CONSUMER = "org.apache.kafka.tools.consumer.ConsoleConsumer"
REASSIGN = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"

FIRST_COLUMNS = (
    "GROUP", "TOPIC", "Topic", "TransactionalId", "CoordinatorId", "ProducerId")

JVM = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
       "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
TOOL_S = 60


def java(kafka):
    """The command of a JVM with the jars of that release of Kafka, and all classes of the tests."""
    *command, classes = nodes.java("512m", "warn", kafka)
    return [*command, f"{classes}:{CACHE}/reference-java"]


class Tools:
    """They log to the directory `logs`. `log_dir` has the broker's segments, if that is known."""

    def __init__(self, bootstrap, logs, log_dir, kafka=nodes.USUAL_KAFKA):
        self.bootstrap, self.log_dir = bootstrap, log_dir
        self.java = java(kafka)
        self.log = open(logs / "tools.log", "ab")
        # Started by the first tool; it ends with its standard input.
        self.host = Peer("tools", [*self.java, "ToolHost"], logs / "tool-host.log", None)

    def close(self):
        self.host.stop()
        self.log.close()

    def command(self, tool, *arguments):
        return [*self.java, tool, "--bootstrap-server", self.bootstrap, *arguments]

    def kcat(self, *arguments):
        return ["kcat", "-b", self.bootstrap, *arguments]

    def run(self, tool, *arguments, input=""):
        """The standard output of a tool that must succeed."""
        return self.run_offline(tool, "--bootstrap-server", self.bootstrap, *arguments, input=input)

    def run_offline(self, tool, *arguments, input=""):
        self.host.log.touch()
        begun = self.host.log.stat().st_size
        status, everything, output = self.host.call(
            "run", main=tool, arguments=arguments, input=input)
        if status:
            raise RuntimeError(f"exit status {status}: {everything}{logged(self.host.log, begun)}")
        return output


def checked(command, timeout=TOOL_S, **streams):
    """The output of a program that must succeed."""
    done = subprocess.run(
        command, capture_output=True, timeout=timeout, encoding="utf-8", **streams)
    if done.returncode:
        raise RuntimeError(f"exit status {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def contains(output, *parts):
    for part in parts:
        if part not in output:
            raise AssertionError(f"no {part!r} in the output: {output}")


def refusal(run, *arguments):
    """What a tool that must fail says."""
    try:
        run(*arguments)
    except RuntimeError as failure:
        return str(failure)
    raise AssertionError(f"{arguments} succeeded")


def table(output):
    """The rows of a table that a tool printed, each as {column: text}."""
    split = "\t" if "\t" in output else None  # the cells of those with tabs may be empty
    lines = [
        [cell.strip() for cell in line.split(split)]
        for line in output.splitlines() if line.strip()]
    [header] = [line for line in lines if line[0] in FIRST_COLUMNS]
    rows = lines[lines.index(header) + 1:]
    return [dict(zip(header, row)) for row in rows]
