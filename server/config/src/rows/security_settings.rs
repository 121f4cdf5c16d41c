//! The rows for TLS, SASL and authorization.

use crate::setting::{
    Effect, Form, INT_MAX, Kind, LONG_MAX, Setting, Unit, UpdateMode, int, long, row, short,
};

/// The full names of classes in Kafka's security package.
macro_rules! classes {
    ($($name:literal),*) => { &[$(concat!("org.apache.kafka.common.security.", $name)),*] };
}

/// The one authorizer whose rules are implemented.
pub const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

const RUSTLS: Effect = Effect::Never("TLS comes from rustls, not from Java");
const ON_DEMAND: Effect = Effect::Never("a login renews its ticket or token when it needs one");
const NO_ASSERTION: Effect = Effect::Never("nodes get tokens with a client id and secret");
const NO_BACKOFF: Effect = Effect::Never("a failed request is repeated when it is next needed");

/// The rows that apply to the whole node.
pub(crate) const ACCESS: &[Setting] = &[
    class("authorizer.class.name", &[STANDARD_AUTHORIZER])
        .default("")
        .doc("Turns ACLs on. Without it, every client that gets in may do everything."),
    text("super.users").doc(
        "Principals that may do everything, separated by semicolons: `User:admin;User:CN=n1`.",
    ),
    text("node.principals").doc(
        "Binds node ids to principals: `1=User:CN=a;2-4=User:b;*=User:CN=n{id}`. If it is set, no \
         other principal may act under a node id, not even a super user. It needs the authorizer.",
    ),
    row("allow.everyone.if.no.acl.found", Kind::Bool)
        .default("false")
        .doc("Whether a resource without any ACL is open to all principals."),
    row("early.start.listeners", Kind::List(Form::Any))
        .effect(Effect::Never("only a controller's listeners open before the ACLs are loaded"))
        .doc("Listeners that open before the authorizer is ready."),
    text("sasl.mechanism.inter.broker.protocol")
        .default("GSSAPI")
        .doc("The mechanism with which a broker logs in to other brokers. It must be enabled."),
    text("sasl.mechanism.controller.protocol")
        .default("GSSAPI")
        .doc("The mechanism with which a node logs in to controllers."),
    row("connection.authentication.timeout.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("30s")
        .doc("A connection is closed unless its TLS handshake and login end within this time."),
    row("connection.failed.authentication.delay.ms", int(0, INT_MAX).of(Unit::Millis))
        .default("100")
        .doc("The pause before a failed login gets its response."),
    row(
        "http.security.protocol",
        Kind::Choice(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]),
    )
    .default("PLAINTEXT")
    .doc(
        "The protocol of `http.listener`, whose own settings take the prefix \
             `listener.name.http.`; with SASL it asks for a user's password or token.",
    ),
    secret("delegation.token.secret.key")
        .doc("Turns delegation tokens on. All nodes need the same value."),
    millis("delegation.token.max.lifetime.ms", 1)
        .default("7d")
        .doc("The age beyond which a token cannot be renewed."),
    millis("delegation.token.expiry.time.ms", 1)
        .default("1d")
        .doc("The time within which a token must be renewed."),
    millis("delegation.token.expiry.check.interval.ms", 1)
        .default("1h")
        .doc("The time between two removals of expired tokens."),
    file("java.security.auth.login.config").doc(
        "A JAAS file, for listeners without `sasl.jaas.config`. Its `-D` option in `KAFKA_OPTS` \
         counts too.",
    ),
    file("java.security.krb5.conf")
        .doc("The Kerberos configuration. Its `-D` option in `KAFKA_OPTS` counts too."),
    file("ssl.default.truststore.location").doc(
        "The truststore wherever no other is set, instead of the system's authorities. \
         `-Djavax.net.ssl.trustStore` in `KAFKA_OPTS` sets it too.",
    ),
    secret("ssl.default.truststore.password")
        .doc("Its password, or `-Djavax.net.ssl.trustStorePassword`."),
    text("ssl.default.truststore.type").doc("Its type, or `-Djavax.net.ssl.trustStoreType`."),
    class("security.providers", &[]).doc("Java's security providers. None can be loaded."),
];

