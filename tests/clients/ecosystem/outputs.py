"""Takes out of a command's output what differs from one run to the next."""

import re

UUID = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
# For the commands that match the first pattern: what is replaced, and by what.
REPLACED = (
    ("", r"^(at |\.\.\. \d+ more|Caused by: |Suppressed: ).*", ""),
    # Corelog has words of its own for what went wrong; the kind of error must be the same.
    ("", r"^.*org\.apache\.kafka\.common\.errors\.(\w+): .*", r"\1"),
    ("", UUID, "ID"),
    ("", r"helper-\d+", "CLIENT"),
    ("", r'(TopicId: |Cluster ?I[Dd]: |"topicId":"|"directoryId": ")[\w-]+', r"\1ID"),
    ("", r"(?<!\.)\b\d{13}\b|\d{4}-\d\d-\d\d[ T][\d:.]+", "TIME"),
    ("consumer-groups", r" \S{22} /127", " ID /127"),
    ("transactions describe ", r"TIME \d+", "TIME DURATION"),
    ("--formatter ", r'(\("key"|Processed)', r"\n\1"),
    # Kafka's metadata log grows with time alone.
    ("features|metadata-quorum", r"( Epoch:|HighWatermark:|^1 \S{22}) \d+", r"\1 OFFSET"),
    ("producer-perf-test", r"sent, .*", "sent"),
    ("consumer-perf-test", r"^TIME, TIME, (\S+) \S+ (\d+).*", r"\1 \2"),
    ("e2e-latency", r"(?<= )[\d.]+\b", "TIME"),
    # In the order of a hash table.
    ("configs", r"(?<= are )\S+=.*", lambda quotas: ", ".join(sorted(quotas[0].split(", ")))),
)


def comparable(text, command, cluster):
    """Its lines. Braces become parentheses, since the lists of differences have a use for them."""
    text = text.replace(str(cluster.files), "DIR").translate(str.maketrans("{}|", "()/"))
    text = re.sub(rf"\b{cluster.broker.port}\b", "PORT", text)
    text = "\n".join(" ".join(line.split()) for line in text.splitlines())
    for commands, pattern, replacement in REPLACED:
        if re.search(commands, command):
            text = re.sub(pattern, replacement, text, flags=re.MULTILINE)
    return [line for line in text.splitlines() if line]
