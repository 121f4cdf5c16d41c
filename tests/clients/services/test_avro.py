"""Avro's canonical text, verdicts and records, compared with Apache's Java library.

AVRO_SEEDS=FIRST:END chooses other generated pairs, or more of them.
"""

import json
import os
import re
import subprocess

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.clients.services.avro_pairs import generate
from tests.clients.suite.report import expect
from tests.cluster import CACHE, install

pytestmark = pytest.mark.xdist_group("services-avro")

SEEDS = range(*map(int, os.environ.get("AVRO_SEEDS", "0:150").split(":")))
AMBIGUOUS = "AMBIGUOUS_FIELD_ALIAS"
KINDS = {
    "NAME_MISMATCH",
    "FIXED_SIZE_MISMATCH",
    "MISSING_ENUM_SYMBOLS",
    "READER_FIELD_MISSING_DEFAULT_VALUE",
    "TYPE_MISMATCH",
    "MISSING_UNION_BRANCH",
    AMBIGUOUS,
}
# Java fails on some valid schemas: a default of a type that is not complete yet, and a property
# with an integer of more than 64 bits. The registry accepts those schemas.
JAVA_DEFECTS = re.compile("Invalid default.*UnresolvedSchema|fields not set yet|property to null")
RECORDS = 60
AVRO = "application/vnd.kafka.avro.v2+json"


@pytest.fixture(scope="module")
def cases():
    """Each generated pair, with Java's answer under `java`."""
    install("avro")
    pairs = generate(SEEDS)
    path = f"{CACHE}/avro-java:{CACHE}/avro-jars/*"
    command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", path, "Oracle"]
    lines = "".join(json.dumps(pair) + "\n" for pair in pairs).encode()
    answers = subprocess.run(command, input=lines, stdout=subprocess.PIPE, check=True).stdout
    return [
        pair | {"java": json.loads(answer)}
        for pair, answer in zip(pairs, answers.splitlines(), strict=True)
    ]


def register_references(registry, case):
    references = []
    for reference in case["references"]:
        subject = f"avro-{case['seed']}-{reference['name']}"
        body = {"schema": reference["schema"], "references": references}
        registry.post(f"/subjects/{subject}/versions", body).ok()
        references.append({"name": reference["name"], "subject": subject, "version": 1})
    return references


def register(registry, case, side, references):
    """Registers one side under its own subject, and compares the verdict and the texts."""
    subject, java = f"avro-{case['seed']}-{side}", case["java"][side]
    if JAVA_DEFECTS.search(java.get("error", "")):
        return
    what = f"seed {case['seed']}, {case[side]}"
    body = {"schema": case[side], "references": references}
    response = registry.post(f"/subjects/{subject}/versions", body)
    expect(response.status, 422 if "error" in java else 200, f"{what}: {java} {response.body}")
    if "error" in java:
        response.error(42201)
        return
    path = f"/schemas/ids/{response.json['id']}"
    expect(registry.get(path).ok()["schema"], java["canonical"], what)
    expect(registry.get(f"{path}?format=resolved").ok()["schema"], java["resolved"], what)


def compare_verdict(registry, case, direction, references):
    reader, writer = ("new", "old") if direction == "backward" else ("old", "new")
    path = f"/compatibility/subjects/avro-{case['seed']}-{writer}/versions/1?verbose=true"
    answer = registry.post(path, {"schema": case[reader], "references": references}).ok()
    kinds = KINDS & set(re.findall("[A-Z_]+", " ".join(answer.get("messages", []))))
    java = set(case["java"][direction])
    what = f"seed {case['seed']}: {case[reader]} reads {case[writer]}: {answer}"
    # Java does not compare logical types. The registry does, where Java finds no fault.
    has_new_meaning = "LOGICAL_TYPE_CHANGED" in str(answer)
    assert not has_new_meaning or (not java and "logicalType" in case[reader] + case[writer]), what
    expect(answer["is_compatible"], not java and not has_new_meaning, what)
    # Java throws at an ambiguous alias, and then reports nothing else.
    if AMBIGUOUS not in java:
        expect(kinds, java, what)
    return java


def test_texts_and_verdicts_are_javas(site, cases):
    registry, kinds = site.plain.registry, set()
    for case in cases:
        references = register_references(registry, case)
        for side in ("old", "new"):
            register(registry, case, side, references)
        for direction in {"backward", "forward"} & case["java"].keys():
            kinds |= compare_verdict(registry, case, direction, references)
    expect(kinds | {AMBIGUOUS}, KINDS, "the error types that the pairs reach")


def test_records_are_javas(site, cases):
    node, topic = site.plain, "avro-records"
    node.cli("topic", "create", topic, "--partitions", "1")
    node.registry.put(f"/config/{topic}-value", {"compatibility": "NONE"}).ok()
    chosen = [one for one in cases if "binary" in one["java"] and one["record"] != "null"]
    expected = []
    for case in chosen[:RECORDS]:
        schema = case["java"]["old"]["resolved"]
        body = {"value_schema": schema, "records": [{"value": json.loads(case["record"])}]}
        id = node.rest.post(f"/topics/{topic}", body, content_type=AVRO).ok()["value_schema_id"]
        expected.append((case["seed"], f"00{id:08x}{case['java']['binary']}"))
    consumer = Consumer(node.kafka_config() | {"group.id": topic, "enable.auto.commit": False})
    try:
        consumer.assign([TopicPartition(topic, 0, 0)])
        records = consumer.consume(len(expected), 60)
    finally:
        consumer.close()
    for record, (seed, binary) in zip(records, expected, strict=True):
        expect(record.value().hex(), binary, f"the record of seed {seed}")
