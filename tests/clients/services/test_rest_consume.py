"""The REST proxy: consumer instances, pages of records, and server-sent events."""

import contextlib
import json

import confluent_kafka

from tests.clients.services.rest_support import AVRO, V2, Proxy, b64, media, partitions
from tests.clients.suite.report import eventually, expect


def offsets(cursor):
    """A cursor without its topic id."""
    return cursor.split("@")[0]


def test_an_instance_commits_only_what_it_delivered(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic()
    proxy.fill(topic, range(10, 20))
    with proxy.consumer(topic) as consumer:
        consumer.assign(topic)
        first = consumer.poll("max_bytes=1&timeout=30000").ok()
        expect([one["value"] for one in first], [10], "a record above max_bytes")
        rest = consumer.poll("max_bytes=3&timeout=30000").ok()
        expect([one["value"] for one in rest], [11], "the records within max_bytes")
    with proxy.consumer(topic, auto_commit_enable="false") as consumer:
        expect(consumer.committed(topic), [2], "the commit of a deleted instance")
        consumer.assign(topic)
        expect(consumer.values(8), list(range(12, 20)), "the values")
        consumer.post("/offsets", {"offsets": [{"topic": topic, "partition": 0, "offset": 4}]}).ok()
        expect(consumer.committed(topic), [5], "the offset after the given one")
    with proxy.consumer(topic, auto_commit_enable=False) as consumer:
        consumer.assign(topic)
        expect(consumer.values(5), list(range(15, 20)), "the values")
        consumer.post("/offsets").ok()
        expect(consumer.committed(topic), [10], "a commit without a body")


def test_the_records_of_a_client_that_dies_are_delivered_again(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic()
    with proxy.consumer(topic, name="dying") as dying, proxy.consumer(topic, name="a") as heir:
        dying.post("/subscription", {"topics": [topic]}).ok(204)
        for value in ("processed", "received"):
            proxy.fill(topic, [value])
            expect(dying.values(1), [value], "the values")
        heir.post("/subscription", {"topics": [topic]}).ok(204)
        eventually(lambda: len(heir.assigned() + dying.assigned()), 1, "the rebalance")
        eventually(lambda: heir.committed(topic), [1], "the commit of the rebalance")


def test_an_instance_seeks(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic(configs=[{"name": "retention.ms", "value": "-1"}])
    for year in (2011, 2012, 2013):
        record = {"value": {"type": "JSON", "data": year}, "timestamp": f"{year}-01-01T00:00:00Z"}
        proxy.web.post(f"{proxy.v3}/topics/{topic}/records", record).ok()
    place = {"topic": topic, "partition": 0}
    with proxy.consumer(topic, auto_offset_reset="none") as consumer:
        consumer.assign(topic)
        consumer.poll().error(40903)
    with proxy.consumer(topic) as consumer:
        consumer.assign(topic)
        for path, body, values in [
            ("", {"offsets": [place | {"offset": 2}]}, [2013]),
            ("", {"timestamps": [place | {"timestamp": "2011-06-01T00:00:00Z"}]}, [2012, 2013]),
            ("/beginning", partitions(topic), [2011, 2012, 2013]),
            ("", {"offsets": [place | {"offset": 99}]}, [2011, 2012, 2013]),
        ]:
            consumer.post(f"/positions{path}", body).ok(204)
            expect(consumer.values(len(values)), values, body)
        consumer.post("/positions/beginning", partitions(topic)).ok(204)
        consumer.post("/positions/end", partitions(topic)).ok(204)
        proxy.fill(topic, [2014])
        expect(consumer.values(1), [2014], "the record after the end")


def test_an_undecodable_record_keeps_its_neighbours(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic()
    proxy.produce(topic, [{"value": b64(text)} for text in ("1", "{", "3")], "binary").ok()
    with proxy.consumer(topic) as consumer:
        consumer.assign(topic)
        expect(consumer.values(1), [1], "the record before")
        message = consumer.poll().error(40801)
        expect(f"offset 1 of {topic}-0" in message, True, message)
        consumer.post("/positions", {"offsets": [{"topic": topic, "partition": 0, "offset": 2}]})
        expect(consumer.values(1), [3], "the record after")


def test_an_instance_refuses_bad_requests(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic()
    with proxy.consumer(topic, name="a/b c") as consumer:
        for body, code in [
            ({"name": "a/b c"}, 40902),
            ({"name": ""}, 42204),
            ({"format": "xml"}, 422),
            ({"auto.offset.reset": "middle"}, 42204),
            ({"auto.commit.enable": "perhaps"}, 42204),
            ({"enable.auto.commit": False}, 422),
        ]:
            proxy.web.post(f"/consumers/{topic}", body, content_type=V2).error(code)
        consumer.poll().error(40903)
        consumer.assign(topic)
        place = {"topic": topic, "partition": 0}
        for path, body, code in [
            ("/subscription", {"topics": [topic]}, 40903),
            ("/subscription", {"topics": ["x" * 40_000]}, 400),
            ("/subscription", {"topic_pattern": "("}, 422),
            ("/subscription", None, 42206),
            ("/assignments", partitions(topic, -1), 400),
            ("/positions/end", partitions(topic, 1), 40903),
            ("/positions", {"offsets": [place | {"offset": -1}]}, 400),
            ("/offsets", {"offsets": [place | {"offset": 2**63 - 1}]}, 400),
            ("/offsets", {"offsets": [place | {"offset": 1, "metadata": "x" * 40_000}]}, 40002),
            ("/offsets", {"offsets": [place | {"offset": 1, "partition": 5}]}, 40403),
        ]:
            consumer.post(path, body).error(code)
        consumer.poll("timeout=soon").error(400)
        proxy.web.get(f"{consumer.path}/records", headers={"Accept": media("avro")}).error(40601)
        expect(site.plain.rest.request("HEAD", f"{consumer.path}/records").status, 405, "HEAD")
    expect("base_uri" in consumer.poll().error(40403), True, "the remedy")


def test_instances_are_capped(site):
    node = site.node("rest-capped", {"rest.advertised.url": "https://proxy.example:8443"})
    created = [node.rest.post("/consumers/g", {"name": str(n)}) for n in range(257)]
    uri = created[255].ok()["base_uri"]
    expect(uri, "https://proxy.example:8443/consumers/g/instances/255", "the advertised URL")
    created[256].error(429)
    node.await_log("256 consumer instances")
    node.rest.delete("/consumers/g/instances/0").ok(204)
    node.rest.post("/consumers/g").ok()


def test_an_instance_shares_a_group_with_native_consumers(site):
    proxy = Proxy(site.plain)
    topic, values = proxy.topic(4), []
    settings = {"group.id": topic, "auto.offset.reset": "earliest", "heartbeat.interval.ms": 200}
    native = confluent_kafka.Consumer(site.plain.kafka_config() | settings)

    def shares():
        values.extend(int(record.value()) for record in native.consume(100, 0.05))
        return len(native.assignment()), len(consumer.assigned())

    def everything():
        shares()
        values.extend(record["value"] for record in consumer.poll("timeout=100").ok())
        return sorted(values)

    def pass_on(first):
        for index in range(4):
            proxy.fill(topic, [first + index], index)
        eventually(everything, list(range(first + 4)), "each value once")
        # The next read acknowledges the last records.
        expect(consumer.poll("timeout=100").ok(), [], "further records")

    with proxy.consumer(topic) as consumer, contextlib.closing(native):
        consumer.post("/subscription", {"topic_pattern": f"{topic}.*"}).ok(204)
        pass_on(0)
        expect(consumer.get("/subscription").ok(), {"topics": [topic]}, "the matching topics")
        # The instance leads the group, and rejoins without a read.
        native.subscribe([topic])
        eventually(shares, (2, 2), "the partitions of both")
        pass_on(4)
        proxy.web.delete(f"{consumer.path}/subscription").ok(204)
        eventually(shares, (4, 0), "the partitions after the instance has left")
        # The native consumer leads the group.
        consumer.post("/subscription", {"topics": [topic]}).ok(204)
        eventually(shares, (2, 2), "the partitions of both")
        pass_on(8)


def test_pages_lead_through_a_topic(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic(2)
    for index in range(2):
        proxy.fill(topic, range(index * 5, index * 5 + 5), index)
    page, values = proxy.web.get(f"{proxy.v3}/topics/{topic}/records?max_records=3").ok(), []
    while page["data"]:
        values.append([record["value"]["data"] for record in page["data"]])
        page = proxy.follow(page["metadata"]["next"]).ok()
    expect([len(one) for one in values], [3, 3, 3, 1], "the pages")
    expect(offsets(page["cursor"]), "0:5,1:5", "the last cursor")
    expect(sorted(value for one in values for value in one), list(range(10)), "the values")
    for path, values in [
        ("records?offset=-1", [4, 9]),
        ("records?offset=latest", []),
        ("records?timestamp=2099-01-01T00:00:00Z", []),
        ("records?cursor=0:5&isolation_level=read_committed", [5, 6, 7, 8, 9]),
        ("partitions/1/records?offset=3", [8, 9]),
    ]:
        data = proxy.web.get(f"/topics/{topic}/{path}").ok()["data"]
        expect(sorted(record["value"]["data"] for record in data), values, path)
    for query, code in [
        ("offset=6", 40002),
        ("offset=x", 400),
        ("offset=1&cursor=0:1", 400),
        ("max_records=0", 400),
        ("format=xml", 400),
        ("isolation.level=read_committed", 400),
    ]:
        proxy.web.get(f"/topics/{topic}/records?{query}").error(code)
    proxy.web.get(f"/topics/{topic}/partitions/2/records").error(40402)


def test_a_cursor_skips_no_record_in_silence(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic()
    proxy.fill(topic, range(5))

    def read(query):
        return proxy.web.get(f"/topics/{topic}/records?max_records=1&{query}")

    cursor = read("").ok()["cursor"]
    site.plain.cli("topic", "delete-records", topic, "--before=3", "--partition=0")
    for query in (f"cursor={cursor}", f"cursor={cursor}&follow", "cursor=0:1", "offset=1"):
        refusal = read(query).error(40002)
        assert f"offsets 1 to 2 of {topic}-0 were deleted" in refusal, refusal
    for query in (refusal.split()[-1], "offset=earliest", "offset=-9"):
        expect(read(query).ok()["data"][0]["offset"], 3, query)
    proxy.web.delete(f"{proxy.v3}/topics/{topic}").ok(204)
    proxy.topic(topic_name=topic)
    proxy.fill(topic, range(5))
    refusal = read(f"cursor={cursor}").error(40002)
    assert "created again" in refusal and "use timestamp=" in refusal, refusal
    expect(read(refusal.split()[-1]).ok()["data"][0]["offset"], 1, "the cursor for a mirror's copy")
    expect(read(f"cursor={offsets(cursor)}").ok()["data"][0]["offset"], 1, "without the id")


def test_a_cursor_skips_no_record_of_a_partition_that_it_lacks(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic(2)
    proxy.fill(topic, range(5), 1)

    def read(query):
        return proxy.web.get(f"/topics/{topic}/records?max_records=1&{query}")

    expect(read("cursor=0:0").ok()["data"][0]["offset"], 0, "the other partition's first record")
    site.plain.cli("topic", "delete-records", topic, "--before=3", "--partition=1")
    refusal = read("cursor=0:0").error(40002)
    assert f"offsets 0 to 2 of {topic}-1 were deleted" in refusal, refusal
    expect(read(refusal.split()[-1]).ok()["data"][0]["offset"], 3, refusal)


def test_readers_can_leave_out_aborted_and_open_transactions(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic()
    native = confluent_kafka.Producer(site.plain.kafka_config() | {"transactional.id": topic})
    native.init_transactions(60)
    ends = [native.commit_transaction, native.abort_transaction, native.flush]
    for value, end in enumerate(ends):
        native.begin_transaction()
        native.produce(topic, str(value))
        native.flush(60)
        end(60)
    for query, values, held_back in [
        ("", [0], [0]),
        ("isolation_level=read_committed", [0], [0]),
        ("isolation_level=read_uncommitted", [0, 1, 2], []),
    ]:
        page = proxy.web.get(f"/topics/{topic}/records?{query}").ok()
        expect([record["value"]["data"] for record in page["data"]], values, query)
        expect(page["held_back"], held_back, query)
    native.commit_transaction(60)
    for level, values in ((None, [0, 2]), ("committed", [0, 2]), ("uncommitted", [0, 1, 2])):
        settings = {"isolation_level": f"read_{level}"} if level else {}
        with proxy.consumer(f"{topic}-{level}", **settings) as consumer:
            consumer.assign(topic)
            expect(consumer.values(len(values)), values, f"an instance with {settings}")


def test_a_page_decodes_on_request(site):
    proxy = Proxy(site.plain)
    topic, order = proxy.topic(), {"id": {"long": 1}}
    id = proxy.produce(topic, [{"value": order}], "avro", value_schema=AVRO).ok()["value_schema_id"]
    unknown = b64(b"\0\x7f\0\0\0x")
    proxy.produce(topic, [{"value": b64("a b")}, {"value": unknown}], "binary").ok()

    def read(format):
        data = proxy.web.get(f"/topics/{topic}/records?format={format}").ok()["data"]
        return [record["value"] for record in data]

    expect([one["type"] for one in read("auto")], ["BINARY", "STRING", "BINARY"], "the types")
    decoded, text, broken = read("schema")
    expect(decoded, {"type": "AVRO", "schema_id": id, "data": order}, "the Avro record")
    expect((text["data"], broken["data"], "error" in broken), ("a b", unknown, True), "the others")


def test_small_records_cannot_make_a_page_endless(site):
    proxy = Proxy(site.plain)
    topic, schema = proxy.topic(), '{"type": "array", "items": "null"}'
    id = proxy.produce(topic, [{}], "avro", value_schema=schema).ok()["value_schema_id"]
    # An array of ten million nulls.
    value = b64(b"\0" + id.to_bytes(4, "big") + b"\x80\xda\xc4\x09\0")
    proxy.produce(topic, [{"value": value}] * 10_000, "binary").ok()
    page = proxy.web.get(f"/topics/{topic}/records?format=schema&offset=1&max_records=10000").ok()
    expect("error" in page["data"][0]["value"], True, page["data"][0])
    expect(offsets(page["cursor"]), f"0:{1 + len(page['data'])}", "the cursor of a short page")


@contextlib.contextmanager
def events(web, path, headers=None):
    """Yields a function that returns the fields of the next event."""
    kind = "text/event-stream"
    with contextlib.closing(web.connect()) as connection:
        connection.request("GET", path, headers={"Accept": kind} | (headers or {}))
        response = connection.getresponse()
        expect((response.status, response.headers["Content-Type"]), (200, kind), path)

        def next_event():
            lines = iter(lambda: response.readline().decode().rstrip("\n"), "")
            fields = dict(line.split(": ", 1) for line in lines)
            return next_event() if "" in fields else fields

        yield next_event


def test_events_resume_by_their_id(site):
    proxy = Proxy(site.plain)
    topic, web = proxy.topic(2), site.plain.rest
    path = f"/topics/{topic}/records"
    proxy.fill(topic, ["old"])
    with events(web, path) as next_event:
        start = next_event()
        id = start["id"].split("@")[1]
        expect(start, {"id": f"0:1,1:0@{id}"}, "the start")
        proxy.fill(topic, ["a", "b"], 1)
        first = next_event()
        expect(first["id"], f"0:1,1:1@{id}", first)
        expect(json.loads(first["data"])["value"]["data"], "a", first)
    proxy.fill(topic, ["c"])
    with events(web, f"{path}?offset=earliest", {"Last-Event-ID": first["id"]}) as next_event:
        expect(next_event(), {"id": first["id"]}, "the start")
        values = {json.loads(next_event()["data"])["value"]["data"] for _ in range(2)}
        expect(values, {"b", "c"}, "the records after the id")
        proxy.web.delete(f"{proxy.v3}/topics/{topic}").ok(204)
        last = next_event()
        expect((last["event"], json.loads(last["data"])["error_code"]), ("error", 40403), last)
        expect(next_event(), {}, "the end")


def test_events_of_many_partitions_resume_without_repeats(site):
    proxy = Proxy(site.plain)
    topic, web = proxy.topic(65), site.plain.rest
    path = f"/topics/{topic}/records?offset=earliest"
    proxy.fill(topic, ["a", "b", "c"], 64)
    last_id, values = "", []
    for _ in range(3):
        with events(web, path, {"Last-Event-ID": last_id}) as next_event:
            last_id, event = next_event()["id"], next_event()
            last_id = event.get("id", last_id)
            values.append(json.loads(event["data"])["value"]["data"])
    expect(values, ["a", "b", "c"], "the first event of each stream")
    web.delete(f"{proxy.v3}/topics/{topic}").ok(204)


def test_a_reader_that_pauses_misses_nothing(site):
    proxy = Proxy(site.plain)
    topic, web = proxy.topic(), site.plain.rest
    path = f"/topics/{topic}/records?format=string&max_records=60"
    web.get(path, headers={"Last-Event-ID": "x"}).error(400)
    with events(web, path) as next_event:
        for _ in range(6):
            proxy.fill(topic, ["x" * 50_000] * 10)
        ids = [offsets(event["id"]) for event in iter(next_event, {})]
    expect(ids, [f"0:{offset}" for offset in range(61)], "the ids")
