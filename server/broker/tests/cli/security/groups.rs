//! The groups of an OAUTHBEARER login on one connection. `tests/clients/services/test_groups.py`
//! has them in a cluster.

use corelog_client::Stream;
use corelog_security::protocol::SecurityProtocol::SaslPlaintext;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delegation_tokens::CreateDelegationTokenRequest;
use corelog_wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use corelog_wire::messages::sasl_handshake::SaslHandshakeRequest;

use super::transport::{batch, produce, raw};
use super::{ADMIN, Secured, Site, tokens};
use crate::printed;

/// A public key, and its tokens for `ann` that expire in 2100: with `"g": "w"`, and without.
const KEYS: &str = r#"{"keys": [{"kty": "OKP", "crv": "Ed25519",
    "x": "UPcUJs-m6aHVH-KaEf88UeSGhIWkfZ1-3wWxG054pZ8"}]}"#;
const MEMBER: &str = "eyJhbGciOiJFZERTQSJ9.\
    eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6ImFubiIsImlhdCI6MSwiZXhwIjo0MTAyNDQ0ODAwLCJnIjoidyJ9.\
    ccXMzr5LVl3iptaXKQOjLUCIJXK1dx1Glnz_f65kqrHtZ9FzKvO7wMFMsXlpP24ONtqToFq3i_doZfDQplxUAg";
const FORMER: &str = "eyJhbGciOiJFZERTQSJ9.\
    eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6ImFubiIsImlhdCI6MSwiZXhwIjo0MTAyNDQ0ODAwfQ.\
    -qc6DGl7GhXMMLJfOlcDnjarECcnY0j1c3SbPX-cCU9xKyc08cu5a5fTIXlbV7Dbl9WjeOWPfYfBNiBkhhsUBg";

/// The group `w` may write the topic `t`.
fn start(more: &[&str]) -> Secured {
    let site = Site::new();
    let url = format!("sasl.oauthbearer.jwks.endpoint.url=file:{}", site.write("jwks", KEYS));
    let settings = [
        "sasl.enabled.mechanisms=PLAIN,OAUTHBEARER",
        "sasl.oauthbearer.expected.issuer=i",
        "sasl.oauthbearer.expected.audience=a",
        tokens::SETTINGS[0],
        &url,
    ];
    let secured = site.start(&[SaslPlaintext], &[&settings, more].concat());
    for line in ["acl add --principal Group:w --topic t --operation write", "topic create t"] {
        printed(secured.ask(ADMIN, &Vec::from_iter(line.split(' '))));
    }
    secured
}

/// Logs in, and returns the errors of a record and of the creation of a delegation token.
fn attempts(stream: &mut Stream, token: &str) -> [ErrorCode; 2] {
    stream.call(1, &SaslHandshakeRequest { mechanism: "OAUTHBEARER".into() }).expect("a response");
    let auth_bytes = format!("n,,\x01auth=Bearer {token}\x01\x01").into();
    let login = stream.call(1, &SaslAuthenticateRequest { auth_bytes }).expect("a response");
    assert!(login.session_lifetime_ms > 0, "{login:?}");
    let written = stream.call(9, &produce(0, &batch(10, 0))).expect("a response");
    let created = stream.call(2, &CreateDelegationTokenRequest::default()).expect("a response");
    [written.responses[0].partition_responses[0].error_code, created.error_code]
}

#[test]
fn a_new_login_replaces_the_groups_and_a_member_gets_no_delegation_token() {
    let secured = start(&["sasl.oauthbearer.groups.claim.name=g"]);
    let mut stream = raw(&secured, SaslPlaintext);
    let refused = ErrorCode::DelegationTokenRequestNotAllowed;
    assert_eq!(attempts(&mut stream, MEMBER), [ErrorCode::None, refused]);
    let denied = ErrorCode::TopicAuthorizationFailed;
    assert_eq!(attempts(&mut stream, FORMER), [denied, ErrorCode::None]);
}

#[test]
fn groups_count_only_with_their_setting() {
    let secured = start(&[]);
    let found = attempts(&mut raw(&secured, SaslPlaintext), MEMBER);
    assert_eq!(found, [ErrorCode::TopicAuthorizationFailed, ErrorCode::None]);
}
