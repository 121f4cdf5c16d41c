"""Requests to the leader of a share-partition: sessions, acquisitions and acknowledgements.

Partition 0 of `read` has three batches of two records. Partition 1 has a committed, an aborted
and an open transaction.
"""

import io

from tests.clients.differential.batches import batch
from tests.clients.differential.cases.configs import GROUP
from tests.clients.differential.cases.steps import (
    LONG_MS,
    append,
    initialized,
    pairs,
    share_group,
    topic,
)
from tests.clients.differential.codec import read_varint
from tests.clients.differential.connection import Connection, until
from tests.clients.differential.interview import cases

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
RECORD_LIMIT = 1
CLOSE = -1
# For a share-partition that is loaded: only a fetch that finds no record waits this long.
SHORT_MS = 100
FETCH = dict(MaxWaitMs=SHORT_MS, MinBytes=1, MaxBytes=1 << 20, MaxRecords=500, BatchSize=500)
RENEWAL = dict(IsRenewAck=True, MaxWaitMs=0, MinBytes=0, MaxBytes=0, MaxRecords=0, BatchSize=0)


class Session:
    """A member's requests for one partition, with the session's epochs in order."""

    def __init__(self, b, group=None, name="read", partition=0):
        self.b, self.name, self.partition = b, name, partition
        self.group = group or initialized(b, name=name, partition=partition)
        self.member, self.epoch = b.name("member"), -1

    def request(self, api, *ranges, **changes):
        """Each of `ranges` is a first offset, a last offset and acknowledgement types."""
        self.epoch += 1
        batches = [dict(FirstOffset=first, LastOffset=last, AcknowledgeTypes=types)
                   for first, last, *types in ranges]
        partitions = [dict(PartitionIndex=self.partition, AcknowledgementBatches=batches)]
        return dict(
            GroupId=self.group, MemberId=self.member, ShareSessionEpoch=self.epoch,
            Topics=[dict(TopicId=self.b.ids[self.name], Partitions=partitions)],
            **FETCH if api == "ShareFetch" else {}) | changes

    def ask(self, case, *ranges, **changes):
        return self.b.ask(case, self.request(self.b.api, *ranges, **changes))

    def fetch(self, **changes):
        return self.b.call("ShareFetch", 2, **self.request("ShareFetch", **changes))

    def acquire(self, count=500, **changes):
        """Waits for records."""
        return self.fetch(MaxWaitMs=LONG_MS, MaxRecords=count, **changes)

    def acknowledge(self, *ranges):
        return self.b.call("ShareAcknowledge", 2, **self.request("ShareAcknowledge", *ranges))


def holding(b, count=500, group=None):
    session = Session(b, group)
    session.acquire(count)
    return session


def acquired(response):
    return [(one["FirstOffset"], one["LastOffset"]) for each in response["Responses"]
            for part in each["Partitions"] for one in part["AcquiredRecords"]]


def released(b, group):
    """The first fetch that gets records. In Kafka the end of a session may wake no fetch."""
    session, responses = Session(b, group), []
    until(lambda: responses.append(session.fetch()) or acquired(responses[-1]), "released records")
    return responses[-1]


def configured(b, **configs):
    group = b.name("group")
    dotted = {name.replace("_", "."): value for name, value in configs.items()}
    resource = dict(ResourceType=GROUP, ResourceName=group, Configs=pairs(dotted))
    response = b.call("IncrementalAlterConfigs", 1, Resources=[resource])
    assert response["Responses"][0]["ErrorCode"] == 0, response
    return group


def lag(b, group):
    """Not the start offset: Kafka stores it only with the next acknowledgement."""
    topics = [dict(TopicName="read", Partitions=[0])]
    response = b.call("DescribeShareGroupOffsets", 1, Groups=[dict(GroupId=group, Topics=topics)])
    return dict(Lag=response["Groups"][0]["Topics"][0]["Partitions"][0]["Lag"])


