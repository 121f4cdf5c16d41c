"""`corelog cluster bundle` against healthy and sick clusters, and against Apache Kafka."""

import os
import signal
import subprocess

from tests.clients.services.bundles import OF_CLUSTER, OF_CORELOG, OF_NODE, Bundle, paths
from tests.clients.services.console_support import Console, export_path
from tests.clients.services.nodes import PATIENT, SERVICES
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOOL_S, checked
from tests.cluster import single

BUNDLE = ("cluster", "bundle")


def controller_of(node):
    return f"127.0.0.1:{node.ports['controller']}"


def third_is_dedicated(node):
    own = {"process.roles": "controller", "listeners": f"CONTROLLER://{controller_of(node)}"}
    own |= dict.fromkeys((*SERVICES.values(), "inter.broker.listener.name"))
    shared = {"default.replication.factor": 2, "http.listener": "off"}
    return PATIENT | shared | (own if node.id == 3 else {})


def check_healthy(bundle):
    expected = OF_CLUSTER | paths(1) | paths(2) | paths(3) | {"index.json"}
    expect((bundle.missing, set(bundle)), ({}, expected), "the gaps and the files")
    expect(bundle.json("status.json")["cluster_id"], bundle.index["cluster_id"], "the cluster")
    assert "quorum: leader" in bundle["status.txt"]
    topic = bundle.json("topics.json")["orders"]
    expect(topic["configs"], {"retention.ms": "86400001"}, "the topic's own configs")
    assert topic["partitions"][0].startswith("0: leader "), topic
    for node in bundle.index["nodes"]:
        version, settings, doctor = (
            bundle.json(f"{node['directory']}{name}.json")
            for name in ("version", "settings", "doctor")
        )
        expect((version["node"], version["version"]), (node["id"], node["version"]), "the node")
        expect(settings["static"]["node.id"], str(node["id"]), "its settings")
        assert f"Linux {os.uname().release}" in str(doctor["findings"]), doctor
        assert f"node={node['id']}" in bundle[f"{node['directory']}log.txt"]
        assert "kafka_controller_" in bundle[f"{node['directory']}metrics.txt"]
    assert 'topic="orders"' in bundle["nodes/1/metrics.txt"]


def test_a_cluster_that_falls_apart(site, tmp_path):
    first, second, third = site.new_cluster("sick", third_is_dedicated, is_secured=False)
    first.cli("topic", "create", "orders", "--config", "retention.ms=86400001")
    first.cli("produce", "orders", input="one\n")
    check_healthy(Bundle.take(first.command(*BUNDLE), tmp_path))

    second.broker.send(signal.SIGSTOP)
    third.kill()
    bundle = Bundle.take(first.command(*BUNDLE, "--timeout=100s"), tmp_path)
    expect(set(bundle.missing), paths(2) | paths(3), "the gaps without a quorum")
    assert "refuses connections" in bundle.missing["nodes/3/log.txt"], bundle.missing
    for address in (second.bootstrap, controller_of(second)):
        assert address in bundle.missing["nodes/2/log.txt"], bundle.missing
    assert "no majority" in bundle["status.txt"], bundle["status.txt"]

    # Each listener of the paused node gets 5 s.
    hurried = Bundle.take(first.command(*BUNDLE, "--timeout=8s"), tmp_path)
    assert any("raise --timeout" in why for why in hurried.missing.values()), hurried.missing
    assert any("cluster status" in why for why in hurried.missing.values()), hurried.missing

    # Without a quorum, the broker of a restarted node does not listen.
    second.kill()
    first.kill()
    first.broker.launch()
    command = [site.corelog, *BUNDLE, "--controller", controller_of(first)]
    first.await_log("waiting for a leader of the quorum")
    bundle = Bundle.take(command, tmp_path)
    assert paths(1) <= set(bundle) and paths(2) | paths(3) <= set(bundle.missing), bundle.missing
    assert "waiting for a leader of the quorum" in bundle["nodes/1/log.txt"]
    assert "only controllers were asked" in bundle.missing["topics.json"]

    first.kill()
    before = set(tmp_path.iterdir())
    done = first.attempt(*BUNDLE, cwd=tmp_path)
    assert done.returncode == 1 and "--controller" in done.stderr, done
    expect(set(tmp_path.iterdir()), before, "the files after a failure")


