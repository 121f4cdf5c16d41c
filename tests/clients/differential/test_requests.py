#!/usr/bin/env python3
"""Puts the same requests to Apache Kafka and Corelog and compares the answers; see README.md."""

import argparse
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
CACHE = HERE.parent / ".cache"

from tests.clients.differential import compare
from tests.clients.differential import known
from tests.clients.differential import metadata_files
from tests.clients.suite.broker import Broker
from tests.clients.differential.cases import prepare
from tests.clients.differential.interview import KAFKA_AT_ONCE, SHARE_AND_STREAMS, Interview

BOTH = ("offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
        "offsets.topic.segment.bytes=104857600", "group.initial.rebalance.delay.ms=0",
        "auto.create.topics.enable=false", "group.consumer.assignment.interval.ms=0",
        "group.consumer.session.timeout.ms=600000", "group.consumer.max.session.timeout.ms=600000",
        metadata_files.SETTING, *SHARE_AND_STREAMS)
KAFKA = ("controller.quorum.append.linger.ms=0", "group.coordinator.append.linger.ms=0",
         "group.consumer.assignor.offload.enable=false", "broker.session.timeout.ms=600000",
         "log.cleaner.dedupe.buffer.size=2097152", "num.network.threads=1", *KAFKA_AT_ONCE)
CORELOG = ("clamp.replication.factor=false", "group.consumer.quick.heartbeat.interval.ms=5000")
# Kafka lives for seconds: the second compiler would cost more than it saves. It logs many errors.
JAVA = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:MaxJavaStackTraceDepth=4"
# Corelog has its errors at another level of these answers, or none.
NEVER_FAIL = {"DescribeUserScramCredentials ErrorMessage",
              "AlterPartitionReassignments ErrorMessage", "ListPartitionReassignments ErrorMessage",
              "DescribeQuorum ErrorMessage", "UpdateFeatures Results.ErrorMessage",
              # These fail only without rights, or while a coordinator or a leader is missing.
              "DescribeShareGroupOffsets Groups.ErrorMessage",
              "DescribeShareGroupOffsets Groups.Topics.Partitions.ErrorMessage"}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--corelog", metavar="BINARY", required=True, help="the broker to test")
    parser.add_argument("--dir", metavar="DIR", help="where the brokers keep their data meanwhile")
    chosen = parser.parse_args()
    subprocess.run([HERE.parents[2] / "scripts/lib/client-tests.sh", CACHE, "java"], check=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))  # ends what was started, too
    os.environ["JDK_JAVA_OPTIONS"] = JAVA
    log = CACHE / "differential.log"
    log.write_text("")
    with tempfile.TemporaryDirectory(dir=chosen.dir) as data:
        data = pathlib.Path(data).resolve()
        broker = Broker.corelog(chosen.corelog, data / "corelog", log, *BOTH, *CORELOG)
        served, corelog = answers_of(broker, data / "corelog")
        broker = Broker.reference(data / "kafka", log, *BOTH, *KAFKA)
        _, kafka = answers_of(broker, data / "kafka/logs", served)
        of_files = list(metadata_files.failures(chosen.corelog, CACHE, data))
    return report(served, kafka, corelog, of_files)


def answers_of(broker, directory, served=None):
    try:
        broker.start()
        interview = Interview(broker.address, str(directory))
        served = served or interview.served()
        prepare(interview)
        interview.run(served)
        if broker.name == "Corelog":
            broker.stop()  # so that its segments have all that its journal has
        return served, interview.answers
    finally:
        if broker.process:
            broker.process.kill()
            broker.process.wait()


def report(served, kafka, corelog, of_files):
    """One test for each API, and one for the files of the metadata; the exit status."""
    found = compare.lines((key, line) for key in kafka | corelog
                          for line in compare.differences(kafka.get(key), corelog.get(key)))
    entries = known.entries()
    failures = [line for line in found if not any(it.fullmatch(line) for it in entries.values())]
    failures += [f"{entry} (listed, but does not occur)" for entry, pattern in entries.items()
                 if not any(map(pattern.fullmatch, found))]
    failures += compare.lines((key, line) for key, answer in corelog.items()
                              for line in compare.unexplained(answer))
    fields = {(f"{api} {path}", filled) for (api, _, case), answer in corelog.items()
              if not case.endswith("described")  # those are answers of another API
              for path, filled in compare.message_fields(answer)}
    failures += [f"{field} is filled in no case" for field, _ in fields
                 if (field, True) not in fields and field not in NEVER_FAIL]
    asked = {(api, version) for api, version, case in corelog if case != "cut short"}
    failures += [f"{api} {version} is served, but no case asks for it"
                 for api in served for version in served[api] if (api, version) not in asked]
    failures += of_files
    for failure in failures:
        print("FAILED", failure)
    failed = {failure.split()[0] for failure in failures}
    print(f"{len(corelog)} answers compared, in {sum(map(len, served.values()))} versions")
    print(f"{len({*served, 'metadata-files'} - failed)} passed, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
