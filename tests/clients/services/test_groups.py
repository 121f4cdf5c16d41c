"""The groups in a real OpenID provider's tokens meet the ACLs, on every way into a cluster."""

import contextlib
import json
import pathlib
import subprocess
import urllib.parse
import urllib.request

import confluent_kafka
import pytest

from tests.clients.security.secured import OAUTH, jaas, write_properties
from tests.clients.services.console_support import Console
from tests.clients.services.nodes import PATIENT, Site
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import TOOL_S
from tests.cluster import install

pytestmark = pytest.mark.xdist_group("groups")

MAIN = pathlib.Path(__file__).parents[1] / "security/provider/main.js"
GROUPS = {
    "member": ["shop"],
    "temp": ["shop", "temps"],
    "root": ["admins"],
    "stranger": [],
    "leaver": ["shop"],
    "joiner": ["shop"],
    "most": ["shop", *(f"{number:032}" for number in range(499))],
    "excess": ["shop", *map(str, range(500))],
}
RECORDS = {"Content-Type": "application/vnd.kafka.json.v2+json"}


class Provider:
    """Each name of `GROUPS` is an application with the secret `pepper`."""

    def __init__(self, process):
        self.process = process
        self.url = process.stdout.readline().strip()
        self.change(groups=GROUPS)

    def change(self, **state):
        print(json.dumps(state), file=self.process.stdin, flush=True)
        expect(self.process.stdout.readline().strip(), self.url, "the provider's answer")

    def token(self, name):
        form = {"grant_type": "client_credentials", "client_id": name, "client_secret": "pepper"}
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"{self.url}/token", urllib.parse.urlencode(form).encode()) as response:
            return json.load(response)["access_token"]

    def login(self, name):
        """The settings of librdkafka, which `corelog` takes too."""
        return {
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.token.endpoint.url": f"{self.url}/token",
            "sasl.oauthbearer.client.id": name,
            "sasl.oauthbearer.client.secret": "pepper",
        }


@pytest.fixture(scope="module")
def provider():
    install("oidc")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(["node", MAIN, *GROUPS], **pipes) as process:
        yield Provider(process)


@pytest.fixture(scope="module")
def site(binary, tmp_path_factory):
    with contextlib.closing(Site(binary, tmp_path_factory.mktemp("groups"))) as site:
        yield site


@pytest.fixture(scope="module")
def nodes(site, provider):
    """`shop` may do all with `shop-*`, but `temps` nothing with `shop-wages*`."""
    nodes = site.new_cluster("groups", PATIENT | {
        "listener.name.client.sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
        "listener.name.client.oauthbearer.sasl.jaas.config": jaas(OAUTH),
        "sasl.oauthbearer.jwks.endpoint.url": f"{provider.url}/jwks",
        "sasl.oauthbearer.expected.issuer": provider.url,
        "sasl.oauthbearer.expected.audience": "kafka",
        "sasl.oauthbearer.groups.claim.name": "realm_access.roles",
        "super.users": "User:admin;User:node;Group:admins",
    })
    first, everything = nodes[0], ("--prefixed", "--operation=all")
    first.allow("Group:shop", "--topic=shop-", "--group=shop-", *everything)
    first.allow("Group:temps", "--topic=shop-wages", "--deny", *everything)
    # Each node leads a partition. The command returns when every node has the ACLs too.
    for topic in ("shop-orders", "shop-wages"):
        first.cli("topic", "create", topic, "--partitions=3")
    return nodes


def client(kind, node, provider, name, **settings):
    login = provider.login(name) | {"sasl.oauthbearer.method": "oidc"}
    return kind({"bootstrap.servers": node.bootstrap} | login | settings)


def write(producer, topic):
    """The errors of a record to each partition."""
    errors = []
    try:
        for index in range(3):
            producer.produce(topic, b"1", partition=index, callback=lambda it, _: errors.append(it))
    except confluent_kafka.KafkaException as error:
        errors.append(error.args[0])
    expect(producer.flush(TOOL_S), 0, "the unsent records")
    return {error and error.name() for error in errors}


def bearer(node, service, provider, name):
    return node.web(service, None).with_headers({"Authorization": f"Bearer {provider.token(name)}"})


@pytest.mark.parametrize(("name", "topic", "is_allowed"), [
    ("member", "shop-wages", True),
    ("most", "shop-wages", True),
    ("root", "shop-wages", True),
    ("temp", "shop-orders", True),
    ("temp", "shop-wages", False),
    ("stranger", "shop-orders", False),
])
def test_a_kafka_client_has_the_rights_of_its_groups(nodes, provider, name, topic, is_allowed):
    producer = client(confluent_kafka.Producer, nodes[0], provider, name)
    expect(write(producer, topic), {None if is_allowed else "TOPIC_AUTHORIZATION_FAILED"}, name)
    # The controller decides this one.
    file = nodes[0].site.directory / f"{name}.oauth"
    write_properties(file, provider.login(name))
    command = [nodes[0].site.corelog, "topic", "create", f"{topic}-{name}", "--partitions=1"]
    command += ["--bootstrap", nodes[1].bootstrap, "--command-config", file]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TOOL_S)
    found = (done.returncode == 0, "authoriz" in done.stderr.lower())
    expect(found, (is_allowed, not is_allowed), done.stderr)


