"""Requests that last longer than their login."""

import base64
import contextlib
import http.client
import os
import time

from tests.clients.suite.report import eventually, expect


def test_a_stream_ends_with_its_user(site):
    node, topic = site.secured, "outlasting"
    node.cli("topic", "create", topic)
    with contextlib.ExitStack() as stack:
        streams = {}
        for user in ("leaving", "staying"):
            node.cli("user", "add", user, env=os.environ | {"CORELOG_NEW_PASSWORD": "pepper"})
            node.allow(user, "--operation", "read", "--topic", topic)
            web = node.web("rest", None).with_password(user, "pepper")
            eventually(lambda web=web: web.get(f"/topics/{topic}/partitions").status, 200, user)
            connection = stack.enter_context(contextlib.closing(web.connect()))
            login = "Basic " + base64.b64encode(f"{user}:pepper".encode()).decode()
            headers = {"Accept": "text/event-stream", "Authorization": login}
            connection.request("GET", f"/topics/{topic}/records", headers=headers)
            streams[user] = connection.getresponse()
            expect(streams[user].status, 200, user)
        node.cli("user", "remove", "leaving")
        deadline = time.monotonic() + 90
        with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
            while streams["leaving"].readline():
                expect(time.monotonic() < deadline, True, "the removed user's stream has ended")
        node.cli("produce", topic, input="later\n")
        lines = iter(streams["staying"].readline, b"")
        expect(any(line.startswith(b"data: ") for line in lines), True, "the other stream goes on")
