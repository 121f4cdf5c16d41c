"""The rendered chart against mocks of the scheduler, the kubelet and the cluster."""

import contextlib
import json
import os
import re
import signal
import subprocess
import tempfile
import time
from collections import Counter
from pathlib import Path

from tests.kubernetes import tools
from tests.package.common import run

DOMAIN = "logs-nodes.test.svc"
ZONE = "topology.kubernetes.io/zone"
TLS = {"security": {"tlsSecret": "tls"}}
# In virtual time. `corelog` answers from the files in `early`, and after `change` from `late`.
PROGRAMS = {
    "date": "cat now",
    "sleep": "echo $(($(cat now) + $1)) >now",
    "getent": "test ! -e uninstalled",
    "corelog": '''cd "$([ "$(cat now)" -lt "$(cat change)" ] && echo early || echo late)"
                  echo "$*" >>../calls
                  if [ "$2" = status ]; then cat status; else exit "$(cat code)"; fi''',
}


def rendered(values, *flags):
    """The StatefulSet and the Jobs by name. A second chart turns their YAML into JSON."""
    text = run(tools.helm(), "template", "logs", tools.CHART, "--values=-", *flags,
               input=json.dumps(values))
    documents = [one for one in text.split("\n---\n")
                 if re.search("^kind: (StatefulSet|Job)$", one, re.MULTILINE)]
    listed = "all:\n" + "".join("- " + one.replace("\n", "\n  ") + "\n" for one in documents)
    with tempfile.TemporaryDirectory() as chart:
        Path(chart, "Chart.yaml").write_text("{apiVersion: v2, name: json, version: 1.0.0}")
        Path(chart, "templates").mkdir()
        Path(chart, "templates/all.yaml").write_text("{{ toJson .Values }}")
        text = run(tools.helm(), "template", chart, "--values=-", input=listed)
    return {one["metadata"]["name"]: one["spec"]
            for one in json.loads(text[text.index("{"):])["all"]}


def pod_of(spec):
    return spec["template"]["spec"]


def status(nodes=3):
    """The part of `corelog cluster status` that the scripts read."""
    return json.dumps({"nodes": [{"address": f"logs-{node}.{DOMAIN}:9092"}
                                 for node in range(nodes)]})


def calls(home):
    """The arguments of each run of `corelog`."""
    return (home / "calls").read_text().splitlines()


def install(home, programs):
    for name, text in programs.items():
        (home / name).write_text(f"#!/bin/sh\n{text}\n")
        (home / name).chmod(0o755)


def environment(home, container, **more):
    given = {one["name"]: one["value"] for one in container["env"] if "value" in one}
    return given | {"PATH": f"{home}:{os.environ['PATH']}", "DOMAIN": DOMAIN} | more


def within(home, command):
    """A container's command, with its paths below `home`."""
    return [re.sub("/etc/corelog|/run/|/proc/1/fd/", lambda found: f"{home}{found[0]}", word)
            for word in command]


@contextlib.contextmanager
def cluster(early, late=None, change=0):
    """A directory whose `corelog` has first the one and then the other code and status."""
    with tempfile.TemporaryDirectory() as name:
        home = Path(name)
        install(home, PROGRAMS)
        for directory in "early", "late", "proc/1/fd", "run/keystore", "etc/corelog/tls":
            (home / directory).mkdir(parents=True)
        for time_of, (code, text) in ("early", early), ("late", late or early):
            (home / time_of / "code").write_text(str(code))
            (home / time_of / "status").write_text(text)
        (home / "now").write_text("1500")
        (home / "change").write_text(str(1500 + change))
        yield home


def test_a_stopping_pod_waits_for_its_peers():
    pod = pod_of(rendered({})["logs"])
    [container] = pod["containers"]
    command = container["lifecycle"]["preStop"]["exec"]["command"]

    def stops_after(node, home):
        subprocess.run(within(home, command), cwd=home, check=True,
                       env=environment(home, container, CORELOG_NODE_ID=str(node)))
        return int((home / "now").read_text()) - 1500

    safe, evicted = (0, status()), (10, status())
    for name, early, late, expected in (
            ("a healthy cluster", safe, None, 5),
            ("an evicted peer returns", evicted, safe, 110),
            ("it never returns", evicted, None, 590),
            ("a single node", (10, status(1)), None, 0),
            ("the quorum is lost", (1, status()), None, 35),
            ("nothing responds", (1, ""), None, 0)):
        with cluster(early, late, change=100) as home:
            assert (found := stops_after(1, home)) == expected, f"{name}: {found}"
        assert pod["terminationGracePeriodSeconds"] >= expected + 120
    with cluster(evicted) as home:
        (home / "uninstalled").touch()
        assert stops_after(1, home) == 5
    turns = []
    for node in range(3):
        with cluster(safe) as home:
            turns.append(stops_after(node, home))
            assert calls(home)[-1] == f"cluster drain {node} --dry-run --if-degraded"
    assert turns == [15, 5, 10], turns


