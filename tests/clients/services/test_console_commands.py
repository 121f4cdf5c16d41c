"""The console's running commands: streams, exports, jobs, and their limits."""

import base64
import contextlib
import http.client
import json
import os
import resource
import signal

from tests.clients.services.console_support import (
    Console,
    add_user,
    await_commands,
    export_path,
    first,
)
from tests.clients.suite.report import eventually, expect


def test_a_closed_request_cancels_a_read(site):
    node, topic = site.plain, "console-live"
    console = Console.of(node)
    any_time = "--config=message.timestamp.after.max.ms=9223372036854775807"
    lines = console.lines("topic", "create", topic, any_time)
    expect((list(lines[0]), lines[-1]), (["job"], {"exit": 0}), "the lines of a change")
    with console.stream("consume", topic, "--follow") as lines:
        assert any(line == {} for line in lines), "a quiet stream has keep-alives"
        console.values("produce", topic, "--timestamp=@9007199254740993", input='"},"exit":7\n')
        record = first(lines, "value")["value"]
        expect((record["value"], record["timestamp"]), ('"},"exit":7', 2**53 + 1), "the record")
    await_commands(node, 0)


def test_large_records_and_slow_browsers(site):
    node = site.node("console-large", {"message.max.bytes": "16MiB", "memory.per.core": "512MiB"})
    console, value = Console.of(node), base64.b64encode(b"\xff" + os.urandom(10 << 20)).decode()
    console.values("topic", "create", "t")
    for _ in range(3):
        console.values("produce", "t", "--format=%v{base64}", input=value)
    with console.stream("consume", "t") as slow:
        with console.stream("consume", "t"):
            # Neither command can end: the sockets' buffers hold less than the 42 MB of each.
            console.values("consume", "t", "--count=1", "--max-field-bytes=10")
            await_commands(node, 2)
        await_commands(node, 1)
        lines = list(slow)
    expect(lines[-1], {"exit": 0}, "the end of the slow stream")
    found = [line["value"]["value"] == {"base64": value} for line in lines if "value" in line]
    expect(found, [True] * 3, "the values")
    console.post("produce", "t", input="x" * (32 << 20)).error(413)


def test_exports(site):
    node, topic = site.plain, "console-export"
    node.cli("topic", "create", topic)
    node.cli("produce", topic, input="=1+1\n<b>\n" * 20_000)
    for flags, at_a_terminal, asked, name in (
        (["--csv"], ["--csv"], "a.csv", "a.csv"),
        ([], ["-o", "json"], 'a"\r\n.html', "a___.html.txt"),
    ):
        response = node.console.get(export_path("consume", topic, *flags, name=asked))
        printed = node.cli("consume", topic, *at_a_terminal).splitlines()
        expect(response.body.decode().splitlines(), printed, f"the export with {flags}")
        expect(response.headers["Content-Disposition"], f'attachment; filename="{name}"', asked)
        expect(response.headers["Content-Type"], "application/octet-stream", "the media type")
    assert "no topic" in node.console.get(export_path("consume", "console-none")).error(422)


def test_a_change_outlasts_its_request_and_session_but_not_its_user(site):
    """A quota makes the change slow."""
    node, name = site.secured, "console-jobs"
    node.cli("topic", "create", name)
    node.allow(name, "--operation", "write", "--topic", name)
    node.cli("quota", "set", "--user", name, "producer_byte_rate=20000")
    console, records = add_user(node, name), ("x" * 999 + "\n") * 20_000

    def start(browser):
        with browser.stream("produce", name, input=records) as lines:
            return next(lines)["job"]

    def job(id):
        return next(one for one in console.jobs() if one["id"] == id)

    other = Console.of(node, name, "pepper")
    cancelled, revoked = start(other), start(other)
    other.web.delete("/api/session").ok()
    # The session's end has been noticed when a later stream of another session has ended.
    reader = Console.of(node)
    with reader.stream("consume", name, "--follow", "--filter=key=none") as lines:
        reader.web.delete("/api/session").ok()
        first(lines, "exit")
    expect((job(cancelled)["args"], job(cancelled).get("exit")), (["produce", name], None), "a job")
    console.web.delete(f"/api/jobs/{cancelled}").ok()
    eventually(lambda: job(cancelled).get("exit"), 1, "the cancelled job")
    assert job(cancelled)["error"].startswith("Cancelled") and "exit" not in job(revoked)
    node.cli("user", "remove", name)
    await_commands(node, 0)
    console = add_user(node, name)
    assert "credentials" in job(revoked)["error"], job(revoked)


def test_streams_starve_no_command_and_no_user(site):
    node = site.node("console-lanes", {"services.memory.bytes": "256MiB"}, is_secured=True)
    admin, other = Console.of(node), Console.of(node, "node")
    admin.values("topic", "create", "t")
    await_commands(node, 0)
    idle_limit = resource.prlimit(node.child(), resource.RLIMIT_DATA)
    with contextlib.ExitStack() as stack:
        tails = [stack.enter_context(admin.stream("consume", "t", "--follow")) for _ in range(32)]
        admin.values("produce", "t", input="all\n")
        expect({first(lines, "value")["value"]["value"] for lines in tails}, {"all"}, "the tails")
        expect(len(admin.topics()), 1, "the topics")
        expect(len(other.values("consume", "t")), 1, "the other user's records")
        assert "stop a live view" in admin.post("consume", "t").error(503)
        node.await_log("WARN", "refused a command of the console")
    expect(len(admin.values("consume", "t")), 1, "the records after the tails")
    await_commands(node, 0)
    expect(resource.prlimit(node.child(), resource.RLIMIT_DATA), idle_limit, "RLIMIT_DATA")


def test_a_killed_child_ends_streams_and_sessions_but_no_broker(site):
    node = site.node("console-killed", {"schema.registry.listener": None}, is_secured=True)
    console = Console.of(node)
    console.values("topic", "create", "t")
    console.values("schema", "register", "t-value", "-", "--format=avro", input='"string"')
    killed = node.child()
    with console.stream("consume", "t", "--follow") as lines:
        os.kill(killed, signal.SIGKILL)
        with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
            assert not any("exit" in line for line in lines), "a cut stream has no last line"
    node.cli("produce", "t", input="kept\n")
    eventually(lambda: node.child() not in (None, killed), True, "a new child")
    console.post("topic", "list").error(40101)
    console = Console.of(node)
    expect([one["value"] for one in console.values("consume", "t")], ["kept"], "the records")
    assert "t-value" in json.dumps(console.values("schema", "list")), "without the listener"
