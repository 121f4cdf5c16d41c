"""The REST proxy: metadata, topics, configs, ACLs and groups, and the rights of its callers."""

import contextlib
import re

import confluent_kafka

from tests.clients.services.rest_support import AVRO, Proxy, document
from tests.clients.suite.report import eventually, expect

# What every user may read. The lists have only what the user may describe.
OPEN = re.compile(
    r"/openapi.json|/brokers|/topics|/v3/clusters"
    r"|~(/brokers(/1(/partition-replicas)?)?|/topics(/-/configs)?|/consumer-groups)?"
)


def links(value):
    """The URLs in a resource."""
    if isinstance(value, dict):
        yield from (value[name] for name in ("self", "related") if name in value)
        value = list(value.values())
    for inner in value if isinstance(value, list) else []:
        yield from links(inner)


def crawl(proxy, path):
    """Follows all links that stay below `path`. Returns each resource by the rest of its path."""
    start = proxy.web.url + path
    found, todo = {}, [start]
    while todo:
        url = todo.pop()
        if url.startswith(start) and (rest := url.removeprefix(start)) not in found:
            found[rest] = proxy.follow(url).json
            todo += links(found[rest])
    return found


def test_v2_describes_the_cluster(site):
    proxy = Proxy(site.plain)
    web, topic = proxy.web, proxy.topic(2)
    proxy.fill(topic, [1, 2], 1)
    replicas = [{"broker": 1, "leader": True, "in_sync": True}]
    both = [{"partition": index, "leader": 1, "replicas": replicas} for index in range(2)]
    for path, expected in [
        ("/", {}),
        ("/brokers", {"brokers": [1]}),
        (f"/topics/{topic}/partitions", both),
        (f"/topics/{topic}/partitions/1/", both[1]),
        (f"/topics/{topic}/partitions/1/offsets", {"beginning_offset": 0, "end_offset": 2}),
    ]:
        expect(web.get(path).ok(), expected, path)
    expect(topic in web.get("/topics").ok(), True, "the topic is listed")
    expect(web.get(f"/topics/{topic}").ok()["configs"]["cleanup.policy"], "delete", "a config")
    for path, code in [
        ("/topics/rest-missing", 40403),
        (f"/topics/{'x' * 300}", 40403),
        ("/topics/%ff", 400),
        (f"/topics/{topic}/partitions/2", 40402),
        (f"/topics/{topic}/partitions/{2**40}", 404),
        ("/v3/clusters/other/topics", 404),
        ("/nothing", 404),
    ]:
        web.get(path).error(code)
    web.put("/topics").error(405)


def test_v3_manages_topics(site):
    proxy = Proxy(site.plain)
    web, topics = proxy.web, f"{proxy.v3}/topics"
    topic = proxy.topic(1, configs=[{"name": "retention.ms", "value": "86400001"}])
    path = f"{topics}/{topic}"
    expect(web.request("PATCH", path, {"partitions_count": 2}).ok()["partitions_count"], 2, path)
    found = crawl(proxy, path)
    expect(found["/partitions/1/replicas/1"]["is_leader"], True, "a replica")
    expect(found["/partitions/1/reassignment"]["error_code"], 404, "no reassignment")
    expect(found["/partitions/-/reassignment"]["data"], [], "no reassignments")
    expect(found["/configs/retention.ms"]["source"], "DYNAMIC_TOPIC_CONFIG", "a config")
    name = f"crn:///kafka={proxy.cluster_id}/topic={topic}/partition=0"
    expect(found["/partitions/0"]["metadata"]["resource_name"], name, "a resource name")
    expect(web.get(f"{path}/partitions/0/offset").ok()["latest_offset"], 0, "the offset")
    listed = web.get(f"{topics}?includeAuthorizedOperations=true").ok()["data"]
    [own] = [one for one in listed if one["topic_name"] == topic]
    expect("WRITE" in own["authorized_operations"], True, own)
    for url in set(links(web.get(proxy.v3).ok())) - {f"{web.url}{proxy.v3}/acls"}:
        proxy.follow(url).ok()
    replicas = web.get(f"{proxy.v3}/brokers/1/partition-replicas").ok()["data"]
    expect(sum(one["topic_name"] == topic for one in replicas), 2, "the broker's replicas")
    trial = {"topic_name": f"{topic}-b", "replicas_assignments": {"0": [1]}, "validate_only": True}
    expect(web.post(topics, trial).ok()["replication_factor"], 1, "a trial")
    for body, code in [
        ({"topic_name": topic}, 40002),
        ({"topic_name": "a b"}, 42206),
        ({"topic_name": "rest-b", "replication_factor": 2}, 40002),
        ({"topic_name": "rest-b", "replication_factor": 2**15}, 400),
        ({"topic_name": "rest-b", "partitions_count": 2**31 - 1}, 40002),
        ({"topic_name": "rest-b", "configs": [{"name": "x" * 40_000, "value": ""}]}, 40002),
    ]:
        web.post(topics, body).error(code)
    web.request("PATCH", path, {"partitions_count": 1}).error(40002)
    web.delete(path).ok(204)
    for gone in (web.get(path), web.delete(path), web.get(f"{path}-b")):
        gone.error(40403)


