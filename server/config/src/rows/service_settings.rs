//! The rows for the schema registry, the REST proxy and the console.

use crate::setting::{Form, Kind, LONG_MAX, Setting, Unit, long, row};

const PROTOCOLS: Kind = Kind::Choice(&["auto", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]);

/// A secret, since a URL may hold a password.
pub(crate) const CONNECT_CLUSTERS: &str = "console.connect.clusters";
pub(crate) const OIDC_SECRET: &str = "console.oidc.client.secret";
/// The secrets among these settings.
pub(crate) const SECRETS: [&str; 2] = [CONNECT_CLUSTERS, OIDC_SECRET];

pub(crate) const SERVICES: &[Setting] = &[
    row("schema.registry.listener", Kind::Text(Form::HostPortOrOff)).default("off").doc(
        "Where the schema registry listens. With `--dev` the default is `127.0.0.1:8081`. If \
         that default is taken, it is a warning; any other taken address is an error.",
    ),
    row("schema.registry.security.protocol", PROTOCOLS).default("auto").doc(
        "The protocol of `schema.registry.listener`. `auto` takes the TLS and the users of the \
         most secure Kafka listener. Its own settings take the prefix `listener.name.registry.`.",
    ),
    row("schema.registry.group", Kind::Text(Form::Any)).default("schema-registry").doc(
        "The group of another registry on the topic `_schemas`, such as Confluent's or Karapace. \
         While that group has members, this registry refuses writes.",
    ),
    row("schema.compatibility.level", Kind::Text(Form::CompatibilityLevel))
        .aliases(&["avro.compatibility.level"])
        .default("BACKWARD")
        .doc(
            "The registry's compatibility level wherever no config in `_schemas` names one. Give \
             all nodes the same value.",
        ),
    row("schema.validate.fields", Kind::Bool).default("false").doc(
        "The default of the registry's config `validateFields`: whether a new schema is \
         refused for a field that its metadata reserves.",
    ),
    row("schema.validate.new.schemas", Kind::Bool).default("true").doc(
        "The default of the registry's config `validateNewSchemas`: whether a new schema must \
         follow the strict rules for names and defaults.",
    ),
    row("mode.mutability", Kind::Bool).default("true").doc(
        "Whether the registry's modes can be changed through this node. An import needs to \
         change them.",
    ),
    row("schema.registry.legacy.responses", Kind::Bool).default("false").doc(
        "Whether the registry omits the fields that Confluent's Java clients up to 6.1.1 \
         refuse, such as `guid` and `ts`.",
    ),
    row("rest.listener", Kind::Text(Form::HostPortOrOff)).default("off").doc(
        "Where the REST proxy listens. With `--dev` the default is `127.0.0.1:8082`. If that \
         default is taken, it is a warning; any other taken address is an error.",
    ),
    row("rest.security.protocol", PROTOCOLS).default("auto").doc(
        "The protocol of `rest.listener`. `auto` takes the TLS and the users of the most secure \
         Kafka listener. Its own settings take the prefix `listener.name.rest.`.",
    ),
    row("rest.advertised.url", Kind::Text(Form::Url)).doc(
        "The URL under which clients reach this node's proxy, for the `base_uri` of consumer \
         instances and for links. By default each request's `Host` header gives the URL.",
    ),
    row("console.listener", Kind::Text(Form::HostPortOrOff)).default("off").doc(
        "Where the web console listens. With `--dev` the default is `127.0.0.1:8080`. If that \
         default is taken, it is a warning; any other taken address is an error.",
    ),
    row("console.security.protocol", PROTOCOLS).default("auto").doc(
        "The protocol of `console.listener`. `auto` takes the TLS and the users of the most \
         secure Kafka listener. Its own settings take the prefix `listener.name.console.`.",
    ),
    row("console.read.only", Kind::Bool)
        .default("false")
        .doc("Whether the console refuses every change, whatever the user's rights."),
    row("console.export.enable", Kind::Bool).default("true").doc(
        "Whether the console offers records as a download. Only ACLs keep a user from reading \
         records.",
    ),
    row("console.session.idle.ms", long(1000, LONG_MAX).of(Unit::Millis)).default("30m").doc(
        "A session of the console ends after this time without an action of its user. A page \
         that refreshes itself is no action.",
    ),
    row("console.session.lifetime.ms", long(1000, LONG_MAX).of(Unit::Millis))
        .default("12h")
        .doc("A session of the console ends this long after its login."),
    row("console.oidc.issuer", Kind::Text(Form::Url)).doc(
        "Turns on the console's single sign-on through this OpenID provider. It must equal the \
         `iss` claim of the provider's tokens, also in a final slash.",
    ),
    row("console.oidc.client.id", Kind::Text(Form::Any))
        .doc("The console's client id at that provider."),
    Setting { secret: true, ..row(OIDC_SECRET, Kind::Text(Form::Free)) }
        .doc("Its client secret. Unset, the console is a public client."),
    row("console.oidc.scopes", Kind::List(Form::Any)).default("profile,email").doc(
        "The scopes that the console asks for besides `openid`. Some providers need `groups` for \
         the groups, and `offline_access` to renew a session.",
    ),
    Setting { secret: true, ..row(CONNECT_CLUSTERS, Kind::Text(Form::ConnectClusters)) }.doc(
        "The Kafka Connect clusters that the console shows, such as `main=http://connect:8083`. \
         A vertical bar separates the URLs of one cluster's workers. A URL may hold \
         `USER:PASSWORD@`, percent-encoded; `--set` refuses such a URL. With `--dev` the default \
         is `dev=http://127.0.0.1:8083`.",
    ),
    row("services.ports.optional", Kind::Bool).default("false").doc(
        "Whether a taken port of the registry, the proxy or the console is only a warning, also \
         if it was set. The nodes of `--dev --nodes` have this.",
    ),
    row("services.allowed.hosts", Kind::List(Form::HostPattern)).doc(
        "Names that a request's `Host` header may have, such as `kafka.example.com`, \
         `*.example.com` or `*`. IP addresses, `localhost` and this node's advertised names are \
         always allowed. If this is not set, only a listener on loopback and a console without \
         TLS and logins check the header.",
    ),
    row("services.allowed.origins", Kind::List(Form::Origin)).doc(
        "Origins of web pages that may call the registry and the proxy from a browser (CORS), \
         such as `https://app.example.com`, or `*`. Requests of other pages are refused. The \
         console refuses all other origins.",
    ),
    row("services.memory.bytes", long(256 << 20, LONG_MAX).of(Unit::Bytes)).doc(
        "The memory of the process that runs these services; beyond it that process \
         is restarted, but never below the room for the largest schemas. \
         One user's requests and responses may take a quarter, and each 512 KiB \
         allow one connection to each service. By default it is a quarter of the memory of the \
         machine or cgroup, between 256 MiB and 4 GiB. \
         The process that runs the mirrors may take as much again.",
    ),
];
