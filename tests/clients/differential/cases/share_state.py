"""Requests to the share coordinator, which brokers send."""

from tests.clients.differential.cases.steps import initialized, share_state
from tests.clients.differential.interview import cases

AVAILABLE, ACKNOWLEDGED, ARCHIVING, ARCHIVED = 0, 2, 3, 4
EPOCH = 5


def ranges(*rows):
    names = ("FirstOffset", "LastOffset", "DeliveryState", "DeliveryCount")
    return [dict(zip(names, row, strict=True)) for row in rows]


def writing(b, group, *rows, start=10):
    return share_state(b, group, StateEpoch=EPOCH, LeaderEpoch=EPOCH, StartOffset=start,
                       DeliveryCompleteCount=2, StateBatches=ranges(*rows))


def written(b):
    """A group with a leader epoch, a start offset and two ranges."""
    group = initialized(b, start=10, epoch=EPOCH)
    b.call("ReadShareGroupState", 0, **share_state(b, group, LeaderEpoch=EPOCH))
    b.call("WriteShareGroupState", 1,
           **writing(b, group, (10, 19, AVAILABLE, 2), (20, 21, ACKNOWLEDGED, 1)))
    return group


def note_state(b, case, group):
    request = share_state(b, group, LeaderEpoch=EPOCH)
    b.note(f"{case}: summary described", b.call("ReadShareGroupStateSummary", 1, **request))
    b.note(f"{case}: described", b.call("ReadShareGroupState", 0, **request))


@cases("InitializeShareGroupState")
def initialize(b):
    b.vary(lambda: share_state(b, b.name("group"), StateEpoch=1, StartOffset=3))
    for case, epoch in (("older", EPOCH - 1), ("same", EPOCH), ("newer", EPOCH + 1), ("no", -1)):
        group = written(b)
        b.ask(f"{case} epoch", share_state(b, group, StateEpoch=epoch, StartOffset=3))
        note_state(b, f"{case} epoch", group)


@cases("ReadShareGroupState")
@cases("ReadShareGroupStateSummary")
def read(b):
    b.vary(lambda: share_state(b, written(b), LeaderEpoch=EPOCH))
    b.ask("no start offset", share_state(b, initialized(b, start=-1)))
    group = written(b)
    b.ask("new leader", share_state(b, group, LeaderEpoch=EPOCH + 1))
    b.note("old leader: described", b.call("WriteShareGroupState", 1, **writing(b, group)))


# Ranges and a start offset, written over those of `written`.
OVERLAPS = {
    "higher count": ([(12, 14, AVAILABLE, 3)], 10),
    "lower count": ([(12, 14, ACKNOWLEDGED, 1)], 10),
    "higher state": ([(12, 14, ARCHIVED, 2)], 10),
    "lower state": ([(20, 21, AVAILABLE, 1)], 10),
    "archiving": ([(10, 10, ARCHIVING, 2)], 10),
    "adjacent": ([(22, 25, ACKNOWLEDGED, 1)], 10),
    "after a gap": ([(30, 31, ACKNOWLEDGED, 1)], 10),
    "over both": ([(15, 25, ARCHIVED, 5)], 10),
    "unordered": ([(30, 31, ARCHIVED, 1), (24, 25, AVAILABLE, 1)], 10),
    "start inside a range": ([], 15),
    "start past all": ([], 40),
    "lower start": ([(5, 11, ARCHIVED, 3)], 5),
    "no start": ([(22, 22, ARCHIVED, 1)], -1),
}


@cases("WriteShareGroupState")
def write(b):
    b.vary(lambda: writing(b, written(b), (22, 23, ARCHIVED, 1)))
    for case, (rows, start) in OVERLAPS.items():
        group = written(b)
        b.ask(case, writing(b, group, *rows, start=start))
        note_state(b, case, group)


@cases("DeleteShareGroupState")
def delete(b):
    b.vary(lambda: share_state(b, written(b)))
    group = written(b)
    b.ask("first", share_state(b, group))
    note_state(b, "first", group)
    b.ask("again", share_state(b, group))


@cases("FindCoordinator")
def find_coordinator(b):
    topic = "AAAAAAAAAAAAAAAAAAAAAg"
    keys = {"valid": f"a:{topic}:0", "colon in the group": f"a:b:{topic}:0",
            "no group": f":{topic}:0", "no topic id": "a:b:0", "no number": f"a:{topic}:b",
            "negative": f"a:{topic}:-1"}
    for case, key in keys.items():
        b.ask(f"share key: {case}", dict(KeyType=2, Key=key, CoordinatorKeys=[key]))
