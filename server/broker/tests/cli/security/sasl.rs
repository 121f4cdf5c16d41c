//! SASL on a broker's listeners: the frames before a login, failures and re-authentication.

use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_client::Stream;
use corelog_security::protocol::SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl};
use corelog_security::sasl::scram::{ScramMechanism, salted_password};
use corelog_security::session::{Login, LoginStep};
use corelog_wire::api::{ApiKey, Request};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::header::{decode_response, encode_request};
use corelog_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::metadata::{MetadataRequest, MetadataResponse};
use corelog_wire::messages::produce::ProduceResponse;
use corelog_wire::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use corelog_wire::messages::sasl_handshake::SaslHandshakeRequest;

use super::transport::{HTTP, assert_closed, assert_served, batch, count, produce, raw};
use super::{ADMIN, HOST, Secured, Site, TIMEOUT, load, password};
use crate::printed;

fn start(settings: &[&str]) -> Secured {
    Site::new().start(&[SaslPlaintext], &[&[HTTP], settings].concat())
}

fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[..], body].concat()
}

fn encoded<R: Request>(version: i16, request: &R) -> Bytes {
    encode_request(version, 0, None, request).expect("valid").into_bytes().expect("no holes")
}

fn handshake(mechanism: &str) -> SaslHandshakeRequest {
    SaslHandshakeRequest { mechanism: mechanism.into() }
}

fn plain(user: &str, password: &str) -> SaslAuthenticateRequest {
    SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0{password}").into() }
}

fn next_token(stream: &mut Stream) -> SaslAuthenticateResponse {
    decode_response(stream.receive_frame().expect("a frame"), 1).expect("a response").1
}

#[test]
fn no_other_api_is_served_before_or_during_a_login() {
    let secured = start(&["connection.failed.authentication.delay.ms=0"]);
    let is_open = |api: &&ApiKey| matches!(api, ApiKey::ApiVersions | ApiKey::SaslHandshake);
    for api in ApiKey::ALL.iter().filter(|api| !is_open(api)) {
        let version = api.served().map_or(0, |served| served.max);
        let header = [(*api as i16).to_be_bytes(), version.to_be_bytes()].concat();
        for is_during in [false, *api != ApiKey::SaslAuthenticate] {
            let mut stream = raw(&secured, SaslPlaintext);
            if is_during {
                stream.call(1, &handshake("PLAIN")).expect("a response");
            }
            stream.send_bytes(&framed(&[&header[..], &[0; 40]].concat())).expect("a reader");
            assert_closed(&mut stream);
        }
    }
    secured.logged("it sent Produce before the SASL handshake");
    assert_eq!(count(&secured, "successful_authentication_total"), 0);
}

#[test]
fn every_listener_lists_the_sasl_apis_and_refuses_them_outside_a_login() {
    let secured = Site::new().start(&[SaslSsl, Plaintext], &[]);
    for mut stream in [secured.stream("alice"), raw(&secured, Plaintext)] {
        let listed = stream.call(0, &ApiVersionsRequest::default()).expect("a response").api_keys;
        assert_eq!(listed.iter().filter(|row| [17, 36].contains(&row.api_key)).count(), 2);
        let first = stream.call(1, &handshake("PLAIN")).expect("a response").error_code;
        let second = stream.call(2, &plain("bob", "")).expect("a response").error_code;
        assert_eq!([first, second], [ErrorCode::IllegalSaslState; 2]);
        assert_served(&mut stream);
    }
}

