"""What the commands that delete records say first, and their question on a real terminal."""

import contextlib
import os
import pty
import re
import select
import shlex
import subprocess
import time

from tests.clients.services.test_queues import ask, fill
from tests.clients.services.test_restore import settings
from tests.clients.services.test_takeover import has
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOOL_S

DAY_MS = 86_400_000


def on_terminal(node, line, answer=None, user="admin", verb="delete"):
    """The exit code and the screen. With an answer, the command must ask; without, it must not."""
    question = f"Type `{verb}`"
    ours, theirs = pty.openpty()
    command, screen = node.command(*line.split(), user=user), ""
    with subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs) as process:
        os.close(theirs)
        # Linux ends a terminal's output with EIO.
        with contextlib.suppress(OSError):
            while select.select([ours], [], [], TOOL_S)[0]:
                was_asked = question in screen
                screen += os.read(ours, 4096).decode()
                if question in screen and not was_asked:
                    os.write(ours, f"{answer or ''}\n".encode())
            process.kill()
        os.close(ours)
    expect(question in screen, answer is not None, f"a question in {screen}")
    return process.returncode, screen


def offsets(node, topic):
    (partition,) = ask(node, "topic", "describe", topic)["partitions"]
    return partition["earliest"], partition["latest"]


def create(node, topic):
    """Four records that are two days old, and six new ones."""
    node.cli("topic", "create", topic, "--partitions", "1")
    fill(node, topic, range(4), "--timestamp", f"@{int(time.time() * 1000) - 2 * DAY_MS}")
    fill(node, topic, range(4, 10))


def test_a_person_is_told_and_asked(site):
    node = site.plain
    create(node, "t")
    before = ask(node, "topic", "describe", "t")["configs"]
    for line, said in (
        ("topic delete t", "`t` with all 10 records"),
        ("topic delete-records t --before 3", "3 of 10 records of `t`"),
        ("topic alter t --config retention.ms=1d", "older than 1 d: at present about 4 of 10"),
        ("config set topic t retention.bytes=0", "at present about 10 records"),
        ("topic alter t --config cleanup.policy=compact", "last record of each key"),
        ("config set broker all log.retention.ms=1d", "about 4 of 10 records"),
    ):
        code, screen = on_terminal(node, line, "no")
        expect(code, 1, screen)
        has(screen, said, "No backup has them", "nothing was changed")
        has(node.cli(*line.split(), "--dry-run"), said)
    expect(ask(node, "topic", "describe", "t")["configs"], before, "the configs")
    expect(offsets(node, "t"), (0, 10), "the offsets")

    for line, answer, start in (
        ("topic delete-records t --before 1", "delete", 1),
        ("topic delete-records t --before 1", None, 1),
        ("topic delete-records t --before 2 --yes", None, 2),
        ("topic delete-records t --before 3 -o json", None, 3),
        ("topic alter t --config retention.ms=30d", None, 3),
        ("topic alter t --unset retention.ms", "delete", 3),
        ("topic alter t --config retention.ms=6d --yes", None, 3),
        ("config set topic t retention.ms=5d --yes", None, 3),
        ("topic alter t --config deletion.protection=true", None, 3),
    ):
        code, screen = on_terminal(node, line, answer)
        expect((code, offsets(node, "t")), (0, (start, 10)), screen)
    for line in ("topic delete t", "topic alter t --config retention.ms=1"):
        has(on_terminal(node, line)[1], "deletion.protection=false")
    node.cli("topic", "alter", "t", "--unset", "deletion.protection")
    expect(on_terminal(node, "topic delete t", "delete")[0], 0, "the exit code")
    expect(ask(node, "topic", "list")["topics"], [], "the topics")


def test_missing_rights_leave_the_backup_unknown(site):
    node = site.secured
    create(node, "t")
    node.allow("alice", "--operation", "delete", "--topic", "t")
    code, screen = on_terminal(node, "topic delete t", "delete", user="alice")
    expect(code, 0, screen)
    has(screen, "all 10 records", "You may not see whether a backup has them")


def test_the_named_command_undoes_the_deletion(site):
    node = site.node("saved", settings(site, "store"))
    create(node, "t")

    def loss():
        return ask(node, "topic", "delete", "t", "--dry-run")["loss"]

    def await_dry_run(*words):
        eventually(lambda: node.attempt(*words, "--dry-run").returncode, 0, f"a dry run of {words}")

    # The history begins when the store has the topic's configs.
    await_dry_run("topic", "restore", "t", "--as-of=@-1ms", "--as=trial")
    eventually(lambda: loss()["saved"], 10, "the saved records")
    expect(loss()["backup"], {"state": "kept", "keep_ms": 3 * DAY_MS}, "the backup")
    for line, restored, start in (("delete-records t --before 4", "t-restored", 0),
                                  ("delete t", "t", 4)):
        code, screen = on_terminal(node, f"topic {line}", "delete")
        expect(code, 0, screen)
        has(screen, "The backup has them all, and keeps them for 3 d.")
        undo = shlex.split(re.search(r"To get them back: corelog (.*)", screen)[1])
        await_dry_run(*undo)
        node.cli(*undo)
        has(node.cli("consume", restored, "--from", str(start), "-f", "%s,"), "4,5,6,7,8,9,")
        expect(offsets(node, restored)[1], 10, "the restored end")
