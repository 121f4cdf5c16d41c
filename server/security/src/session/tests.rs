//! A [`Login`] and scripted frames against an [`Authenticator`].

use std::time::Duration;

use bytes::Bytes;
use corelog_wire::api::{ApiKey, Request};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::{decode_response, encode_request};
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use corelog_wire::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};

use super::*;
use crate::endpoint::{ClientSecurity, EndpointSettings, ListenerSecurity};
use crate::principal::Principal;
use crate::protocol::SecurityProtocol;
use crate::sasl::scram::{ScramCredential, ScramMechanism};
use crate::sasl::{Credentials, NoCredentials, TokenOwner};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
const METADATA: &[u8] = &[0, 3];

fn settings(pairs: &[(&str, &str)]) -> EndpointSettings {
    let (protocol, properties) = (SecurityProtocol::SaslPlaintext, pairs.iter().copied().collect());
    EndpointSettings { listener: "A".into(), protocol, properties }
}

fn server(max_reauth_ms: &str) -> Authenticator {
    let listener = ListenerSecurity::load(&settings(&[
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        ("plain.sasl.jaas.config", &format!("{PLAIN} user_alice=\"a\" user_bob=\"b\";")),
        ("scram-sha-256.sasl.jaas.config", SCRAM),
        ("connections.max.reauth.ms", max_reauth_ms),
    ]));
    Authenticator::new(&listener.unwrap(), None).unwrap()
}

fn frame<R: Request>(version: i16, request: &R) -> Bytes {
    without_prefix(encode_request(version, 7, None, request)).unwrap()
}

fn handshake(version: i16, mechanism: &str) -> Bytes {
    frame(version, &SaslHandshakeRequest { mechanism: mechanism.into() })
}

fn step(server: &mut Authenticator, frame: Bytes, now_ms: i64) -> Reply {
    assert_eq!(server.route(&frame, now_ms), Route::Authenticate);
    server.step(frame, &NoCredentials, now_ms)
}

fn log_in(
    server: &mut Authenticator,
    (user, password): (&str, &str),
    now_ms: i64,
) -> Result<Option<Duration>, String> {
    let module = format!("{PLAIN} username=\"{user}\" password=\"{password}\";");
    let client = settings(&[("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", &module)]);
    let sasl = ClientSecurity::load(&client).unwrap().sasl.unwrap();
    let (mut login, mut response) = (Login::new(&sasl, "host", "client"), None);
    loop {
        match login.step(response).map_err(|error| error.for_log)? {
            LoginStep::Send(frame) => response = step(server, frame, now_ms).frame,
            LoginStep::Done { renew_after } => return Ok(renew_after),
        }
    }
}

fn is_closed(server: &mut Authenticator, frame: &[u8], now_ms: i64) -> bool {
    matches!(server.route(frame, now_ms), Route::Close(_))
}

#[test]
fn a_listener_without_sasl_serves_every_frame_as_anonymous() {
    let mut server = Authenticator::new(&ListenerSecurity::default(), None).unwrap();
    assert_eq!(server.principal(), Some(&Principal::anonymous()));
    for frame in [METADATA, &handshake(1, "PLAIN"), &[]] {
        assert_eq!(server.route(frame, i64::MAX), Route::Serve);
    }
}

#[test]
fn only_api_versions_is_served_before_a_login() {
    for key in (-1..200).chain([32_000, 0x6082_i16]) {
        let route = server("0").route(&key.to_be_bytes(), 0);
        match ApiKey::from_i16(key) {
            Some(ApiKey::ApiVersions) => assert_eq!(route, Route::Serve),
            Some(ApiKey::SaslHandshake) => assert_eq!(route, Route::Authenticate),
            _ => assert!(matches!(route, Route::Close(_)), "{key}"),
        }
    }
    let (mut asked, versions) = (server("0"), frame(0, &ApiVersionsRequest::default()));
    assert_eq!([(); 4].map(|()| is_closed(&mut asked, &versions, 0)), [false, false, false, true]);
    assert!(is_closed(&mut server("0"), &[&versions[..], &[0; 8 << 10]].concat(), 0));
}

#[test]
fn a_login_gives_a_principal_or_closes_the_connection() {
    let mut right = server("0");
    assert_eq!(log_in(&mut right, ("alice", "a"), 0), Ok(None));
    assert_eq!(right.principal(), Some(&Principal::user("alice")));
    // Without a lifetime there is no re-authentication: the handler refuses the handshake.
    assert_eq!(right.route(&handshake(1, "PLAIN"), i64::MAX), Route::Serve);
    let mut wrong = server("0");
    assert!(log_in(&mut wrong, ("alice", "b"), 0).is_err());
    assert!(wrong.principal().is_none() && is_closed(&mut wrong, &handshake(1, "PLAIN"), 0));
}

#[test]
fn tokens_are_raw_after_a_handshake_of_version_0() {
    for (token, is_right) in [("\0bob\0b", true), ("\0bob\0a", false), ("", false)] {
        let mut server = server("0");
        assert!(step(&mut server, handshake(0, "PLAIN"), 0).failure.is_none());
        let reply = step(&mut server, token.into(), 0);
        assert_eq!(reply.frame, is_right.then(Bytes::new), "{token:?}");
        assert_eq!((reply.failure.is_none(), server.is_complete()), (is_right, is_right));
    }
}

