"""Puts the same requests to Apache Kafka and Corelog and compares the answers; see README.md."""

import types

import pytest

from tests.clients.differential import brokers, compare, known, metadata_files, recordings
from tests.clients.differential.cases import prepare
from tests.clients.differential.interview import Interview
from tests.cluster import single
from tests.cluster.nodes import NEWEST_KAFKA

pytestmark = pytest.mark.xdist_group("differential-requests")

BOTH = {"offsets.topic.segment.bytes": 100 << 20, "auto.create.topics.enable": "false",
        "metadata.log.max.record.bytes.between.snapshots": 4096}
# Corelog has its errors at another level of these answers, or none.
NEVER_FAIL = {"DescribeUserScramCredentials ErrorMessage",
              "AlterPartitionReassignments ErrorMessage", "ListPartitionReassignments ErrorMessage",
              "DescribeQuorum ErrorMessage", "UpdateFeatures Results.ErrorMessage",
              # These fail only without rights, or while a coordinator or a leader is missing.
              "DescribeShareGroupOffsets Groups.ErrorMessage",
              "DescribeShareGroupOffsets Groups.Topics.Partitions.ErrorMessage"}


@pytest.fixture(scope="module")
def corelog(binary, tmp_path_factory):
    single.install_kafka(NEWEST_KAFKA)  # its jar has the schemas
    settings = BOTH | {"clamp.replication.factor": "false"}
    with brokers.corelog(binary, tmp_path_factory.mktemp("corelog"), settings) as node:
        interview = interviewed(node)
        node.stop()  # so that its segments have all that its journal has
    return interview


@pytest.fixture(scope="module", params=recordings.SOURCES)
def kafka(request, corelog, tmp_path_factory):
    node = brokers.kafka(tmp_path_factory.mktemp("kafka"), BOTH)

    def ask():
        with node:
            answers = interviewed(node, corelog.versions).answers
        return answers, metadata_files.kafkas(node.data)

    recording = recordings.Recording(recordings.HERE / "kafka.zip", (BOTH, corelog.versions))
    answers = recording.answers(request.config, request.param, node.data, ask)
    return types.SimpleNamespace(answers=answers, directory=node.data)


def interviewed(node, served=None):
    interview = Interview((node.host, node.port), str(node.data))
    interview.versions = served or interview.served()
    prepare(interview)
    interview.run(interview.versions)
    return interview


def test_answers_differ_only_as_listed(kafka, corelog):
    theirs, ours = kafka.answers, corelog.answers
    print(f"{len(ours)} answers, in {sum(map(len, corelog.versions.values()))} versions")
    found = compare.lines((key, line) for key in theirs | ours
                          for line in compare.differences(theirs.get(key), ours.get(key)))
    known.expect_none(known.unlisted(found, known.entries()))


def test_each_error_has_a_message(corelog):
    known.expect_none(compare.lines((key, line) for key, answer in corelog.answers.items()
                                    for line in compare.unexplained(answer)))


def test_each_field_for_a_message_is_filled_in_some_case(corelog):
    fields = {(f"{api} {path}", filled) for (api, _, case), answer in corelog.answers.items()
              if not case.endswith("described")  # those are answers of another API
              for path, filled in compare.message_fields(answer)}
    known.expect_none(field for field, _ in fields
                      if (field, True) not in fields and field not in NEVER_FAIL)


def test_each_served_version_has_a_case(corelog):
    asked = {(api, version) for api, version, case in corelog.answers if case != "cut short"}
    known.expect_none(f"{api} {version}" for api, versions in corelog.versions.items()
                      for version in versions if (api, version) not in asked)


def test_both_read_the_metadata_files_of_both(binary, kafka, corelog, tmp_path):
    known.expect_none(metadata_files.failures(binary, kafka.directory, corelog.directory, tmp_path))
