"""The state that a migration must keep, as Kafka's tools and protocol show it."""

import re

from ..admin import GROUP, Admin, ask, require, until
from ..client import INDEXES, LEDGER
from ..nodes import NEWEST_KAFKA, USUAL_KAFKA
from ..security import ADMIN, CLIENT, STRANGER
from .site import MECHANISM, Site

CONFIGS = {USUAL_KAFKA: "kafka.admin.ConfigCommand",
           NEWEST_KAFKA: "org.apache.kafka.tools.ConfigCommand"}
ACLS = "org.apache.kafka.tools.AclCommand"
TOKENS = "org.apache.kafka.tools.DelegationTokenCommand"
IDLE_GROUP = "idle"


def tool(site: Site, main: str, words: str) -> str:
    return site.tool(main, *site.operator_flags(), *words.split())


def plant(site: Site) -> None:
    for entity, config in [
            (f"--user {CLIENT}", f"{MECHANISM}=[password={site.security.password}]"),
            (f"--user {STRANGER}", "SCRAM-SHA-256=[iterations=8192,password=unused]"),
            (f"--user {STRANGER}", "producer_byte_rate=1024"),
            ("--client batch", "consumer_byte_rate=2048"),
            ("--broker-defaults", "log.retention.ms=864000000")]:
        tool(site, CONFIGS[site.kafka], f"--alter {entity} --add-config {config}")
    tool(site, ACLS, f"--add --deny-principal User:{STRANGER} --operation Read --topic led "
                     "--resource-pattern-type prefixed")
    if site.kafka == NEWEST_KAFKA:
        # Only the range keeps the stranger from the ledger.
        for rule in (f"--deny-principal User:{STRANGER} --deny-host 127.0.0.0/8",
                     f"--allow-principal User:{STRANGER}"):
            tool(site, ACLS, f"--add {rule} --operation All --topic {LEDGER}")
    tool(site, TOKENS, "--create --max-life-time-period -1")


def commit_idle_group(admin: Admin) -> None:
    parts = [{"partition_index": index, "committed_offset": index + 1} for index in INDEXES]

    def attempt() -> None:
        response = ask(admin.coordinator(IDLE_GROUP, GROUP), "OffsetCommit", 8, group_id=IDLE_GROUP,
                       topics=[{"name": LEDGER, "partitions": parts}])
        require(not any(one.error_code for one in response.topics[0].partitions), str(response))

    until(attempt)


def describe(site: Site, admin: Admin) -> set[str]:
    """One line for each fact. `kraft.version` is left out, since a static quorum gets level 1."""
    broker, facts, heading = admin.any_broker(), set(), ""
    entities = ["--entity-type topics", "--entity-type users", "--entity-type clients",
                "--broker-defaults"]
    printed = [tool(site, CONFIGS[site.kafka], f"--describe {entity}") for entity in entities]
    printed += [tool(site, ACLS, "--list"),
                tool(site, TOKENS, f"--describe --owner-principal User:{ADMIN}")]
    for line in filter(str.strip, "\n".join(printed).splitlines()):
        heading = heading if line[0].isspace() else line
        facts.add(heading + re.sub(" synonyms=.*", "", line.removeprefix(heading)))
    # A decommission under Corelog's controllers leaves this list empty, and Java brokers hide it.
    facts = {fact for fact in facts if not re.search(r"drained\.nodes=(null)? ", fact)}
    # Java brokers hide this value too, so they show only that the config is kept.
    facts = {fact.replace("autopilot=null sensitive=true", "autopilot=on sensitive=false")
             for fact in facts}
    metadata = ask(broker, "Metadata", 12, topics=None)
    facts |= {f"{one.name} {one.topic_id} {[len(part.replica_nodes) for part in one.partitions]}"
              for one in metadata.topics}
    versions = ask(
        broker, "ApiVersions", 4, client_software_name="drill", client_software_version="1")
    facts |= {f"{one.name}={one.max_version_level}" for one in versions.finalized_features
              if one.name != "kraft.version"}
    groups = () if site.is_old else ("share.version", "streams.version", "__share_group_state")
    for sample in ("cleanup.policy=compact", "iterations=8192", "producer_byte_rate", "DENY",
                   "consumer_byte_rate", "log.retention.ms", "metadata.version", "tokens : 1",
                   *groups):
        require(any(sample in fact for fact in facts), f"{sample} is not among {facts}")
    return facts | {metadata.cluster_id, f"offsets {admin.committed(IDLE_GROUP, LEDGER, INDEXES)}"}
