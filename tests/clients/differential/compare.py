"""Finds the fields in which two answers differ, and errors without a message."""

import collections
import re

# What tells the elements of a list apart. Their order is not compared: Kafka's is often a hash's.
KEYS = ("Name", "Topic", "TopicName", "ResourceName", "GroupId", "TransactionalId", "Key", "ApiKey",
        "Feature", "Entity", "EntityName", "EntityType", "TopicId", "PartitionIndex", "Partition",
        "Index", "MemberId", "Offset", "ProducerId", "FirstOffset", "SubtopologyId", "StatusCode")
ORDERED = (".Synonyms", ".Records")


def differences(kafka, corelog, path=""):
    """Yields lines `path: Kafka's -> Corelog's`. Of what differs in its error, only that."""
    if kafka == corelog:
        return
    if isinstance(kafka, dict) and isinstance(corelog, dict):
        names = list(kafka)
        if kafka.get("ErrorCode") != corelog.get("ErrorCode"):
            names = ["ErrorCode"]
        elif kafka.get("ErrorCode"):  # `unexplained` asks more of Corelog than Kafka does
            names = [name for name in names if name != "ErrorMessage"]
        if kafka.get("AcknowledgeErrorCode") or corelog.get("AcknowledgeErrorCode"):
            names = [name for name in names if name != "AcknowledgeErrorMessage"]
        for name in names:
            ours, theirs = corelog.get(name, "answered"), kafka.get(name, "answered")
            yield from differences(theirs, ours, f"{path}.{name}")
    elif isinstance(kafka, list) and isinstance(corelog, list):
        yield from list_differences(kafka, corelog, path)
    else:
        yield f"{path[1:]}: {shown(kafka)} -> {shown(corelog)}"


def list_differences(kafka, corelog, path):
    if len(kafka) == len(corelog) and (len(kafka) == 1 or path.endswith(ORDERED)):
        for theirs, ours in zip(kafka, corelog):
            yield from differences(theirs, ours, path)
        return
    kafka, corelog = by_key(kafka), by_key(corelog)
    for key in kafka | corelog:
        if len(kafka[key]) != len(corelog[key]):
            yield f"{path[1:]}[{key}]: {len(kafka[key])}x -> {len(corelog[key])}x"
        else:
            for theirs, ours in zip(kafka[key], corelog[key]):
                yield from differences(theirs, ours, f"{path}[{key}]")


def by_key(elements):
    found = collections.defaultdict(list)
    for element in sorted(elements, key=repr):
        found[key_of(element)].append(element)
    return found


def key_of(value):
    if isinstance(value, dict):
        return next((key_of(value[key]) for key in KEYS if value.get(key) is not None), "")
    return ",".join(sorted(map(key_of, value))) if isinstance(value, list) else str(value)


def shown(value):
    if isinstance(value, (list, dict)) and value:
        return "filled"
    return "null" if value is None else str(value) or "''"


def unexplained(value, path=""):
    """Yields the paths of errors that could have a message and have none."""
    if isinstance(value, list):
        for each in value:
            yield from unexplained(each, path)
    elif isinstance(value, dict):
        if value.get("ErrorCode") and not value.get("ErrorMessage", True):
            yield f"{path}ErrorCode {value['ErrorCode']} has no message"
        if value.get("AcknowledgeErrorCode") and not value["AcknowledgeErrorMessage"]:
            yield f"{path}AcknowledgeErrorCode {value['AcknowledgeErrorCode']} has no message"
        if not value.get("BatchIndexErrorMessage", True):
            yield f"{path}BatchIndex has no message"
        for name, each in value.items():
            yield from unexplained(each, f"{path}{name}.")


def message_fields(value, path=""):
    """Yields each field for a message, and whether it is filled."""
    if isinstance(value, list):
        for each in value:
            yield from message_fields(each, path)
    elif isinstance(value, dict):
        for name, each in value.items():
            if name.endswith("ErrorMessage"):
                yield path + name, bool(each and value.get(name.replace("Message", "Code"), True))
            yield from message_fields(each, f"{path}{name}.")


def lines(findings):
    """Of ((API, version, case), finding): a line `API versions | case | finding` for equal ones."""
    versions = collections.defaultdict(set)
    for (api, version, case), finding in findings:
        versions[api, case, re.sub(r"--\w+-\d+-\d+", "", finding)].add(version)
    return [f"{api} {span(sorted(found))} | {case} | {finding}"
            for (api, case, finding), found in versions.items()]


def span(versions):
    if len(versions) > 1 and versions[-1] - versions[0] + 1 == len(versions):
        return f"{versions[0]}-{versions[-1]}"
    return ",".join(map(str, versions))
