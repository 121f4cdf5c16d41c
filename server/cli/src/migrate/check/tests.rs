//! The findings and the file for given facts.

use super::facts::{Cause, Facts, Gap, Group, Node, Values};
use super::report::Impact::{self, Differs, StopsBrokers, StopsControllers, Unknown};
use super::{judge, properties, settings, template};

/// A name without `=` is hidden.
fn values(text: &str) -> Values {
    let entry = |item: &str| match item.split_once('=') {
        Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
        None => (item.to_owned(), None),
    };
    text.split(' ').map(entry).collect()
}

fn healthy() -> Facts {
    let file = values("process.roles=broker node.id=1 listeners=PLAINTEXT://a:1 log.dirs=/a");
    let broker = Node { id: 1, is_broker: true, file, ..Node::default() };
    Facts {
        features: [("metadata.version".into(), 30), ("kraft.version".into(), 1)].into(),
        nodes: vec![broker, Node { id: 9, ..Node::default() }],
        used_ids: [1, 9].into(),
        voters: [(9, Some("c:9093".to_owned()))].into(),
        ..Facts::default()
    }
}

fn with(place: &str, text: &str) -> Facts {
    let (mut facts, name) = (healthy(), "x\n\u{1b}".to_owned());
    let level = |(name, level): (_, Option<String>)| (name, level.unwrap().parse::<i16>().unwrap());
    match place {
        "feature" => facts.features.extend(values(text).into_iter().map(level)),
        "broker" => facts.nodes[0].file.extend(values(text)),
        "secured" => facts.nodes[0].file.extend(values(&format!(
            "listeners=SASL_SSL://a:1 inter.broker.listener.name=SASL_SSL \
             controller.listener.names=C \
             listener.security.protocol.map=SASL_SSL:SASL_SSL,C:PLAINTEXT \
             sasl.mechanism.inter.broker.protocol=PLAIN sasl.enabled.mechanisms=PLAIN{text}"
        ))),
        "release" => facts.nodes[0].newest_level = text.parse().ok(),
        "old" => {
            facts.nodes[0].newest_level = Some(21);
            facts.nodes[0].file.extend(values(text));
        }
        "dynamic" => facts.nodes[0].dynamic = values(text),
        "controller" => facts.nodes[1].file = values(text),
        "defaults" => facts.defaults = values(text),
        "topic" => facts.topics = [(name, values(text))].into(),
        "zookeeper" => facts.has_zookeeper = true,
        "offline" => facts.offline.push(name),
        "gap" => {
            facts.gaps.push(Gap {
                what: "it",
                subject: name.clone(),
                why: name,
                cause: Cause::OldApi,
            });
        }
        _ => facts.groups.push(Group { name, kind: text.into(), has_members: place == "group" }),
    }
    facts
}