def test_explain_agrees_with_the_brokers(nodes):
    question = ("acl", "explain", "temp", "write", "topic:shop-wages", "-o", "json")
    for groups, code, others in (
        ([], 10, ["Group:shop"]),
        (["Group:shop"], 0, ["Group:temps"]),
        (["Group:shop", "Group:temps"], 10, []),
    ):
        done = nodes[1].attempt(*question, *(f"--member-of={group}" for group in groups))
        expect(done.returncode, code, f"the exit code for {groups}: {done.stderr}")
        found = json.loads(done.stdout)
        expect((found["allowed"], found["groups"], found["other_groups"]),
               (code == 0, groups, others), "the explanation")


def test_the_services_act_with_the_groups_on_every_node(nodes, provider):
    eventually(lambda: nodes[1].registry.get("/subjects").status, 200, "the registry's start")
    records = {"records": [{"value": 1, "partition": index} for index in range(3)]}
    for name, topic, is_allowed in [
        ("member", "shop-wages", True),
        ("temp", "shop-orders", True),
        ("temp", "shop-wages", False),
        ("root", "shop-wages", True),
        ("stranger", "shop-orders", False),
    ]:
        rest = bearer(nodes[0], "rest", provider, name).with_headers(RECORDS)
        response = rest.post(f"/topics/{topic}", records)
        expect(response.status, 200 if is_allowed else 403, f"{name} writes {topic}")
        assert not is_allowed or all(one["offset"] >= 0 for one in response.ok()["offsets"])
        registry = bearer(nodes[1], "registry", provider, name)
        response = registry.post(f"/subjects/{topic}-value/versions", {"schema": '"int"'})
        expect(response.status, 200 if is_allowed else 403, f"{name} registers for {topic}")
        console = Console.log_in(nodes[2].web("console", None), {"token": provider.token(name)})
        expect(topic in [one["name"] for one in console.topics()], is_allowed, f"{name} lists")
    expect(bearer(nodes[0], "rest", provider, "excess").get("/topics").status, 401, "501 groups")
    nodes[0].await_log("excess", "more than 500 groups")


def test_a_pattern_matches_the_topics_of_the_groups(nodes, provider):
    settings = {"group.id": "shop-pattern", "group.protocol": "consumer"}
    consumer = client(confluent_kafka.Consumer, nodes[0], provider, "temp", **settings)
    consumer.subscribe(["^shop-(orders|wages)"])

    def assigned():
        consumer.poll(0.1)
        return {one.topic for one in consumer.assignment()} & {"shop-orders", "shop-wages"}

    eventually(assigned, {"shop-orders"}, "the assigned topics")
    consumer.close()


def test_rights_end_with_the_membership(nodes, provider):
    path, v2 = "/consumers/shop-rest", {"Content-Type": "application/vnd.kafka.v2+json"}
    before = bearer(nodes[0], "rest", provider, "leaver").with_headers(v2)
    before.post(path, {"name": "one"}).ok()
    provider.change(tokenSeconds=6)
    try:
        producer = client(confluent_kafka.Producer, nodes[0], provider, "leaver")
        expect(write(producer, "shop-orders"), {None}, "the errors of a member")
        provider.change(groups=GROUPS | {"leaver": []})
        eventually(lambda: write(producer, "shop-orders"), {"TOPIC_AUTHORIZATION_FAILED"}, "errors")
    finally:
        provider.change(tokenSeconds=600)
    after = bearer(nodes[0], "rest", provider, "leaver")
    statuses = [web.get(f"{path}/instances/one/subscription").status for web in (after, before)]
    expect(statuses, [404, 404], "the consumer instance with the new token, and then the old")


def test_a_consumer_instance_makes_room_when_its_user_joins_a_group(nodes, provider):
    path, v2 = "/consumers/shop-joiner", {"Content-Type": "application/vnd.kafka.v2+json"}
    for groups in (["shop"], ["shop", "choir"]):
        provider.change(groups=GROUPS | {"joiner": groups})
        web = bearer(nodes[0], "rest", provider, "joiner").with_headers(v2)
        web.post(path, {"name": "one"}).ok()
        expect(web.post(path, {"name": "one"}).status, 409, "a second instance of the name")
        response = web.post(f"{path}/instances/one/subscription", {"topics": ["shop-orders"]})
        expect(response.status, 204, "the subscription")

        def assigned(web=web):
            return len(web.get(f"{path}/instances/one/assignments").ok()["partitions"])

        eventually(assigned, 3, f"the partitions with {groups}")
