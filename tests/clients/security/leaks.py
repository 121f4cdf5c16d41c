"""Searches everything that the broker shows for the suite's secrets."""

import base64
import pathlib

from broker import logged
from report import expect
from tools import CONFIGS, checked


def forms(secret):
    """A secret as text, in Base64, in hexadecimal, and as Rust prints a list of bytes."""
    data = secret.encode()
    return secret, base64.b64encode(data[:-3]).decode()[:24], data.hex(), str(list(data))[1:-1]


def expect_none(secrets, text, where):
    leaked = [secret for secret in secrets if any(form in text for form in forms(secret))]
    expect(leaked, [], f"secrets in {where}")


def run_all(report, corelog, console, secrets):
    node = console.node
    config = node.broker.command[node.broker.command.index("--config") + 1]

    def log():
        text = logged(node.log)
        assert " TRACE " in text or " DEBUG " in text, "the log is not verbose"
        expect_none(secrets, text, node.log)
        faults = [line for line in text.splitlines() if " ERROR " in line or "panicked" in line]
        expect(faults, [], f"errors in {node.log}")

    def described():
        text = console.admin(CONFIGS, "--describe", "--broker", "1", "--all")
        assert "ssl.keystore.password=null sensitive=true" in text, text
        expect_none(secrets, text, "DescribeConfigs")

    def listed():
        client = ["--bootstrap", node.bootstrap("CLEAR")]
        client += ["--command-config", console.config("admin")]
        for arguments in (["list"], ["check", config], ["get", "broker", "1", *client]):
            text = checked([corelog, "config", *arguments])
            assert "ssl.keystore.password" in text, text
            expect_none(secrets, text, f"corelog config {arguments[0]}")

    def process_list():
        arguments = pathlib.Path(f"/proc/{node.broker.process.pid}/cmdline").read_text()
        expect_none(secrets, arguments, "the broker's arguments")

    for check in (described, listed, process_list, log):
        report.test(f"security/secrets/{check.__name__.replace('_', '-')}", check)