def may_schedule(pod, node, zone, placed, zones):
    """The scheduler's filter for spread constraints. `placed` has the other pods' zones."""
    for rule in pod["topologySpreadConstraints"]:
        if rule["whenUnsatisfiable"] != "DoNotSchedule":
            continue
        assert rule["topologyKey"] == ZONE
        chosen = {node, *placed}
        for one in rule["labelSelector"].get("matchExpressions", []):
            assert (one["key"], one["operator"]) == ("apps.kubernetes.io/pod-index", "In")
            chosen &= set(map(int, one["values"]))
        counts = Counter(it for other, it in placed.items() if other in chosen)
        least = min(counts[it] for it in zones) if len(zones) >= rule.get("minDomains", 1) else 0
        if counts[zone] + (node in chosen) - least > rule["maxSkew"]:
            return False
    return True


def test_pods_return_to_their_zones_and_controllers_are_spread():
    own = {"weight": 1, "podAffinityTerm": {"topologyKey": "own"}}
    preferred = "preferredDuringSchedulingIgnoredDuringExecution"
    for controllers, racks, layout, full in ((3, {}, "abcab", "ac"), (5, {}, "abcabcc", "a"),
                                             (3, {"maxControllers": 2}, "abab", "a")):
        pod = pod_of(rendered({
            "nodes": len(layout), "controllers": controllers, "racks": racks | {"enabled": True},
            "affinity": {"podAntiAffinity": {preferred: [own]}}})["logs"])
        for node, zone in enumerate(layout):
            others = {other: it for other, it in enumerate(layout) if other != node}
            assert may_schedule(pod, node, zone, others, "abcd"), f"{node} of {layout} is Pending"
        # Whatever zones the brokers have taken, controller 1 joins no zone that is full.
        others = {other: it for other, it in enumerate(layout[:controllers]) if other != 1}
        others |= dict.fromkeys(range(controllers, len(layout)), "b")
        assert not any(may_schedule(pod, 1, zone, others, "abc") for zone in full), layout
        terms = pod["affinity"]["podAntiAffinity"][preferred]
        assert [one["podAffinityTerm"]["topologyKey"] for one in terms] == ["own", ZONE]


def before(home, values, stateful_set):
    """Runs the first hook. Its API server has this StatefulSet, and no pods."""
    [container] = pod_of(rendered(values)["logs-before"])["containers"]
    (home / "set").write_text("HTTP/1.0 200 OK\r\n\r\n" + json.dumps(
        stateful_set, separators=",:") if stateful_set else "HTTP/1.0 404 Not Found")
    install(home, {"openssl": "grep -q statefulsets && cat set || echo HTTP/1.0 404 Not Found"})
    (home / "run/api").mkdir()
    (home / "run/api/token").touch()
    return subprocess.run(
        within(home, container["command"]), cwd=home, capture_output=True, text=True, check=False,
        env=environment(home, container, NAMESPACE="test", KUBERNETES_SERVICE_HOST="api.test",
                        KUBERNETES_SERVICE_PORT="443"))


def resize(nodes, controllers, rest):
    return (f"cluster resize --nodes {nodes} --controllers {controllers} "
            f"--address logs-{{id}}.{DOMAIN}:9093 {rest}")


def test_an_upgrade_keeps_no_controller_from_its_volume():
    # A cluster that is down gives the code 1, and must still be upgraded.
    for code, most, remedy in (0, 0, ""), (10, 0, "racks.maxControllers"), (0, 2, ""), (1, 0, ""):
        with cluster((code, "")) as home:
            done = before(home, {"racks": {"enabled": True, "maxControllers": most}},
                          {"spec": {"replicas": 1}})
            assert calls(home) == [resize(3, 3, f"check --controllers-per-rack {most or 1}")]
        assert done.returncode == bool(remedy) and remedy in done.stderr, done.stderr


