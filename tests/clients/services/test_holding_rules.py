"""What a broker demands of a holding topic's users: rights, targets, times and reserved ids."""

import contextlib
import json
import struct

import pytest

from tests.clients.differential import codec
from tests.clients.differential.batches import GZIP, batch
from tests.clients.services.nodes import PATIENT
from tests.clients.services.test_acting import Link
from tests.clients.services.test_takeover import has
from tests.clients.suite.report import eventually, expect

TARGET, PAUSED = "delivery.target.topic", "delivery.paused"
GROUP, SCHEDULER = "__corelog_scheduler", "corelog-scheduler"
TOO_LARGE, TOPIC_DENIED, GROUP_DENIED, INVALID_CONFIG = 10, 29, 30, 40
POLICY_VIOLATION, TRANSACTION_DENIED, INVALID_RECORD = 44, 53, 87
TOPIC = 2
# Each user's rights beside Create and AlterConfigs on the topics `later*`.
RIGHTS = {
    "alice": (("read", "later"), ("write", "later"), ("write", "jobs")),
    "bob": (("read", "later"), ("write", "later")),
    "carol": (("write", "jobs"),),
}


class Client(Link):
    """A connection with a client id of its own."""

    def __init__(self, node, user, client_id="test", listener="client"):
        self.client_id = client_id.encode()
        super().__init__(node, listener, user)

    def call(self, api, version, **fields):
        frame = codec.request(api, version, fields)
        own = struct.pack(">h", len(self.client_id)) + self.client_id
        return codec.answer(api, version, self.exchange(frame.replace(b"\0\4test", own, 1)))

    def create(self, name, configs, is_dry=False):
        pairs = [dict(Name=key, Value=value) for key, value in configs.items()]
        topics = [dict(Name=name, NumPartitions=1, ReplicationFactor=-1, Configs=pairs)]
        answer = self.call("CreateTopics", 5, Topics=topics, timeoutMs=60_000, validateOnly=is_dry)
        return answer["Topics"][0]

    def alter(self, name, configs, api="IncrementalAlterConfigs", is_dry=True):
        pairs = [dict(Name=key, Value=value) for key, value in configs.items()]
        resources = [dict(ResourceType=TOPIC, ResourceName=name, Configs=pairs)]
        return self.call(api, 1, Resources=resources, ValidateOnly=is_dry)["Responses"][0]

    def send(self, topic, records):
        data = [dict(Name=topic, PartitionData=[dict(Index=0, Records=records)])]
        answer = self.call("Produce", 8, Acks=1, TimeoutMs=60_000, TopicData=data)
        return answer["Responses"][0]["PartitionResponses"][0]

    def trim(self, topic):
        topics = [dict(Name=topic, Partitions=[dict(PartitionIndex=0, Offset=-1)])]
        answer = self.call("DeleteRecords", 2, Topics=topics, TimeoutMs=60_000)
        return answer["Topics"][0]["Partitions"][0]["ErrorCode"]

    def commit(self, topic):
        topics = [dict(Name=topic, Partitions=[dict(PartitionIndex=0, CommittedOffset=0)])]
        answer = self.call("OffsetCommit", 8, GroupId=GROUP, Topics=topics)
        return answer["Topics"][0]["Partitions"][0]["ErrorCode"]

    def begin(self):
        fields = dict(TransactionalId=f"{GROUP}:test", TransactionTimeoutMs=60_000)
        return self.call("InitProducerId", 2, **fields)["ErrorCode"]

    def groups(self):
        return [one["GroupId"] for one in self.call("ListGroups", 4)["Groups"]]


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:
        yield lambda *given, **named: stack.enter_context(
            contextlib.closing(Client(*given, **named)))


def grant(node):
    for user, rights in RIGHTS.items():
        for operation, prefix in (*rights, ("create", "later"), ("alter-configs", "later")):
            node.allow(user, "--operation", operation, "--topic", prefix, "--prefixed")


def set_targets(clients):
    """Each way to set a target needs Read on the topic and Write on the target."""
    to_jobs = {TARGET: "jobs"}
    for user, missing in (("alice", None), ("bob", "WRITE on jobs"), ("carol", "READ on later")):
        client = clients[user]
        for answer in (client.create("later.new", to_jobs, is_dry=True),
                       client.alter("later.plain", to_jobs),
                       client.alter("later.plain", to_jobs, api="AlterConfigs")):
            expect(answer["ErrorCode"], TOPIC_DENIED if missing else 0, f"{user}: {answer}")
            if missing:
                has(answer["ErrorMessage"], missing)
    expect(clients["bob"].alter("later", {PAUSED: "false"})["ErrorCode"], 0, "another config")


def prepare(node):
    grant(node)
    node.cli("topic", "create", "later.plain", "--partitions", "1")
    node.cli("topic", "create", "later", "--partitions", "1", f"--config={TARGET}=jobs",
             f"--config={PAUSED}=true")


def test_a_target_needs_the_rights_that_the_scheduler_uses(site, connect):
    node = site.secured
    prepare(node)
    clients = {user: connect(node, user) for user in RIGHTS}
    set_targets(clients)
    expect(clients["alice"].send("later", batch())["ErrorCode"], 0, "a writer of the target")
    for client in (clients["bob"], connect(node, "bob", SCHEDULER)):
        refused = client.send("later", batch())
        expect(refused["ErrorCode"], TOPIC_DENIED, "a writer of the holding topic alone")
        has(refused["ErrorMessage"], "WRITE", TARGET)
    expect(clients["bob"].send("later.plain", batch())["ErrorCode"], 0, "a plain topic")
    node.allow("alice", "--deny", "--operation", "write", "--topic", "jobs")
    expect(clients["alice"].send("later", batch())["ErrorCode"], TOPIC_DENIED, "a revoked right")


