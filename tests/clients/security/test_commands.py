"""`corelog` and `corelog-bench` log in by each mechanism, with a Java client's properties.

A user may create only topics that start with its name, so a success shows the principal.
"""

import re

import pytest

from tests.clients.security.commands import Commands, add_user, attempt
from tests.clients.security.leaks import expect_none
from tests.clients.security.logins import FAULTS
from tests.clients.suite.tools import checked

pytestmark = pytest.mark.xdist_group("security")

REFUSED = re.compile("authentication at|TLS with|certificate")


@pytest.mark.parametrize("mechanism", FAULTS)
def test_accepted(corelog, realm, logins, mechanism):
    login = logins.right[mechanism]
    commands = Commands(corelog, realm, logins.node, login)
    topic = f"{login.principal}-commands-{mechanism}"
    commands.create(topic)
    commands.round_trip(topic)
    expect_none(realm.secrets, checked(commands.bench(topic)), "the result of corelog-bench")


@pytest.mark.parametrize(("mechanism", "fault"), [
    (mechanism, fault) for mechanism, faults in FAULTS.items() for fault in faults])
def test_refused(corelog, realm, logins, mechanism, fault):
    login = logins.wrong[mechanism, fault]
    commands, topic = Commands(corelog, realm, logins.node, login), f"{login.principal}-java"
    for command in (commands.corelog("produce", topic), commands.bench(topic)):
        done = attempt(command)
        assert done.returncode in (1, 2) and REFUSED.search(done.stderr), done
        expect_none(realm.secrets, done.stdout + done.stderr, f"the error of {command[0]}")


def test_an_added_user_logs_in(corelog, realm, console):
    realm.secrets |= add_user(corelog, realm, console.node)
