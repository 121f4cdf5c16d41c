"""The brokers, the clients and the tools of the suite, and which test runs against which broker."""

import collections
import contextlib
import re
import secrets
import types

import pytest

from tests import cluster
from tests.clients.python.protocol import Unsupported
from tests.clients.suite import answers, matrix, replicated
from tests.clients.suite.clients import OLD_JAVA, install, talking_to
from tests.clients.suite.tools import Tools
from tests.cluster import single
from tests.cluster.logs import last_lines, logged

# Each test runs against one node, one node that is denied io_uring, and three brokers. These are
# the tests that scripts/test runs against each; the others are left to the soak.
QUICK = {
    "single": "",
    "epoll": r"test_scenarios.*sarama",
    # Single requests, every client's writes and reads, a group, a transaction and some tools.
    "replicated": r"test_(fetch_sessions|resuming)\.py|test_acks.*-all|test_grown_topic"
                  r"|test_list_describe_delete.*(librdkafka|java|franz-go)"
                  r"|transaction\w+\.py::test_abort"
                  r"|test_kafka_(topics|reassign|metadata)|test_accept_release_reject",
}
# The tests that are about a single node.
NOT_REPLICATED = {
    "test_epochs": "it expects one broker id, and one leader epoch for each start of that broker",
    "test_lost": "it needs write.caching and the loss of a partition's only replica",
    "test_directories": "it sets one broker's directories; tests/cluster has such moves",
    "test_telemetry": "it reads one broker's /metrics, and a client pushes to any broker",
    "test_share_(state|leader)": "it sends every request to one broker",
}

# A step that does too much work stalls its shard for one client after the other. One that the
# machine slowed down does not recur.
RECURRING_STALL = 5


def pytest_configure(config):
    config.addinivalue_line("markers", "partitions(count): those of the test's topic")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Marks the tests by their setup. A long test, or an old client, runs only against one node."""
    repeated = set()
    for item in items:
        if setup := getattr(item, "callspec", None) and item.callspec.params.get("clients_setup"):
            is_quick = re.search(QUICK[setup], item.nodeid)
            if setup != "single" and item.get_closest_marker("soak"):
                repeated.add(item)
            if not is_quick:
                item.add_marker("soak")
            is_long = item.get_closest_marker("soak")
            if setup == "single" and not is_long and matrix.is_repetition(item.nodeid):
                item.add_marker("matrix")
            for pattern, why in NOT_REPLICATED.items() if setup == "replicated" else ():
                if re.search(pattern, item.nodeid):
                    item.add_marker(pytest.mark.skip(reason=why))
            subject = "quick" if is_quick and setup != "single" else subject_of(item)
            item.add_marker(pytest.mark.xdist_group(f"clients-{setup}-{subject}"))
    config.hook.pytest_deselected(items=list(repeated))
    items[:] = [item for item in items if item not in repeated]


def subject_of(item):
    """The tests of one subject share a worker, and so a broker and the JVMs."""
    subject = item.module.__name__.removeprefix(f"{__package__}.").replace("test_", "")
    if subject == "groups":
        return f"{item.callspec.params['protocol']}-groups"
    if subject in ("answers", "fetch_sessions", "resuming", "shares") or subject.endswith("tools"):
        return "requests"
    return subject


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Adds the end of the clients' logs to a failure, and ends the clients."""
    outcome = yield
    fixtures = getattr(item, "funcargs", {})
    if outcome.failed and "clients" in fixtures:
        outcome.sections += [(log.name, last_lines(log))
                             for log in sorted(fixtures["logs"].iterdir()) if log.stat().st_size]
        for client in fixtures["clients"].values():
            client.stop()
    return outcome


@pytest.fixture(scope="package", params=QUICK)
def clients_setup(request):
    return request.param


