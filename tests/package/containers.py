"""Runs the image, the compose files and the StatefulSet: SCRATCH BASE BINARIES.

tests/package/compose has files that were written for other images of Kafka.
"""

import contextlib
import http.client
import re
import signal
import socket
import sys
import time
from pathlib import Path

import yaml
from common import DEADLINE, Skipped, consume, produce, run, run_tests
from runtime import CHECKOUT, Container, Image, Spec, announce, isolate, stop
from sandbox import wait_until

SCRATCH, BASE, BINARIES = map(Path, sys.argv[1:])
CORELOG = BINARIES / "corelog"
NAMESPACE = "streams"


@contextlib.contextmanager
def created(specs):
    nodes = [Container(IMAGE, spec, SCRATCH) for spec in specs]
    announce(nodes)
    try:
        yield nodes
    except Exception as error:
        logs = "".join(f"\n{node.spec.name}:\n{node.log()}" for node in nodes)
        raise AssertionError(logs) from error
    finally:
        for node in nodes:
            node.remove()


def services(path):
    return yaml.safe_load((CHECKOUT / path).read_text())["services"]


def compose(path):
    return created(
        Spec(
            name,
            service.get("hostname", "0123456789ab"),
            {key: str(value) for key, value in service["environment"].items()},
            [volume.split(":")[1] for volume in service.get("volumes", [])],
            service.get("ports", []),
        )
        for name, service in services(path).items()
    )


def foreign(name):
    return compose(f"tests/package/compose/{name}.yml")


def start(*nodes):
    """Returns the id of their one cluster."""
    for node in nodes:
        node.start()
    (cluster,) = {node.ready() for node in nodes}
    assert cluster, "no node has started"
    return cluster


def eventually(node, command, input=""):
    deadline = time.monotonic() + DEADLINE
    while (done := node.execute(*command.split(), input=input))[0] != 0:
        assert time.monotonic() < deadline, f"{command}: {done}"
        time.sleep(0.5)
    return done[1]


def write(node, address, record):
    eventually(node, f"corelog produce t --bootstrap {address}", record)
    assert record in eventually(node, f"corelog consume t --bootstrap {address}").split()


def serves(nodes, address):
    """A topic with a replica on each node takes a record."""
    create = f"corelog topic create t --replication-factor {len(nodes)} --bootstrap {address}"
    eventually(nodes[-1], create)
    write(nodes[-1], address, "first")


def image_has_its_user_libraries_and_authorities():
    with created([Spec("n", "n", {}, [])]) as [node]:
        for command, expected in [
            ("id", "uid=9092(corelog) gid=9092(corelog) groups=9092(corelog)\n"),
            ("stat -c %U:%a .", "corelog:750"),
            ("stat -c %U:%a /usr/bin/corelog", "root:755"),
            ("head -1 /etc/ssl/certs/ca-certificates.crt", "BEGIN CERTIFICATE"),
            ("/sbin/ldconfig -p", "libgssapi_krb5.so.2"),
            ("test -s /usr/share/doc/corelog/LICENSE", ""),
            ("corelog-bench --help", "Usage"),
        ]:
            code, output = node.execute(*command.split())
            assert code == 0 and expected in output, (command, output)
        start(node)
        assert "epoll" in node.log()
        serves([node], "n:9092")
        stop(node)


def compose_files_serve_the_host_and_other_services_and_keep_their_data():
    for path in "packaging/compose/one-node.yml", "packaging/compose/three-nodes.yml":
        checks = [service["healthcheck"]["test"][1:] for service in services(path).values()]
        with compose(path) as nodes:
            assert nodes[0].execute(*checks[0])[0] != 0
            cluster = start(*nodes)
            for node, check in zip(nodes, checks, strict=True):
                eventually(node, " ".join(check))
                assert "ignored" not in node.log()
            serves(nodes, f"{nodes[0].spec.name}:19092")
            produce("host", CORELOG)
            stop(*nodes)
            assert start(*nodes) == cluster
            write(nodes[0], f"{nodes[-1].spec.name}:19092", "second")
            for node in nodes:
                consume("host", CORELOG, node.spec.ports[0].rsplit(":", 1)[0])


def pod(stateful_set, index):
    name = f"{stateful_set['metadata']['name']}-{index}"
    template = stateful_set["spec"]["template"]["spec"]
    (container,) = template["containers"]
    fields = {
        "metadata.name": name,
        "metadata.namespace": NAMESPACE,
        "metadata.labels['apps.kubernetes.io/pod-index']": str(index),
    }
    values = {}
    for one in container["env"]:
        text = one.get("value") or fields[one["valueFrom"]["fieldRef"]["fieldPath"]]
        values[one["name"]] = re.sub(r"\$\((\w+)\)", lambda found: values[found[1]], text)
    volumes = [mount["mountPath"] for mount in container["volumeMounts"]]
    full = f"{name}.{stateful_set['spec']['serviceName']}.{NAMESPACE}.svc"
    return Spec(full, name, values, volumes, group=template["securityContext"]["fsGroup"])


