"""The combinations that only `scripts/soak matrix` runs, since others run the same broker code."""

import re

# Tests, and the clients with which scripts/test runs them against one node.
KEPT = {
    # restarts/test_streams.py::test_word_count is this test with kills of the broker, too.
    r"test_applications\.py::test_streams_word_count": (),
    # Each client copies with each of its protocols in one of these two.
    r"restarts/test_copying\.py::test_killed": ("librdkafka-classic", "java-async"),
    r"suite/test_copying\.py::test_copy": ("librdkafka-consumer", "java-classic", "franz-go"),
    "::test_taken_over": ("librdkafka", "franz-go"),
    "::test_open_holds_back": ("librdkafka", "franz-go"),
    "::test_record_of_90_mib": ("franz-go",),
    "::test_huge_records": ("librdkafka",),
    "::test_codec_of_the_topic": ("librdkafka", "java"),
    r"test_consumers\.py::test_(goes_on|lost)": ("librdkafka", "java", "franz-go"),
    r"test_groups\.py::test_(static_members|cooperative_rebalance|pattern|growing_topic"
    "|deleted_topic|deleted_offsets|killed_member)": ("librdkafka", "java"),
}


def is_repetition(nodeid):
    """Of a test against one node."""
    test, _, case = nodeid.partition("[")
    return any(re.search(f"{pattern}$", test) and not any(client in case for client in clients)
               for pattern, clients in KEPT.items())
