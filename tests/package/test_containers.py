"""Builds the image from a package, and runs it alone and with Compose.

tests/package/compose has files that were written for other images of Kafka.
"""

import contextlib
import json
import socket
from pathlib import Path

import pytest

from tests.package import podman
from tests.package.common import DEADLINE, consume, produce, wait_until
from tests.package.podman import CHECKOUT
from tests.package.stack import PUBLISHED, Ledger, Stack, check_image, check_services, container

pytestmark = [pytest.mark.xdist_group("package"), pytest.mark.usefixtures("image")]


@pytest.fixture(scope="module")
def image(dist, containers):
    podman.build("corelog", *dist.glob("*.tar.gz"))


def overridden(file, **settings):
    """The stack of a compose file, with these settings for each service."""
    override = podman.scratch() / "override.yml"
    override.write_text(json.dumps({"services": dict.fromkeys(Stack(file).services(), settings)}))
    return Stack(file, override)


@contextlib.contextmanager
def foreign(name):
    """Only the image changes."""
    file = CHECKOUT / f"tests/package/compose/{name}.yml"
    with overridden(file, image="corelog", pull_policy="never") as stack:
        stack.run("up", "--detach")
        yield stack.nodes()


def cluster_of(*nodes):
    (cluster,) = {node.ready() for node in nodes}
    assert cluster, "no node has started"
    return cluster


def write(node, address, record):
    node.eventually(f"corelog produce t --bootstrap {address}", record)
    assert record in node.eventually(f"corelog consume t --bootstrap {address}").split()


def serves(nodes, address):
    """A topic with a replica on each node takes a record."""
    create = f"corelog topic create t --replication-factor {len(nodes)} --bootstrap {address}"
    nodes[-1].eventually(f"{create} --if-not-exists")
    write(nodes[-1], address, "first")


def test_image_has_its_user_libraries_and_notices(binary):
    check_image("corelog", binary)


@pytest.mark.parametrize(("options", "has_rings"), [
    (["--ulimit=memlock=65536", *podman.ULIMITS], False),
    ([f"--security-opt=seccomp={CHECKOUT}/packaging/seccomp.json"], True),
], ids=["default", "ours"])
def test_default_profile_gives_epoll_and_ours_io_uring(binary, options, has_rings):
    with container("--read-only", "--cpus=1", *PUBLISHED, *options) as node:
        cluster_of(node)
        produce("host", binary)
        files = node.eventually("ls -l /proc/1/fd")
        assert ("[io_uring]" in files) == has_rings, files
        assert ("the I/O backend is epoll" in node.log()) != has_rings
        assert "Seccomp:\t2" in node.eventually("cat /proc/1/status")
        node.stop()


def crash(node):
    """Kills the broker, and waits until the engine has restarted it."""
    before = node.inspect()["State"]["Pid"]
    podman.call(*podman.beside_podman("sh", "-c", f"kill -KILL {before}"))
    wait_until(lambda: node.inspect()["State"]["Pid"] not in (0, before), pause_s=0.5)
    node.eventually("corelog status --since-start")


@pytest.mark.parametrize("name", ["one-node", "three-nodes"])
def test_compose_file_serves_every_port_and_keeps_its_records_through_a_kill(binary, name):
    # On a busy machine a start may take as long as any other step of a test.
    patient = {"start_period": f"{podman.DEADLINE}s"}
    with overridden(CHECKOUT / f"packaging/compose/{name}.yml", healthcheck=patient) as stack:
        stack.up()
        nodes, names = stack.nodes(), stack.services()
        cluster, ports = cluster_of(*nodes), range(9092, 9092 + len(nodes))
        for index, node in enumerate(nodes):
            state = node.inspect()
            assert state["State"]["Health"]["Status"] == "healthy" and "ignored" not in node.log()
            published = sum(filter(None, state["NetworkSettings"]["Ports"].values()), [])
            assert {port["HostIp"] for port in published} == {"127.0.0.1"}, published
            check_services(8080 + 10 * index, f"avro-{index}")
        serves(nodes, f"{names[0]}:19092")
        nodes[-1].eventually(f"corelog schema list --registry http://{names[0]}:8081")
        produce("host", binary)
        with Ledger(binary, ports) as ledger:
            ledger.advances()
            crash(nodes[0])
            ledger.advances()
            stack.run("stop")
            assert [node.inspect()["State"]["ExitCode"] for node in nodes] == [0] * len(nodes)
            stack.run("down")
            stack.up()
            ledger.advances()
        assert cluster_of(*stack.nodes()) == cluster
        write(nodes[0], f"{names[-1]}:19092", "second")
        for port in ports:
            consume("host", binary, f"127.0.0.1:{port}")


