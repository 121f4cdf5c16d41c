"""Runs the example of docs/sql.md, and tables of every kind, through scripts/sql on Flink."""

import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
from decimal import Decimal

import pytest
import sql as script
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient

from tests.clients.services.flink.cases import logical, money
from tests.clients.services.flink.confluent import Avro, Json, Protobuf, record
from tests.clients.services.flink.shop import Shop
from tests.clients.services.nodes import PASSWORDS
from tests.clients.services.web import Web
from tests.clients.suite.report import eventually, expect
from tests.clients.suite.tools import checked
from tests.cluster.ports import free_port

pytestmark = pytest.mark.soak

ROOT = pathlib.Path(__file__).resolve().parents[3]
PAGE = (ROOT / "docs/sql.md").read_text()
FLINK_S = 1800
PEOPLE = {"type": "object", "properties": {
    "id": {"type": "integer"}, "it's": {"type": "string"}, "score": {"type": "number"},
    "ok": {"type": "boolean"}, "tags": {"type": "array", "items": {"type": "string"}},
    "home": {"type": "object", "properties": {"zip": {"type": "integer"}}},
    "born": {"type": "string", "format": "date"},
    "seen": {"type": "string", "format": "date-time"}}}
PERSON = {"id": 9007199254740993, "it's": "Zoë", "score": 2, "ok": True, "tags": ["a"],
          "home": {"zip": 7}, "born": "2000-02-29", "seen": "2030-01-31T12:00:00.250Z"}


@pytest.fixture(autouse=True)
def quick_jvms(monkeypatch):
    monkeypatch.setenv("JDK_JAVA_OPTIONS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC")


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)


def cells(line):
    return [cell.strip() for cell in line.strip().strip("|").split("|")]


def results(output):
    """The sorted rows of each query, without the column `op`."""
    tables = re.findall(r"^\| op \|.*?^Received a total", output, re.DOTALL | re.MULTILINE)
    rows = ([line for line in table.splitlines() if line.startswith("| +I")] for table in tables)
    return [sorted(cells(line)[1:] for line in lines) for lines in rows]


def sql(node, statements, *flags, code=0, program=ROOT / "scripts/sql", scheme="http", **variables):
    """Runs statements, and checks that the script leaves no file behind."""
    with tempfile.TemporaryDirectory() as scratch:
        file = node.site.directory / "job.sql"
        file.write_text(statements, encoding="utf-8-sig", newline="\r\n")
        corelog, *client = node.command()
        command = [program, "--corelog", corelog, "-f", file, *client, *flags,
                   "--registry", node.registry.url.replace("http", scheme)]
        done = subprocess.run(command, capture_output=True, encoding="utf-8", timeout=FLINK_S,
                              env=os.environ | variables | {"TMPDIR": scratch})
        print(done.stderr + done.stdout)
        expect(done.returncode, code, "the exit code")
        expect(os.listdir(scratch), [], "temporary files")
    return done


def test_example(site):
    node = site.plain
    path = f"{pathlib.Path(site.corelog).parent}:{os.environ['PATH']}"
    environment = os.environ | {"PATH": path, "CORELOG_BOOTSTRAP": node.bootstrap,
                                "CORELOG_SCHEMA_REGISTRY_URL": node.registry.url}
    checked(["bash", "-e", "-c", "".join(blocks("sh"))], env=environment, cwd=site.directory)
    done = sql(node, "".join(blocks("sql")).replace("127.0.0.1:9092", node.bootstrap), "--bounded")
    shown = re.findall(r"^```\n\n((?:\|.*\n)+)", PAGE, re.MULTILINE)
    expect(len(shown), 2, "the page's results")
    expect(results(done.stdout), [list(map(cells, it.splitlines()[2:])) for it in shown], "rows")
    joined = sorted(node.cli("consume", "large-orders").splitlines())
    expect(joined, blocks("json")[0].splitlines(), "the new topic")
    paid = node.cli("consume", "payments", "--decode", "value", "--registry", node.registry.url)
    expect(sorted(paid.splitlines()), blocks("json")[1].splitlines(), "the Avro topic")


