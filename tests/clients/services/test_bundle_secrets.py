"""Plants secrets and records all over a cluster that logs everything, and searches its bundle.

The identity provider, the bucket, the worker and the mirror's source are the test's own.
"""

import base64
import contextlib
import http.server
import json
import os
import pathlib
import secrets
import threading

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.clients.differential.connection import Connection
from tests.clients.security import identity
from tests.clients.security.leaks import forms
from tests.clients.security.secured import MODULES, OAUTH, SCRAM, jaas, write_properties
from tests.clients.services.bucket import Bucket
from tests.clients.services.bundles import Bundle
from tests.clients.services.console_support import Console, export_path
from tests.clients.services.nodes import PASSWORDS, PATIENT
from tests.clients.suite.report import eventually, expect
from tests.cluster.ports import free_port


class Planted(dict):
    """Secrets by their place. Looking one up plants it."""

    def __missing__(self, place):
        self[place] = f"s{secrets.token_hex(12)}"
        return self[place]


def spellings(secret):
    """Also in Base64 within a longer text, whose start decides the spelling."""
    data = secret.encode() if isinstance(secret, str) else secret
    inner = [data[skip:][: (len(data) - skip) // 3 * 3] for skip in range(3)]
    codes = (base64.b64encode, base64.urlsafe_b64encode)
    return [*forms(data), data.hex().upper(), *(it(one).decode() for one in inner for it in codes)]


def found_in(files, wanted):
    """The places of the wanted values that some file has, each with such a line."""
    text = "\n".join(f"{path}\n{content}" for path, content in files.items())
    hits = ((place, one) for place, it in wanted.items() for one in spellings(it) if one in text)
    return {place: next(it for it in text.split("\n") if one in it)[:500] for place, one in hits}


@pytest.mark.parametrize("encode", [bytes, base64.b64encode, base64.b16encode])
@pytest.mark.parametrize("before", [b"", b"a", b"ab"])
def test_the_search_finds_an_encoded_value(encode, before):
    planted = Planted()
    text = encode(before + planted["there"].encode() + b"z").decode()
    assert planted["not there"]
    expect(list(found_in({"file": text}, planted)), ["there"], f"the values in {text}")


class Worker(http.server.BaseHTTPRequestHandler):
    """A Connect worker that refuses each request, and quotes it."""

    def refuse(self):
        sent = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        body = json.dumps({"error_code": 400, "message": f"{self.headers} {sent}"}).encode()
        self.send_response(400)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = refuse

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def connect_worker(password):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Worker) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://connect:{password}@127.0.0.1:{server.server_port}"
        server.shutdown()


def one_line(path):
    return pathlib.Path(path).read_text().replace("\n", "\\n")


def tls_settings(pki, planted):
    """The listener STORE has a PKCS12 keystore, and INLINE an encrypted key in the settings."""
    planted["keystore password"] = pki.password
    export = "pkcs8 -topk8 -in server.key -out inline.key -passout stdin"
    pki.openssl(export, input=planted["key password"])
    for name in ("server", "inline"):
        planted[f"{name} key"] = (pki.directory / f"{name}.key").read_text().splitlines()[5]
    certificate = one_line(pki.server).partition("-----END PRIVATE KEY-----\\n")[2]
    return {
        "listener.name.store.ssl.keystore.type": "PKCS12",
        "listener.name.store.ssl.keystore.location": pki.keystore,
        "listener.name.store.ssl.keystore.password": pki.password,
        "listener.name.inline.ssl.keystore.type": "PEM",
        "listener.name.inline.ssl.keystore.key": one_line(pki.directory / "inline.key"),
        "listener.name.inline.ssl.keystore.certificate.chain": certificate,
        "listener.name.inline.ssl.key.password": planted["key password"],
    }


def oauth_settings(pki, provider, planted):
    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": pki.ca}
    oauth = "listener.name.client.oauthbearer.sasl"
    return {
        "listener.name.client.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512,OAUTHBEARER",
        f"{oauth}.jaas.config": jaas(OAUTH, clientSecret=planted["JAAS option"], **trust),
        f"{oauth}.server.callback.handler.class": (
            f"{MODULES}.oauthbearer.OAuthBearerValidatorCallbackHandler"
        ),
        "sasl.oauthbearer.jwks.endpoint.url": f"{provider.url}?key={planted['query of a URL']}",
        "sasl.oauthbearer.token.endpoint.url": (
            provider.token_url.replace("//", f"//node:{planted['login in a URL']}@")
        ),
        "sasl.oauthbearer.client.credentials.client.secret": planted["client secret"],
        "console.oidc.issuer": provider.url.removesuffix("/keys"),
        "console.oidc.client.id": "console",
        "console.oidc.client.secret": planted["client secret of the console"],
        "sasl.oauthbearer.expected.issuer": identity.ISSUER,
        "sasl.oauthbearer.expected.audience": identity.AUDIENCE,
    }


def start_cluster(site, provider, bucket, worker, planted, visible):
    shared = PATIENT | tls_settings(site.pki, planted) | oauth_settings(site.pki, provider, planted)
    shared |= {
        "log.level": "debug",
        "broker.rack": visible["setting"],
        "plugin.password": planted["unknown setting"],
        "console.connect.clusters": f"main={worker}",
        "remote.log.storage.url": "s3://b/site",
        "remote.log.storage.endpoint": bucket.url,
        "remote.log.backup.interval.ms": 1000,
    }

    def settings(node):
        node.broker.environment = {
            "AWS_ACCESS_KEY_ID": planted["store key id"],
            "AWS_SECRET_ACCESS_KEY": planted["store key"],
            "AWS_SESSION_TOKEN": planted["store token"],
            "AWS_METADATA_ENDPOINT": f"{bucket.url}/keys/404",
            "CORELOG_DELEGATION_TOKEN_SECRET_KEY": planted["setting in a variable"],
            "KAFKA_PLUGIN_TOKEN": planted["unknown variable"],
            "DATABASE_PASSWORD": planted["foreign variable"],
        }
        ports = {name: node.ports[name] for name in ("client", "internal", "controller")}
        protocols = dict.fromkeys(ports, "SASL_PLAINTEXT") | {"store": "SSL", "inline": "SSL"}
        ports |= {"store": free_port(), "inline": free_port()}
        return shared | {
            "listeners": ",".join(f"{n.upper()}://127.0.0.1:{it}" for n, it in ports.items()),
            "listener.security.protocol.map": ",".join(
                f"{name.upper()}:{protocol}" for name, protocol in protocols.items()
            ),
        }

    planted |= {f"PLAIN password of {user}": it for user, it in PASSWORDS.items()}
    return site.new_cluster("planted", settings)


def log_in(node, mechanism, *messages):
    """The connection, and the error code of its last message."""
    connection = Connection((node.broker.host, node.broker.port))
    connection.send("SaslHandshake", 1, Mechanism=mechanism)
    answers = [connection.send("SaslAuthenticate", 2, AuthBytes=it.encode()) for it in messages]
    return connection, answers[-1]["ErrorCode"]


def scram_file(path, user, password, **options):
    login = jaas(SCRAM, username=user, password=password, **options)
    settings = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512"}
    return write_properties(path, settings | {"sasl.jaas.config": login})


def plant_logins(node, provider, planted):
    node.cli("user", "add", "salted", env=os.environ | {"CORELOG_NEW_PASSWORD": planted["SCRAM"]})
    admin, _ = log_in(node, "PLAIN", f"\0admin\0{PASSWORDS['admin']}")
    token = admin.send("CreateDelegationToken", 3, Renewers=[], MaxLifetimeMs=-1)
    expect(token["ErrorCode"], 0, "the error of a delegation token")
    planted["delegation token"] = token["Hmac"]
    tokens = {"valid token": provider.token(), "foreign token": provider.token("foreign-signing")}
    planted |= {place: it.rpartition(".")[2] for place, it in tokens.items()}
    tokens["no token"] = planted["no token"]
    for one in tokens.values():
        log_in(node, "OAUTHBEARER", f"n,,\x01auth=Bearer {one}\x01\x01", "\x01")
    scram_last = "c=biws,r=other,p=AAAA"
    for mechanism, *messages in (
        ("PLAIN", f"\0alice\0{planted['wrong password']}"),
        ("PLAIN", f"\0{planted['password as a PLAIN user']}\0alice"),
        ("PLAIN", f"{planted['password as an authorization id']}\0alice\0{PASSWORDS['alice']}"),
        ("PLAIN", planted["password as a whole message"]),
        ("SCRAM-SHA-512", f"n,,n={planted['password as a SCRAM user']},r=a", scram_last),
        ("SCRAM-SHA-512", f"n,,n={planted['HMAC as a token id']},r=a,tokenauth=true", scram_last),
        ("SCRAM-SHA-512", f"n,a=alice,n={planted['password as an acting user']},r=a"),
    ):
        expect(log_in(node, mechanism, *messages)[1], 58, f"the error of {messages}")
    return tokens


def plant_http(nodes, tokens, planted):
    """A node logs only its first failure in a while, so each gets another kind."""
    for node, service in zip(nodes, ("registry", "rest", "registry"), strict=True):
        web = node.web(service, None)
        wrong = [
            web.with_password(planted["password as an HTTP user"], "alice"),
            web.with_password("alice", planted["wrong HTTP password"]),
            web.with_headers({"Authorization": f"Bearer {planted['HTTP bearer']}"}),
        ]
        expect(wrong[node.id - 1].get(f"/?key={planted['HTTP query']}").status, 401, "the status")
    nodes[0].registry.with_headers({"Authorization": f"Bearer {tokens['valid token']}"}).get("/")
    login = {"user": planted["password as a console user"], "password": planted["console password"]}
    expect(nodes[0].web("console", None).post("/api/session", login).status, 401, "the login")
    callback = f"/login/callback?code={planted['authorization code']}&state={planted['state']}"
    nodes[0].web("console", None).get(callback)
    console = Console.of(nodes[0])
    planted["session cookie"] = dict(console.web.headers)["Cookie"].partition("=")[2]
    connector = json.dumps({"connector.class": "a.B", "db.password": planted["connector config"]})
    console.lines("connect", "create", "--cluster=main", "--file=-", "c", input=connector)
    return console


def plant_configs(node, pki, planted):
    export = "pkcs12 -export -in server.pem -out dynamic.p12 -passout stdin"
    pki.openssl(export, input=planted["dynamic password"])
    store = "listener.name.store.ssl.keystore"
    location = f"{store}.location={pki.directory / 'dynamic.p12'}"
    change = ("config", "set", "broker", "1", "--file", "-")
    node.cli(*change, input=f"{location}\n{store}.password={planted['dynamic password']}\n")
    for name in (f"{store}.password", "plugin.secret"):
        node.attempt(*change, input=f"{name}={planted[f'refused {name}']}\n")


def plant_records(node, planted, visible):
    topic = visible["topic"]
    node.cli("topic", "create", topic, "--partitions=1", "--config=max.message.bytes=2000")
    node.cli("topic", "create", "compacted", "--config=cleanup.policy=compact")
    node.cli("topic", "create", "checked", "--config=confluent.value.schema.validation=true")
    node.registry.post("/subjects/checked-value/versions", {"schema": '"int"'}).ok()
    config, errors = node.kafka_config() | {"retries": 20, "linger.ms": 0}, {}
    producer = Producer(config)

    def send(kind, to, key, value):
        headers = [(planted[f"{kind} header name"], planted[f"{kind} header"])]
        producer.produce(
            to, value, key, headers=headers, on_delivery=lambda why, _: errors.update({kind: why})
        )
        producer.flush(60)

    send("stored", topic, planted["stored key"], planted["stored value"])
    send("large", topic, planted["large key"], planted["large value"] * 100)
    send("keyless", "compacted", None, planted["keyless value"])
    send("invalid", "checked", planted["invalid key"], planted["invalid value"])
    expect([kind for kind, why in errors.items() if not why], ["stored"], f"stored, of {errors}")
    key = json.dumps({"keytype": "SCHEMA", "subject": "s", "version": 1, "magic": 1})
    send("schema", "_schemas", key, json.dumps({"id": planted["value in _schemas"], "schema": ""}))
    node.registry.get("/subjects").ok()
    node.await_log("the schema registry skips a record")
    body = {"records": [{"value": {"not Base64": planted["REST value"]}}]}
    node.rest.post(f"/topics/{topic}", body, content_type="application/vnd.kafka.binary.v2+json")
    consumer = Consumer(node.kafka_config() | {"group.id": visible["group"]})
    offset = TopicPartition(topic, 0, 1, planted["offset metadata"])
    consumer.commit(offsets=[offset], asynchronous=False)
    consumer.close()


def plant_mirror(site, nodes, planted):
    """The mirror copies a record, and then fails to log in."""
    source, password = site.secured, planted["mirror password"]
    source.cli("user", "add", "copier", env=os.environ | {"CORELOG_NEW_PASSWORD": password})
    source.allow("copier", "--operation=All", "--topic=*", "--group=*", "--cluster")
    source.cli("topic", "create", "copied", "--partitions=1")
    source.cli("produce", "copied", input=f"{planted['mirrored value']}\n")
    file = scram_file(site.directory / "copier.client", "copier", password)
    nodes[0].cli("mirror", "create", "m", "--from", source.bootstrap, "--from-config", file)
    copied = lambda: nodes[0].attempt("consume", "copied").stdout.strip()  # noqa: E731
    eventually(copied, planted["mirrored value"], "the mirrored record")
    source.cli("user", "remove", "copier", "--yes")
    has_failed = lambda: any("Authentication failed" in it.logged() for it in nodes)  # noqa: E731
    eventually(has_failed, True, "a failed login of the mirror")


def test_a_bundle_has_no_secret_and_no_record(site, tmp_path):
    planted, visible = Planted(), Planted()
    provider = identity.IdentityProvider(site.pki)
    with provider.server, Bucket() as bucket, connect_worker(planted["Connect"]) as worker:
        nodes = start_cluster(site, provider, bucket, worker, planted, visible)
        node = nodes[0]
        console = plant_http(nodes, plant_logins(node, provider, planted), planted)
        plant_configs(node, site.pki, planted)
        plant_records(node, planted, visible)
        plant_mirror(site, nodes, planted)
        node.attempt("topic", "create", visible["denied topic"], user="nobody")
        bundles = [
            Bundle.take(node.command("cluster", "bundle"), tmp_path),
            Bundle(console.web.get(export_path("cluster", "bundle", "-")).body),
        ]
        provider.server.shutdown()
    for bundle in bundles:
        expect(bundle.missing, {}, "the gaps")
        log = bundle["nodes/1/log.txt"]
        for line in (" DEBUG ", "PLAIN: unknown user", 'password for user "alice"', "skips a"):
            assert line in log, f"the log lacks {line}"
        for one in nodes:
            displaced = bundle.json(f"nodes/{one.id}/version.json")["displaced_log_lines"]
            expect(set(displaced.values()), {0}, "the lines that the search cannot see")
        expect(set(found_in(bundle, visible)), set(visible), "the planted names")
        expect(found_in(bundle, planted), {}, "the secrets")
