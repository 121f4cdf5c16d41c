"""The REST proxy: produce in v2 and v3."""

import json

import confluent_kafka

from tests.clients.services.rest_support import AVRO, FORMATS, V2, Proxy, b64, media
from tests.clients.suite.report import eventually, expect


def native_records(node, topic, count, partition=0):
    settings = node.kafka_config() | {"group.id": "unused", "enable.auto.commit": False}
    consumer, found = confluent_kafka.Consumer(settings), []
    consumer.assign([confluent_kafka.TopicPartition(topic, partition, 0)])

    def more():
        found.extend(consumer.consume(count, 0.1))
        return len(found)

    eventually(more, count, "records of a native consumer")
    consumer.close()
    return found


def test_every_format_comes_back(site):
    proxy = Proxy(site.plain)
    for format, (schema, value, misfit) in FORMATS.items():
        topic = proxy.topic()
        schemas = {"key_schema": schema, "value_schema": schema} if schema else {}
        first = proxy.produce(topic, [{"key": value, "value": value}], format, **schemas).ok()
        expect(first["offsets"][0]["offset"], 0, format)
        by_id = {"value_schema_id": first["value_schema_id"]}
        proxy.produce(topic, [{"value": value}, {"value": None}], format, **by_id).ok()
        if misfit:
            refused = proxy.produce(topic, [{"value": value}, {"value": misfit}], format, **by_id)
            expect("records[1].value" in refused.error(400), True, refused.body)
        with proxy.consumer(topic, format) as consumer:
            consumer.assign(topic)
            found = [(it["key"], it["value"]) for it in consumer.poll().ok()]
        expect(found, [(value, value), (None, value), (None, None)], format)


