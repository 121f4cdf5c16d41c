"""Takes out of an answer what two right brokers need not agree on: ids, clocks, wording."""

import re
import uuid

from tests.clients.differential import batches

# Of these only -1, which means none, is told from other values.
MEASURED = {"TransactionStartTimeMs", "LastTimestamp", "LogAppendTimeMs", "LastFetchTimestamp",
            "LastCaughtUpTimestamp", "TotalBytes", "UsableBytes", "FinalizedFeaturesEpoch",
            "LogEndOffset"}
WORDED = {"ErrorMessage", "BatchIndexErrorMessage", "Documentation", "AcknowledgeErrorMessage",
          "StatusDetail"}
INTERNAL = {"__consumer_offsets", "__transaction_state", "__share_group_state"}
OUR_NAME = re.compile(r"\w+--\w+-\d+-\d+")


class Neutral:
    def __init__(self, port, directory):
        self.aliases = {("Port", port): "port", ("LogDir", directory): "directory"}

    def alias(self, field, value, name):
        """From now on this id, which the broker has chosen, is compared as `name`."""
        self.aliases[field, value] = name

    def of(self, value, field=""):
        if isinstance(value, dict):
            if value.get("CurrentVoters"):  # Kafka's metadata log grows by itself
                value = value | {"HighWatermark": value["HighWatermark"] > 0}
            if value.get("Name") in INTERNAL and "Partitions" in value:
                value = value | {"Partitions": list(map(without_size, value["Partitions"]))}
            return {name: self.of(each, name) for name, each in value.items()}
        if isinstance(value, list):
            return [self.of(each, field) for each in value]
        if field == "Records" and value is not None:
            return self.of(list(batches.split(value)))
        field = "MemberId" if field == "Leader" else field
        if (field, value) in self.aliases:
            return self.aliases[field, value]
        if field in WORDED:
            return "text" if value else None
        if isinstance(value, uuid.UUID):
            return "some" if value.int >> 64 else value.int
        chosen = (field in MEASURED and value >= 0 or field == "ProducerId" and 0 <= value < 10**12
                  or field in ("SessionId", "ClusterId", "SubscriptionId") and value
                  or field == "MemberId" and value and not OUR_NAME.fullmatch(value))
        return "some" if chosen else relative(value)


def relative(value):
    """The times that the cases give their records are others in each run."""
    is_time = isinstance(value, int) and abs(value - batches.NOW) < 1000
    return f"now{value - batches.NOW:+}" if is_time else value


def without_size(partition):
    """How a coordinator puts its records into batches is its own matter."""
    return {name: value for name, value in partition.items() if name != "PartitionSize"}
