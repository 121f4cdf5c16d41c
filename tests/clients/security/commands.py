"""`corelog` and `corelog-bench` with the properties of a Java client's login."""

import os
import pathlib
import secrets
import subprocess
import tempfile

from tests.clients.security.leaks import scram_secrets
from tests.clients.security.logins import Login, with_password
from tests.clients.security.secured import MECHANISMS, Realm, Secured, write_properties
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOOL_S, checked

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
