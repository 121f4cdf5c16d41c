"""Searches what the broker shows for the realm's secrets. conftest.py searches its log."""

from pathlib import Path

import pytest

from tests.clients.security.leaks import expect_none, scram_secrets
from tests.clients.suite.tools import CONFIGS, checked

pytestmark = pytest.mark.xdist_group("security")


@pytest.fixture(scope="module")
def secrets(corelog, realm, logins):
    return realm.secrets | scram_secrets(logins.node, "salted", realm.passwords["salted"])


def test_described(secrets, console):
    text = console.admin(CONFIGS, "--describe", "--broker", "1", "--all")
    assert "ssl.keystore.password=null sensitive=true" in text, text
    expect_none(secrets, text, "DescribeConfigs")


def test_listed(secrets, corelog, console):
    node = console.node
    client = ["--bootstrap", node.bootstrap("CLEAR"), "--command-config", console.config("admin")]
    for arguments in (["list"], ["check", node.broker.properties], ["get", "broker", "1", *client]):
        text = checked([corelog, "config", *arguments])
        assert "ssl.keystore.password" in text, text
        expect_none(secrets, text, f"corelog config {arguments[0]}")


def test_process_list(secrets, console):
    arguments = Path(f"/proc/{console.node.broker.process.pid}/cmdline").read_text()
    expect_none(secrets, arguments, "the broker's arguments")
