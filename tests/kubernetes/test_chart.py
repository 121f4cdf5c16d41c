"""What the chart renders and refuses. Needs only Helm."""

import json
import re
import subprocess
import tomllib

import pytest

from tests.kubernetes import tools
from tests.package.common import run

TLS = {"tlsSecret": "tls"}
EVERYTHING = {
    "nodes": 5, "storage": {"className": "fast"}, "racks": {"enabled": True},
    "security": TLS | {"usersSecret": "users", "superUsers": ["User:admin"]},
    "external": {"type": "LoadBalancer", "host": "b{id}.test", "annotations": {"a": "{id}"}},
    "services": {"registry": True, "rest": True, "console": True, "hosts": ["*.test"]},
    "tiering": {"url": "s3://logs/site", "credentialsSecret": "store"},
    "serviceMonitor": {"enabled": True, "endpoint": {"interval": "5s"}},
    "settings": {"http.security.protocol": "SSL"}, "podLabels": {"a": "b"},
    "secretSettings": {"delegation.token.secret.key": {"name": "tokens", "key": "key"}},
    "podAnnotations": {"a": "b"}, "nodeSelector": {"a": "b"}, "env": [{"name": "A", "value": "b"}],
    "volumes": [{"name": "a", "emptyDir": {}}], "volumeMounts": [{"name": "a", "mountPath": "/a"}],
}
REFUSED = [
    ({"replicas": 5}, "replicas"),
    ({"storage": {"class": "fast"}}, "class"),
    ({"security": {"tlsSecrets": "tls"}}, "tlsSecrets"),
    ({"storage": {"size": 20}}, "size"),
    ({"nodes": 0}, "nodes"),
    ({"nodes": 2}, "nodes must be at least controllers"),
    ({"controllers": 2}, "controllers"),
    ({"scaling": {"throttle": "fast"}}, "throttle"),
    ({"security": {"usersSecret": "users"}}, "without security.tlsSecret"),
    ({"security": {"clients": "certificate"}}, "without security.tlsSecret"),
    ({"security": TLS | {"superUsers": ["admin"]}}, "superUsers"),
    ({"external": {"type": "NodePort"}}, "allowPlaintext"),
    ({"external": {"type": "LoadBalancer", "host": "one.test"}, "security": TLS}, "{id}"),
    ({"tiering": {"credentialsSecret": "store"}}, "tiering.url"),
    ({"tiering": {"url": "s3://key:secret@logs"}}, "url"),
    ({"podLabels": {"app.kubernetes.io/name": "other"}}, "selects the pods"),
    ({"settings": {"num": {"partitions": 3}}}, "num"),
    ({"settings": {"node.id": 7}}, "the chart sets node.id"),
    ({"settings": {"log.dirs": "/tmp"}}, "the chart sets log.dirs"),
    ({"secretSettings": {"ssl.key.password": {"name": "a"}}}, "key"),
    *(({"settings": {name: value}}, "use secretSettings") for name, value in [
        ("ssl.key.password", "a"), ("ssl.keystore.key", "a"), ("delegation.token.secret.key", "a"),
        ("listener.name.clients.plain.sasl.jaas.config", "a"),
        ("sasl.oauthbearer.client.credentials.client.secret", "a"),
        ("console.connect.clusters", "main=https://user:password@connect:8083")]),
]
VARIABLES = [
    ("log.retention.bytes", 107374182400, "CORELOG_LOG_RETENTION_BYTES", '"107374182400"'),
    ("min.insync.replicas", 3, "CORELOG_MIN_INSYNC_REPLICAS", '"3"'),
    ("delete.topic.enable", False, "CORELOG_DELETE_TOPIC_ENABLE", '"false"'),
    ("ssl.principal.mapping.rules", "RULE:$(A)$$", "CORELOG_SSL_PRINCIPAL_MAPPING_RULES",
     "RULE:$$(A)$$$$"),
]


def helm(*arguments, values):
    return subprocess.run([tools.helm(), *arguments, tools.CHART, "--values=-"], text=True,
                          input=json.dumps(values), stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, check=False)


def stateful_set(values):
    done = helm("template", "--show-only=templates/statefulset.yaml", "logs", values=values)
    assert done.returncode == 0, done.stdout
    return done.stdout


@pytest.mark.parametrize("values", [{}, EVERYTHING, {"nodes": 1, "controllers": 1}],
                         ids=["defaults", "everything", "one-node"])
def test_the_chart_passes_lint(values):
    for command in ("lint", "--strict"), ("template", "logs"):
        done = helm(*command, values=values)
        assert done.returncode == 0, done.stdout


@pytest.mark.parametrize(("values", "reason"), REFUSED, ids=[reason for _, reason in REFUSED])
def test_wrong_values_are_refused(values, reason):
    done = helm("template", "logs", values=values)
    assert done.returncode == 1 and reason in done.stdout, f"{values}: {done.stdout[:500]}"


def test_settings_become_variables():
    text = stateful_set({"settings": {name: value for name, value, _, _ in VARIABLES}})
    for _, _, variable, value in VARIABLES:
        assert re.findall(rf"- name: {variable}\n +value: (.*)", text) == [value], variable


def test_scaling_restarts_no_pod():
    three, nine = (stateful_set(EVERYTHING | {"nodes": nodes}) for nodes in (3, 9))
    assert three.replace("replicas: 3\n", "replicas: 9\n") == nine


def test_installs_run_both_hooks():
    text = helm("template", "logs", values={}).stdout
    assert set(re.findall(r"helm.sh/hook: (.*)", text)) == {
        f"{when}-install,{when}-upgrade,{when}-rollback" for when in ("pre", "post")}


def test_a_pod_has_time_to_catch_up():
    for values, seconds in ({}, 60), ({"minReadySeconds": 0}, 0):
        assert f"\n  minReadySeconds: {seconds}\n" in stateful_set(values)


def test_the_chart_has_the_version_of_the_workspace():
    cargo = tomllib.loads((tools.ROOT / "Cargo.toml").read_text())
    found = re.findall(r"^(?:appV|v)ersion: (.*)", (tools.CHART / "Chart.yaml").read_text(), re.M)
    assert found == [cargo["workspace"]["package"]["version"]] * 2, f"Chart.yaml has {found}"


def test_the_manifest_is_current():
    generate = tools.MANIFEST.with_name("generate")
    text = run("env", f"HELM={tools.helm()}", generate)
    assert text == tools.MANIFEST.read_text(), f"run {generate} > {tools.MANIFEST}"
