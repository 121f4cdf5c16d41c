//! The listener and the users that the targets share.

pub mod schemas;

use std::sync::LazyLock;

use corelog_security::endpoint::{EndpointSettings, ListenerSecurity};
use corelog_security::principal::Principal;
use corelog_security::protocol::SecurityProtocol;
use corelog_security::sasl::scram::{ScramCredential, ScramMechanism};
use corelog_security::sasl::{Credentials, TokenOwner};

/// A time at which the seeds' JWT is valid.
pub const NOW_MS: i64 = 1_500_000;

const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                      user_alice=\"fuzz-password\";";
/// Its private key was discarded after it had signed the seeds' JWT.
const JWKS: &str = concat!("file:", env!("CARGO_MANIFEST_DIR"), "/jwks.json");

/// Has every mechanism but GSSAPI, whose tokens MIT's library parses.
pub static LISTENER: LazyLock<ListenerSecurity> = LazyLock::new(|| {
    let properties = [
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"),
        ("plain.sasl.jaas.config", MODULE),
        ("sasl.oauthbearer.jwks.endpoint.url", JWKS),
        ("sasl.oauthbearer.expected.issuer", "idp"),
        ("sasl.oauthbearer.expected.audience", "kafka"),
        ("delegation.token.secret.key", "key"),
        ("connections.max.reauth.ms", "10000"),
    ];
    let settings = EndpointSettings {
        listener: "FUZZ".to_owned(),
        protocol: SecurityProtocol::SaslPlaintext,
        properties: properties.into_iter().collect(),
    };
    ListenerSecurity::load(&settings).expect("the settings are valid")
});

/// A SCRAM user whose password nobody knows, and an expired delegation token.
pub struct Users;

impl Credentials for Users {
    fn scram(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential> {
        let credential = || ScramCredential::from_salted_password(mechanism, b"x", b"salt", 4096);
        (user == "alice").then(credential)
    }

    fn token(&self, id: &str) -> Option<TokenOwner> {
        (id == "id").then(|| TokenOwner { principal: Principal::user("owner"), expiry_ms: 0 })
    }
}

/// Panics unless `input` has the credential for this login: alice's password, or a bearer token.
pub fn check_login(principal: &Principal, input: &[u8]) {
    let has = |text: &[u8], part: &[u8]| text.windows(part.len()).any(|window| window == part);
    assert_eq!(principal.as_str(), "User:alice");
    let seed = include_bytes!("../seeds/mechanisms/bearer");
    let token = seed.split(|byte| matches!(byte, b' ' | 1)).find(|part| part.starts_with(b"eyJ"));
    // As in Kafka, a signature may have line breaks, either alphabet, and any unused last bits.
    let (_, token) = token.and_then(<[u8]>::split_last).expect("the seed has a JWT");
    let url_safe = |byte: &u8| match byte {
        b'+' => b'-',
        b'/' => b'_',
        _ => *byte,
    };
    let joined = Vec::from_iter(input.iter().filter(|it| !it.is_ascii_whitespace()).map(url_safe));
    assert!(has(input, b"\0alice\0fuzz-password") || has(&joined, token));
}