@pytest.fixture(scope="package")
def launch(clients_setup, pytestconfig, binary, tmp_path_factory):
    """A function that gives a broker of this setup, for use in `with`."""
    is_reference = pytestconfig.getoption("reference")

    def launch(settings, is_small):
        if pytestconfig.getoption("bootstrap"):
            raise Unsupported("it needs a broker of its own")
        if is_reference and clients_setup == "epoll":
            raise Unsupported("Apache Kafka has no io_uring to be denied")
        install()
        directory = tmp_path_factory.mktemp("broker")
        if clients_setup == "replicated":
            kind = "java" if is_reference else "corelog"
            return replicated.Brokers(binary, directory, kind, settings)
        if is_reference:
            return single.apache(directory, settings)
        node = single.corelog(binary, directory, settings, is_small=is_small)
        if clients_setup == "epoll":
            node.wrapper = [str(cluster.CLIENTS.parent / "seccomp")]
        return node

    return launch


@pytest.fixture(scope="package")
def broker(clients_setup, launch, pytestconfig):
    """A broker with its defaults. In the end its log must have no error and no recurring stall."""
    if clients_setup == "single" and (address := pytestconfig.getoption("bootstrap")):
        install()
        yield types.SimpleNamespace(
            address=address, data=pytestconfig.getoption("log_dir"), check_running=lambda: None)
        return
    # Each new classic group would wait for three seconds. The other setups keep that default.
    settings = {"group.initial.rebalance.delay.ms": 100} if clients_setup == "single" else {}
    with launch(settings, is_small=False) as broker:
        yield broker
        if broker.kind == "corelog":
            log = "".join(logged(node.log) for node in getattr(broker, "brokers", [broker]))
            check_log(log, 1 if pytestconfig.getoption("timings") else RECURRING_STALL)


def check_log(log, stall_limit):
    faults = re.findall(r"^.*(?:ERROR|panicked).*$", log, re.MULTILINE)
    stalls = collections.Counter(re.findall(r"held up its shard: (.*?)(?: shard=|$)", log, re.M))
    faults += [f"{count} stalls: {step}" for step, count in stalls.items() if count >= stall_limit]
    assert not faults, "\n".join(["the broker's log has:", *faults])


@pytest.fixture(scope="package")
def logs(broker, tmp_path_factory):
    """The directory for what this broker's clients and tools print."""
    return tmp_path_factory.mktemp("clients")


@pytest.fixture(scope="package")
def prefix():
    return f"clients-{secrets.token_hex(3)}"


@pytest.fixture(scope="package")
def clients(broker, logs, prefix):
    """Every client by name. In the end they check a cluster's replicas, and delete the topics."""
    with talking_to(broker, logs) as clients:
        yield clients
        if clients["helper"].cluster:
            replicated.check_replication(answers.Asker(clients["wire"], clients["helper"]))
        clients["helper"].call("delete_all", prefix=prefix)


@pytest.fixture(scope="package")
def tools(broker, logs):
    with contextlib.closing(Tools(broker.address, logs, broker.data)) as tools:
        yield tools


@pytest.fixture(scope="module")
def helper(clients):
    return clients["helper"]


@pytest.fixture(scope="module")
def asker(clients, helper):
    if not helper.cluster:
        yield answers.Asker(clients["wire"], helper)
        return
    wires = helper.cluster.wires()
    yield replicated.Asker(wires, helper)
    for wire in wires.values():
        wire.stop()


@pytest.fixture
def client(request, clients):
    """The client whose name is the test's parameter."""
    if request.param == OLD_JAVA:
        cluster.install("ecosystem")
    return clients[request.param]


@pytest.fixture
def name(request, broker, clients, prefix):
    """A name of the test's own, for a topic, a group or a transactional id."""
    broker.check_running()  # or the test would only wait for its deadlines
    test = f"{request.path.stem} {request.node.name}".replace("test_", "")
    return "-".join([prefix, *re.findall(r"[a-zA-Z0-9]+", test)])


@pytest.fixture
def topic(name):
    return name