def test_v3_alters_configs(site):
    proxy = Proxy(site.plain)
    web, topic = proxy.web, proxy.topic()

    def is_set(path):
        return web.get(path).json.get("value") == "86400002"

    for path, name in [
        (f"{proxy.v3}/topics/{topic}/configs", "retention.ms"),
        (f"{proxy.v3}/brokers/1/configs", "log.cleaner.delete.retention.ms"),
        (f"{proxy.v3}/broker-configs", "log.cleaner.delete.retention.ms"),
    ]:
        one, change = f"{path}/{name}", {"name": name, "value": "86400002"}
        for method, url, body, expected in [
            ("PUT", one, {"value": "86400002"}, True),
            ("DELETE", one, None, False),
            ("POST", f"{path}:alter", {"data": [change], "validate_only": True}, False),
            ("POST", f"{path}:alter", {"data": [change]}, True),
            ("POST", f"{path}:alter", {"data": [{"name": name, "operation": "DELETE"}]}, False),
        ]:
            web.request(method, url, body).ok(204)
            eventually(lambda one=one: is_set(one), expected, f"{method} {url} {body}")
        web.put(one, {"value": "soon"}).error(40002)
        web.delete(f"{path}/no.such.config").error(404)
    web.get(f"{proxy.v3}/brokers/7/configs").error(404)
    validation = f"{proxy.v3}/topics/{topic}/configs/confluent.value.schema.validation"
    web.put(validation, {"value": "true"}).ok(204)
    eventually(lambda: web.get(validation).json.get("value"), "true", "an unlisted config")
    change = {"name": "retention.ms", "value": 86400002}
    both = [{"topic_name": name, "configs": [change]} for name in (topic, "rest-missing")]
    [failure] = web.post(f"{proxy.v3}/topics/-/configs:alter", {"data": both}).ok(207)["failures"]
    expect((failure["topic_name"], failure["error_code"]), ("rest-missing", 40403), failure)
    everything = web.get(f"{proxy.v3}/topics/-/configs").ok()["data"]
    expect([it["topic_name"] for it in everything if it["value"] == "86400002"], [topic], "set")
    brokers = web.get(f"{proxy.v3}/brokers/-/configs").ok()["data"]
    expect({one["broker_id"] for one in brokers}, {1}, "the brokers with configs")


def acl(user, name, operation, resource_type="TOPIC"):
    resource = {"resource_type": resource_type, "resource_name": name, "pattern_type": "LITERAL"}
    entry = {"principal": f"User:{user}", "host": "*", "operation": operation}
    return resource | entry | {"permission": "ALLOW"}