def test_every_kind_of_table_with_a_login(site):
    node = site.secured
    plain = {"a`b": [1, 2], "event_time": {"select": "x"}, "at": "2030-01-31T12:00:00.250Z"}
    schemas = {"people": ("JSON", json.dumps(PEOPLE)), "proto": ("PROTOBUF", "message M {}")}
    for topic in ("people", "proto", "odd.json", "text"):
        node.cli("topic", "create", topic)
    for topic, (kind, text) in schemas.items():
        node.registry.post(f"/subjects/{topic}-value/versions",
                           {"schemaType": kind, "schema": text}).ok()
    produce = ("produce", "people", "--registry", node.registry.url, "--encode", "value", "-Z")
    node.cli(*produce, "-k", "k", input=json.dumps(PERSON, ensure_ascii=False) + "\n\n")
    node.cli(*produce, "--schema-header",
             input='{"id": 2, "seen": "2030-01-31T08:30:00.25-03:30"}')
    node.cli("produce", "odd.json", "-Z", input=f"{json.dumps(plain)}\nbroken\n\n")
    node.cli("produce", "text", input="grün\n")
    done = sql(node, """
        SELECT id, `it's`, score, ok, tags, home.zip, born, seen, record_key FROM people;
        SELECT COUNT(*) FROM TUMBLE(TABLE people, DESCRIPTOR(event_time), INTERVAL '99' DAY)
        GROUP BY window_start, window_end;
        ALTER TABLE `odd.json` SET ('value.corelog-json.skip-errors' = 'true');
        SELECT `a``b`[2], event_time.`select`, `at` FROM `odd.json`;
        SELECT `value` FROM text;
        SELECT * FROM proto -- and no semicolon""", "--bounded", code=1)
    time, fine = "2030-01-31 12:00:00.250", "2030-01-31 12:00:00.250000000"
    person = [str(PERSON["id"]), "Zoë", "2.0", "TRUE", '["a"]', "7", "2000-02-29", fine, "k"]
    people, count, odd, text = results(done.stdout)
    expect(people, [["2", *["<NULL>"] * 6, fine, "<NULL>"], person], "the people")
    expect([count, odd, text], [[["2"]], [["2", "x", time]], [["grün"]]], "rows")
    assert "skipped a record of `odd.json`" in done.stderr, done.stderr
    assert "`proto` has no table: its schema has no field" in done.stderr, done.stderr
    assert "'proto' not found" in done.stdout, done.stdout


def windows_with_late_records(node):
    """Statements that count each minute, sort and join. The watermark follows each record, as in a
    long topic."""
    times = "05:00", "05:10", "05:20", "00:10", "00:20"
    node.cli("topic", "create", "late", "--config", "retention.ms=-1")
    node.cli("produce", "late", "-f", "%T{iso} %v",
             input="".join(f"2026-01-31T12:{at}Z x\n" for at in times))
    return """
        ALTER TABLE late SET ('scan.watermark.emit.strategy' = 'on-event',
          'scan.bounded.mode' = 'latest-offset');
        SELECT COUNT(*) FROM TUMBLE(TABLE late, DESCRIPTOR(event_time), INTERVAL '1' MINUTE)
        GROUP BY window_start, window_end;
        CREATE TABLE nowhere (seen TIMESTAMP_LTZ(3)) WITH ('connector' = 'blackhole');
        EXECUTE STATEMENT SET BEGIN
        INSERT INTO nowhere SELECT event_time FROM late ORDER BY event_time;
        INSERT INTO nowhere SELECT a.event_time FROM late a JOIN late b ON a.`value` = b.`value`
        AND a.event_time BETWEEN b.event_time AND b.event_time + INTERVAL '1' SECOND;
        END;"""


def test_a_bounded_query_has_every_row_and_no_cut_value(site):
    node = site.node("sql-plain")
    first = '{"price":1,"at":"2030-01-31T12:00:00.25Z","note":null}'
    for topic, text in ("prices", '{"price":19.99}\n' + '{"price":20}\n' * 1000), ("copy", first):
        node.cli("topic", "create", topic)
        node.cli("produce", topic, input=text)
    done = sql(node, windows_with_late_records(node) + """
        INSERT INTO copy SELECT price + 1, `at`, note FROM copy;
        CREATE TABLE sampled LIKE prices;
        ALTER TABLE prices MODIFY price DECIMAL(9, 2);
        SELECT price FROM prices WHERE price < 20;
        SELECT price FROM sampled WHERE price < 20;""", "--bounded", code=1)
    expect(results(done.stdout), [[["2"], ["3"]], [["19.99"]]], "rows")
    assert "`sampled`: `price`: 19.99 does not fit BIGINT" in done.stderr, done.stderr
    assert "MODIFY WATERMARK" not in done.stderr, done.stderr
    expect(node.cli("consume", "copy").split(), [first, first.replace(":1,", ":2,")], "the copy")


