"""Kafka's jars and `corelog metadata dump` read the metadata that both brokers have left."""

import json
import re
import subprocess
from pathlib import Path

from tests.clients.differential import metadata_records
from tests.clients.differential.brokers import reference

# Lists that Kafka holds in maps, or sorts.
UNORDERED = ("end_points", "features", "entity", "log_dirs")
# Corelog's dump does not show these.
HIDDEN = ("stored_key", "server_key")
# What Kafka's image has for each replica of a partition whose record names no directories.
NO_DIRECTORY = "A" * 22


def kafkas(data):
    """The segments of Kafka's metadata log, and then its latest snapshot."""
    folder = Path(data, "__cluster_metadata-0")
    return [*sorted(folder.glob("*.log")), max(folder.glob("*.checkpoint"))]


def failures(corelog, their_data, our_data, data):
    """`data` is an empty directory."""
    java = reference()
    ours = Path(our_data, "topics/AAAAAAAAAAAAAAAAAAAAAQ/0")
    log, snapshot = sorted(ours.glob("*.log")), max(ours.glob("*.checkpoint"))
    *their_log, their_snapshot = kafkas(their_data)
    records, made = data / "records.json", data / "made.log"
    records.write_text(json.dumps(metadata_records.ALL))
    # What Corelog is given, and what Kafka is.
    cases = {made: [made], their_log[-1]: their_log, their_snapshot: [their_snapshot],
             their_data: their_log, log[-2]: log[:-1], log[-1]: log, snapshot: [snapshot]}
    images = output(*java, "MetadataImages", records, made, *map(listed, cases.values()))
    for path, image in zip(cases, images.splitlines(), strict=True):
        lines = output(corelog, "metadata", "dump", path, "-o", "json").splitlines()[1:]
        found, wanted = comparable(map(json.loads, lines)), comparable(json.loads(image))
        name = f"{path}:"
        yield from (f"{name} only Corelog reads {line}" for line in found - wanted)
        yield from (f"{name} only Kafka reads {line}" for line in wanted - found)
        if not any('"partition"' in line for line in wanted):
            yield f"{name} it has no partitions"
    yield from dump_log_failures(java, [*log, snapshot])


def dump_log_failures(java, files):
    text = output(*java, "org.apache.kafka.tools.DumpLogSegments", "--cluster-metadata-decoder",
                  "--files", listed(files))
    records = sum(map(int, re.findall(r"^baseOffset.* count: (\d+)", text, re.M)))
    decoded = len(re.findall(r'payload: \{"type"|SnapshotHeader \{|SnapshotFooter \{', text))
    if decoded != records or "isvalid: false" in text or "REGISTER_BROKER_RECORD" not in text:
        yield f"kafka-dump-log decodes {decoded} of {records} records: {text[-500:]}"


def listed(files):
    return ",".join(map(str, files))


def output(*command):
    done = subprocess.run(command, capture_output=True, encoding="utf-8", timeout=300)
    assert done.returncode == 0, done.stderr
    return done.stdout


def comparable(records):
    return {json.dumps(neutral(record), sort_keys=True) for record in records}


def neutral(value, name=None):
    if isinstance(value, dict):
        names = {key: re.sub("([A-Z])", r"_\1", key).lower() for key in value}
        return {name: neutral(value[key], name) for key, name in names.items()}
    if isinstance(value, list):
        items = [neutral(item) for item in value if item != NO_DIRECTORY]
        return sorted(comparable(items)) if name in UNORDERED else items
    if name in HIDDEN:
        return "(hidden)"
    return value.removesuffix("_RECORD").lower() if name == "type" else value