def stateful_set_forms_and_survives_a_rolling_update_with_new_addresses():
    text = (CHECKOUT / "packaging/kubernetes/corelog.yaml").read_text()
    clients, headless, budget, stateful_set = yaml.safe_load_all(text)
    spec = stateful_set["spec"]
    for one in clients, headless, budget, stateful_set:
        selector = one["spec"]["selector"]
        assert selector.get("matchLabels", selector) == spec["template"]["metadata"]["labels"]
    assert headless["metadata"]["name"] == spec["serviceName"]
    assert headless["spec"]["publishNotReadyAddresses"] and budget["spec"]["maxUnavailable"] == 1
    assert spec["podManagementPolicy"] == "Parallel"
    (container,) = spec["template"]["spec"]["containers"]
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}

    def passes(node, probe):
        get = container[f"{probe}Probe"]["httpGet"]
        link = http.client.HTTPConnection(node.address, ports[get["port"]], timeout=DEADLINE)
        with contextlib.closing(link), contextlib.suppress(ConnectionError):
            link.request("GET", get["path"])
            return link.getresponse().status == 200

    def address(node):
        return f"{node.address}:{clients['spec']['ports'][0]['port']}"

    with created(pod(stateful_set, index) for index in range(spec["replicas"])) as nodes:
        # The other pods have no address yet, so their names do not resolve.
        announce(nodes[:1])
        nodes[0].start()
        wait_until(lambda: passes(nodes[0], "startup"))
        assert passes(nodes[0], "liveness") and not passes(nodes[0], "readiness")
        announce(nodes)
        cluster = start(*nodes[1:])
        assert nodes[0].ready() == cluster
        serves(nodes, address(nodes[0]))
        for index, node in reversed(list(enumerate(nodes))):
            other = nodes[index - 1]
            stop(node)
            write(other, address(other), f"without-{index}")
            node.readdress()
            announce(nodes)
            assert start(node) == cluster
            wait_until(lambda: all(passes(one, "readiness") for one in nodes))
            eventually(node, f"corelog cluster status --bootstrap {address(node)}")
        records = eventually(nodes[0], f"corelog consume t --bootstrap {address(nodes[0])}")
        assert set(records.split()) == {"first", "without-0", "without-1", "without-2"}


def bitnami_and_a_sole_voter_each_make_one_cluster():
    for name in "bitnami", "one-voter":
        with foreign(name) as nodes:
            assert start(*nodes) == "q1Sh7CtQTn2xWzVbLk0aPg"
            serves(nodes, "n1:9092")


def bitnami_with_sasl_serves_nobody_without_a_login():
    with foreign("bitnami-sasl") as [node]:
        start(node)
        command = "corelog topic list --bootstrap n1:9092"
        login = "--security-protocol SASL_PLAINTEXT --sasl-mechanism PLAIN --sasl-user app"
        eventually(node, f"env CORELOG_SASL_PASSWORD=example {command} {login}")
        assert node.execute(*command.split())[0] != 0


def replicas_under_zookeeper_are_refused():
    with foreign("zookeeper") as nodes:
        for node in nodes:
            node.start()
            assert not node.ready() and node.process.returncode == 2
            assert "controller.quorum.voters" in node.log().lower().replace("_", ".")


def confluents_volume_gets_the_records():
    with foreign("volume") as [node]:
        start(node)
        serves([node], "n1:9092")
        assert node.path("/var/lib/kafka/data/topics").is_dir()
        assert not list(node.path("/var/lib/corelog").iterdir())


def listeners_that_are_only_advertised_are_opened():
    with foreign("advertised-only") as [node]:
        start(node)
        serves([node], "n1:29092")
        produce("host", CORELOG)


def every_address_has_both_families_and_ipv4_rules_still_match():
    environment = {
        "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:9092",
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://127.0.0.1:9092",
        "KAFKA_AUTHORIZER_CLASS_NAME": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND": "true",
        "KAFKA_MAX_CONNECTIONS_PER_IP_OVERRIDES": "192.0.2.1:0",
    }
    for option in "bindv6only", "conf/all/disable_ipv6":
        with created([Spec("n", "n", environment, [])]) as [node]:
            switch = Path("/proc/sys/net/ipv6", option)
            if switch.exists():
                run("nsenter", f"--net=/run/netns/{node.link}", "tee", switch, input="1")
            start(node)
            eventually(node, "corelog topic create guarded")
            acl = "corelog acl add --principal * --operation all --topic guarded"
            eventually(node, acl)
            eventually(node, f"{acl} --deny --host 127.0.0.1")
            assert "guarded" not in eventually(node, "corelog topic list")
            if switch.exists() and option == "bindv6only":
                assert "guarded" in eventually(node, "corelog topic list --bootstrap [::1]:9092")
                assert node.execute("bash", "-c", ": </dev/tcp/::1/9404")[0] == 0
            socket.create_connection((node.address, 9404), DEADLINE).close()
            with socket.create_connection((node.address, 9092), DEADLINE) as limited:
                assert limited.recv(1) == b""
            assert "::ffff:" not in node.log()
            assert "corelog ready on 0.0.0.0:9092," in node.log()


TESTS = [
    image_has_its_user_libraries_and_authorities,
    compose_files_serve_the_host_and_other_services_and_keep_their_data,
    stateful_set_forms_and_survives_a_rolling_update_with_new_addresses,
    bitnami_and_a_sole_voter_each_make_one_cluster,
    bitnami_with_sasl_serves_nobody_without_a_login,
    replicas_under_zookeeper_are_refused,
    confluents_volume_gets_the_records,
    listeners_that_are_only_advertised_are_opened,
    every_address_has_both_families_and_ipv4_rules_still_match,
]

# Process 1 ignores a signal that has no handler. Its exit ends every container.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
try:
    IMAGE = Image(SCRATCH, BASE, BINARIES)
except Skipped as reason:
    print(f"skipped containers: {reason}\n0 passed, 0 failed, {len(TESTS)} skipped")
    sys.exit()
isolate()
sys.exit(run_tests(TESTS))
