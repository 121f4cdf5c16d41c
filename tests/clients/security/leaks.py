"""Searches texts for the suite's secrets."""

import base64
import hashlib
import hmac
import pathlib

from tests.clients.differential.connection import Connection
from tests.clients.security.secured import MECHANISMS, Secured
from tests.clients.suite.report import expect
from tests.cluster.logs import logged

# How the `Debug` of Rust's `Bytes` prints each byte.
ESCAPED = [chr(byte) if 32 <= byte < 127 else f"\\x{byte:02x}" for byte in range(256)]
for byte, letter in zip(b'\0\t\n\r"\\', '0tnr"\\', strict=True):
    ESCAPED[byte] = "\\" + letter


def forms(secret: str | bytes) -> list[str]:
    """A secret as text, in Base64, in hexadecimal, and as Rust prints a slice and `Bytes`."""
    data = secret.encode() if isinstance(secret, str) else secret
    return [
        data.decode(errors="replace"),
        base64.b64encode(data[:-3]).decode()[:24],
        data.hex(),
        str(list(data))[1:-1],
        "".join(ESCAPED[byte] for byte in data),
    ]


def scram_secrets(node: Secured, user: str, password: str) -> set[bytes]:
    """A user's salts, from the node's challenges, and the keys that RFC 5802 derives with them."""
    found = set()
    for mechanism, digest in zip(MECHANISMS[1:3], ("sha256", "sha512"), strict=True):
        connection = Connection((node.broker.host, node.broker.port))
        connection.send("SaslHandshake", 1, Mechanism=mechanism)
        answer = connection.send("SaslAuthenticate", 2, AuthBytes=f"n,,n={user},r=nonce".encode())
        expect(answer["ErrorCode"], 0, f"the error of a challenge by {mechanism}")
        connection.socket.close()
        challenge = dict(part.split("=", 1) for part in answer["AuthBytes"].decode().split(","))
        salt = base64.b64decode(challenge["s"])
        salted = hashlib.pbkdf2_hmac(digest, password.encode(), salt, int(challenge["i"]))
        client, server = (hmac.digest(salted, it, digest) for it in (b"Client Key", b"Server Key"))
        found |= {salt, salted, client, server, hashlib.new(digest, client).digest()}
    return found


def expect_none(secrets, text, where):
    leaked = [secret for secret in secrets if any(form in text for form in forms(secret))]
    expect(leaked, [], f"secrets in {where}")


def check_log(secrets: set[str | bytes], log: pathlib.Path) -> None:
    text = logged(log)
    assert " TRACE " in text or " DEBUG " in text, "the log is not verbose"
    expect_none(secrets, text, log)
    faults = [line for line in text.splitlines() if " ERROR " in line or "panicked" in line]
    expect(faults, [], f"errors in {log}")
