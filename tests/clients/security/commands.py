"""`corelog` and `corelog-bench` log in by each mechanism, with a Java client's properties."""

import functools
import os
import pathlib
import re
import secrets
import subprocess
import tempfile

from tests.clients.security.leaks import expect_none, scram_secrets
from tests.clients.security.logins import Login, Logins, with_password
from tests.clients.security.secured import MECHANISMS, Realm, Secured, write_properties
from tests.clients.suite.report import Report, eventually, expect, side_by_side
from tests.clients.suite.tools import TOOL_S, checked

REFUSED = re.compile("authentication at|TLS with|certificate")
LOAD = ("--bytes", "1MiB", "--warm-up", "0s", "--no-errors")


class Commands:
    """The commands of one login on one node."""

    def __init__(self, corelog: str, realm: Realm, node: Secured, login: Login) -> None:
        directory = pathlib.Path(tempfile.mkdtemp(dir=realm.pki.directory))
        settings = login.java(realm, directory / "token")
        self.flags = ["--bootstrap", node.bootstrap(login.listener), "--command-config"]
        self.flags.append(write_properties(directory / "client.properties", settings))
        self.program = corelog

    def corelog(self, *arguments: str) -> list[str]:
        return [self.program, *arguments, *self.flags]

    def bench(self, topic: str) -> list[str]:
        program = str(pathlib.Path(self.program).with_name("corelog-bench"))
        return [program, "produce", "--topic", topic, *LOAD, *self.flags]

    def create(self, topic: str, *options: str) -> None:
        checked(self.corelog("topic", "create", topic, "--partitions", "1", *options))

    def await_topic(self, topic: str) -> None:
        describe = self.corelog("topic", "describe", topic)
        eventually(lambda: attempt(describe).returncode, 0, f"the metadata of {topic}")

    def round_trip(self, topic: str) -> None:
        value = secrets.token_hex(16) + "\n"
        checked(self.corelog("produce", topic, "--acks", "all"), input=value)
        expect(checked(self.corelog("consume", topic)), value, f"the records of {topic}")


def attempt(command: list[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, input="x\n", capture_output=True, text=True, timeout=TOOL_S)


def add_user(corelog: str, realm: Realm, node: Secured) -> set[str | bytes]:
    """Adds a SCRAM user, who logs in. Returns the password, salts and keys."""
    user, password = "added", secrets.token_hex(12)
    admin = Commands(corelog, realm, node, with_password(realm, "admin"))
    checked(admin.corelog("user", "add", user), env=os.environ | {"CORELOG_NEW_PASSWORD": password})
    for mechanism in MECHANISMS[1:3]:
        login = Login(user, mechanism=mechanism, user=user, password=password)
        listing = Commands(corelog, realm, node, login).corelog("topic", "list")
        eventually(lambda it=listing: attempt(it).returncode, 0, f"a login by {mechanism}")
    return {password} | scram_secrets(node, user, password)


def run_all(report: Report, corelog: str, logins: Logins) -> None:
    """A user may create only topics that start with its name, so a success shows the principal."""
    of = functools.partial(Commands, corelog, logins.realm, logins.node)
    forged = logins.delegated.but(password=secrets.token_hex(12))
    cases = logins.cases | {"delegation-token": (logins.delegated, {"wrong-hmac": forged})}
    hidden = logins.secrets() | {forged.password}

    def accepted(login: Login, topic: str) -> None:
        commands = of(login)
        commands.create(topic)
        commands.round_trip(topic)
        expect_none(hidden, checked(commands.bench(topic)), "the result of corelog-bench")

    def refused(login: Login, topic: str) -> None:
        commands = of(login)
        for command in (commands.corelog("produce", topic), commands.bench(topic)):
            done = attempt(command)
            assert done.returncode in (1, 2) and REFUSED.search(done.stderr), done
            expect_none(hidden, done.stdout + done.stderr, f"the error of {command[0]}")

    def run_mechanism(mechanism: str) -> None:
        right, wrong = cases[mechanism]
        name, topic = f"security/commands/{mechanism}", f"{right.principal}-commands-{mechanism}"
        report.test(f"{name}/accepted", functools.partial(accepted, right, topic))
        for fault, login in wrong.items():
            report.test(f"{name}/{fault}", functools.partial(refused, login, topic))

    side_by_side([functools.partial(run_mechanism, mechanism) for mechanism in cases], 4)
