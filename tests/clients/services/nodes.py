"""The nodes under test. tests/cluster launches them."""

import contextlib
import functools
import os
import pathlib
import re
import secrets
import ssl
import subprocess

from tests.clients.security.pki import Pki
from tests.clients.security.secured import CLUSTER_ID, PLAIN, SCRAM, jaas, write_properties
from tests.clients.services.web import Web
from tests.clients.suite.report import eventually
from tests.clients.suite.tools import TOOL_S, checked
from tests.cluster import single
from tests.cluster.logs import logged
from tests.cluster.ports import free_port

# `admin` and the nodes' own user are super users. `nobody` must never get an ACL.
USERS = ("admin", "node", "alice", "bob", "carol", "dave", "erin", "frank", "nobody")
PASSWORDS = {user: secrets.token_hex(12) for user in USERS}
SERVICES = {
    "registry": "schema.registry.listener",
    "rest": "rest.listener",
    "console": "console.listener",
}
AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
# For a cluster in which no node fails: a busy machine causes no election and fences no broker.
PATIENT = {
    "broker.session.timeout.ms": 60_000,
    "controller.quorum.election.timeout.ms": 2_000,
    "controller.quorum.fetch.timeout.ms": 10_000,
}


def sasl_settings(*listeners):
    """PLAIN and SCRAM on these listeners, and an authorizer."""
    users = {f"user_{user}": password for user, password in PASSWORDS.items()}
    plain = jaas(PLAIN, username="node", password=PASSWORDS["node"], **users)
    settings = {
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "authorizer.class.name": AUTHORIZER,
        "super.users": "User:admin;User:node",
    }
    for listener in listeners:
        settings[f"listener.name.{listener}.plain.sasl.jaas.config"] = plain
        settings[f"listener.name.{listener}.scram-sha-512.sasl.jaas.config"] = jaas(SCRAM)
    return settings


class Node:
    """One broker with all services. Its ports stay the same across restarts."""

    def __init__(self, site, name, is_secured, node_id=1):
        self.site, self.name, self.is_secured, self.id = site, name, is_secured, node_id
        self.broker = single.corelog(site.corelog, site.directory / name, node_id=node_id)
        self.ports = {name: free_port() for name in ("internal", "controller", *SERVICES)}
        self.ports |= {"client": self.broker.port, "http": self.broker.port + 1}
        self.bootstrap, self.file = self.broker.address, self.broker.properties
        self.data, self.log = self.broker.data, self.broker.log
        self.metrics = Web(self.ports["http"])
        self.registry, self.rest, self.console = (self.web(service) for service in SERVICES)

    def configure(self, changes):
        """Sets the next start's settings, and empties the log. `None` removes a setting."""
        protocol = "SASL_PLAINTEXT" if self.is_secured else "PLAINTEXT"
        cores = sorted(os.sched_getaffinity(0))
        settings = single.SMALL | {
            "node.id": self.id,
            "log.dirs": self.data,
            # The single nodes of pytest's workers spread over the cores.
            "cores": cores[(os.getpid() + self.id) % len(cores)],
            "listeners": f"CLIENT://{self.bootstrap}",
            "listener.security.protocol.map": f"CLIENT:{protocol}",
            "inter.broker.listener.name": "CLIENT",
            "http.listener": self.broker.http_address,
            "offsets.topic.num.partitions": 3,
            "transaction.state.log.num.partitions": 3,
            "share.coordinator.state.topic.num.partitions": 3,
        }
        settings |= {name: f"127.0.0.1:{self.ports[one]}" for one, name in SERVICES.items()}
        settings |= sasl_settings("client") if self.is_secured else {}
        self.broker.settings = settings
        self.change(changes)
        self.log.write_text("")

    def change(self, changes):
        merged = self.broker.settings | changes
        self.broker.settings = {name: it for name, it in merged.items() if it is not None}
        self.broker.write_properties()

    def start(self):
        self.broker.start()

    def kill(self):
        """SIGKILL, if the node runs. `start` starts the node again."""
        if self.broker.is_running:
            self.broker.kill()

    def web(self, service, user="admin"):
        """A client of `registry`, `rest` or `console`. It logs in if the node is secured."""
        web = Web(self.ports[service])
        return web.with_password(user, PASSWORDS[user]) if self.is_secured and user else web

    def command(self, *arguments, user="admin"):
        """The command line of `corelog ARGUMENTS` against this node."""
        command = [self.site.corelog, *arguments, "--bootstrap", self.bootstrap]
        if not self.is_secured:
            return command
        login = jaas(PLAIN, username=user, password=PASSWORDS[user])
        settings = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
        file = self.site.directory / f"{user}.client"
        if not file.exists():
            write_properties(file, settings | {"sasl.jaas.config": login})
        return [*command, "--command-config", str(file)]

    def cli(self, *arguments, user="admin", **streams):
        """The output of a command that must succeed."""
        return checked(self.command(*arguments, user=user), **streams)

    def attempt(self, *arguments, user="admin", **streams):
        """The `CompletedProcess` of a command that may fail."""
        command = self.command(*arguments, user=user)
        return subprocess.run(command, capture_output=True, text=True, timeout=TOOL_S, **streams)

    def allow(self, user, *flags):
        """`corelog acl add`. Other nodes learn of the ACL a moment later."""
        self.cli("acl", "add", "--principal", user, *flags)

    def kafka_config(self, user="admin"):
        """The settings of a client of `confluent_kafka`."""
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
        login |= {"sasl.username": user, "sasl.password": PASSWORDS[user]}
        return {"bootstrap.servers": self.bootstrap} | (login if self.is_secured else {})

    def metric(self, name):
        """The sum of a metric's series."""
        lines = self.metrics.get("/metrics").body.decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if re.match(rf"{name}\b", line))

    def logged(self):
        return logged(self.log)

    def await_log(self, *parts):
        """Waits for a line of the log that has all these parts."""

        def is_logged():
            return any(all(part in line for part in parts) for line in self.logged().splitlines())

        eventually(is_logged, True, f"a line with {parts} in {self.log}", wait_s=30)

    def child(self):
        """The process id of the services, or `None` while they do not run."""
        tasks = pathlib.Path(f"/proc/{self.broker.process.pid}/task")
        for children in tasks.glob("*/children"):
            with contextlib.suppress(OSError):
                for pid in children.read_text().split():
                    return int(pid)
        return None