#[test]
fn a_wrong_handshake_gets_kafkas_error() {
    for (frames, code, listed) in [
        (vec![handshake(1, "GSSAPI")], ErrorCode::UnsupportedSaslMechanism, 2),
        (vec![handshake(1, "plain")], ErrorCode::UnsupportedSaslMechanism, 2),
        (vec![handshake(1, "a\nb")], ErrorCode::UnsupportedSaslMechanism, 2),
        (vec![handshake(1, "PLAIN"); 2], ErrorCode::IllegalSaslState, 0),
    ] {
        let mut server = server("0");
        let mut replies = Vec::from_iter(frames.into_iter().map(|one| step(&mut server, one, 0)));
        let Reply { frame, failure } = replies.pop().unwrap();
        let (_, response) = decode_response::<SaslHandshakeResponse>(frame.unwrap(), 1).unwrap();
        assert_eq!((response.error_code, response.mechanisms.len()), (code, listed));
        assert!(!failure.unwrap().for_log.contains('\n'));
    }
}

#[test]
fn a_session_expires_unless_it_is_renewed() {
    let mut server = server("10000");
    assert_eq!(log_in(&mut server, ("alice", "a"), 0), Ok(Some(Duration::from_millis(8_500))));
    assert_eq!(server.route(METADATA, 10_000), Route::Serve);
    assert!(log_in(&mut server, ("alice", "a"), 20_000).is_ok(), "also after its expiry");
    assert_eq!(server.route(&handshake(1, "PLAIN"), 20_999), Route::Serve, "too soon");
    assert_eq!(server.route(METADATA, 30_000), Route::Serve);
    assert!(is_closed(&mut server, METADATA, 30_001));
}

#[test]
fn a_renewal_keeps_principal_and_mechanism_and_admits_no_request() {
    let alice = || {
        let mut server = server("10000");
        log_in(&mut server, ("alice", "a"), 0).unwrap();
        server
    };
    let mut changed = alice();
    let why = log_in(&mut changed, ("bob", "b"), 1).unwrap_err();
    assert!(why.contains("from User.alice: User.bob") && is_closed(&mut changed, METADATA, 1));
    let token = frame(2, &SaslAuthenticateRequest { auth_bytes: "\0alice\0a".into() });
    for (mechanism, next, is_renewed) in [
        ("PLAIN", token.clone(), true),
        ("SCRAM-SHA-256", token, false),
        ("PLAIN", Bytes::from_static(METADATA), false),
    ] {
        let mut server = alice();
        assert!(step(&mut server, handshake(1, mechanism), 1).failure.is_none());
        let lifetime_ms = step(&mut server, next, 1).frame.map(|frame| {
            decode_response::<SaslAuthenticateResponse>(frame, 2).unwrap().1.session_lifetime_ms
        });
        assert_eq!(lifetime_ms, is_renewed.then_some(10_000), "{mechanism}");
        assert_eq!(is_closed(&mut server, METADATA, 1), !is_renewed, "{mechanism}");
    }
}

/// Every user's credential for SCRAM-SHA-256, and how often it has been removed.
struct Users(Option<ScramCredential>, u32);

impl Credentials for Users {
    fn scram(&self, _: &str, mechanism: ScramMechanism) -> Option<ScramCredential> {
        self.0.clone().filter(|_| mechanism == ScramMechanism::Sha256)
    }

    fn token(&self, _: &str) -> Option<TokenOwner> {
        None
    }

    fn removals(&self, _: &str) -> u32 {
        self.1
    }
}

#[test]
fn a_session_ends_with_its_user_and_an_hour_after_its_password() {
    let [old, new] = ["old", "new"]
        .map(|it| Some(ScramCredential::from_password(ScramMechanism::Sha256, it, b"s", 4096)));
    let module = SCRAM.replace(';', " username=\"ann\" password=\"old\";");
    let client = settings(&[("sasl.mechanism", "SCRAM-SHA-256"), ("sasl.jaas.config", &module)]);
    let sasl = ClientSecurity::load(&client).unwrap().sasl.unwrap();
    // The removals that the session sees while its credential is unchanged, the users afterwards,
    // and how many of the three requests are served.
    for (row, (removals, later, expected)) in [
        (1, Users(old.clone(), 1), 3),
        (1, Users(old.clone(), 2), 3),
        (1, Users(new.clone(), 1), 2),
        (1, Users(new.clone(), 2), 0),
        (1, Users(None, 0), 0),
        // Another user has been removed.
        (2, Users(new.clone(), 2), 2),
        // The node has loaded a snapshot.
        (0, Users(new, 1), 0),
    ]
    .into_iter()
    .enumerate()
    {
        let (mut server, first) = (server("0"), Users(old.clone(), 1));
        let (mut login, mut response) = (Login::new(&sasl, "host", "client"), None);
        while let LoginStep::Send(frame) = login.step(response).unwrap() {
            response = server.step(frame, &first, 0).frame;
        }
        assert_eq!(server.revocation(&Users(old.clone(), removals)), None);
        let served = [10, 3_600_010, 3_600_011].into_iter().take_while(|now_ms| {
            server.revocation(&later).is_none() && !is_closed(&mut server, METADATA, *now_ms)
        });
        assert_eq!(served.count(), expected, "row {row}");
    }
}
