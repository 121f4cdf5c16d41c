"""Corelog's decisions against those of the classes in Kafka's jars; see README.md."""

import subprocess

import pytest

from tests.clients.differential.brokers import reference
from tests.cluster import CLIENTS


@pytest.mark.parametrize(("flag", "checker", "cases"), [
    pytest.param("--partition-changes", "PartitionChanges", "20000", id="partition-changes"),
    pytest.param("--acl-decisions", "AclDecisions", "1000", id="acl-decisions"),
    pytest.param("--partition-changes", "PartitionChanges", "200000", id="more-partition-changes",
                 marks=pytest.mark.matrix),
    pytest.param("--acl-decisions", "AclDecisions", "5000", id="more-acl-decisions",
                 marks=pytest.mark.matrix),
])
def test_kafka_decides_the_same(binary, flag, checker, cases):
    command = reference(checker, cases)
    with subprocess.Popen([binary.with_name("sim"), flag, "--seeds", cases, "--from", "0"],
                          stdout=subprocess.PIPE) as sim:
        subprocess.run(command, stdin=sim.stdout, check=True)
    assert sim.returncode == 0


@pytest.mark.soak
def test_kafka_has_the_same_verdicts_on_tokens():
    table = CLIENTS.parents[1] / "server/security/src/sasl/oauth/tests/verdicts.txt"
    quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=off"
    subprocess.run(reference(quiet, "TokenVerdicts", table), check=True)