class Site:
    """Starts nodes, and kills them in the end. The named ones start at their first use."""

    def __init__(self, corelog, directory):
        self.corelog, self.directory, self.nodes = str(corelog), directory, []

    @functools.cached_property
    def pki(self):
        return Pki(self.directory)

    def tls(self, certificate=None):
        """The TLS of a client that trusts `pki`."""
        context = ssl.create_default_context(cafile=self.pki.ca)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if certificate:
            context.load_cert_chain(certificate)
        return context

    @functools.cached_property
    def plain(self):
        """A single node without logins."""
        return self.node("plain")

    @functools.cached_property
    def secured(self):
        """A single node with the logins of `USERS` and an authorizer, without TLS."""
        return self.node("secured", is_secured=True)

    @functools.cached_property
    def cluster(self):
        """Three nodes like `secured`. New topics have three replicas, of which two must be live."""
        return self.new_cluster("cluster", PATIENT)

    def node(self, name, settings=None, is_secured=False, starts=True):
        """A single node. `settings` is a dict, or makes a dict from the node."""
        node = Node(self, name, is_secured)
        node.configure(settings(node) if callable(settings) else settings or {})
        self.nodes.append(node)
        if starts:
            node.start()
        return node

    def secure_dev_node(self, name, service, *settings):
        """`corelog start --dev --secure` with one service, before its start. Its file is empty."""
        node = self.node(name, starts=False)
        own = single.SMALL | dict.fromkeys(("http.listener", *SERVICES.values()), "off")
        own[SERVICES[service]] = f"127.0.0.1:{node.ports[service]}"
        settings = (*(f"{key}={value}" for key, value in own.items()), *settings)
        node.broker.settings = {}
        node.broker.flags = [
            "--dev", "--secure", "--cores", str(min(os.sched_getaffinity(0))), "--listen",
            node.bootstrap, "--data-dir", node.data, *(f"--set={one}" for one in settings)]
        return node

    def new_cluster(self, name, settings=None, is_secured=True):
        nodes = [Node(self, f"{name}-{id}", is_secured, id) for id in (1, 2, 3)]
        voters = ",".join(f"{node.id}@127.0.0.1:{node.ports['controller']}" for node in nodes)
        listeners = ("client", "internal", "controller")
        protocol = "SASL_PLAINTEXT" if is_secured else "PLAINTEXT"
        shared = (sasl_settings(*listeners) if is_secured else {}) | {
            "process.roles": "broker,controller",
            "controller.quorum.voters": voters,
            "controller.listener.names": "CONTROLLER",
            "inter.broker.listener.name": "INTERNAL",
            "listener.security.protocol.map": ",".join(
                f"{one.upper()}:{protocol}" for one in listeners
            ),
            "default.replication.factor": 3,
            "offsets.topic.replication.factor": 3,
            "min.insync.replicas": 2,
        }
        for node in nodes:
            own = ",".join(f"{one.upper()}://127.0.0.1:{node.ports[one]}" for one in listeners)
            changes = settings(node) if callable(settings) else settings or {}
            node.configure(shared | {"listeners": own} | changes)
            node.broker.format(CLUSTER_ID)
        self.nodes += nodes
        for node in nodes:
            node.broker.launch()
        for node in nodes:
            node.broker.await_ready()
        return nodes

    def close(self):
        for node in self.nodes:
            node.broker.close()