@cases("ShareFetch")
@cases("ShareAcknowledge")
def variations(b):
    b.vary(lambda: holding(b, 2).request(b.api, (0, 1, ACCEPT)))
    session = holding(b)
    session.ask("long member id", MemberId="m" * 37)


ACKNOWLEDGEMENTS = {
    "accept": [(0, 5, ACCEPT)],
    "reject": [(0, 5, REJECT)],
    "gap": [(0, 5, GAP)],
    "part of a batch": [(1, 2, ACCEPT)],
    "a type for each": [(0, 3, ACCEPT, REJECT, GAP, ACCEPT)],
    "two ranges": [(0, 0, ACCEPT), (4, 5, REJECT)],
    "too few types": [(0, 3, ACCEPT, ACCEPT)],
    "too many types": [(0, 0, ACCEPT, ACCEPT)],
    "unordered": [(4, 5, ACCEPT), (0, 1, ACCEPT)],
    "overlapping": [(0, 3, ACCEPT), (2, 5, ACCEPT)],
    "one offset twice": [(0, 2, ACCEPT), (2, 5, ACCEPT)],
    "partly past the end": [(0, 1, ACCEPT), (4, 6, ACCEPT)],
    "past the end": [(6, 7, ACCEPT)],
    "renew without the flag": [(0, 1, RENEW)],
}


@cases("ShareFetch")
@cases("ShareAcknowledge")
def acknowledgements(b):
    for case, ranges in ACKNOWLEDGEMENTS.items():
        session = holding(b, group=share_group(b))
        session.ask(case, *ranges, **dict(MaxWaitMs=0) if b.api == "ShareFetch" else {})
        b.note(f"{case}: lag described", lag(b, session.group))
    session = holding(b, 4)
    other = holding(b, group=session.group)
    other.ask("of another member", (0, 1, ACCEPT))
    other.ask("partly of another member", (3, 5, ACCEPT))
    other.ask("after a refusal", (4, 5, ACCEPT))
    other.ask("twice", (4, 5, ACCEPT))
    session.ask("up to the end", (0, 3, ACCEPT))
    session.ask("below the start", (0, 1, ACCEPT))


@cases("ShareFetch")
@cases("ShareAcknowledge")
def renewals(b):
    if b.version < 2:
        return
    flags = RENEWAL if b.api == "ShareFetch" else dict(IsRenewAck=True)
    session = holding(b, 4)
    session.ask("renew", (0, 1, RENEW), **flags)
    session.ask("renew and accept", (0, 1, RENEW, ACCEPT), **flags)
    session.ask("renew what is accepted", (1, 1, RENEW), **flags)
    session.ask("accept what is renewed", (0, 0, ACCEPT), **flags)
    group = configured(b, share_renew_acknowledge_enable="false")
    holding(b, group=initialized(b, group)).ask("renew is off", (0, 1, RENEW), **flags)


@cases("ShareFetch")
@cases("ShareAcknowledge")
def sessions(b):
    session = holding(b)
    session.ask("close", (0, 1, ACCEPT), ShareSessionEpoch=CLOSE)
    b.note("close: released, described", released(b, session.group))
    session.ask("after close")
    session.ask("close again", ShareSessionEpoch=CLOSE)
    session = holding(b)
    session.epoch = -1
    b.note("replace: described", session.fetch())
    session.ask("replaced session keeps its locks", (0, 5, ACCEPT))
    session.ask("epoch repeated", ShareSessionEpoch=1)
    session = holding(b)
    # When a group's last session disconnects, Kafka drops its share-partitions, and may load them
    # again before the release is stored. Another member's session keeps them.
    bystander = Connection(b.address)
    response = bystander.send("ShareFetch", 2, **Session(b, session.group).request("ShareFetch"))
    assert response["ErrorCode"] == 0 and not acquired(response), response
    b.disconnect()
    b.note("disconnect: released, described", released(b, session.group))
    session.ask("after a disconnect", (0, 1, ACCEPT))
    bystander.disconnect()


