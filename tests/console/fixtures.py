"""What the specs ask pytest for: nodes with a console, and Kafka clients."""

import itertools
import json
import pathlib

from tests.clients.security import identity
from tests.clients.services.console_support import BY_CERTIFICATE, tls_settings
from tests.clients.services.nodes import PASSWORDS
from tests.clients.suite.report import eventually, side_by_side
from tests.cluster.ports import free_port
from tests.console import kafka_clients


class Fixtures:
    """lib/nodes.js and lib/clients.js call these methods. `node` is the name of a node."""

    def __init__(self, site):
        self.site, self.numbers = site, itertools.count(1)
        self.shared, self.singles, self.clients = [], [], {}
        # The first settings of the nodes that run with other settings.
        self.originals = {}
        self.connect_port, self.closed_port = free_port(), free_port()

    def find(self, node):
        return next(one for one in self.site.nodes if one.name == node)

    def settings(self):
        worker, closed = (f"http://127.0.0.1:{it}" for it in (self.connect_port, self.closed_port))
        return {
            "console.connect.clusters": f"main={closed}|{worker},down={closed}",
            "rest.listener": None,
        }

    def describe(self, node):
        # The command line's last word is the file with the user's login.
        files = {user: node.command(user=user)[-1] for user in PASSWORDS if node.is_secured}
        return {
            "name": node.name,
            "id": node.id,
            "isSecured": node.is_secured,
            "url": node.console.url,
            "bootstrap": node.bootstrap,
            "registryUrl": node.registry.url,
            "connectPort": self.connect_port,
            "log": str(node.log),
            "passwords": PASSWORDS,
            "clientProperties": files,
        }

    def cluster(self):
        self.shared = self.site.new_cluster("console", self.settings())
        self.await_health()
        return [self.describe(node) for node in self.shared]

    def single(self, settings, is_secured):
        name = f"console-single-{next(self.numbers)}"
        node = self.site.node(name, self.settings() | settings, is_secured)
        self.singles.append(node)
        return self.describe(node)

    def with_tls(self, by_certificate):
        """A single node whose console has HTTPS, with a client's token and its certificate."""
        pki, name = self.site.pki, f"console-single-{next(self.numbers)}"
        provider = identity.IdentityProvider(pki)
        settings = tls_settings(pki, provider) | (BY_CERTIFICATE if by_certificate else {})
        node = self.site.node(name, self.settings() | settings)
        self.singles.append(node)
        return self.describe(node) | {
            "url": f"https://127.0.0.1:{node.ports['console']}",
            "token": provider.token(),
            "certificate": pathlib.Path(pki.client).read_text(),
        }

    def await_health(self):
        """Waits until each shared node knows that all three are in service."""

        def brokers(node):
            done = node.attempt("cluster", "status", "-o", "json")
            return done.returncode == 0 and len(json.loads(done.stdout)["nodes"])

        for node in self.shared:
            eventually(lambda node=node: brokers(node), 3, f"healthy nodes of {node.name}", 120)

    def kill(self, node):
        self.find(node).kill()

    def start(self, node):
        self.find(node).start()

    def restart(self, node, settings):
        found = self.find(node)
        found.broker.settings = self.originals.setdefault(found, found.broker.settings)
        found.change(settings)
        found.broker.restart()

    def produce(self, node, topic, records):
        return kafka_clients.produce(self.find(node).kafka_config(), topic, records)

    def commit(self, node, group, topic, offsets):
        kafka_clients.commit(self.find(node).kafka_config(), group, topic, offsets)

    def open_client(self, node, kind, options):
        number = next(self.numbers)
        make = getattr(kafka_clients, kind)
        self.clients[number] = make(self.find(node).kafka_config(), **options)
        return number

    def close_client(self, number, options):
        self.clients.pop(number).close(**options)

    def close_clients(self):
        clients, self.clients = self.clients.values(), {}
        side_by_side([client.discard for client in clients])

    def end_test(self):
        """Ends what the test has started, and leaves the shared nodes as it has found them."""
        for node in self.singles:
            node.kill()
        changed = [node for node in self.shared if node in self.originals]
        for node in changed:
            node.broker.settings = self.originals.pop(node)
            if node.broker.is_running:
                node.broker.restart()
        down = [node for node in self.shared if not node.broker.is_running]
        side_by_side([node.start for node in down])
        self.close_clients()
        self.singles = []
        if changed or down:
            self.await_health()
