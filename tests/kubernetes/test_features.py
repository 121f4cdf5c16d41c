"""Security, the services, access from outside, racks, monitoring and tiering."""

import base64
import http.client
import json
import os
import re
import secrets
import socket
import ssl

import pytest
from confluent_kafka import Producer

from tests.kubernetes.cluster import HOST, NODES, ZONE, create, issue, kubectl, until
from tests.kubernetes.release import certify, release
from tests.kubernetes.tools import minio
from tests.package.podman import call

pytestmark = [pytest.mark.soak, pytest.mark.xdist_group("kubernetes")]

SERVICES = {"registry": True, "rest": True, "console": True}
ROUTES = {8081: "/subjects", 8082: "/topics", 8080: "/api/jobs"}


def request(host, port, path, context=None, login=None):
    link = (http.client.HTTPSConnection(host, port, timeout=60, context=context) if context
            else http.client.HTTPConnection(host, port, timeout=60))
    headers = {"Authorization": b"Basic " + base64.b64encode(login.encode())} if login else {}
    try:
        link.request("GET", path, headers=headers)
        response = link.getresponse()
        return response.status, response.read().decode()
    except OSError as error:
        raise AssertionError(f"{host}:{port}: {error}") from error
    finally:
        link.close()


def errors_of_a_write(client, topic):
    """The names of the errors."""
    errors = set()

    def note(error, *_):
        errors.add(error.name() if error else "none")

    producer = Producer(client | {"message.timeout.ms": 10000, "error_cb": note})
    producer.produce(topic, b"intruder", on_delivery=note)
    producer.flush()
    return errors


def advertised(client):
    brokers = Producer(client).list_topics(timeout=60).brokers
    return {node: (broker.host, broker.port) for node, broker in brokers.items()}


def test_sasl_guards_clients_services_and_node_ports(cluster):
    passwords = {"admin": secrets.token_hex(8), "shop": 'a "$(b), c'}
    trust = ssl.create_default_context(cafile=cluster.home / "ca.crt")
    addresses = [f"IP:{address}" for address in NODES.values()]
    shop = {"security.protocol": "SASL_SSL", "ssl.ca.location": str(cluster.home / "ca.crt"),
            "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "shop",
            "sasl.password": passwords["shop"], "bootstrap.servers": f"{NODES['node0']}:30092"}
    with release(cluster, "sasl") as site:
        certify(site, *addresses)
        site.secret("users", passwords)
        site.secret("tokens", {"key": (token_key := secrets.token_hex(8))})
        entry = {"name": "tokens", "key": "key"}
        site.deploy(nodes=4, services=SERVICES, external={"type": "NodePort"},
                    secretSettings={"delegation.token.secret.key": entry},
                    security={"tlsSecret": "tls", "usersSecret": "users",
                              "superUsers": ["User:admin"]})
        site.settle(4)
        site.corelog("acl add --principal shop --producer --consumer --topic ledger --group ledger")
        site.corelog("topic create other")
        with site.ledger(**shop) as ledger:
            assert advertised(ledger.client) == {
                node: (pod["status"]["hostIP"], 30093 + node) for node, pod in site.pods().items()}
            inside = ledger.client | {"bootstrap.servers": f"{site.service}:9092"}
            assert errors_of_a_write(inside, "ledger") == {"none"}
            assert "TOPIC_AUTHORIZATION_FAILED" in errors_of_a_write(inside, "other")
            assert "_AUTHENTICATION" in errors_of_a_write(inside | {"sasl.password": "x"}, "ledger")
            for port, path in ROUTES.items():
                for login, code in (None, 401), (f"admin:{passwords['admin']}", 200):
                    assert request(site.service, port, path, trust, login)[0] == code, port
            assert site.kubectl("exec", "logs-0", "--", "printenv",
                                "CORELOG_DELEGATION_TOKEN_SECRET_KEY").strip() == token_key
            for port in 9093, 9094:
                assert_needs_certificate("logs-0.logs-nodes.sasl.svc", port, trust)

            first, renewed = site.uids(), certify(site, *addresses)
            until(lambda: all(served(f"logs-{node}.logs-nodes.sasl.svc") == renewed
                              for node in first))
            assert site.uids() == first
            site.deploy(nodes=3, settings={"num.partitions": 2})
            site.settle()
        ledger.never_lacked_replicas()
        visible = site.kubectl("get", "all,configmaps", "--output=json")
        visible += site.helm("get", "all", site.name) + site.describe()
        assert passwords["admin"] not in visible and token_key not in visible


def served(host):
    return ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate((host, 9092), timeout=60))


def assert_needs_certificate(host, port, trust):
    with socket.create_connection((host, port), 60) as plain:
        try:
            with trust.wrap_socket(plain, server_hostname=host) as link:
                link.recv(1)
        except ssl.SSLError as error:
            assert "CERTIFICATE_REQUIRED" in str(error), error
        else:
            raise AssertionError(f"port {port} has no use for a certificate")