@pytest.mark.parametrize("name", ["bitnami", "one-voter"])
def test_bitnami_and_a_sole_voter_each_make_one_cluster(name):
    with foreign(name) as nodes:
        assert cluster_of(*nodes) == "q1Sh7CtQTn2xWzVbLk0aPg"
        serves(nodes, "n1:9092")


def test_bitnami_with_sasl_serves_nobody_without_a_login():
    with foreign("bitnami-sasl") as [node]:
        cluster_of(node)
        command = "corelog topic list --bootstrap n1:9092"
        login = "--security-protocol SASL_PLAINTEXT --sasl-mechanism PLAIN --sasl-user app"
        node.eventually(f"env CORELOG_SASL_PASSWORD=example {command} {login}")
        assert node.execute(*command.split())[0] != 0


def test_replicas_under_zookeeper_are_refused():
    with foreign("zookeeper") as nodes:
        for node in nodes:
            assert not node.ready() and node.inspect()["State"]["ExitCode"] == 2
            assert "controller.quorum.voters" in node.log().lower().replace("_", ".")


def test_confluents_volume_gets_the_records():
    with foreign("volume") as [node]:
        cluster_of(node)
        serves([node], "n1:9092")
        assert "topics" in node.eventually("ls /var/lib/kafka/data").split()
        assert not node.eventually("ls -A /var/lib/corelog")


def test_listeners_that_are_only_advertised_are_opened(binary):
    with foreign("advertised-only") as [node]:
        cluster_of(node)
        serves([node], "n1:29092")
        produce("host", binary)


def test_every_address_has_both_families_and_ipv4_rules_still_match():
    environment = {
        "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:9092",
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://127.0.0.1:9092",
        "KAFKA_AUTHORIZER_CLASS_NAME": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND": "true",
        # The host, on podman's default network.
        "KAFKA_MAX_CONNECTIONS_PER_IP_OVERRIDES": "10.88.0.1:0",
    }
    variables = [f"--env={name}={value}" for name, value in environment.items()]
    has_ipv6 = Path("/proc/sys/net/ipv6").exists()
    for option in "bindv6only", "conf.all.disable_ipv6":
        with container(*variables, *[f"--sysctl=net.ipv6.{option}=1"] * has_ipv6) as node:
            address = node.inspect()["NetworkSettings"]["IPAddress"]
            cluster_of(node)
            node.eventually("corelog topic create guarded --if-not-exists")
            acl = "corelog acl add --principal * --operation all --topic guarded"
            node.eventually(acl)
            node.eventually(f"{acl} --deny --host 127.0.0.1")
            assert "guarded" not in node.eventually("corelog topic list")
            if has_ipv6 and option == "bindv6only":
                assert "guarded" in node.eventually("corelog topic list --bootstrap [::1]:9092")
                assert node.execute("bash", "-c", ": </dev/tcp/::1/9404")[0] == 0
            socket.create_connection((address, 9404), DEADLINE).close()
            with socket.create_connection((address, 9092), DEADLINE) as limited:
                assert limited.recv(1) == b""
            assert "::ffff:" not in node.log()
            assert "corelog ready on 0.0.0.0:9092," in node.log()