def test_resuming_a_copy_needs_the_rights_of_its_target(site, connect):
    node = site.secured
    prepare(node)
    node.cli("topic", "alter", "later", "--config=mirror.failovers=1", "--yes")
    for user, code in (("alice", 0), ("bob", TOPIC_DENIED), ("carol", TOPIC_DENIED)):
        expect(connect(node, user).alter("later", {PAUSED: "false"})["ErrorCode"], code, user)


def test_a_controller_checks_those_rights_and_keeps_the_level_up(site, connect):
    nodes = site.new_cluster("holding", PATIENT)
    prepare(nodes[0])
    status = json.loads(nodes[0].attempt("cluster", "status", "-o", "json").stdout)
    leader = nodes[status["quorum"]["leader"] - 1]
    set_targets({user: connect(nodes[0], user) for user in RIGHTS})
    set_targets({user: connect(leader, user, listener="controller") for user in RIGHTS})
    has(nodes[0].attempt("feature", "downgrade", "corelog.version=0").stderr, "later", TARGET)


def test_targets_and_times_are_checked(site, connect):
    client = connect(site.plain, None)
    own = {TARGET: "jobs", PAUSED: "true", "delivery.max.delay.ms": "3600000"}
    for name, configs in (("later", own), ("plain", {})):
        expect(client.create(name, configs)["ErrorCode"], 0, name)
    for name, configs, cause in (
        ("x", {TARGET: "x"}, "its own target"),
        ("x", {TARGET: "_schemas"}, "_schemas"),
        ("x", {TARGET: "later"}, "is a holding topic"),
        ("jobs", {TARGET: "plain"}, "is the target"),
        ("x", {TARGET: "jobs", "cleanup.policy": "compact"}, "compaction"),
    ):
        refused = client.create(name, configs)
        expect(refused["ErrorCode"], INVALID_CONFIG, f"{name} with {configs}")
        has(refused["ErrorMessage"], cause)
    legacy = client.alter("later", {"segment.ms": "60000"}, api="AlterConfigs", is_dry=False)
    expect(legacy["ErrorCode"], 0, "a tool that omits the target, which must stay")

    # The larger batches are read on the work thread.
    for values, attributes in (([b"a"], 0), ([b"a"], GZIP), ([bytes(100_000)], GZIP)):
        for header, cause in (
            ((b"deliver-after", b"59m"), None),
            ((b"deliver-after", b"2h"), "delivery.max.delay.ms"),
            ((b"Deliver-At", b"2030-01-01T00:00:00"), "no time zone"),
            ((b"deliver_after", b"1m"), "name that header deliver-after"),
        ):
            records = batch(values, attributes=attributes, headers=[header])
            expect(client.send("plain", records)["ErrorCode"], 0, "ordinary data")
            answer = client.send("later", records)
            expect(answer["ErrorCode"], INVALID_RECORD if cause else 0, f"{header}")
            if cause:
                has(answer["ErrorMessage"], cause)
                has(answer["RecordErrors"][0]["BatchIndexErrorMessage"], cause)
    site.plain.await_log("a record cannot be scheduled", "delivery.max.delay.ms", "later")


def test_only_the_scheduler_has_its_ids_and_exemptions(site, connect):
    node = site.secured
    admin, scheduler = connect(node, "admin"), connect(node, "admin", SCHEDULER)
    own = {TARGET: "jobs", PAUSED: "true", "max.message.bytes": "500",
           "deletion.protection": "true"}
    for name, configs in (("later", own), ("plain", {})):
        expect(admin.create(name, configs)["ErrorCode"], 0, name)
    node.allow("alice", "--operation", "all", "--topic", "*", "--group", "*",
               "--transactional-id", "*")
    large = batch([bytes(1000)], headers=[(b"deliver-after", b"1000d")])
    for other in (admin, connect(node, "alice", SCHEDULER)):
        found = (other.send("later", large)["ErrorCode"], other.trim("later"),
                 other.commit("later"), other.begin())
        expect(found, (TOO_LARGE, POLICY_VIOLATION, GROUP_DENIED, TRANSACTION_DENIED), "refusals")
    expect(scheduler.send("later", large)["ErrorCode"], 0, "a record that is stored again")
    expect([scheduler.trim(name) for name in ("later", "plain")], [0, POLICY_VIOLATION], "trims")
    for key, kind in ((GROUP, 0), (f"{GROUP}:test", 1)):
        scheduler.call("FindCoordinator", 3, Key=key, KeyType=kind)
    eventually(lambda: (scheduler.commit("later"), scheduler.begin()), (0, 0), "its own ids")

    deleted = admin.call("DeleteGroups", 2, GroupsNames=[GROUP])["Results"][0]
    expect(deleted["ErrorCode"], GROUP_DENIED, "the deletion of its group")
    expect(admin.groups(), [], "the groups that a client sees")
    expect(connect(node, "admin", "corelog-mirror-reader").groups(), [GROUP], "those of a mirror")
    assert GROUP not in node.metrics.get("/metrics").body.decode()
    assert SCHEDULER not in node.cli("cluster", "changes", "-o", "json")