#[test]
fn a_request_behind_the_last_token_is_judged_after_it() {
    let secured = Site::new().start(&[SaslSsl, SaslPlaintext], &[HTTP]);
    printed(secured.ask(ADMIN, &["topic", "create", "t"]));
    // It exceeds the size of a frame before the login.
    let large = encoded(9, &produce(0, &batch(600_000, 0)));
    for listener in [SaslSsl, SaslPlaintext] {
        for (user, secret, expected) in [
            (ADMIN, password(ADMIN), Some(ErrorCode::None)),
            ("bob", password("bob"), Some(ErrorCode::TopicAuthorizationFailed)),
            (ADMIN, password("bob"), None),
            ("a\nforged line", password("bob"), None),
        ] {
            let mut stream = raw(&secured, listener);
            if let Some(tls) = load(secured.site.client(listener, user)).tls {
                stream.socket().start_tls(HOST, &tls).expect("a handshake");
            }
            let last = if expected.is_some() { large.clone() } else { Bytes::new() };
            let frames = [encoded(1, &handshake("PLAIN")), encoded(1, &plain(user, &secret)), last];
            stream.send_bytes(&frames.concat()).expect("a reader");
            stream.receive_frame().expect("the handshake's response");
            let token = next_token(&mut stream);
            let Some(expected) = expected else {
                assert_eq!(token.error_code, ErrorCode::SaslAuthenticationFailed);
                let _ = stream.send(12, &MetadataRequest::default());
                assert_closed(&mut stream);
                continue;
            };
            let frame = stream.receive_frame().expect("a frame");
            let (_, response) = decode_response::<ProduceResponse>(frame, 9).expect("a response");
            assert_eq!(response.responses[0].partition_responses[0].error_code, expected);
        }
    }
    assert_eq!(count(&secured, "failed_authentication_total"), 4);
    let log = secured.stop().1;
    assert_eq!(log.matches("authentication failed on listener").count(), 4, "{log}");
    assert!(!log.contains("\nforged") && !log.contains(&password("bob")), "{log}");
}

#[test]
fn raw_tokens_follow_a_handshake_of_version_0() {
    let secured = start(&[]);
    for token in [plain("bob", &password("bob")).auth_bytes, Bytes::new()] {
        let mut stream = raw(&secured, SaslPlaintext);
        stream.call(0, &handshake("PLAIN")).expect("a response");
        stream.send_bytes(&framed(&token)).expect("a reader");
        if token.is_empty() {
            assert_closed(&mut stream);
        } else {
            assert_eq!(stream.receive_frame().expect("a frame"), "");
            assert_served(&mut stream);
        }
    }
}

#[test]
fn a_failure_is_delayed_within_the_deadline_of_the_login() {
    let settings = [
        "connection.authentication.timeout.ms=1000",
        "connection.failed.authentication.delay.ms=20000",
    ];
    let secured = start(&settings);
    let [mut silent, mut partial, mut wrong] = [(); 3].map(|()| raw(&secured, SaslPlaintext));
    partial.send_bytes(&[0, 7, 0, 0, 0, 18]).expect("a reader");
    let frames = [encoded(1, &handshake("PLAIN")), encoded(1, &plain("bob", "x"))];
    wrong.send_bytes(&frames.concat()).expect("a reader");
    // The deadline comes before the end of the delay, so the failure is never told.
    assert!((0..2).any(|_| wrong.receive_frame().is_err()));
    assert_closed(&mut silent);
    assert_closed(&mut partial);
    secured.logged("has not authenticated within 1000 ms");
}

/// CVE-2022-34917 and CVE-2026-111115: sizes and counts that an unauthenticated client claims.
#[test]
fn claimed_sizes_and_counts_close_the_connection() {
    let secured = Site::new().start(&[SaslPlaintext, Plaintext], &[]);
    let tags = Vec::from_iter((0..100).flat_map(|tag| [tag, 0]));
    let tagged =
        [&[0, 18, 0, 3, 0, 0, 0, 1, 0, 0, 100][..], &tags, &[2, b'a', 2, b'1', 0]].concat();
    for (listener, bytes, words) in [
        (SaslPlaintext, (512 * 1024 + 1_u32).to_be_bytes().to_vec(), "524289 bytes before"),
        (SaslPlaintext, vec![0xff; 4], "-1 bytes before"),
        (SaslPlaintext, framed(&[&[0, 18][..], &[0; 9_000]].concat()), "ApiVersions requests of"),
        (SaslPlaintext, framed(&[0, 17, 0, 1, 0, 0, 0, 1, 0, 0, 0x7f, 0xff]), "is malformed"),
        (SaslPlaintext, framed(&tagged), "more than 64 tagged fields"),
        (Plaintext, framed(&tagged), "more than 64 tagged fields"),
    ] {
        let mut stream = raw(&secured, listener);
        stream.send_bytes(&bytes).expect("a reader");
        assert_closed(&mut stream);
        secured.logged(words);
    }
}

