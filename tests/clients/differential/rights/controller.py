"""The matrix on a controller listener.

Only decisions are compared: which elements are denied, and with which error. The results of allowed
requests depend on the state of each quorum.
"""

import struct
import uuid
from collections.abc import Iterator
from typing import Any

from tests.clients.differential import codec
from tests.clients.differential.cases import steps
from tests.clients.differential.compare import key_of
from tests.clients.differential.connection import MARK
from tests.clients.differential.rights import table
from tests.clients.differential.rights.matrix import Matrix, User
from tests.clients.differential.rights.scenarios import ONE_KIND, SCENARIOS

Fields = dict[str, Any]
Answers = dict[tuple[str, int, str, str], Fields]

# The authorization errors for topics, groups, the cluster, transactional ids and tokens.
DENIALS = {29, 30, 31, 53, 65}
# The rights that an API may need only on a controller.
OWN_RIGHTS = [("ClusterAction", "Cluster"), ("Alter", "Cluster")]
# Every connection of the matrix begins with these.
LOGIN = {"SaslHandshake", "SaslAuthenticate"}

# Allowed requests fail: they name another cluster, or a broker that is not registered.
FOREIGN, UNKNOWN = dict(ClusterId="another"), dict(BrokerId=99)
METADATA_LOG = dict(Topic="__cluster_metadata", TopicId=uuid.UUID(int=1), Partitions=[{}])
# These versions cannot name another owner, so they need no right.
OPEN_VERSIONS = {("CreateDelegationToken", 1)}
FORWARDED = ("CreateTopics", 7)


def envelope(client: str) -> Fields:
    topic = dict(Name="read", NumPartitions=1, ReplicationFactor=1)
    kind, name = (bytes([len(text) + 1]) + text.encode() for text in ("User", client))
    return dict(
        RequestData=codec.request(*FORWARDED, dict(Topics=[topic], validateOnly=True)),
        # DefaultPrincipalData: its version, the principal, no token, no tagged fields.
        RequestPrincipal=struct.pack(">h", 0) + kind + name + b"\0\0",
        ClientHostAddress=bytes([127, 0, 0, 1]),
    )


# These replace a broker's scenarios of the same API.
REQUESTS = [
    ("Fetch", "", FOREIGN | dict(Topics=[METADATA_LOG])),
    ("FetchSnapshot", "", FOREIGN),
    ("BrokerRegistration", "", FOREIGN | UNKNOWN),
    ("BrokerHeartbeat", "", UNKNOWN),
    ("AllocateProducerIds", "", UNKNOWN),
    ("AlterPartition", "", UNKNOWN),
    ("AssignReplicasToDirs", "", UNKNOWN),
    ("AddRaftVoter", "", FOREIGN),
    ("RemoveRaftVoter", "", FOREIGN),
    ("DescribeCluster", "", dict(EndpointType=2, IncludeClusterAuthorizedOperations=True)),
]


def scenarios() -> Iterator[tuple[Any, ...]]:
    # Encoding needs Kafka's jar, which may not be installed yet when pytest imports this module.
    requests = [*REQUESTS, ("Envelope", "client without rights: ", envelope("none")),
                ("Envelope", "client with rights: ", envelope("all"))]
    replaced = LOGIN | {api for api, _, _ in requests}
    yield from (scenario for scenario in SCENARIOS if scenario[0] not in replaced)
    for api, label, fields in requests:
        yield api, label, range(100), lambda _, fields=fields: fields, ONE_KIND


def decisions(value: Any, path: str = "") -> Iterator[str]:
    if isinstance(value, list):
        for each in value:
            yield from decisions(each, f"{path}[{key_of(each)}]")
    elif isinstance(value, dict):
        for name, each in value.items():
            is_denial = name.endswith("ErrorCode") and (each in DENIALS or each == "closed")
            if is_denial or name == "ClusterAuthorizedOperations":
                yield f"{path}.{name}={each}"[1:]
            elif name == "ResponseData" and each:
                yield from decisions(codec.answer(*FORWARDED, each), f"{path}.{name}")
            else:
                yield from decisions(each, f"{path}.{name}")


class ControllerMatrix(Matrix):
    """`admin` is connected to the node's broker, and the principals to the port after that."""

    def __init__(self, admin: User) -> None:
        address = (admin.address[0], admin.address[1] + 1)
        super().__init__(address, admin.directory)
        self.controller, self.admin = self.admin, admin

    def served(self) -> dict[str, range]:
        keys = self.controller.send("ApiVersions", 0)["ApiKeys"]
        names = codec.api_names()
        # The quorum's own requests have no counterpart in Kafka.
        keys = [it for it in keys if it["ApiKey"] != 32_000]
        return {names[it["ApiKey"]]: range(it["MinVersion"], it["MaxVersion"] + 1) for it in keys}

    def prepare(self) -> None:
        self.create_acls()
        for name in (MARK, "read", table.HIDDEN):
            steps.topic(self.admin, name)
        self.admin.settle_metadata()

    def scenarios(self, served: dict[str, range]) -> list[tuple[Any, ...]]:
        return [scenario for scenario in scenarios() if scenario[0] in served]

    def rights(self, api: str) -> list[tuple[str, str]]:
        return list(dict.fromkeys(table.rows()[api] + OWN_RIGHTS))

    def run(self, served: dict[str, range]) -> Answers:
        return {
            (api, version, f"controller: {case}", user): {"Decisions": sorted(decisions(answer))}
            for (api, version, case, user), answer in super().run(served).items()
        }


def unprotected(served: dict[str, range], answers: Answers) -> Iterator[str]:
    """The APIs without a case, and the versions that treat `none` like `all` despite their row."""
    for api in served.keys() - LOGIN:
        cases = {key[:3] for key in answers if key[0] == api}
        if not cases:
            yield f"{api} is served by a controller, but has no case"
        checked = {it[1] for it in cases if answers[(*it, "none")] != answers[(*it, "all")]}
        for version in {it[1] for it in cases} - checked if table.rows()[api] else ():
            if (api, version) not in OPEN_VERSIONS:
                yield f"{api} {version} is not denied by a controller"
