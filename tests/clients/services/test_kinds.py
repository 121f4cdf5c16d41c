"""The kinds of the console's errors, notes and gaps, and the numbers of its progress."""

from tests.clients.services.console_support import Console, add_user
from tests.clients.suite.report import expect
from tests.cluster.ports import free_port

NAME = "access-denied"


def test_no_name_changes_the_kind_of_an_error(site):
    workers = {"console.connect.clusters": f"main=http://127.0.0.1:{free_port()}"}
    node = site.node("kinds", workers, is_secured=True)
    admin, nobody = Console.of(node), Console.of(node, "nobody")
    admin.values("topic", "create", NAME, "--partitions=1")
    for console, args, kind in (
        (admin, ["topic", "create", NAME], "other"),
        (admin, ["consume", NAME, "--partition=7"], "other"),
        (admin, ["schema", "show", NAME], "other"),
        (admin, ["connect", "list", f"--cluster={NAME}"], "other"),
        (admin, ["topic", "describe", "TOPIC_AUTHORIZATION_FAILED"], "no_topic"),
        (admin, ["group", "describe", NAME], "no_group"),
        (admin, ["transaction", "describe", NAME], "no_transactional_id"),
        (Console.of(site.plain), ["acl", "list"], "no_authorizer"),
        (nobody, ["consume", NAME], "denied"),
        (nobody, ["group", "describe", "there is no group"], "denied"),
        (nobody, ["transaction", "describe", "there is no transactional id"], "denied"),
        (nobody, ["config", "get", "broker", "1"], "denied"),
        (nobody, ["cluster", "status"], "denied"),
        (nobody, ["cluster", "activity"], "denied"),
        (nobody, ["acl", "list"], "denied"),
        (nobody, ["quota", "list"], "denied"),
        (nobody, ["user", "list"], "denied"),
        (nobody, ["schema", "show", NAME], "denied"),
        (nobody, ["connect", "list", "--cluster=main"], "denied"),
    ):
        end = console.lines(*args)[-1]
        expect(end.get("kind"), kind, f"the kind of {args}, with {end}")


def test_notes_and_gaps(site):
    node = site.cluster[0]
    node.allow("kinds", "--operation", "describe", "--topic", NAME)
    node.cli("topic", "create", NAME, "--partitions=1")
    admin, limited = Console.of(node), add_user(node, "kinds")
    padded = ["quota", "set", "--dry-run", f"--user={NAME} ", "producer_byte_rate=1"]
    for console, args, kind in (
        (limited, ["topic", "describe", "--no-configs", NAME], "denied"),
        (admin, padded, "warning"),
    ):
        lines = console.lines(*args)
        notes = {(one["kind"], one["note"].split()[0]) for one in lines if "note" in one}
        expect(notes, {(kind, "warning:")}, f"the notes in {lines}")
    (listed,) = limited.values("topic", "list", "--details")
    assert listed["gaps"] and all("AUTHORIZATION_FAILED" in gap for gap in listed["gaps"]), listed
    expect(listed["gap_kinds"], ["denied"] * len(listed["gaps"]), "the kinds of the gaps")
    node.cli("topic", "delete", NAME)


def test_progress_has_its_numbers(site):
    console = Console.of(site.plain)
    console.values("topic", "create", NAME, "--partitions=1")
    console.values("produce", NAME, input="a\nb\nc\n")
    wanted = {"progress": "100 %, 3 records read, 1 printed", "percent": 100, "read": 3}
    for flags in ([], ["--newest=5"]):
        lines = console.lines("consume", NAME, "--filter=value=b", *flags)
        expect([one for one in lines if "progress" in one][-1], wanted, f"progress with {flags}")