def test_json_keeps_its_text_and_keys_choose_as_in_java(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic(5)
    text = '{"records": [{"value": {"z": 1.50, "a": 123456789012345678901234, "s": "a b"}}]}'
    proxy.web.post(f"/topics/{topic}/partitions/3", text, content_type=media("json")).ok()
    [record] = native_records(site.plain, topic, 1, 3)
    expect(record.value(), b'{"z":1.50,"a":123456789012345678901234,"s":"a b"}', "the value")
    keys, chosen = [f"key-{n}" for n in range(20)], {}
    native = confluent_kafka.Producer(site.plain.kafka_config() | {"partitioner": "murmur2"})
    native.list_topics(topic, 30)
    for key in keys:
        native.produce(topic, key=key, callback=lambda _, it: chosen.update({it.key(): it}))
    native.flush(30)
    offsets = proxy.produce(topic, [{"key": b64(key)} for key in keys], "binary").ok()["offsets"]
    expected = [chosen[key.encode()].partition() for key in keys]
    expect([one["partition"] for one in offsets], expected, "the partitions")


def test_v2_refuses_bad_requests(site):
    proxy = Proxy(site.plain)
    topic, one = proxy.topic(), [{"value": {"id": None}}]
    proxy.produce(topic, one, "avro", value_schema=AVRO).ok()
    for format, body, code in [
        ("json", "", 42206),
        ("json", "{", 400),
        ("json", b'{"records":[{"value":"\xff"}]}', 400),
        ("json", {"records": []}, 422),
        ("json", {"records": [{"valeu": 1}]}, 422),
        ("json", {"records": [{"partition": 2**31}]}, 400),
        ("json", {"records": [{}] * 50_001}, 413),
        ("text", {"records": one}, 415),
        ("avro", {"records": [{"key": 1}], "value_schema": AVRO}, 42201),
        ("avro", {"records": one}, 42202),
        ("avro", {"records": one, "value_schema": "{"}, 42205),
        ("avro", {"records": one, "value_schema": '"int"'}, 42207),
        ("avro", {"records": one, "value_schema_id": 2**31 - 1}, 42207),
        ("avro", {"records": one, "value_schema_id": 1, "value_schema": AVRO}, 400),
    ]:
        proxy.web.post(f"/topics/{topic}", body, content_type=media(format)).error(code)
    proxy.web.post(f"/topics/{topic}", {"records": one}, content_type=V2).error(415)
    proxy.produce(f"{topic}/partitions/1", one).error(40402)
    proxy.produce("a%20b", one).error(40002)
    mixed = [{"value": 1}, {"value": 2, "partition": 9}, {"value": "x" * (2 << 20)}]
    offsets = proxy.produce(topic, mixed).ok()["offsets"]
    expect([it["error_code"] for it in offsets], [None, 50002, 50002], offsets)


def test_defaults_cannot_make_a_small_request_endless(site):
    proxy, schema = Proxy(site.plain), "null"
    for depth in range(14):
        default = {} if depth else None
        again = f"R{depth - 1}" if depth else schema
        fields = [{"name": "a", "type": schema}, {"name": "b", "type": again}]
        fields = [field | {"default": default} for field in fields]
        schema = {"type": "record", "name": f"R{depth}", "fields": fields}
    records = [{"value": {}}] * 50_000
    proxy.produce(proxy.topic(), records, "avro", value_schema=json.dumps(schema)).error(413)


def test_v3_has_every_type_and_strategy(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic()
    path = f"{proxy.v3}/topics/{topic}/records"
    record = {
        "headers": [{"name": "h", "value": b64("1")}, {"name": "h"}],
        "key": {"type": "STRING", "data": "é\n"},
        "value": {"type": "BINARY", "data": b64(b"\0\xff")},
        "timestamp": "2021-02-05T20:14:42.5+01:00",
    }
    result = proxy.web.post(path, record).ok()
    expect(result["timestamp"], "2021-02-05T19:14:42.500Z", result)
    expect(result["key"], {"type": "STRING", "size": 3}, result)
    [found] = native_records(site.plain, topic, 1)
    found = (found.key(), found.value(), found.headers(), found.timestamp()[1])
    expect(found, ("é\n".encode(), b"\0\xff", [("h", b"1"), ("h", None)], 1612552482500), "record")

    def produce(**data):
        return proxy.web.post(path, {"value": data}).ok()

    for format, name in [("avro", "Order"), ("protobuf", "shop.Order"), ("jsonschema", "Order")]:
        schema, data, _ = FORMATS[format]
        topic_and_name = {"subject_name_strategy": "TOPIC_RECORD_NAME"}
        subject = {"subject": f"{topic}-json"} if format == "jsonschema" else topic_and_name
        first = produce(type=format.upper(), schema=schema, data=data, **subject)["value"]
        expect(first["subject"], subject.get("subject", f"{topic}-{name}"), first)
        expect(produce(schema_id=first["schema_id"], data=data, **subject)["value"], first, "by id")
        for version in ({"schema_version": 1}, {}):
            again = produce(subject=first["subject"], data=data, **version)
            expect(again["value"], first, "by version")
    for data, code in [
        ({"data": 1}, 422),
        ({"schema_version": 9, "data": 1}, 400),
        ({"subject_name_strategy": "RECORD_NAME", "data": 1}, 400),
        ({"type": "STRING", "data": 1}, 400),
        ({"type": "XML"}, 400),
    ]:
        expect(produce(**data)["error_code"], code, data)
    proxy.web.post(path, "").error(42206)
    proxy.web.post(path, {}, content_type="text/plain").error(415)


def record(value):
    return json.dumps({"value": {"type": "JSON", "data": value}}).encode()


def test_a_stream_answers_each_record_at_once(site):
    proxy = Proxy(site.plain)
    topic = proxy.topic()
    connection = proxy.web.connect()
    connection.putrequest("POST", f"{proxy.v3}/topics/{topic}/records")
    connection.putheader("Transfer-Encoding", "chunked")
    connection.endheaders()
    peer, response = connection.sock, None
    for parts, expected in [
        ([record(0)], {"error_code": 200, "offset": 0}),
        ([b'\n{"value": nul}'], {"error_code": 400}),
        ([b'{"partition_id": 7}'], {"error_code": 40403}),
        ([record("}")[:-3], record("}")[-3:]], {"error_code": 200, "offset": 1}),
        ([b","], {"error_code": 400}),
    ]:
        for part in parts:
            peer.sendall(b"%x\r\n%s\r\n" % (len(part), part))
        response = response or connection.getresponse()
        line = json.loads(response.readline())
        expect((response.status, {name: line[name] for name in expected}), (200, expected), line)
    expect(response.read(), b"", "the end of the stream")
    connection.close()


def test_a_body_without_a_record_gets_no_line(site):
    proxy = Proxy(site.plain)
    path = f"{proxy.v3}/topics/{proxy.topic()}/records"
    for body, lines, kind in [(b"\n", 0, "text/plain"), (b" \r\n\t", 0, "text/plain"),
                              (b"\n{}\n", 1, "application/json"), (b"\f", 1, "application/json")]:
        response = site.plain.rest.post(path, body)
        found = (response.status, len(response.body.splitlines()), response.headers["Content-Type"])
        expect(found, (200, lines, kind), body)


def test_a_long_stream_keeps_its_order(site):
    proxy = Proxy(site.plain)
    topic, web = proxy.topic(), site.plain.rest
    path = f"{proxy.v3}/topics/{topic}/records"
    response = web.post(path, b"\n".join(map(record, range(5000))) + b'{"value":')
    lines = [json.loads(line) for line in response.body.splitlines()]
    expect([line.get("offset") for line in lines], [*range(5000), None], "the offsets")
    expect(lines[-1]["error_code"], 400, "an incomplete record")
    values = [int(one.value()) for one in native_records(site.plain, topic, 5000)]
    expect(values, list(range(5000)), "the values")


def test_a_batch_has_a_result_for_each_entry(site):
    proxy = Proxy(site.plain)
    path = f"{proxy.v3}/topics/{proxy.topic()}/records:batch"
    entries = [{"id": f"e{n}", "value": {"type": "STRING", "data": n or "x"}} for n in (0, 1)]
    result = proxy.web.post(path, {"entries": [*entries, {"id": "e2"}]}).ok(207)
    expect([(it["id"], it["offset"]) for it in result["successes"]], [("e0", 0), ("e2", 1)], path)
    expect([(it["id"], it["error_code"]) for it in result["failures"]], [("e1", 400)], path)
    for entries in ([], [{}], [{"id": 1}], [{"id": "a b"}], [{"id": "a"}] * 2):
        proxy.web.post(path, {"entries": entries}).error(42208)
