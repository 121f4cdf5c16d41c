"""Makes requests from a valid one by its schema: each differs from it in one field."""

import uuid

from tests.clients.differential.codec import NO_ID

UNKNOWN_ID = uuid.UUID(int=0xABCDEF)

# With other values of these the answer depends on who is quicker, or a dry run is none.
KEPT = {"timeoutMs", "TimeoutMs", "MaxWaitMs", "RebalanceTimeoutMs", "TransactionTimeoutMs",
        "validateOnly", "ValidateOnly"}

# Apache Kafka neither answers these nor closes the connection.
UNANSWERED = {("Produce", "TopicData.PartitionData.Records=null"), ("JoinGroup", "Protocols=twice"),
              ("AddPartitionsToTxn", "Transactions=[]"), ("AlterConfigs", "Resources=twice"),
              ("WriteTxnMarkers", "Markers.Topics=twice"),
              ("DescribeShareGroupOffsets", "Groups.Topics.Partitions=99"),
              ("WriteTxnMarkers", "Markers.Topics.PartitionIndexes=twice")}


def variations(field, value, kept, unknown, path=""):
    """Yields (what was changed, the changed value); `unknown` is a name that nothing has."""
    for label, other in replacements(field, value, unknown).items():
        yield f"{path[1:]}={label}", other
    if field.kind == "array" and value:
        for label, other in variations(field.element, value[0], kept, unknown, path):
            yield label, [other, *value[1:]]
    if field.kind == "struct" and value is not None:
        for each in field.fields:
            if each.name not in KEPT and each.name not in kept:
                inner, below = value.get(each.name, each.default), f"{path}.{each.name}"
                for label, other in variations(each, inner, kept, unknown, below):
                    yield label, value | {each.name: other}


def replacements(field, value, unknown):
    if field.kind.startswith(("int", "float")):
        # Producer ids are counted from 0, each broker in its way.
        numbers = (-1, 10**12) if "ProducerId" in field.name else (-2, -1, 0, 99)
        return {number: number for number in numbers}
    if field.kind == "array":
        others = {"[]": []} | ({"twice": value * 2} if value else {})
    else:
        others = {"bool": {str(not value).lower(): not value}, "struct": {},
                  "string": {"''": "", "unknown": unknown},
                  "uuid": {"zero": NO_ID, "unknown": UNKNOWN_ID}}.get(field.kind, {"''": b""})
    if field.nullable:
        others["null"] = None
    return {label: other for label, other in others.items() if other != value}