/// A listener may override these.
pub(crate) const TLS: &[Setting] = &[
    reloaded(text("ssl.keystore.type")).default("JKS").doc("One of `PEM`, `PKCS12` and `JKS`."),
    reloaded(file("ssl.keystore.location")).doc("The file with the key and its certificates."),
    reloaded(secret("ssl.keystore.password")).doc("The password of a PKCS12 or JKS keystore."),
    reloaded(secret("ssl.key.password")).doc("The password of the key, if it has its own."),
    reloaded(secret("ssl.keystore.key")).doc("The key as PEM text, instead of a file."),
    reloaded(secret("ssl.keystore.certificate.chain")).doc("That key's certificates as PEM text."),
    reloaded(text("ssl.truststore.type")).default("JKS").doc("One of `PEM`, `PKCS12` and `JKS`."),
    reloaded(file("ssl.truststore.location")).doc("The file with the trusted certificates."),
    reloaded(secret("ssl.truststore.password")).doc("The password of a PKCS12 or JKS truststore."),
    reloaded(secret("ssl.truststore.certificates"))
        .doc("The trusted certificates as PEM text, instead of a file."),
    file("ssl.crl.location").doc(
        "A file of revocation lists, which is reloaded like the stores. Each authority in a \
         peer's chain then needs a current list.",
    ),
    row("ssl.crl.allow.expired", Kind::Bool)
        .default("false")
        .doc("Whether an expired revocation list stays in use, instead of refusing its peers."),
    row("ssl.crl.required", Kind::Bool).default("false").doc(
        "Stops the start if certificates would be verified without `ssl.crl.location`. \
         `-Dcom.sun.net.ssl.checkRevocation` in `KAFKA_OPTS` sets it too.",
    ),
    text("ssl.client.auth").default("none").doc(
        "Whether client certificates are `required`, `requested` or `none`. SASL_SSL listeners \
         and the HTTP listener take it only with their prefix.",
    ),
    text("ssl.principal.mapping.rules")
        .default("DEFAULT")
        .doc("Rules that turn a certificate's subject into a user name."),
    text("ssl.endpoint.identification.algorithm")
        .default("https")
        .doc("Empty turns off the check of other nodes' host names."),
    list("ssl.enabled.protocols")
        .default("TLSv1.2,TLSv1.3")
        .doc("The TLS versions. Older ones than these two are never used."),
    text("ssl.protocol").default("TLSv1.3").doc("The newest TLS version that a node asks for."),
    list("ssl.cipher.suites").default("").doc("The cipher suites. Empty is all of rustls."),
    row("ssl.allow.dn.changes", Kind::Bool)
        .default("false")
        .doc("Whether a reloaded certificate may have another subject."),
    row("ssl.allow.san.changes", Kind::Bool)
        .default("false")
        .doc("Whether a reloaded certificate may lack host names of the previous one."),
    class("ssl.engine.factory.class", classes!["ssl.DefaultSslEngineFactory"])
        .doc("The class that sets up TLS."),
    text("ssl.provider").effect(RUSTLS).per_broker().doc("Java's provider of TLS."),
    text("ssl.keymanager.algorithm")
        .default("SunX509")
        .effect(RUSTLS)
        .per_broker()
        .doc("Java's key manager."),
    text("ssl.trustmanager.algorithm")
        .default("PKIX")
        .effect(RUSTLS)
        .per_broker()
        .doc("Java's trust manager."),
    text("ssl.secure.random.implementation")
        .effect(RUSTLS)
        .per_broker()
        .doc("Java's random numbers."),
];