/// CVE-2024-56128
#[test]
fn a_replayed_scram_login_fails() {
    let secured = start(&[]);
    let salt = b"sixteen bytes...";
    let salted = salted_password(ScramMechanism::Sha256, &password("carol"), salt, 4096);
    let upsertions = vec![ScramCredentialUpsertion {
        name: "carol".into(),
        mechanism: 1,
        iterations: 4096,
        salt: Bytes::from_static(salt),
        salted_password: salted.into(),
    }];
    let request = AlterUserScramCredentialsRequest { upsertions, ..Default::default() };
    let response = secured.stream(ADMIN).call(0, &request).expect("a response");
    assert_eq!(response.results[0].error_code, ErrorCode::None);
    let mut settings = secured.site.client(SaslPlaintext, "carol");
    settings.set("sasl.mechanism", "SCRAM-SHA-256");
    let mut login = Login::new(&load(settings).sasl.expect("SASL"), HOST, "test");
    let (mut stream, mut recorded, mut response) = (raw(&secured, SaslPlaintext), vec![], None);
    while let LoginStep::Send(frame) = login.step(response).expect("a login") {
        recorded.extend(framed(&frame));
        stream.send_bytes(&framed(&frame)).expect("a reader");
        response = Some(stream.receive_frame().expect("a frame"));
    }
    assert_served(&mut stream);
    let mut replay = raw(&secured, SaslPlaintext);
    replay.send_bytes(&recorded).expect("a reader");
    replay.receive_frame().expect("the handshake's response");
    let codes = [(); 2].map(|()| next_token(&mut replay).error_code);
    assert_eq!(codes, [ErrorCode::None, ErrorCode::SaslAuthenticationFailed]);
    assert_closed(&mut replay);
}

#[test]
fn a_user_who_is_removed_during_a_login_is_not_served() {
    let secured = start(&[]);
    let file = secured.site.write("carol", &password("carol"));
    printed(secured.ask(ADMIN, &["user", "add", "carol", "--password-file", &file]));
    let mut settings = secured.site.client(SaslPlaintext, "carol");
    settings.set("sasl.mechanism", "SCRAM-SHA-256");
    let mut login = Login::new(&load(settings).sasl.expect("SASL"), HOST, "test");
    let (mut stream, mut response) = (raw(&secured, SaslPlaintext), None);
    // The handshake, the user's name, and the proof.
    for is_last in [false, false, true] {
        let Ok(LoginStep::Send(frame)) = login.step(response) else { panic!("no frame is due") };
        if is_last {
            printed(secured.ask(ADMIN, &["user", "remove", "carol"]));
        }
        stream.send_bytes(&framed(&frame)).expect("a reader");
        response = Some(stream.receive_frame().expect("a frame"));
    }
    assert!(stream.call(12, &MetadataRequest::default()).is_err());
}

#[test]
fn requests_around_a_reauthentication_are_judged_in_order() {
    let secured = start(&["connections.max.reauth.ms=3600000"]);
    let metadata = encoded(12, &MetadataRequest::default());
    for (user, is_renewed) in [("alice", true), ("bob", false)] {
        let mut stream = secured.stream("alice");
        let login = [encoded(1, &handshake("PLAIN")), encoded(1, &plain(user, &password(user)))];
        stream.send_bytes(&[&metadata[..], &login.concat(), &metadata].concat()).expect("a reader");
        let served = |stream: &mut Stream| {
            decode_response::<MetadataResponse>(stream.receive_frame().expect("a frame"), 12)
        };
        served(&mut stream).expect("the request before it");
        stream.receive_frame().expect("the handshake's response");
        let token = next_token(&mut stream);
        if is_renewed {
            assert_eq!((token.error_code, token.session_lifetime_ms), (ErrorCode::None, 3_600_000));
            served(&mut stream).expect("the request behind it");
        } else {
            assert_eq!(token.error_code, ErrorCode::SaslAuthenticationFailed);
            assert_closed(&mut stream);
        }
    }
    secured.logged("re-authentication failed on listener SASL_PLAINTEXT: Cannot change principals");
    assert_eq!(count(&secured, "successful_reauthentication_total"), 1);
    assert_eq!(count(&secured, "failed_reauthentication_total"), 1);
}

#[test]
fn an_expired_session_is_closed_at_its_next_request() {
    let secured = start(&["connections.max.reauth.ms=200"]);
    let (mut stream, deadline) = (secured.stream("alice"), Instant::now() + TIMEOUT);
    while stream.call(12, &MetadataRequest::default()).is_ok() {
        assert!(Instant::now() < deadline, "the session does not expire");
        thread::sleep(Duration::from_millis(50));
    }
    secured.logged("its SASL session has expired");
    assert_eq!(count(&secured, "expired_connections_killed_count"), 1);
}