def add_balancers(site):
    """Does the work of a cloud's controller and of external-dns. kube-proxy does the rest."""
    hosts = ""
    for number, service in enumerate(site.get("services")["items"], 1):
        if service["spec"]["type"] == "LoadBalancer":
            status = {"status": {"loadBalancer": {"ingress": [{"ip": f"10.203.0.{number}"}]}}}
            site.kubectl("patch", "service", service["metadata"]["name"], "--subresource=status",
                         "--type=merge", "--patch", json.dumps(status))
            hosts += f"10.203.0.{number} {service['metadata']['annotations']['hostname']}\n"
    site.cluster.hosts.write_text(hosts)


def test_an_open_cluster_gets_certificates_and_load_balancers(cluster):
    with release(cluster, "certificates") as site:
        site.deploy(services=SERVICES)
        site.settle()
        for port, path in ROUTES.items():
            assert until(lambda port=port, path=path: request(site.service, port, path)[0] == 200)
        with site.ledger() as earlier:
            certify(site, "DNS:*.kafka.test")
            security = {"tlsSecret": "tls", "clients": "certificate",
                        "superUsers": ["User:CN=admin"]}
            site.refuses("helm uninstall", security=security)
        site.helm("uninstall", site.name)
        until(lambda: not site.pods())
        site.deploy(security=security, settings={"http.security.protocol": "SSL"}, external={
            "type": "LoadBalancer", "host": "b{id}.kafka.test", "port": 443,
            "annotations": {"hostname": "b{id}.kafka.test"}})
        add_balancers(site)
        site.settle()

        def login(name):
            return {"bootstrap.servers": "bbootstrap.kafka.test:443", "security.protocol": "SSL",
                    "ssl.ca.location": str(cluster.home / "ca.crt"), "log_level": 0,
                    "ssl.certificate.location": str(issue(cluster.home, name)),
                    "ssl.key.location": str(cluster.home / f"{name}.key")}

        earlier.client = admin = login("admin")
        with site.ledger("outside", **admin):
            assert advertised(admin) == {node: (f"b{node}.kafka.test", 443) for node in range(3)}
            assert "TOPIC_AUTHORIZATION_FAILED" in errors_of_a_write(login("guest"), "outside")
        earlier.verify()


def test_replicas_span_racks_and_every_node_is_scraped(cluster):
    # Without the Prometheus Operator, only the names of its resource are known.
    create({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
            "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced",
                     "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                         "openAPIV3Schema": {"x-kubernetes-preserve-unknown-fields": True,
                                             "type": "object"}}}]}})
    kubectl("wait", "--for=condition=Established", "customresourcedefinitions", "--all")
    with release(cluster, "racks") as site:
        site.deploy(nodes=5, racks={"enabled": True}, serviceMonitor={"enabled": True})
        racks = {node["id"]: node["rack"] for node in site.settle(5)["nodes"]}
        assert racks == {node: zone_of(pod) for node, pod in site.pods().items()}
        with site.ledger() as ledger:
            topic = Producer(ledger.client).list_topics("ledger", 60).topics["ledger"]
            for partition in topic.partitions.values():
                assert len({racks[node] for node in partition.replicas}) == 3, partition.replicas
        assert "No such file" in site.kubectl("exec", "logs-0", "--", "ls", "/run/api", check=False)

        monitor = site.get("servicemonitor", site.name)["spec"]
        labels = ",".join(map("=".join, monitor["selector"]["matchLabels"].items()))
        [found] = site.get("endpointslices", f"--selector={labels}")["items"]
        [port] = [one for one in found["ports"] if one["name"] == monitor["endpoints"][0]["port"]]
        assert len(found["endpoints"]) == 5
        for one in found["endpoints"]:
            assert "corelog_" in request(one["addresses"][0], port["port"], "/metrics")[1]


def zone_of(pod):
    node = json.loads(kubectl("get", "node", pod["spec"]["nodeName"], "--output=json"))
    return node["metadata"]["labels"][ZONE]


def test_records_move_to_the_object_store(cluster):
    key, secret, endpoint = secrets.token_hex(10), secrets.token_hex(20), f"http://{HOST}:9000"
    command = minio(), "server", "--address", f"{HOST}:9000", "minio"
    store = cluster.spawn("minio", *command, env={
        "HOME": str(cluster.home), "PATH": os.environ["PATH"], "MINIO_ROOT_USER": key,
        "MINIO_ROOT_PASSWORD": secret, "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off",
        "MINIO_BROWSER": "off"})
    until(lambda: not call("curl", "--disable", "--silent", "--fail", "--request", "PUT",
                           "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{key}:{secret}",
                           "--header", "x-amz-content-sha256:UNSIGNED-PAYLOAD", f"{endpoint}/logs"))
    with release(cluster, "tiering") as site:
        site.secret("store", {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret})
        site.deploy(settings={"remote.log.manager.task.interval.ms": "1s"}, tiering={
            "url": "s3://logs/site", "endpoint": endpoint, "credentialsSecret": "store"})
        site.settle()
        tiered = ("--config remote.storage.enable=true --config local.retention.ms=1s "
                  "--config segment.ms=5s")
        with site.ledger(configs=tiered):
            def is_uploaded():
                text = site.corelog("topic describe ledger --output json")
                starts = re.findall(r'"local_start": (\d+)', text)
                return starts and all(map(int, starts))

            until(is_uploaded)
        assert list(cluster.home.glob("minio/logs/site/*/*/*.log"))
    store.kill()