def test_json_schema_without_full_types_and_late_records(site):
    node = site.node("sql-simple")
    producer = Producer(node.kafka_config())
    fine = {"id": 7, "seen": "2030-01-31T12:00:00.250999Z"}
    for topic, values in ("people", (PERSON, fine)), ("copy", ()), ("odd", ({"id": 7.5},)):
        node.cli("topic", "create", topic)
        number = node.registry.post(f"/subjects/{topic}-value/versions", {
            "schemaType": "JSON", "schema": json.dumps(PEOPLE)}).json["id"]
        for key, value in zip("ab", values, strict=False):
            producer.produce(topic, number.to_bytes(5) + json.dumps(value).encode(), key)
    expect(producer.flush(60), 0, "unsent records")
    ends = "".join(f"ALTER TABLE {topic} SET ('scan.bounded.mode' = 'latest-offset');\n"
                   for topic in ("people", "copy", "odd"))
    done = sql(node, ends + windows_with_late_records(node) + """
        INSERT INTO copy
        SELECT id, `it's`, score, ok, tags, home, born, seen, record_key FROM people;
        SELECT record_key, id FROM copy;
        SELECT id FROM odd;""", "--upsert", "copy", code=1)
    expect(results(done.stdout), [[["3"]], [["a", str(PERSON["id"])], ["b", "7"]]], "rows")
    # The join's watermark waits for both inputs, so the first to arrive may have no late record.
    for said in (r"WindowAggregate\S* has dropped 2", r"TemporalSort\S* has dropped 2",
                 r"IntervalJoin\S* has had [234]"):
        assert re.search(f"{said} late record", done.stderr), done.stderr
    assert "`odd-value`: `id`: 7.5 does not fit BIGINT" in done.stderr, done.stderr
    copy = node.cli("consume", "copy", "--decode", "value", "--registry", node.registry.url)
    expect(list(map(json.loads, copy.splitlines())), [PERSON, fine], "the copy")


def test_every_format_with_tls_and_a_login(site):
    settings = {"schema.registry.security.protocol": "SASL_SSL", "ssl.keystore.type": "PEM",
                "ssl.keystore.location": site.pki.server}
    node = site.node("sql-formats", settings, is_secured=True)
    client = SchemaRegistryClient({
        "url": node.registry.url.replace("http", "https"), "ssl.ca.location": site.pki.ca,
        "basic.auth.user.info": f"admin:{PASSWORDS['admin']}"})
    with open(node.command()[-1], "a") as file:
        file.write(f"\nschema.registry.ssl.ca.location={site.pki.ca}\n")
    shops = [Shop(node, client, kind) for kind in (Avro, Protobuf, Json)]
    for shop in shops:
        shop.fill()
    statements = f"""EXECUTE STATEMENT SET BEGIN {''.join(shop.statements for shop in shops)} END;
        INSERT INTO avro_joined (id) VALUES (4);"""
    flags = [flag for shop in shops for flag in shop.flags]
    done = sql(node, statements, "--bounded", "--full-types", *flags, scheme="https", code=1)
    assert "`avro_joined-value`: `city`: NULL does not fit" in done.stderr, done.stdout[-500:]
    for shop in shops:
        shop.check()


def test_the_pages_remedies_for_bad_records(site):
    node = site.node("sql-remedies")
    client = SchemaRegistryClient({"url": node.registry.url})
    producer = Producer(node.kafka_config())
    fields = {"at": logical("time-millis", "int"), "m": {"type": "map", "values": "int"}}
    # The registry takes a changed scale for incompatible.
    client.set_compatibility("payments-value", "NONE")
    old, _ = (Avro(client, "payments-value", record("M", amount=money(scale), **fields))
              for scale in (4, 2))
    data = old.write({"amount": Decimal("0.1251"), "at": 1500, "m": {"a": 7}})
    for topic in ("payments", "plain"):
        node.cli("topic", "create", topic)
    for value in (data[:-1], data):
        producer.produce("payments", value)
    expect(producer.flush(60), 0, "unsent records")
    remedies = "".join(f"{it};\n" for it in re.findall(r"`(ALTER TABLE .*?)`", PAGE))
    done = sql(node, remedies + f"""
        SELECT amount, `at`, EXTRACT(MILLISECOND FROM `at`), m['a'], ARRAY[`at`] FROM payments;
        CREATE TABLE plain WITH ('connector' = 'kafka', 'topic' = 'plain',
          'properties.bootstrap.servers' = '{node.bootstrap}', 'format' = 'corelog-json',
          'sink.delivery-guarantee' = 'at-least-once') AS
        SELECT amount, `at`, m, ARRAY[TIMESTAMP '2030-01-31 12:00:00', NULL] AS times,
          x'ff' AS raw_bytes, DATE '2030-01-31' AS due,
          COLLECT('x') OVER (ORDER BY event_time) AS counts FROM payments;
        INSERT INTO payments SELECT 1, `at`, m FROM payments;""", "--bounded")
    expect(results(done.stdout), [[["0.1251", "00:00:01.5", "500", "7", "[00:00:01.5]"]]], "rows")
    copy = node.cli("consume", "payments", "--from", "2", "--decode", "value",
                    "--registry", node.registry.url)
    expect(json.loads(copy), {"amount": 1, "at": "00:00:01.500", "m": {"a": 7}}, "the copy")
    expect(json.loads(node.cli("consume", "plain")), {
        "amount": 0.1251, "at": "00:00:01.5", "m": {"a": 7}, "times": ["2030-01-31T12:00:00", None],
        "raw_bytes": "/w==", "due": "2030-01-31", "counts": {"x": 1}}, "the plain copy")
    assert "skipped a record of `payments-value`" in done.stderr, done.stderr