@cases("ShareFetch")
def incremental(b):
    session = holding(b, 2)
    session.ask("implied partition", Topics=[], MaxRecords=2)
    forgotten = [dict(TopicId=b.ids["read"], Partitions=[0])]
    session.ask("forgotten", Topics=[], ForgottenTopicsData=forgotten)
    session.ask("added again")
    session.ask("nothing left")


@cases("ShareFetch")
def acquisitions(b):
    limits = {"3 records": dict(MaxRecords=3), "batches of 2": dict(BatchSize=2),
              "1 byte": dict(MaxBytes=1)}
    if b.version >= 2:
        limits["exactly 3"] = dict(MaxRecords=3, ShareAcquireMode=RECORD_LIMIT)
    for case, limit in limits.items():
        session = Session(b)
        session.ask(case, MaxWaitMs=LONG_MS, **limit)
        session.ask(f"{case}: next", **limit)
    Session(b, initialized(b, start=3)).ask("start inside a batch", MaxWaitMs=LONG_MS)
    for reset in ("earliest", "by_duration:PT1H"):
        group = initialized(b, configured(b, share_auto_offset_reset=reset), start=-1)
        Session(b, group).ask(f"reset {reset}", MaxWaitMs=LONG_MS)
    for level in ("read_uncommitted", "read_committed"):
        group = initialized(b, configured(b, share_isolation_level=level), partition=1)
        Session(b, group, partition=1).ask(level, MaxWaitMs=LONG_MS)


@cases("ShareAcknowledge")
def redeliveries(b):
    session = holding(b)
    session.ask("release", (0, 5, ACCEPT, RELEASE, RELEASE, REJECT, ACCEPT, RELEASE))
    b.note("release: described", session.acquire())
    name = topic(b)
    append(b, name, batch([b"a"] * 8))
    session = Session(b, name=name)
    # The ranges shrink as their delivery counts near the limit.
    for attempt in range(1, 100):
        response = session.fetch() if attempt > 1 else session.acquire()
        b.note(f"fetch {attempt} of released records: described", response)
        if not acquired(response):
            break
        session.acknowledge(*((*offsets, RELEASE) for offsets in acquired(response)))


@cases("ShareAcknowledge")
def changed_logs(b):
    name = topic(b)
    for _ in range(3):
        append(b, name, batch())
    session = Session(b, name=name)
    session.acquire(4)
    b.call("DeleteRecords", 2, Topics=[dict(Name=name, Partitions=[dict(Offset=5)])])
    session.ask("below the log start", (0, 1, ACCEPT))
    b.call("DeleteTopics", 5, TopicNames=[name], TimeoutMs=LONG_MS)
    session.ask("deleted topic", (2, 3, ACCEPT))


@cases("ShareAcknowledge")
def dead_letters(b):
    letters = topic(b, f"dlq.{b.version}", configs={"errors.deadletterqueue.group.enable": "true"})
    group = configured(b, errors_deadletterqueue_topic_name=letters,
                       errors_deadletterqueue_copy_record_enable="true")
    holding(b, group=initialized(b, group)).ask("dead letter", (2, 2, REJECT))
    topics = [dict(Topic=letters, Partitions=[dict(PartitionMaxBytes=1 << 20)])]
    found = []

    def has_arrived():
        response = b.call("Fetch", 12, Topics=topics)
        found[:] = [response["Responses"][0]["Partitions"][0]["Records"]]
        return found[0]

    until(has_arrived, "a dead letter")
    # After the batch's header, which has the broker's clock.
    b.note("dead letter: described", dict(Record=without_own_headers(found[0][61:])))


def without_own_headers(record):
    """A record's fields as text, without the headers that only Corelog writes."""
    source = io.BytesIO(record)

    def field():
        zigzag = read_varint(source)
        return None if zigzag & 1 else source.read(zigzag >> 1)

    _length, *numbers = (read_varint(source) for _ in range(4))
    key, value = field(), field()
    headers = [(field(), field()) for _ in range(read_varint(source) >> 1)]
    shared = [header for header in headers if not header[0].startswith(b"__corelog.")]
    return repr((numbers, key, value, shared, source.read()))