/// A listener may override these, also for one mechanism.
pub(crate) const SASL: &[Setting] = &[
    list("sasl.enabled.mechanisms")
        .default("GSSAPI")
        .doc("Any of `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER` and `GSSAPI`."),
    secret("sasl.jaas.config").doc(
        "A login module. It counts only with the prefix of a listener and a mechanism: \
         `listener.name.internal.plain.sasl.jaas.config`.",
    ),
    row("connections.max.reauth.ms", long(0, LONG_MAX).or_negative().of(Unit::Millis))
        .default("0")
        .doc("The time after which a connection must log in again; 0 is never."),
    row("sasl.server.max.receive.size", int(1, INT_MAX).of(Unit::Bytes))
        .default("512KiB")
        .doc("The largest frame before a login. The largest value of any listener counts for all."),
    class("principal.builder.class", PRINCIPAL_BUILDERS)
        .default(PRINCIPAL_BUILDERS[0])
        .doc("The class that names a client's principal."),
    class("sasl.server.callback.handler.class", SERVER_HANDLERS)
        .doc("The class that checks credentials."),
    class("sasl.client.callback.handler.class", CLIENT_HANDLERS)
        .doc("The class that presents a node's credentials."),
    class("sasl.login.callback.handler.class", LOGIN_HANDLERS)
        .doc("The class that gets a node's credentials."),
    class("sasl.login.class", LOGINS).doc("The class that renews a node's credentials."),
    text("sasl.kerberos.service.name").doc("The first part of the brokers' Kerberos principals."),
    list("sasl.kerberos.principal.to.local.rules")
        .default("DEFAULT")
        .doc("Rules that turn a Kerberos principal into a user name."),
    text("sasl.kerberos.kinit.cmd")
        .default("/usr/bin/kinit")
        .effect(ON_DEMAND)
        .per_broker()
        .doc("The program that renews tickets."),
    fraction("sasl.kerberos.ticket.renew.window.factor", "0.8")
        .per_broker()
        .doc("When a ticket is renewed."),
    fraction("sasl.kerberos.ticket.renew.jitter", "0.05")
        .per_broker()
        .doc("The variation of that time."),
    millis("sasl.kerberos.min.time.before.relogin", 0)
        .default("1m")
        .effect(ON_DEMAND)
        .per_broker()
        .doc("The least time between two renewals."),
    text("sasl.oauthbearer.jwks.endpoint.url")
        .doc("The `https:` or `file:` URL of the keys that sign tokens."),
    millis("sasl.oauthbearer.jwks.endpoint.refresh.ms", 0)
        .default("1h")
        .doc("The time between two reads of those keys."),
    millis("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 0)
        .default("100")
        .doc("The first pause after a failed read."),
    millis("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 0)
        .default("10s")
        .doc("The longest such pause."),
    text("sasl.oauthbearer.expected.issuer").doc("The `iss` claim of tokens."),
    list("sasl.oauthbearer.expected.audience")
        .default("")
        .doc("A token's `aud` claim must have one of these."),
    row("sasl.oauthbearer.allow.unverified.issuer", Kind::Bool)
        .default("false")
        .doc("Whether the expected issuer may be unset, which accepts tokens of any issuer."),
    row("sasl.oauthbearer.allow.unverified.audience", Kind::Bool)
        .default("false")
        .doc("Whether the expected audience may be unset, which accepts other services' tokens."),
    row("sasl.oauthbearer.clock.skew.seconds", int(0, INT_MAX).of(Unit::Count))
        .default("30")
        .doc("The tolerance for the times in a token."),
    text("sasl.oauthbearer.sub.claim.name").default("sub").doc("The claim with the user name."),
    text("sasl.oauthbearer.groups.claim.name").doc(
        "The claim with the user's groups, such as `groups` or `realm_access.roles`. ACLs and \
         `super.users` name each as `Group:NAME`. Unset, no login has groups.",
    ),
    text("sasl.oauthbearer.scope.claim.name").default("scope").doc("The claim with the scope."),
    class("sasl.oauthbearer.jwt.validator.class", VALIDATORS)
        .default(VALIDATORS[0])
        .doc("The class that checks tokens. Signatures are always checked."),
    class("sasl.oauthbearer.jwt.retriever.class", RETRIEVERS)
        .default(RETRIEVERS[0])
        .doc("The class that gets a node's own token."),
    text("sasl.oauthbearer.token.endpoint.url").doc("The URL from which a node gets its token."),
    text("sasl.oauthbearer.client.credentials.client.id").doc("The node's client id there."),
    secret("sasl.oauthbearer.client.credentials.client.secret").doc("Its client secret."),
    text("sasl.oauthbearer.scope").doc("The scope that it asks for."),
    text("sasl.oauthbearer.allowed.urls").doc(
        "If set, the only URLs of keys and tokens, separated by commas. An `http:` URL of another \
         machine must be listed. `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls` sets it too. \
         Without a listener's prefix, the list also covers the token endpoints of mirrors.",
    ),
    text("sasl.oauthbearer.https.proxy.host")
        .doc("The HTTP proxy for `https:` URLs of keys and tokens, or `-Dhttps.proxyHost`."),
    text("sasl.oauthbearer.https.proxy.port")
        .doc("Its port, or `-Dhttps.proxyPort`; otherwise 443."),
    text("sasl.oauthbearer.http.proxy.host")
        .doc("The HTTP proxy for `http:` URLs, or `-Dhttp.proxyHost`."),
    text("sasl.oauthbearer.http.proxy.port").doc("Its port, or `-Dhttp.proxyPort`; otherwise 80."),
    text("sasl.oauthbearer.proxy.host")
        .doc("The HTTP proxy for a scheme without its own, or `-DproxyHost`."),
    text("sasl.oauthbearer.proxy.port").doc("Its port, or `-DproxyPort`."),
    text("sasl.oauthbearer.socks.proxy.host")
        .doc("The SOCKS 5 proxy where no HTTP proxy is set, or `-DsocksProxyHost`."),
    text("sasl.oauthbearer.socks.proxy.port")
        .doc("Its port, or `-DsocksProxyPort`; otherwise 1080."),
    text("sasl.oauthbearer.non.proxy.hosts").doc(
        "Hosts that need no proxy, or `-Dhttp.nonProxyHosts`: separated by vertical bars, with an \
         optional `*` at either end. Loopback needs none, unless the value is empty.",
    ),
    timeout("sasl.login.connect.timeout.ms").doc("The longest wait to connect to these URLs."),
    timeout("sasl.login.read.timeout.ms").doc("The longest wait for their response."),
    millis("sasl.login.retry.backoff.ms", 0)
        .default("100")
        .effect(NO_BACKOFF)
        .doc("The first pause after a failed request for a token."),
    millis("sasl.login.retry.backoff.max.ms", 0)
        .default("10s")
        .effect(NO_BACKOFF)
        .doc("The longest such pause."),
    fraction("sasl.login.refresh.window.factor", "0.8")
        .effect(Effect::Full)
        .doc("The part of its lifetime after which a node's token is renewed."),
    fraction("sasl.login.refresh.window.jitter", "0.05")
        .per_broker()
        .doc("The variation of that time."),
    row("sasl.login.refresh.min.period.seconds", short(0).of(Unit::Count))
        .default("60")
        .effect(ON_DEMAND)
        .per_broker()
        .doc("The least time before a renewal."),
    row("sasl.login.refresh.buffer.seconds", short(0).of(Unit::Count))
        .default("300")
        .effect(ON_DEMAND)
        .per_broker()
        .doc("The least time between a renewal and the expiry."),
    assertion(text("sasl.oauthbearer.assertion.algorithm")).default("RS256"),
    assertion(text("sasl.oauthbearer.assertion.claim.aud")),
    assertion(seconds("sasl.oauthbearer.assertion.claim.exp.seconds")).default("300"),
    assertion(text("sasl.oauthbearer.assertion.claim.iss")),
    assertion(row("sasl.oauthbearer.assertion.claim.jti.include", Kind::Bool)).default("false"),
    assertion(seconds("sasl.oauthbearer.assertion.claim.nbf.seconds")).default("60"),
    assertion(text("sasl.oauthbearer.assertion.claim.sub")),
    assertion(file("sasl.oauthbearer.assertion.file")),
    assertion(file("sasl.oauthbearer.assertion.private.key.file")),
    assertion(secret("sasl.oauthbearer.assertion.private.key.passphrase")),
    assertion(file("sasl.oauthbearer.assertion.template.file")),
];

const PRINCIPAL_BUILDERS: &[&str] = classes!["authenticator.DefaultKafkaPrincipalBuilder"];
const SERVER_HANDLERS: &[&str] = classes![
    "authenticator.SaslServerCallbackHandler",
    "plain.internals.PlainServerCallbackHandler",
    "scram.internals.ScramServerCallbackHandler",
    "oauthbearer.OAuthBearerValidatorCallbackHandler",
    "oauthbearer.secured.OAuthBearerValidatorCallbackHandler"
];
const CLIENT_HANDLERS: &[&str] = classes![
    "authenticator.SaslClientCallbackHandler",
    "kerberos.KerberosClientCallbackHandler",
    "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler"
];
const LOGIN_HANDLERS: &[&str] = classes![
    "authenticator.AbstractLogin$DefaultLoginCallbackHandler",
    "oauthbearer.OAuthBearerLoginCallbackHandler",
    "oauthbearer.secured.OAuthBearerLoginCallbackHandler"
];
const LOGINS: &[&str] = classes![
    "authenticator.DefaultLogin",
    "kerberos.KerberosLogin",
    "oauthbearer.internals.OAuthBearerRefreshingLogin"
];
const VALIDATORS: &[&str] = classes![
    "oauthbearer.DefaultJwtValidator",
    "oauthbearer.BrokerJwtValidator",
    "oauthbearer.ClientJwtValidator"
];
const RETRIEVERS: &[&str] = classes![
    "oauthbearer.DefaultJwtRetriever",
    "oauthbearer.ClientCredentialsJwtRetriever",
    "oauthbearer.FileJwtRetriever"
];

const fn text(name: &'static str) -> Setting {
    row(name, Kind::Text(Form::Free))
}

const fn file(name: &'static str) -> Setting {
    row(name, Kind::Text(Form::File))
}

const fn list(name: &'static str) -> Setting {
    row(name, Kind::List(Form::Any))
}

const fn secret(name: &'static str) -> Setting {
    Setting { secret: true, ..text(name) }
}

const fn class(name: &'static str, known: &'static [&'static str]) -> Setting {
    row(name, Kind::Text(Form::Class(known)))
}

const fn millis(name: &'static str, min: i64) -> Setting {
    row(name, long(min, LONG_MAX).of(Unit::Millis))
}

const fn timeout(name: &'static str) -> Setting {
    row(name, int(0, INT_MAX).of(Unit::Millis))
}

const fn seconds(name: &'static str) -> Setting {
    row(name, int(0, INT_MAX).of(Unit::Count))
}

const fn fraction(name: &'static str, default: &'static str) -> Setting {
    row(name, Kind::Double(0.0, 1.0)).default(default).effect(ON_DEMAND)
}

const fn reloaded(setting: Setting) -> Setting {
    Setting { change: UpdateMode::PerListener, ..setting }
}

const fn assertion(setting: Setting) -> Setting {
    setting.effect(NO_ASSERTION).doc("Part of a signed request for a token.")
}