def test_the_file_and_standard_output(site, tmp_path):
    node, taken, link = site.plain, tmp_path / "taken.tar.gz", tmp_path / "link.tar.gz"
    text = node.cli(*BUNDLE, taken)
    assert str(taken) in text and "missing" not in text, text
    content = taken.read_bytes()
    link.symlink_to(tmp_path / "elsewhere")
    for file, why in ((taken, "exists"), (link, "exists"), (tmp_path / "no/b", "be written")):
        done = node.attempt(*BUNDLE, file)
        assert done.returncode == 1 and why in done.stderr, done
    assert taken.read_bytes() == content and not link.exists()
    expect(list(tmp_path.glob(".*")), [], "the drafts")
    expect(node.attempt(*BUNDLE, "--timeout=0s").returncode, 2, "the exit code without time")
    piped = subprocess.run(
        node.command(*BUNDLE, "-"), capture_output=True, check=True, timeout=TOOL_S
    )
    expect(set(Bundle(piped.stdout)), OF_CLUSTER | paths(1) | {"index.json"}, "the piped files")


def test_rights_at_a_terminal_and_in_the_console(site, tmp_path):
    node = site.node("rights", {"console.export.enable": "false"}, is_secured=True)
    node.allow("alice", "--cluster", "--operation=Describe", "--operation=DescribeConfigs")
    node.allow("bob", "--cluster", "--operation=Alter")
    node.allow("carol", "--cluster", "--operation=Alter", "--operation=DescribeConfigs")
    download = export_path(*BUNDLE, "-", name="b.tar.gz")
    needed = "ALTER and DESCRIBE_CONFIGS on the cluster"
    for user in ("alice", "bob"):
        done = node.attempt(*BUNDLE, user=user, cwd=tmp_path)
        assert done.returncode == 1 and needed in done.stderr, done
        assert needed in Console.of(node, user).web.get(download).error(422)
    expect(list(tmp_path.glob("*.tar.gz")), [], "the bundles of denied users")
    expect(Bundle.take(node.command(*BUNDLE, user="carol"), tmp_path).missing, {}, "the gaps")

    console = Console.of(node, "carol")
    response = console.web.get(download)
    expect(response.headers["Content-Disposition"], 'attachment; filename="b.tar.gz"', "the name")
    expect(Bundle(response.body).missing, {}, "the gaps of the download")
    assert "writes no file" in console.web.get(export_path(*BUNDLE)).error(422)
    assert "`-`" in console.web.get(export_path(*BUNDLE, str(tmp_path / "b"))).error(400)
    assert "/api/export" in console.post(*BUNDLE, "-").error(400)

    def has_line():
        log = Bundle.take(node.command(*BUNDLE), tmp_path)["nodes/1/log.txt"]
        return "denied an HTTP request" in log

    # The process of the services logs this refusal.
    foreign = node.registry.get("/subjects", headers={"Origin": "http://foreign.test"})
    expect(foreign.status, 403, "the status for another site's page")
    eventually(has_line, True, "a line of the child in the bundle", wait_s=30)


def test_apache_kafka(binary, tmp_path):
    settings = {"ssl.key.password": "planted-key", "plugin.token": "planted-token"}
    with single.apache(tmp_path / "kafka", settings | {"broker.rack": "planted-rack"}) as node:
        checked([binary, "topic", "create", "orders", "--bootstrap", node.address])
        bundle = Bundle.take([binary, *BUNDLE, "--bootstrap", node.address], tmp_path)
    expect(set(bundle.missing), paths(1, OF_CORELOG), "what Kafka leaves out")
    assert "Apache Kafka" in bundle.missing["nodes/1/log.txt"], bundle.missing
    assert paths(1, OF_NODE - OF_CORELOG) | OF_CLUSTER <= set(bundle)
    assert "metadata.version" in bundle.json("nodes/1/apis.json")["features"]
    assert "orders" in bundle.json("topics.json")
    text = "".join(bundle.values())
    found = [word for word in ("key", "token", "rack") if f"planted-{word}" in text]
    expect(found, ["rack"], "the planted values")
