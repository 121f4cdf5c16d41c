"""The settings of a Connect worker. Values keep the escapes of Java's properties files."""

import re
from pathlib import Path

Settings = dict[str, str]

# A worker does not pass its own login on to the clients of its connectors.
CLIENTS = ("", "producer.", "consumer.", "admin.")
LOGIN = ("security.", "sasl.", "ssl.", "client.dns.")
# Java would ignore these names of librdkafka.
FOREIGN = ("sasl.username", "sasl.password", "sasl.mechanisms", "sasl.kerberos.keytab", "ssl.ca.",
           "ssl.certificate.", "ssl.key.location", "ssl.key.pem", "ssl.crl.", "enable.ssl.",
           "metadata.broker.list")
SETTING = re.compile(r"([\w.-]+)(?:[ \t]*[=:]|[ \t])[ \t]*(.*)")


class UsageError(Exception):
    pass


def escaped(text: str) -> str:
    return text.replace("\\", "\\\\").replace("\n", "\\n").replace("\r", "\\r")


def decoded(data: bytes) -> str:
    try:
        return data.decode("utf-16" if data.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig")
    except UnicodeDecodeError:
        return data.decode("latin-1")


def read(path: Path) -> Settings:
    """The errors quote no line, which may have a password."""
    lines = (line.lstrip() for line in re.split(r"\r\n?|\n", decoded(path.read_bytes())))
    numbered, settings = enumerate(lines, 1), {}
    for number, first in numbered:
        if not first or first.startswith(("#", "!")):
            continue
        line = first
        while (len(line) - len(line.rstrip("\\"))) % 2:
            line = line[:-1] + next(numbered, (0, ""))[1]
        found = SETTING.fullmatch(line)
        if not found:
            raise UsageError(f"line {number} of {path} is not KEY=VALUE; write properties in UTF-8")
        settings[found[1]] = found[2]
    return settings


def of_client(path: Path) -> Settings:
    """The brokers and the login in a client's file, for each client of the worker."""
    settings: Settings = {}
    for name, value in read(path).items():
        if name.startswith(FOREIGN):
            raise UsageError(f"{name} in {path} is a setting of librdkafka; a worker needs Java's "
                             "settings, such as sasl.jaas.config and ssl.truststore.location")
        if name.startswith(LOGIN):
            settings |= {client + name: value for client in CLIENTS}
        elif name.startswith(("bootstrap.servers", "config.providers")):
            settings[name] = value
    return settings


def defaults(group: str) -> Settings:
    settings = {
        "bootstrap.servers": "127.0.0.1:9092", "listeners": "http://127.0.0.1:8083",
        "group.id": group, "offset.flush.interval.ms": "10000",
        # Kafka's default leaves the tasks of a lost worker idle for five minutes.
        "scheduled.rebalance.max.delay.ms": "10000",
        "consumer.isolation.level": "read_committed"}
    for kind, topic in ("config", "configs"), ("offset", "offsets"), ("status", "status"):
        settings[f"{kind}.storage.topic"] = f"{group}-{topic}"
        settings[f"{kind}.storage.replication.factor"] = "-1"
    for part in "key", "value":
        settings[f"{part}.converter"] = "org.apache.kafka.connect.json.JsonConverter"
        # Otherwise a NULL arrives as its column's default.
        settings[f"{part}.converter.replace.null.with.default"] = "false"
    return settings


def encoded(settings: Settings) -> bytes:
    """In ASCII, since Kafka reads the file as Latin-1."""
    def escape(found: re.Match[str]) -> str:
        return "".join(f"\\u{unit}" for unit in found[0].encode("utf-16-be").hex(" ", 2).split())

    text = "".join(f"{name}={value}\n" for name, value in settings.items())
    return re.sub(r"[^\x00-\x7f]", escape, text).encode("ascii")