def test_no_size_pins_a_minimum():
    for nodes in 1, 2, 3:
        [container] = pod_of(rendered({"nodes": nodes, "controllers": 1})["logs"])["containers"]
        assert "CORELOG_MIN_INSYNC_REPLICAS" not in {one["name"] for one in container["env"]}


def test_the_hooks_resize_the_cluster_and_fail_with_that_command():
    values = {"nodes": 1, "controllers": 1, "scaling": {"throttle": "2MiB"}}
    stateful_set = {"metadata": {"annotations": {"corelog/controllers": "1"}},
                    "spec": {"replicas": 1}}
    with cluster((1, "")) as home:
        assert before(home, values, stateful_set).returncode == 0
        assert not (home / "calls").exists(), "an upgrade of the same size needs no cluster"
    for code in 0, 1:
        with cluster((code, "")) as home:
            done = before(home, values, stateful_set | {"spec": {"replicas": 2}})
            assert calls(home) == [resize(1, 1, "--throttle 2MiB prepare")]
        assert done.returncode == code, done.stderr
    [container] = pod_of(rendered({})["logs-after"])["containers"]
    with cluster((0, "")) as home:
        subprocess.run(within(home, container["command"]), cwd=home, check=True,
                       env=environment(home, container))
        assert calls(home) == [resize(3, 3, "check"), resize(3, 3, "finish")]


def project(home, pod, secret):
    """Does the kubelet's work for the Secret, which is None while it does not exist."""
    [volume] = (one for one in pod["volumes"] if one["name"] == "tls")
    source, mount = volume["projected"]["sources"][0]["secret"], home / "etc/corelog/tls"
    files = Path(tempfile.mkdtemp(dir=mount))
    for item in source["items"]:
        if item["key"] in (secret or {}):
            (files / item["path"]).write_text(secret[item["key"]])
        else:
            assert source.get("optional"), f"the pod never starts without {item['key']}"
    (mount / "new").symlink_to(files)
    (mount / "new").rename(mount / "..data")


def test_the_first_hook_needs_no_secret_and_hooks_have_a_deadline():
    specs = rendered(TLS)
    with cluster((1, "")) as home:
        project(home, pod_of(specs["logs-before"]), None)
        done = before(home, TLS, None)
    assert done.returncode == 0, done.stderr
    assert all(specs[f"logs-{hook}"]["activeDeadlineSeconds"] for hook in ("before", "after"))


def test_a_node_follows_its_secret_in_either_form():
    pod = pod_of(rendered(TLS | {"dnsCacheSeconds": 0})["logs"])
    [container] = pod["containers"]
    with cluster((0, "")) as home:
        (home / "sleep").unlink()
        install(home, {"corelog": 'cat ".$CORELOG_SSL_KEYSTORE_LOCATION" >first; exec sleep 600'})
        variables = environment(home, container, CORELOG_NODE_ID="0")
        keystore, truststore = (home / variables[f"CORELOG_SSL_{name}STORE_LOCATION"].lstrip("/")
                                for name in ("KEY", "TRUST"))

        def await_words(file, words):
            end = time.monotonic() + 120
            while not (file.exists() and file.read_text().split() == words.split()):
                assert time.monotonic() < end, f"{file} never has {words}"
                time.sleep(0.05)

        project(home, pod, None)
        with subprocess.Popen(within(home, container["command"]), cwd=home, env=variables,
                              stderr=subprocess.PIPE, start_new_session=True) as node:
            try:
                assert b"waiting for the Secret" in node.stderr.readline()
                pair = {"tls.key": "key", "tls.crt": "chain", "ca.crt": "ca"}
                project(home, pod, pair)
                await_words(home / "first", "key chain")
                assert keystore.stat().st_mode & 0o777 == 0o600
                project(home, pod, pair | {"tls-combined.pem": "both", "ca.crt": "renewed"})
                await_words(keystore, "both")
                await_words(truststore, "renewed")
            finally:
                os.killpg(node.pid, signal.SIGKILL)


def test_openshift_assigns_the_group():
    openshift = ["--api-versions=security.openshift.io/v1"]
    for values, flags, group in (({}, [], 9092), ({}, openshift, None),
                                 ({"podSecurityContext": {"fsGroup": 7}}, openshift, 7)):
        for name, spec in rendered(values, *flags).items():
            assert pod_of(spec)["securityContext"].get("fsGroup") == group, name