def installed_copy(directory):
    """A link to the script as a package has it, and a cache with this checkout's downloads."""
    copy, cache = directory / "usr/share/corelog", directory / "cache/corelog/sql"
    for folder in "integrations", "scripts/lib":
        shutil.copytree(ROOT / folder, copy / folder, ignore=shutil.ignore_patterns("__pycache__"))
    (directory / "corelog-sql").symlink_to(copy / "integrations/sql")
    script.install_flink()
    script.format_class_path()
    cache.mkdir(parents=True)
    compiled = {script.HOME / f"flink-{name}.stamp" for name in ("format", "shell")}
    for stamp in set(script.HOME.glob("*.stamp")) - compiled:
        shutil.copy(stamp, cache)
        (cache / stamp.stem).symlink_to(stamp.with_suffix(""))
    return directory / "corelog-sql", directory / "cache"


@contextlib.contextmanager
def flink_cluster(directory):
    """A JobManager and a TaskManager from the installation of scripts/sql."""
    host, port = "127.0.0.1", free_port()
    memory = {"network.min": "64m", "network.max": "64m", "managed.size": "64m",
              "task.heap.size": "256m", "task.off-heap.size": "0b", "framework.heap.size": "128m",
              "framework.off-heap.size": "128m", "jvm-metaspace.size": "256m",
              "jvm-overhead.min": "192m", "jvm-overhead.max": "192m"}
    settings = {f"taskmanager.memory.{name}": size for name, size in memory.items()} | {
        "rest.address": host, "rest.bind-address": host, "rest.port": port,
        "jobmanager.rpc.address": host, "jobmanager.bind-host": host,
        "jobmanager.rpc.port": free_port(), "taskmanager.host": host,
        "taskmanager.bind-host": host, "taskmanager.cpu.cores": 1, "io.tmp.dirs": str(directory)}
    (directory / "config.yaml").write_text(json.dumps(settings))
    with contextlib.ExitStack() as running:
        for main in ("entrypoint.StandaloneSessionClusterEntrypoint",
                     "taskexecutor.TaskManagerRunner"):
            process = subprocess.Popen(
                ["java", f"-Djava.io.tmpdir={directory}",
                 "--add-opens=java.base/java.util=ALL-UNNAMED",
                 "-cp", script.HOME / "flink/pyflink/lib/*",
                 f"org.apache.flink.runtime.{main}", "--configDir", directory])
            running.callback(process.wait)
            running.callback(process.kill)
        yield Web(port)


def test_a_job_on_a_cluster_outlives_an_installed_script(site):
    node, registry = site.plain, ("--registry", site.plain.registry.url)
    for topic in ("source", "sink"):
        node.cli("topic", "create", topic)
    client = SchemaRegistryClient({"url": node.registry.url})
    Json(client, "source-value", {"properties": {"n": {"type": "integer"}}})
    node.cli("produce", "source", "--encode", "value", *registry, input='{"n": 1}')
    Avro(client, "sink-value", record("M", n="long"))
    program, cache = installed_copy(site.directory)
    files = set((site.directory / "usr").rglob("*"))
    with flink_cluster(site.directory) as cluster:

        def slots():
            with contextlib.suppress(OSError):
                return cluster.get("/overview").json.get("slots-total")
            return None

        eventually(slots, 1, "Flink's slots", wait_s=300)
        # The join has a counter of late records, whose class the cluster must get.
        done = sql(node, """INSERT INTO sink SELECT a.n * 10 FROM source a JOIN source b
            ON a.n = b.n AND a.event_time BETWEEN b.event_time - INTERVAL '1' HOUR AND b.event_time;
            SHOW JOBS;""", "source", "sink",
                   "--flink", cluster.url, program=program, XDG_CACHE_HOME=str(cache))
        assert "insert-into_default_catalog" in done.stdout, done.stdout
        expect(set((site.directory / "usr").rglob("*")) - files, set(), "new files in the copy")
        assert (cache / "corelog/sql/flink-format/corelog-registry.jar").exists()
        node.cli("produce", "source", input='{"n": 2}')
        copied = functools.partial(node.cli, "consume", "sink", "--decode", "value", *registry)
        eventually(copied, '{"n":10}\n{"n":20}\n', "the job's records", wait_s=300)
