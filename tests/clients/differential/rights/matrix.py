"""Puts each case to one broker, as each principal, and notes the answers."""

import socket
import uuid
from typing import Any

from tests.clients.differential import codec
from tests.clients.differential.cases import steps
from tests.clients.differential.connection import WAIT_S, until
from tests.clients.differential.interview import Interview
from tests.clients.differential.rights import table
from tests.clients.differential.rights.scenarios import SCENARIOS, Resources

ADMIN = "admin"
# Fields whose wording, or whose random value, two correct brokers need not agree on.
IGNORED = {"ErrorMessage", "TokenId", "Hmac", "IssueTimestamp", "ExpiryTimestamp", "MaxTimestamp"}


class User(Interview):
    """A connection that has logged in by PLAIN."""

    def __init__(self, address, directory, user):
        super().__init__(address, directory)
        self.user = user

    def exchange(self, api, version, frame):
        if self.socket is None:
            self.socket = socket.create_connection(self.address, timeout=WAIT_S)
            self.send("SaslHandshake", 1, Mechanism="PLAIN")
            token = f"\0{self.user}\0{self.user}".encode()
            answer = self.send("SaslAuthenticate", 2, AuthBytes=token)
            assert answer["ErrorCode"] == 0, answer
        return super().exchange(api, version, frame)


class Matrix:
    def __init__(self, address, directory):
        self.admin = User(address, directory, ADMIN)
        self.users = {user: User(address, directory, user) for user in table.PRINCIPALS}
        self.names = 0

    def create_acls(self) -> None:
        created = self.admin.send("CreateAcls", 3, Creations=list(table.acls()))
        assert {result["ErrorCode"] for result in created["Results"]} == {0}, created

    def scenarios(self, served: dict[str, range]) -> list[tuple[Any, ...]]:
        return SCENARIOS

    def rights(self, api: str) -> list[tuple[str, str]]:
        return table.rows()[api]

    def prepare(self):
        """Creates all ACLs, and the resources that exist."""
        admin = self.admin
        self.create_acls()
        admin.send("CreateDelegationToken", 3, OwnerPrincipalType="User", OwnerPrincipalName="own")
        steps.prepare(admin)
        for name in ("written", table.HIDDEN):
            steps.topic(admin, name)
        steps.write(admin, steps.producer(admin, table.HIDDEN), table.HIDDEN)
        offsets = [dict(Name=name, Partitions=[{}]) for name in ("read", table.HIDDEN)]
        for group in ("offsets", table.HIDDEN):
            admin.call("OffsetCommit", 9, GroupId=group, Topics=offsets)
        subscription = dict(SubscribedTopicNames=[table.HIDDEN])
        admin.call("ConsumerGroupHeartbeat", 1, **steps.consumer_join(admin, "shy") | subscription)
        joining = steps.streams_join(admin, "shy-streams", [table.HIDDEN])
        admin.call("StreamsGroupHeartbeat", 1, **joining)
        starts = [dict(TopicName=name, Partitions=[{}]) for name in ("read", table.HIDDEN)]
        for group in ("idle", "shy-share"):
            admin.call("AlterShareGroupOffsets", 0, GroupId=group, Topics=starts)
        admin.settle_groups()
        admin.call("ShareGroupHeartbeat", 1, **steps.share_join(admin, "shy-share") | subscription)
        admin.settle_groups()

    def run(self, served):
        """All principals ask the newest version about existing resources. The other versions and
        resources are for the principals with a right of the API's row."""
        self.prepare()
        answers = {}
        for api, label, versions, function, kinds in self.scenarios(served):
            valid = codec.schemas()[api + "Request"]["validVersions"]
            usable = [v for v in served[api] if codec.within(v, valid) and v in versions]
            for version in sorted({usable[0], usable[-1]}):
                for kind in kinds:
                    is_wide = (version, kind) == (usable[-1], "existing")
                    for user in table.principals(table.RIGHTS if is_wide else self.rights(api)):
                        request = function(self.of(kind, user))
                        answer = self.users[user].send(api, version, **request)
                        answer = self.admin.neutral.of(without_ignored(answer))
                        answers[api, version, f"{label}{kind}", user] = answer
        return answers

    def of(self, kind, user):
        self.names += 1
        return Resources(kind, self, f"new--name-0-{self.names}", self.users[user])

    def topic_id(self, name):
        return self.admin.ids.get(name, uuid.UUID(int=12345))

    def recreate(self, name):
        """Creates a topic again if a case has deleted it."""
        admin, topics = self.admin, [dict(Name=name, NumPartitions=1, ReplicationFactor=1)]
        created = admin.send("CreateTopics", 7, Topics=topics)["Topics"][0]
        if created["ErrorCode"] == 0:
            admin.ids[name] = created["TopicId"]
            admin.neutral.alias("TopicId", created["TopicId"], name)
            request = dict(Topics=[dict(Name=name)], AllowAutoTopicCreation=False)
            until(
                lambda: (
                    admin.send("Metadata", 12, **request)["Topics"][0]["TopicId"]
                    == created["TopicId"]
                ),
                "a new topic",
            )


def without_ignored(value):
    if isinstance(value, dict):
        return {name: without_ignored(each) for name, each in value.items() if name not in IGNORED}
    return [without_ignored(each) for each in value] if isinstance(value, list) else value


def outline(value, name=""):
    """The errors and the lengths of the lists: unlike offsets, they depend only on rights."""
    if isinstance(value, dict):
        return [outline(each, field) for field, each in value.items()]
    if isinstance(value, list):
        return [outline(each) for each in value]
    if name == "ClusterAuthorizedOperations":
        return value == 0
    return value if name.endswith("ErrorCode") else None
