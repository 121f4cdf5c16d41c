"""Mirrors of sources that behave as other products do. A link before a Corelog node plays each."""

import contextlib
import functools
import socket
import struct
import time

from tests.clients.services.relay import Relay, frame
from tests.clients.services.test_mirror_commands import ends, status
from tests.clients.services.test_mirror_sync import Mirror, commit, offsets, topic
from tests.clients.services.test_queues import ask, fill
from tests.clients.services.test_validation import NO_SERVICES
from tests.clients.suite.report import eventually, expect, side_by_side

FETCH, METADATA, LIST_GROUPS = 1, 3, 16
# From the start of a batch to the value of its only record.
VALUE_AT = 67


class Link(Relay):
    """Has `change(api, request, response)` make the responses to a mirror. After one that is
    shorter than it claims, the connection is closed."""

    def __init__(self):
        super().__init__()
        self.change = None

    def serve(self, client, target):
        with (contextlib.suppress(OSError, struct.error), client,
              socket.create_connection(("127.0.0.1", target)) as broker):
            while True:
                broker.sendall(request := frame(client))
                response, api = frame(broker), struct.unpack_from(">h", request, 4)[0]
                if self.change and request[14:].startswith(b"corelog-mirror"):
                    response = self.change(api, request, response)
                client.sendall(response)
                if struct.unpack_from(">i", response)[0] != len(response) - 4:
                    return


@contextlib.contextmanager
def linked(site, name):
    link = Link()
    address = f"127.0.0.1:{link.port}"
    source = site.node(f"{name}-a", NO_SERVICES | {"advertised.listeners": f"CLIENT://{address}"})
    link.start(source.ports["client"])
    copy = site.node(f"{name}-b", NO_SERVICES)
    try:
        yield source, link, copy, address
    finally:
        source.kill()
        copy.kill()


def test_groups_that_event_hubs_does_not_list(site):
    with linked(site, "unlisted") as (source, link, copy, address):
        topic(source, "m", 9)
        commit(source, "hidden-seen", "m", 1)
        with Mirror(copy, "m", address) as mirror:
            both = functools.partial(offsets, copy, "m", "hidden-seen", "hidden-named")
            mirror.follows(both, [1, -1], "a listed group")
            link.change = lambda api, _, response: (
                response.replace(b"hidden", b"HIDDEN") if api == LIST_GROUPS else response)
            for group in ("hidden-seen", "hidden-named"):
                commit(source, group, "m", 7)
            mirror.follows(both, [7, -1], "a group that was listed once")
            copy.cli(*mirror.create, "--groups=hidden-named")
            mirror.follows(both, [7, 7], "a named group")


def test_responses_above_the_total_size_of_a_fetch(site):
    def inflate(api, _, response):
        is_large = api == FETCH and response.count(b"bulky") > 1
        return struct.pack(">i", 250 << 20) + response[4:] if is_large else response

    with linked(site, "total") as (source, link, copy, address):
        source.cli("topic", "create", "m", "--partitions=20")
        side_by_side([functools.partial(fill, source, "m", ["bulky"], "--compression=none",
                                        f"--partition={index}") for index in range(20)])
        link.change = inflate
        copy.attempt("mirror", "create", "m", "--from", address)
        eventually(lambda: ends(copy, "m"), [1] * 20, "the copy")


def test_a_remote_read_that_outlasts_the_usual_wait(site):
    def cancel(api, request, response):
        if api != FETCH or b"remote" not in response:
            return response
        client_id, = struct.unpack_from(">h", request, 12)
        wait_ms, = struct.unpack_from(">i", request, 15 + client_id)
        if wait_ms >= 1000:
            return response
        time.sleep(wait_ms / 1000)
        # A batch that claims to be longer than the response counts as none.
        length = response.index(b"remote") - VALUE_AT + 8
        return response[:length] + struct.pack(">i", 1 << 20) + response[length + 4:]

    with linked(site, "remote") as (source, link, copy, address):
        topic(source, "m")
        fill(source, "m", ["remote"], "--compression=none")
        link.change = cancel
        copy.attempt("mirror", "create", "m", "--from", address)
        eventually(lambda: ends(copy, "m"), [1], "the copy")


def test_internal_topics_of_vendors_and_excluded_ones(site):
    with linked(site, "vendors") as (source, _, copy, address):
        for name in ("_confluent-metrics", "_redpanda.audit_log", "kept", "noise"):
            topic(source, name)
        create = ("mirror", "create", "m", "--from", address)
        expect(list(ask(copy, *create, "--dry-run")["topics"]), ["kept", "noise"], "the default")
        notes = ask(copy, *create, "--exclude=noi.*")["problems"]
        assert any("_redpanda.audit_log" in one["problem"] for one in notes), notes
        expect([one["topic"] for one in status(copy)["topics"]], ["kept"], "the topics")


def test_a_source_that_closes_within_a_response(site):
    cuts = []

    def halve(cut_api, api, _, response):
        if api != cut_api or api == FETCH and b"second" not in response:
            return response
        cuts.append(api)
        return response[:len(response) // 2]

    with linked(site, "closing") as (source, link, copy, address):
        topic(source, "m", 1)
        create = ("mirror", "create", "m", "--from", address)
        link.change = functools.partial(halve, METADATA)
        said = copy.attempt(*create).stderr
        assert "closed the connection" in said and "SASL" not in said, said
        link.change = functools.partial(halve, FETCH)
        copy.cli(*create)
        fill(source, "m", ["second"], "--compression=none")
        eventually(lambda: cuts.count(FETCH) >= 4, True, "further attempts")
        expect(copy.logged().count("cannot fetch"), 1, "warnings")
        link.change = None
        eventually(lambda: ends(copy, "m"), [2], "the copy")
