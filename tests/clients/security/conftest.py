#!/usr/bin/env python3
"""Stock clients and Kafka's tools against a secured broker; see ../README.md."""

import argparse
import contextlib
import pathlib
import signal
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent

from tests.clients.security import clusters, commands, leaks, transcript
from tests.clients.security.identity import IdentityProvider
from tests.clients.security.kdc import Kdc
from tests.clients.security.logins import Logins
from tests.clients.security.pki import Pki
from tests.clients.security.secured import Realm, Secured
from tests.clients.suite.clients import install
from tests.clients.suite.report import Report, side_by_side


def options():
    parser = argparse.ArgumentParser(description=__doc__)
    broker = parser.add_mutually_exclusive_group(required=True)
    broker.add_argument("--corelog", metavar="BINARY", help="the broker to test")
    broker.add_argument("--reference", action="store_true", help="log in to Apache Kafka")
    parser.add_argument("--only", metavar="TEXT", action="append", help="tests that contain it")
    parser.add_argument("--dir", metavar="DIR", help="where the brokers keep their data")
    return parser.parse_args()


def test(chosen, report, directory, running):
    pki, kdc = Pki(directory), Kdc(directory)
    running.callback(kdc.stop)
    kdc.kinit()
    realm = Realm(pki, kdc, IdentityProvider(pki))
    nodes = [Secured(realm, directory, chosen.corelog)]
    compares = chosen.corelog and report.wants("security/tools/")
    if chosen.reference:
        report.skips = {"*/kcat/SCRAM-*": "Apache Kafka refuses the nonce of librdkafka 2.0"}
    if compares:
        nodes.append(Secured(realm, directory))
    for node in nodes:
        running.callback(node.stop)
    side_by_side([node.broker.start for node in nodes])
    console, *others = (transcript.Console(realm, node) for node in nodes)
    if compares:
        transcript.run_all(report, console, *others)
        nodes[1].stop()
    logins = Logins(realm, nodes[0], console.admin, console.delegated_login())
    logins.run_all(report)
    if chosen.corelog:
        key = pathlib.Path(pki.server).read_text().splitlines()[5]
        own = {pki.password, realm.token_key, key, transcript.PASSWORD, *realm.passwords.values()}
        commands.run_all(report, chosen.corelog, logins)
        clusters.run_all(report, chosen.corelog, realm, own)
        own |= commands.add_user(chosen.corelog, realm, nodes[0])
        own |= leaks.scram_secrets(nodes[0], "salted", realm.passwords["salted"])
        leaks.run_all(report, chosen.corelog, console, own | logins.secrets())


def main():
    chosen = options()
    install()
    subprocess.run([HERE / "install"], check=True)
    for stop in (signal.SIGINT, signal.SIGTERM):
        signal.signal(stop, lambda *_: sys.exit("stopped"))
    with tempfile.TemporaryDirectory(dir=chosen.dir) as data, contextlib.ExitStack() as running:
        report = Report(chosen.only)
        test(chosen, report, pathlib.Path(data).resolve(), running)
    return report.close()


if __name__ == "__main__":
    sys.exit(main())
