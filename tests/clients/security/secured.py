"""Starts Corelog or Apache Kafka from the same secured server.properties."""

import itertools
import pathlib
import secrets

from tests.clients.security import identity, kdc
from tests.cluster import single
from tests.cluster.nodes import USUAL_KAFKA
from tests.cluster.ports import free_port

CLUSTER_ID = "c2VjdXJpdHktdGVzdHMtMQ"
MODULES = "org.apache.kafka.common.security"
PLAIN, SCRAM = f"{MODULES}.plain.PlainLoginModule", f"{MODULES}.scram.ScramLoginModule"
OAUTH = f"{MODULES}.oauthbearer.OAuthBearerLoginModule"
KERBEROS = "com.sun.security.auth.module.Krb5LoginModule"
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI")
# Sessions on RENEWED last for so many milliseconds.
LISTENERS = {"TLS": "SSL", "CLEAR": "SASL_PLAINTEXT", "BOTH": "SASL_SSL", "RENEWED": "SASL_SSL"}
SESSION_MS = 4000


def jaas(module, **options):
    return " ".join([module, "required", *(f'{n}="{v}"' for n, v in options.items())]) + ";"


def kerberos(keytab, principal):
    return jaas(KERBEROS, useKeyTab="true", storeKey="true", keyTab=keytab, principal=principal)


def write_properties(path, settings):
    path.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    return str(path)


class Realm:
    """Everything that a broker trusts, and the passwords of its users."""

    def __init__(self, pki, center, provider):
        self.pki, self.kdc, self.provider = pki, center, provider
        self.passwords = {user: secrets.token_hex(12) for user in ("admin", "plain", "salted")}
        self.token_key = secrets.token_hex(12)
        key = pathlib.Path(pki.server).read_text().splitlines()[5]
        # No broker or command may show these. Tests add what they make up.
        self.secrets = {pki.password, self.token_key, key, *self.passwords.values()}
        self.secrets |= provider.secrets()

    def java_options(self, *urls):
        allowed = ",".join([self.provider.url, *urls])
        return [
            f"-Djava.security.krb5.conf={self.kdc.config}",
            f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={allowed}",
        ]

    def sasl_settings(self, listener):
        trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": self.pki.ca}
        users = {f"user_{user}": self.passwords[user] for user in ("admin", "plain")}
        modules = {
            "plain": jaas(PLAIN, username="admin", password=self.passwords["admin"], **users),
            "scram-sha-256": jaas(SCRAM),
            "scram-sha-512": jaas(SCRAM),
            "oauthbearer": jaas(OAUTH, unsecuredLoginStringClaim_sub="unused", **trust),
            "gssapi": kerberos(self.kdc.keytab("broker"), kdc.BROKER),
        }
        prefix = f"listener.name.{listener.lower()}"
        settings = {f"{prefix}.{name}.sasl.jaas.config": text for name, text in modules.items()}
        handler = f"{MODULES}.oauthbearer.OAuthBearerValidatorCallbackHandler"
        return settings | {f"{prefix}.oauthbearer.sasl.server.callback.handler.class": handler}

    def settings(self, ports, data):
        protocols = LISTENERS | {"CONTROLLER": "SASL_PLAINTEXT"}
        settings = {
            "process.roles": "broker,controller",
            "node.id": 1,
            "log.dirs": data,
            "controller.quorum.voters": f"1@127.0.0.1:{ports['CONTROLLER']}",
            "controller.listener.names": "CONTROLLER",
            "listeners": ",".join(f"{name}://127.0.0.1:{ports[name]}" for name in protocols),
            "advertised.listeners": ",".join(f"{n}://localhost:{ports[n]}" for n in LISTENERS),
            "listener.security.protocol.map": ",".join(map(":".join, protocols.items())),
            "inter.broker.listener.name": "CLEAR",
            "offsets.topic.replication.factor": 1,
            "offsets.topic.num.partitions": 1,
            "group.initial.rebalance.delay.ms": 0,
            "auto.create.topics.enable": "false",
            "ssl.keystore.type": "PKCS12",
            "ssl.keystore.location": self.pki.keystore,
            "ssl.keystore.password": self.pki.password,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.pki.ca,
            "ssl.client.auth": "required",
            "ssl.principal.mapping.rules": "RULE:^CN=(.*?),OU=Apps.*$/$1/L,DEFAULT",
            "sasl.enabled.mechanisms": ",".join(MECHANISMS),
            "sasl.mechanism.inter.broker.protocol": "PLAIN",
            "sasl.mechanism.controller.protocol": "PLAIN",
            "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
            "listener.name.renewed.connections.max.reauth.ms": SESSION_MS,
            "sasl.kerberos.service.name": "kafka",
            "sasl.kerberos.principal.to.local.rules": f"RULE:[1:$1@$0](.*@{kdc.REALM})s/@.*//",
            "sasl.oauthbearer.jwks.endpoint.url": self.provider.url,
            "sasl.oauthbearer.expected.issuer": identity.ISSUER,
            "sasl.oauthbearer.expected.audience": identity.AUDIENCE,
            "delegation.token.secret.key": self.token_key,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:admin",
        }
        for name, protocol in protocols.items():
            if protocol != "SSL":
                settings |= self.sasl_settings(name)
        return settings


def free_ports() -> dict[str, int]:
    return {listener: free_port() for listener in (*LISTENERS, "CONTROLLER")}


class Secured:
    """One formatted node, with the SCRAM user `salted`. Corelog logs at the level TRACE."""

    def __init__(
        self,
        realm: Realm,
        name: str,
        corelog: pathlib.Path | None,
        ports: dict[str, int] | None = None,
        changes: dict[str, str] | None = None,
    ) -> None:
        directory, self.ports = realm.pki.directory / name, ports or free_ports()
        password = realm.passwords["salted"]
        users = [("--add-scram", f"{m}=[name=salted,password={password}]") for m in MECHANISMS[1:3]]
        options = list(itertools.chain(*users))
        if corelog:
            self.broker = single.corelog(corelog, directory, {"log.level": "trace"})
            options.insert(0, CLUSTER_ID)
        else:
            self.broker = single.apache(directory, kafka=USUAL_KAFKA)
            self.broker.jvm += realm.java_options()
        self.broker.port = self.ports["CLEAR"]
        self.broker.settings |= realm.settings(self.ports, self.broker.data) | (changes or {})
        if corelog:
            self.broker.settings["http.listener"] = self.broker.http_address
            if not changes:  # A formatted voter would not be a single node.
                del self.broker.settings["controller.quorum.voters"]
        self.broker.format(*options)

    def bootstrap(self, listener):
        return f"localhost:{self.ports[listener]}"