type Expected = Option<(Impact, &'static str)>;

const CASES: &[(&str, &str, Expected)] = &[
    ("feature", "group.version=1 share.version=0 new.version=0", None),
    ("feature", "share.version=2 streams.version=1", None),
    ("feature", "corelog.version=5", None),
    ("feature", "share.version=3", Some((StopsBrokers, "feature"))),
    ("feature", "new.version=1", Some((StopsBrokers, "feature"))),
    ("feature", "metadata.version=6", Some((StopsBrokers, "metadata_version"))),
    ("feature", "metadata.version=21", Some((StopsControllers, "metadata_version"))),
    ("feature", "metadata.version=33", None),
    ("feature", "metadata.version=34", Some((StopsBrokers, "metadata_version"))),
    ("feature", "kraft.version=0", Some((Differs, "static_quorum"))),
    ("zookeeper", "", Some((StopsBrokers, "zookeeper"))),
    ("offline", "", Some((StopsBrokers, "offline"))),
    ("gap", "", Some((Unknown, "unread"))),
    ("group", "consumer", None),
    ("group", "share", None),
    ("group", "streams", None),
    ("group", "new", Some((StopsBrokers, "group"))),
    ("empty group", "new", Some((Differs, "group"))),
    ("broker", "group.share.record.lock.duration.ms=20000", None),
    ("broker", "group.share.assignors=a.B", Some((Differs, "setting"))),
    ("broker", "num.partitions=3 client.quota.callback.class=", None),
    ("broker", "process.roles=broker,controller", Some((Differs, "combined_node"))),
    ("broker", "num.io.threads=3", Some((Differs, "setting"))),
    ("broker", "queued.max.requests=3", Some((Differs, "ignored_setting"))),
    ("broker", "log.segment.bytes=100", Some((StopsBrokers, "setting"))),
    ("broker", "super.users", Some((Differs, "hidden_setting"))),
    ("broker", "metric.reporters=a.B", Some((Differs, "plugin"))),
    ("broker", "config.providers=vault", Some((Differs, "plugin"))),
    ("broker", "authorizer.class.name=a.B", Some((StopsBrokers, "plugin"))),
    ("broker", "client.quota.callback.class=a.B", Some((StopsBrokers, "plugin"))),
    ("broker", "alter.config.policy.class.name=a.B", Some((StopsControllers, "plugin"))),
    ("controller", "create.topic.policy.class.name=a.B", Some((StopsControllers, "plugin"))),
    (
        "controller",
        "controller.listener.names=C listener.name.c.principal.builder.class=a.B",
        Some((StopsControllers, "plugin")),
    ),
    ("controller", "listener.name.other.principal.builder.class=a.B", None),
    ("broker", "max.connections.per.ip=0 max.connections.per.ip.overrides=a.invalid:9", None),
    ("release", "21", Some((Differs, "default"))),
    ("secured", ",GSSAPI", None),
    ("secured", ",OAUTHBEARER", Some((StopsBrokers, "setting"))),
    ("secured", ",CUSTOM", Some((StopsBrokers, "setting"))),
    ("secured", " ssl.keystore.type=BCFKS", Some((StopsBrokers, "setting"))),
    ("secured", " ssl.principal.mapping.rules=RULE:(?=a)/b/", Some((StopsBrokers, "setting"))),
    (
        "secured",
        " listener.security.protocol.map=SASL_SSL:SASL_SSL,C:SSL \
         listener.name.c.ssl.keystore.type=BCFKS",
        Some((StopsBrokers, "setting")),
    ),
    ("secured", " listener.name.sasl_ssl.ssl.client.auth=required", Some((Differs, "truststore"))),
    (
        "secured",
        " listener.name.sasl_ssl.ssl.client.auth=required ssl.truststore.location=/a",
        None,
    ),
    (
        "secured",
        " listener.name.sasl_ssl.ssl.client.auth=required \
         listener.security.protocol.map=SASL_SSL:SASL_SSL,C:SSL \
         listener.name.c.ssl.truststore.location=/a",
        Some((Differs, "truststore")),
    ),
    (
        "secured",
        ",OAUTHBEARER sasl.oauthbearer.expected.issuer=a sasl.oauthbearer.expected.audience=b \
         listener.name.sasl_ssl.oauthbearer.sasl.oauthbearer.jwks.endpoint.url",
        Some((Differs, "hidden_setting")),
    ),
    (
        "controller",
        "controller.listener.names=C listener.security.protocol.map=C:SASL_SSL \
         sasl.enabled.mechanisms=OAUTHBEARER",
        Some((StopsControllers, "setting")),
    ),
    ("dynamic", "max.connections=5", Some((Differs, "broker_config"))),
    ("defaults", "min.insync.replicas=2", None),
    ("defaults", "log.segment.bytes=100", Some((Differs, "setting"))),
    ("defaults", "metric.reporters=a.B", Some((Differs, "plugin"))),
    ("topic", "retention.ms=5 remote.storage.enable=false", None),
    ("topic", "remote.storage.enable=true", Some((StopsBrokers, "tiered_topic"))),
    ("topic", "flush.ms=5", None),
    ("topic", "index.interval.bytes=5", Some((Differs, "topic_config"))),
    ("topic", "segment.bytes=100", Some((Differs, "topic_config"))),
    ("topic", "vendor.option", Some((Differs, "topic_config"))),
];

#[test]
fn each_fact_has_its_finding_and_prints_as_text() {
    for (place, text, expected) in CASES {
        let report = judge(&with(place, text));
        let found = Vec::from_iter(report.findings.iter().map(|one| (one.impact, one.kind)));
        assert_eq!(found, expected.as_slice(), "{place} {text}: {report}");
        assert_eq!(report.ready, expected.is_none_or(|(impact, _)| impact == Differs));
        assert!(!report.to_string().contains('\u{1b}'), "{place} {text}");
    }
}

#[test]
fn the_file_loads_only_when_it_is_filled_in() {
    let combined = "listeners=SSL://a:1,C://a:2 controller.listener.names=C ssl.key.password \
                    listener.security.protocol.map=SSL:SSL,C:SSL inter.broker.listener.name=SSL";
    let mut text = template::broker(&with("broker", combined)).unwrap();
    for part in ["\nnode.id=10\n", "servers=c:9093\n", "broker 1 has SSL://a:1\n"] {
        assert!(text.contains(part), "{text}");
    }
    for value in ["/dev/null/b", "SSL://b:1", "secret"] {
        assert!(settings::load_text(text.clone()).is_err(), "{text}");
        text = text.replacen(corelog_config::BLANK, value, 1);
    }
    settings::load_text(text).unwrap();
}

#[test]
fn a_refused_class_stays_in_the_file() {
    let text = template::broker(&with("broker", "authorizer.class.name=a.B")).unwrap();
    assert!(text.contains("# CHANGE: ") && text.contains("\nauthorizer.class.name=a.B\n"));
}

#[test]
fn the_file_asks_for_the_authorities_of_client_certificates() {
    let of_another = values("ssl.client.auth=required listener.name.c.ssl.truststore.location=/a");
    assert!(super::listeners::lacks_truststore(&of_another));
    let text =
        template::broker(&with("secured", " listener.name.sasl_ssl.ssl.client.auth=required"))
            .unwrap();
    assert!(text.contains("\nssl.truststore.location=${FILL:IN}\n"), "{text}");
}

#[test]
fn the_file_keeps_providers_dynamic_security_and_old_defaults() {
    for (place, facts, expected) in [
        ("broker", "config.providers=env", "config.providers=env"),
        ("broker", "config.providers", "config.providers=${FILL:IN}"),
        ("broker", "config.providers.env.class", "config.providers.env.class=${FILL:IN}"),
        ("dynamic", "ssl.client.auth=required", "ssl.client.auth=required"),
        (
            "old",
            "log.message.timestamp.difference.max.ms=7",
            "log.message.timestamp.after.max.ms=7",
        ),
        ("release", "21", "log.message.timestamp.after.max.ms=9223372036854775807"),
    ] {
        let text = template::broker(&with(place, facts)).unwrap();
        assert!(text.lines().any(|line| line == expected), "{text}");
        let loaded = settings::load_text(format!("log.dirs=/dev/null/a\n{expected}"));
        assert_eq!(loaded.is_err(), expected.contains("FILL"), "{expected}");
    }
}

#[test]
fn lines_are_escaped() {
    for (name, value, expected) in [
        ("#a b=", "c:d=e", r"\#a\ b\==c:d=e"),
        ("a", " b\nc\\", r"a=\ b\u000ac\\"),
        ("a", "é😀", r"a=\u00e9\ud83d\ude00"),
    ] {
        assert_eq!(properties::line(name, value), format!("{expected}\n"));
    }
}