def test_v3_manages_acls(site):
    proxy = Proxy(site.secured)
    web, acls, name = proxy.web, f"{proxy.v3}/acls", "rest acl&"
    created = web.post(acls, acl("erin", name, "WRITE"))
    created.ok(201)
    web.post(f"{acls}:batch", {"data": [acl("erin", name, it) for it in ("ALTER", "READ")]}).ok(204)
    query = f"{acls}?resource_name=rest+acl%26"

    def operations(response):
        return [one["operation"] for one in response.ok()["data"]]

    eventually(lambda: operations(web.get(query)), ["READ", "WRITE", "ALTER"], "the ACLs")
    expect(operations(proxy.follow(created.headers["Location"])), ["WRITE"], "the new ACL")
    web.post(acls, acl("erin", name, "ANY")).error(400)
    web.post(acls, acl("erin", name, "READ", "CLUSTER")).error(40002)
    web.delete(query).error(400)
    query += "&resource_type=topic&pattern_type=LITERAL&operation=ANY&permission=ANY"
    web.delete(f"{query}&principle=User:bob").error(400)
    expect(len(operations(web.delete(query))), 3, "the deleted ACLs")


def test_v3_describes_groups_of_both_protocols(site):
    proxy = Proxy(site.plain)
    topic, groups = proxy.topic(2), f"{proxy.v3}/consumer-groups"
    proxy.fill(topic, range(5), 1)
    with contextlib.ExitStack() as running:
        for protocol in ("classic", "consumer"):
            group = f"{topic}-{protocol}"
            settings = {"group.id": group, "group.protocol": protocol, "client.id": "mine"}
            settings |= {"enable.auto.commit": False}
            native = confluent_kafka.Consumer(site.plain.kafka_config() | settings)
            running.callback(native.close)
            native.subscribe([topic])
            eventually(lambda it=native: it.poll(0.05) or len(it.assignment()), 2, group)
            offsets = [confluent_kafka.TopicPartition(topic, *pair) for pair in [(0, 0), (1, 2)]]
            native.commit(offsets=offsets, asynchronous=False)
            found = crawl(proxy, f"{groups}/{group}")
            expect(found[""]["type"], protocol.upper(), found[""])
            expect([one["error_code"] for one in found.values() if "error_code" in one], [], group)
            [member] = found["/consumers"]["data"]
            assigned = proxy.follow(member["assignments"]["related"]).ok()["data"]
            expect([one["partition_id"] for one in assigned], [0, 1], "the assignments")
            lags = proxy.web.get(f"{groups}/{group}/lags").ok()["data"]
            lags = [(one["partition_id"], one["lag"], one["client_id"]) for one in lags]
            expect(lags, [(1, 3, "mine"), (0, 0, "mine")], "the lags")
            summary = found["/lag-summary"]
            expect(summary["uncommitted_partitions"], 0, "the partitions without a commit")
            summary = (summary["total_lag"], summary["max_lag_consumer_id"])
            expect(summary, (3, member["consumer_id"]), "the summary")
        place = ("--topic", topic, "--partition=0", "--to=0")
        site.plain.cli("group", "reset", "rest-partial", *place)
        summary = proxy.web.get(f"{groups}/rest-partial/lag-summary").ok()
        expect((summary["total_lag"], summary["uncommitted_partitions"]), (0, 1), "a partial sum")
        listed = [one["consumer_group_id"] for one in proxy.web.get(groups).ok()["data"]]
        expect([name for name in listed if topic in name], [f"{topic}-classic", group], "groups")
    for path in ("rest-missing", f"{group}/consumers/x", f"{group}/lags/{topic}/partitions/2"):
        proxy.web.get(f"{groups}/{path}").error(404)


def remote_topic(site):
    """The first node, and a topic with a record that another node leads."""
    node = site.cluster[0]
    admin = Proxy(node)
    topic = admin.topic(None, replicas_assignments={"0": [2, 3]})
    admin.produce(topic, [{"value": {"id": None}}], "avro", value_schema=AVRO).ok()
    return node, admin, topic


