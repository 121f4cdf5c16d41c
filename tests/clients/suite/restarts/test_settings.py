"""Corelog's table of settings against the lists in Kafka's jars."""

import json
import subprocess

from tests.clients.suite.clients import HERE
from tests.clients.suite.tools import checked, java
from tests.cluster.nodes import NEWEST_KAFKA
from tests.cluster.single import install_kafka

WITHOUT_DEFAULT = {"node.id": "1", "process.roles": "broker", "log.dirs": "data"}
# Dynamic in Kafka, but in effect here only from the start (docs/reference/administration.md).
NOT_LIVE = {"listeners", "listener.security.protocol.map"}
# Of the security settings, a listener's keystore and truststore alone can change.
SECURITY = ("ssl.", "sasl.", "principal.builder.class")
STORES = ("ssl.keystore.", "ssl.key.password", "ssl.truststore.")


def test_all_of_kafka(binary, tmp_path):
    install_kafka(NEWEST_KAFKA)
    names = checked([*java(NEWEST_KAFKA), "SettingNames"])
    kafkas = [line.split(" ", 2) for line in names.splitlines()]
    assert len(kafkas) > 300, kafkas
    file = tmp_path / "defaults.properties"
    file.write_text("".join(f"{name}={WITHOUT_DEFAULT.get(name, value)}\n"
                            for kind, name, value in kafkas if kind in ("static", "dynamic")))
    check = [binary, "config", "check", "--strict", "-o", "json", file]
    verdict = json.loads(subprocess.run(check, capture_output=True).stdout)
    noted = {note.split(": ")[1] for note in verdict["notes"]} | {"config.providers"}
    ours = {(row["scope"], name): row
            for row in json.loads(checked([binary, "config", "list", "-o", "json"]))
            for name in (row["name"], *row["aliases"])}
    page = (HERE.parents[1] / "docs/reference/settings.md").read_text()
    faults = verdict["errors"]
    for kind, name, _ in kafkas:
        row = ours.get(("topic" if kind == "topic" else "broker", name))
        spellings = [name] + [name[:at + 1] for at, sign in enumerate(name) if sign == "."]
        if not any(f"`{spelling}`" in page for spelling in spellings):
            faults.append(f"{name} is not documented")
        if not row and kind != "internal" and name not in noted:
            faults.append(f"{name} is unknown, or ignored in silence")
        if row and kind == "dynamic" and row["effect"] in ("full", "partly"):
            expected = ("live per listener" if name.startswith(STORES) else
                        "at start" if name in NOT_LIVE or name.startswith(SECURITY) else "live")
            if row["change"] != expected:
                faults.append(f"{name} changes {row['change']}")
    assert not faults, faults
