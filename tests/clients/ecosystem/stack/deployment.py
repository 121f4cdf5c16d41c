"""Three secured nodes for one test, with the users and ACLs that the manual gives its program."""

import contextlib
import functools
import os
import re
import subprocess
import tempfile
from pathlib import Path

from tests.clients.ecosystem.programs import PATIENCE_S, Program
from tests.clients.suite.report import expect
from tests.clients.suite.tools import checked
from tests.cluster.admin import GROUP, Admin, require, until
from tests.cluster.checks import check_log
from tests.cluster.launch import COMBINED, Cluster
from tests.cluster.logs import logged
from tests.cluster.nodes import JVM, CorelogNode
from tests.cluster.ports import free_port
from tests.cluster.security import ADMIN

from . import manual

HOST = "127.0.0.1"
SCRAM = "SCRAM-SHA-512"
# Each node leads a partition.
REPLICAS = ((1, 2, 3), (2, 3, 1), (3, 1, 2))
SETTINGS = {"min.insync.replicas": 2, "auto.create.topics.enable": "false",
            "connections.max.reauth.ms": 0, "group.streams.num.standby.replicas": 1,
            "group.streams.min.session.timeout.ms": 15_000,
            "group.streams.session.timeout.ms": 15_000}
FORBIDDEN = "forbidden"


class ScramCluster(Cluster):
    """Has a further listener, with SASL_SSL and SCRAM, for the programs under test."""

    @functools.cached_property
    def scram_addresses(self):
        return {node: f"{HOST}:{free_port()}" for node in self.brokers}

    def wiring(self, node):
        settings = super().wiring(node)
        for key in ("listeners", "advertised.listeners"):
            settings[key] += f",PROGRAMS://{self.scram_addresses[node]}"
        settings["listener.security.protocol.map"] += ",PROGRAMS:SASL_SSL"
        return settings | {
            "listener.name.programs.sasl.enabled.mechanisms": SCRAM,
            "listener.name.programs.scram-sha-512.sasl.jaas.config":
                "org.apache.kafka.common.security.scram.ScramLoginModule required;"}


class Deployment(contextlib.ExitStack):
    """Ends all that was started in it. Its directory keeps the logs and configurations."""

    def __init__(self, directory, user, binary, is_reference):
        super().__init__()
        self.directory, self.user = directory, user
        self.cluster = ScramCluster(
            binary, self.directory, ("java" if is_reference else "corelog",) * 3,
            controller_kind=COMBINED, is_static=True, security="SASL_SSL", settings=SETTINGS)
        self.security, self.admin = self.cluster.security, Admin(self.cluster)
        self.programs = []

    @property
    def bootstrap(self):
        return ",".join(self.cluster.scram_addresses.values())

    def start(self):
        self.enter_context(self.cluster)
        acls = manual.block(f"{self.user}-acls")
        for user in set(re.findall(r"--principal (\S+)", acls)):
            self.corelog("user", "add", user, "--mechanism", SCRAM)
        for line in acls.splitlines():
            self.corelog(*line.split()[1:])
        for address in self.cluster.scram_addresses.values():
            until(functools.partial(self.require_denial, address))
        self.create("orders")

    def corelog(self, *arguments):
        checked([self.cluster.binary, *arguments, "--bootstrap", self.cluster.bootstrap,
                 "--command-config", self.security.properties(ADMIN)],
                env=os.environ | {"CORELOG_NEW_PASSWORD": self.security.password})

    def require_denial(self, address):
        """The program's user can log in, and is no super user."""
        done = subprocess.run(
            [self.cluster.binary, "topic", "create", FORBIDDEN, "--bootstrap", address,
             "--command-config", self.file("login.properties", self.block("login"))],
            capture_output=True, text=True, check=False, timeout=PATIENCE_S)
        require("needs CREATE" in done.stderr, f"creating a topic: {done.stderr}")

    def create(self, topic):
        self.admin.create(topic, REPLICAS)

    def coordinator(self, key, key_type=GROUP):
        return self.admin.coordinator(key, key_type)

    def block(self, name, **values):
        return manual.block(
            name, bootstrap=self.bootstrap, user=self.user, password=self.security.password,
            ca_file=self.security.ca, host=HOST, **values)

    def file(self, name, text):
        path = self.directory / name
        path.write_text(text)
        return path

    def client(self, user=None):
        """librdkafka's settings for a SCRAM user, or else for the test's super user."""
        if user is None:
            return self.security.librdkafka(ADMIN) | {
                "bootstrap.servers": self.cluster.bootstrap}
        return {"bootstrap.servers": self.bootstrap, "security.protocol": "SASL_SSL",
                "sasl.mechanism": SCRAM, "sasl.username": user,
                "sasl.password": self.security.password, "ssl.ca.location": str(self.security.ca)}

    def run(self, name, command, user=None, **environment):
        program = Program(self.directory / name, command, user=user,
                          cwd=self.scratch if user else self.directory,
                          stdin=subprocess.DEVNULL, env=os.environ | environment)
        self.programs.append(self.enter_context(program))
        return program

    def java(self, name, *arguments, binary="java", **environment):
        options = [*JVM[1:], "-Xmx768m", f"-Djava.io.tmpdir={self.scratch}"]
        return self.run(name, [binary, *options, *arguments], **environment)

    @functools.cached_property
    def scratch(self):
        """For data that nobody needs after the test. Other users can reach it."""
        scratch = tempfile.TemporaryDirectory(dir="/var/tmp", ignore_cleanup_errors=True)
        path = Path(self.enter_context(scratch))
        path.chmod(0o755)
        return path

    def kill(self, program):
        self.programs.remove(program)
        program.process.kill()
        program.process.wait()

    def until(self, condition, what):
        """Waits for a true result, and returns it. No program may end meanwhile."""
        def attempt():
            for program in self.programs:
                expect(program.process.poll(), None, f"exit status (see {program.log})")
            try:
                result = condition()
            except OSError as error:  # a server does not listen yet, or is not ready
                require(False, f"waiting for {what}: {error}")
            require(result, f"waiting for {what}")
            return result

        return until(attempt, PATIENCE_S, pause_s=1)

    def check_nodes(self):
        """All run, none has logged an error, and the manual's ACLs have covered every request."""
        for node in self.cluster.nodes:
            node.check_running()
            if isinstance(node, CorelogNode):
                log = logged(node.log)
                check_log(str(node), log, [])
                denials = re.findall(r"audit: denied .* (api=.*) reason", log)
                expect({one for one in denials if FORBIDDEN not in one}, set(), "denials")