def test_every_route_denies_a_user_without_rights(site):
    node, admin, topic = remote_topic(site)
    nobody, tried = Proxy(node, "nobody"), 0
    change = {"name": "retention.ms", "value": "1"}
    bodies = {
        "Records": {"records": [{"value": {"id": None}}], "value_schema": AVRO},
        "Record": {},
        "Batch": {"entries": [{"id": "a"}]},
        "NewTopic": {"topic_name": f"{topic}-b"},
        "Growth": {"partitions_count": 2},
        "Update": {"value": "1"},
        "Changes": {"data": [change]},
        "ChangesOfTopics": {"data": [{"topic_name": topic, "configs": [change]}]},
        "NewAcl": acl("nobody", topic, "ALL"),
        "NewAcls": {"data": [acl("nobody", topic, "ALL")]},
    }
    names = {"topic_name": topic, "partition_id": 0, "broker_id": 1, "name": "retention.ms"}
    names |= {"group_name": topic, "consumer_group_id": topic, "consumer_id": "x", "instance": "i"}
    anything = "?resource_type=ANY&pattern_type=ANY&operation=ANY&permission=ANY"
    with admin.consumer(topic, name="i") as consumer:
        consumer.post("/offsets", {"offsets": [{"topic": topic, "partition": 0, "offset": 0}]}).ok()
        for template, methods in document(node.rest)["paths"].items():
            short = template.replace("/v3/clusters/{cluster_id}", "~").format(**names)
            path = short.replace("~", admin.v3) + (anything if short == "~/acls" else "")
            for method, operation in methods.items():
                content = operation.get("requestBody", {}).get("content", {None: {"schema": {}}})
                kind, schema = next(iter(content.items()))
                body = bodies.get(schema["schema"].get("$ref", "").split("/")[-1])
                response, tried = nobody.web.request(method.upper(), path, body, kind), tried + 1
                if (method == "get" and OPEN.fullmatch(short)) or short == "/":
                    response.ok()
                    expect(topic.encode() in response.body, False, f"{path} shows the topic")
                else:
                    code = 40403 if "/instances/" in path else 40301
                    expect(b'"error_code":%d' % code in response.body, True, vars(response))
    expect(tried > 70, True, "the number of routes")
    expect(nobody.produce(topic, [{}]).ok(403)["offsets"][0]["error_code"], 40301, "JSON")
    expect(admin.web.get(f"/topics/{topic}/partitions/0/offsets").ok()["end_offset"], 1, "records")


def test_a_user_has_its_own_rights_on_other_nodes(site):
    node, admin, topic = remote_topic(site)
    frank, records = Proxy(node, "frank"), f"/topics/{topic}/records"

    def allow(*arguments):
        wanted = acl("frank", topic, *arguments)
        url = admin.web.post(f"{admin.v3}/acls", wanted).headers["Location"]
        for web in (one.rest for one in site.cluster):
            path = url.removeprefix(admin.web.url)
            eventually(lambda web=web, path=path: len(web.get(path).ok()["data"]), 1, wanted)

    allow("DESCRIBE")
    frank.web.get(f"/topics/{topic}/partitions").ok()
    frank.web.get(records).error(40301)
    frank.web.get(f"{records}?follow").error(40301)
    expect(frank.produce(topic, [{}]).ok(403)["offsets"][0]["error_code"], 40301, "no Write")
    admin.web.post(f"{admin.v3}/acls", acl("frank", f"{topic}-new", "CREATE")).ok(201)
    allow("READ")
    new = {"topic_name": f"{topic}-new", "replicas_assignments": {"0": [1, 2]}}
    new = frank.web.post(f"{admin.v3}/topics", new).ok(201)
    expect((new["partitions_count"], new["replication_factor"]), (1, 2), "no DescribeConfigs")
    allow("READ", "GROUP")
    expect(frank.web.get(f"{records}?format=schema").ok()["data"][0]["value"]["type"], "AVRO", "")
    with frank.consumer(topic, "avro") as consumer:
        admin.web.get(f"{consumer.path}/records").error(40403)
        consumer.post("/subscription", {"topics": [topic, f"{topic}-secret"]}).ok(204)
        consumer.poll().error(40301)
        consumer.post("/subscription", {"topics": [topic]}).ok(204)
        expect(consumer.values(1), [{"id": None}], "the record")
        consumer.post("/offsets").ok()
        expect(consumer.committed(topic), [1], "the commit")
