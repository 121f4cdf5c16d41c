"""Steps of Kafka's tools for security, and what is compared of their output."""

import re
import shlex
import time

from tests.clients.security.logins import ACLS, Login, with_password
from tests.clients.security.secured import write_properties
from tests.clients.suite.report import expect
from tests.clients.suite.tools import CONFIGS

TOKENS = "org.apache.kafka.tools.DelegationTokenCommand"
TOOLS = {"acls": ACLS, "configs": CONFIGS, "tokens": TOKENS}
PASSWORD = "a-password-set-by-kafka-configs"

# Kafka's broker and its controller each cache the tokens, and learn of a change after it has been
# answered. These steps change nothing, so they are repeated until both systems agree: --describe
# reads the broker's cache, and a renewal by admin, who may not renew, reads the controller's.
REPEATABLE = re.compile("--list|--describe|^admin tokens --renew")

# The user, the tool and its arguments. HMAC is that of the latest token. A step that depends on
# a change of tokens follows a repeatable step that reads the same cache.
STEPS = f"""
admin acls --list
admin acls --add --allow-principal User:ann --producer --topic orders --transactional-id t
admin acls --add --allow-principal User:bo --consumer --topic ord --group g \
    --resource-pattern-type prefixed
admin acls --add --deny-principal User:* --deny-host 192.0.2.1 --operation All --topic '*'
admin acls --add --allow-principal User:ann --operation Describe --cluster
admin acls --list --cluster
admin acls --add --allow-principal User:ann --operation Describe --cluster
admin acls --add --allow-principal User:plain --operation CreateTokens --user-principal User:ann
admin acls --list
admin acls --list --topic orders --resource-pattern-type match
admin acls --list --principal User:bo
admin acls --list --topic missing
plain acls --list
plain acls --add --allow-principal User:plain --operation All --cluster
admin acls --remove --force --allow-principal User:ann --operation Write --topic orders
admin acls --remove --force --topic orders --resource-pattern-type match
admin acls --list
admin configs --describe --user salted
admin configs --alter --user ann --add-config SCRAM-SHA-512=[iterations=8192,password={PASSWORD}]
admin configs --alter --user ann --add-config SCRAM-SHA-256=[iterations=100,password={PASSWORD}]
admin configs --alter --user ann --add-config producer_byte_rate=1000000
admin configs --describe --entity-type users
plain configs --describe --entity-type users
plain configs --alter --user plain --add-config SCRAM-SHA-256=[password={PASSWORD}]
admin configs --alter --user ann --delete-config SCRAM-SHA-256
admin configs --alter --user ann --delete-config SCRAM-SHA-512
admin configs --describe --user ann
admin configs --describe --user nobody
admin tokens --describe
plain tokens --create --max-life-time-period -1 --renewer-principal User:salted
plain tokens --describe
salted tokens --describe
admin tokens --describe --owner-principal User:ann
admin tokens --renew --renew-time-period -1 --hmac HMAC
salted tokens --renew --renew-time-period -1 --hmac HMAC
plain tokens --expire --expiry-time-period -1 --hmac HMAC
plain tokens --describe
admin tokens --renew --renew-time-period -1 --hmac HMAC
plain tokens --renew --renew-time-period -1 --hmac HMAC
plain tokens --create --max-life-time-period 3600000 --owner-principal User:ann
plain tokens --create --max-life-time-period -1 --owner-principal User:bo
admin tokens --describe
""".strip().splitlines()

TOKEN = re.compile(r"^(\S{22}) +(\S{86}==)", re.MULTILINE)
VARIABLE = (
    (TOKEN, "TOKEN HMAC"),
    (re.compile(r"\S{86}=="), "HMAC"),
    (re.compile(r"tokenId : \S+"), "tokenId : TOKEN"),
    (re.compile(r"--bootstrap-server \S+ --command-config \S+"), "BROKER"),
    # Kafka lists a user's credentials in the order of a hash table.
    (re.compile(r"(SCRAM-SHA-512=\S+), (SCRAM-SHA-256=\S+)"), r"\2, \1"),
    (re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d"), "DATE"),
    (re.compile(r"^\s+(at |\.\.\. ).*", re.MULTILINE), ""),
    # Messages are each broker's own; the exception names the error code.
    (re.compile(r"^.*?(org\.apache\.kafka\.common\.errors\.\w+).*", re.MULTILINE), r"\1"),
)


class Console:
    """Runs Kafka's tools against one node, as any user with a password."""

    def __init__(self, realm, node, tools):
        self.realm, self.node, self.tools, self.hmac = realm, node, tools, ""

    def config(self, user):
        mechanism = "SCRAM-SHA-512" if user == "salted" else "PLAIN"
        login = with_password(self.realm, user, mechanism).but(listener="CLEAR")
        path = self.realm.pki.directory / f"{user}-{self.node.ports['CLEAR']}.properties"
        return write_properties(path, login.java(self.realm))

    def flags(self, user):
        address = self.node.bootstrap("CLEAR")
        return ["--bootstrap-server", address, "--command-config", self.config(user)]

    def run(self, user, tool, *arguments):
        return self.tools.run_offline(tool, *self.flags(user), *arguments)

    def admin(self, tool, *arguments):
        return self.run("admin", tool, *arguments)

    def delegated_login(self):
        created = self.run("salted", TOKENS, "--create", "--max-life-time-period", "-1")
        token, hmac = TOKEN.search(created).groups()
        return Login("salted", "BOTH", "SCRAM-SHA-256", token, hmac, is_delegated=True)

    def step(self, line):
        """The exit status and the sorted lines, since the tools print sets."""
        user, tool, *arguments = shlex.split(line.replace("HMAC", self.hmac))
        status, output, _ = self.tools.host.call(
            "run", main=TOOLS[tool], arguments=[*self.flags(user), *arguments], input=""
        )
        if created := TOKEN.search(output):
            self.hmac = created[2]
        for pattern, replacement in VARIABLE:
            output = pattern.sub(replacement, output)
        return status, sorted({" ".join(line.split()) for line in output.splitlines()} - {""})


def compare(corelog, kafka, line):
    found, wanted = corelog.step(line), kafka.step(line)
    deadline = time.monotonic() + 10
    while found != wanted and REPEATABLE.search(line) and time.monotonic() < deadline:
        found, wanted = corelog.step(line), kafka.step(line)
    only = [[it for it in a[1] if it not in b[1]] for a, b in ((found, wanted), (wanted, found))]
    assert found[1] == wanted[1], f"{line}: only Corelog: {only[0]}; only Kafka: {only[1]}"
    expect(found[0], wanted[0], f"the exit status of {line}")
