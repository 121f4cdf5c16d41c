"""A realm with a CA, a KDC and an identity provider, and one secured node that trusts them."""

import contextlib
import os
import subprocess
from pathlib import Path
from unittest import mock

import pytest

from tests.clients.python.protocol import Unsupported
from tests.clients.security import leaks
from tests.clients.security.identity import IdentityProvider
from tests.clients.security.kdc import Kdc
from tests.clients.security.logins import Logins
from tests.clients.security.pki import Pki
from tests.clients.security.secured import Realm, Secured
from tests.clients.security.transcript import Console
from tests.clients.suite.clients import install
from tests.clients.suite.tools import Tools


@pytest.fixture(scope="package")
def realm(tmp_path_factory):
    install()
    subprocess.run([Path(__file__).with_name("install")], check=True)
    directory = tmp_path_factory.mktemp("realm")
    with contextlib.ExitStack() as running:
        running.enter_context(mock.patch.dict(os.environ))
        pki, kdc = Pki(directory), Kdc(directory)
        running.callback(kdc.stop)
        kdc.kinit()
        provider = IdentityProvider(pki)
        running.callback(provider.server.shutdown)
        yield Realm(pki, kdc, provider)


@pytest.fixture(scope="package")
def tools(realm):
    """One JVM for all nodes. `Console` gives each tool its address."""
    with contextlib.closing(Tools(None, realm.pki.directory, None)) as tools:
        yield tools


@pytest.fixture(scope="package")
def corelog(pytestconfig, binary):
    if pytestconfig.getoption("reference"):
        raise Unsupported("only the logins run against Apache Kafka")
    return binary


@pytest.fixture(scope="package")
def console(pytestconfig, binary, realm, tools):
    """Of the shared node. In the end its log must have no secret of any test, and no error."""
    is_reference = pytestconfig.getoption("reference")
    node = Secured(realm, "shared", None if is_reference else binary)
    with node.broker:
        yield Console(realm, node, tools)
        if not is_reference:
            realm.secrets |= leaks.scram_secrets(node, "salted", realm.passwords["salted"])
            leaks.check_log(realm.secrets, node.broker.log)


@pytest.fixture(scope="package")
def logins(realm, console):
    logins = Logins(realm, console.node, console.delegated_login())
    logins.prepare(console.admin)
    return logins
