//! Tests of OAUTHBEARER with an identity provider on loopback.

mod routes;
mod verdicts;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use super::http::Location;
use super::*;
use crate::endpoint::EndpointSettings;
use crate::sasl::SaslServer;
use crate::sasl::tests::{Directory, NOW_MS, Stored, client, login, server};
use crate::tls::TlsServer;
use crate::tls::authority::Authority;

const MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn key(id: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[id; 32]).unwrap()
}

fn jwk(id: u8) -> Value {
    let x = encode(key(id).public_key());
    json!({"kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "x": x})
}

fn jwks(id: u8) -> String {
    json!({"keys": [jwk(id)]}).to_string()
}

/// A token of alice with other values for some claims, or without them for null.
fn jwt(header: &Value, changes: &Value, sign: impl Fn(&[u8]) -> String) -> String {
    let mut claims =
        json!({"iss": "idp", "aud": "kafka", "sub": "alice", "iat": 1000, "exp": 2000});
    let map = claims.as_object_mut().unwrap();
    map.extend(changes.as_object().unwrap().clone());
    map.retain(|_, value| !value.is_null());
    let message = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
    format!("{message}.{}", sign(message.as_bytes()))
}

fn token(id: u8, changes: &Value) -> String {
    jwt(&json!({"alg": "EdDSA", "kid": id.to_string()}), changes, |text| encode(key(id).sign(text)))
}

fn listener(url: &str, more: &[(&str, &str)]) -> Result<Arc<SaslServer>, SettingError> {
    let usual = [
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        (jwks::URL, url),
        ("sasl.oauthbearer.expected.issuer", "idp"),
        ("sasl.oauthbearer.expected.audience", "other, kafka"),
    ];
    server(&[&usual[..], more].concat())
}

fn listener_with(keys: &str, more: &[(&str, &str)]) -> Arc<SaslServer> {
    let directory = Directory::new();
    listener(&format!("file:{}", directory.write("jwks", keys)), more).unwrap()
}

fn settings(pairs: &[(&str, &str)]) -> Settings {
    let properties = pairs.iter().copied().collect();
    let endpoint = EndpointSettings { properties, ..Default::default() };
    Settings::load(&endpoint, Mechanism::OauthBearer).unwrap()
}

/// An HTTP server with one response.
#[derive(Clone, Default)]
struct Provider {
    response: Arc<Mutex<String>>,
    /// Replaces the response once.
    redirect: Arc<Mutex<Option<String>>>,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Provider {
    /// Also returns its URL.
    fn start(tls: Option<Arc<rustls::ServerConfig>>) -> (Provider, String) {
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}/path", socket.local_addr().unwrap());
        let provider = Provider::default();
        let shared = provider.clone();
        thread::spawn(move || {
            for stream in socket.incoming().flatten() {
                let _ = match tls.clone().map(rustls::ServerConnection::new) {
                    Some(tls) => shared.serve(rustls::StreamOwned::new(tls.unwrap(), stream)),
                    None => shared.serve(stream),
                };
            }
        });
        (provider, url)
    }

    fn serve(&self, stream: impl Read + Write) -> std::io::Result<()> {
        let (mut stream, mut request) = (BufReader::new(stream), String::new());
        while stream.read_line(&mut request)? > 2 {}
        let length = request.lines().find_map(|line| line.strip_prefix("content-length: "));
        let length = length.map_or(0, |length| length.parse().unwrap());
        stream.by_ref().take(length).read_to_string(&mut request)?;
        let redirect = self.redirect.lock().unwrap().take();
        let response = redirect.unwrap_or_else(|| self.response.lock().unwrap().clone());
        self.requests.lock().unwrap().push(request);
        stream.get_mut().write_all(response.as_bytes())?;
        stream.get_mut().flush()
    }

    fn answer(&self, status: &str, body: &str) {
        let head = format!("HTTP/1.1 {status}\r\ncontent-length: {}", body.len());
        *self.response.lock().unwrap() = format!("{head}\r\n\r\n{body}");
    }

    fn count(&self) -> usize {
        self.requests.lock().unwrap().len()
    }
}

fn eventually(state: &str, is_reached: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !is_reached() {
        assert!(Instant::now() < deadline, "{state}");
        thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn the_claims_decide() {
    let server = listener_with(&jwks(1), &[]);
    let cases = [
        (json!({}), "User:alice"),
        (json!({"aud": ["x", "kafka"], "scope": "a b", "sub": " bob "}), "User:bob"),
        (json!({"exp": 1471, "scope": ["a"]}), "User:alice"),
        (json!({"nbf": 1530.9}), "User:alice"),
        (json!({"exp": 1471, "nbf": 1530}), "exp claim before"),
        (json!({"iss": ["idp"]}), "iss claim is not a string"),
        (json!({"exp": 1470}), "expired 30 s ago"),
        (json!({"nbf": 1531}), "not valid yet"),
        (json!({"nbf": "soon"}), "no valid nbf"),
        (json!({"exp": null}), "no valid exp"),
        (json!({"iat": null}), "no valid iat"),
        (json!({"iss": "idp2"}), "iss claim \"idp2\" is not"),
        (json!({"iss": null}), "no iss claim"),
        (json!({"aud": "web"}), "aud claim \"web\" is not"),
        (json!({"aud": []}), "expected.audience"),
        (json!({"aud": null}), "no aud claim"),
        (json!({"sub": " "}), "no sub claim"),
        (json!({"scope": [1]}), "malformed scope"),
        (json!({"groups": "g".repeat(50_000)}), "limit of 64 KiB"),
    ];
    for (changes, expected) in cases {
        let result = server.check_bearer(&token(1, &changes), NOW_MS);
        let text = result.map_or_else(|error| error.for_log, |principal| principal.to_string());
        assert!(text.contains(expected), "{expected}: {text}");
    }
    let by_mail =
        listener_with(&jwks(1), &[("oauthbearer.sasl.oauthbearer.sub.claim.name", "mail")]);
    assert_eq!(by_mail.check_bearer(&token(1, &json!({"mail": "m"})), NOW_MS).unwrap().name(), "m");
}

#[test]
fn cve_2026_33557_only_a_signature_by_a_listed_public_key_counts() {
    let (mut encrypts, mut other_algorithm) = (jwk(3), jwk(4));
    (encrypts["use"], other_algorithm["alg"]) = (json!("enc"), json!("ES256"));
    let public = key(1).public_key().as_ref().to_vec();
    let shared = json!({"kty": "oct", "kid": "1", "k": encode(&public)});
    let mut twin = jwk(5);
    twin["kid"] = json!("4");
    let keys = json!({"keys": [shared, {"kty": "new"}, jwk(1), encrypts, other_algorithm, twin]});
    let server = listener_with(&keys.to_string(), &[]);
    let none = json!({});
    let by = |id: u8| move |text: &[u8]| encode(key(id).sign(text));
    assert!(server.check_bearer(&jwt(&json!({"alg": "EdDSA"}), &none, by(1)), NOW_MS).is_ok());
    let hmac = |text: &[u8]| encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &public), text));
    let forged = [
        jwt(&json!({"alg": "none", "kid": "1"}), &none, |_| String::new()),
        jwt(&json!({"alg": "EdDSA", "kid": "1"}), &none, |_| String::new()),
        jwt(&json!({"alg": "HS256", "kid": "1"}), &none, hmac),
        jwt(&json!({"alg": "EdDSA", "kid": "1"}), &none, by(2)),
        jwt(&json!({"alg": "EdDSA", "jwk": jwk(2)}), &none, by(2)),
        jwt(&json!({"alg": "EdDSA", "kid": "1", "crit": ["x"], "x": 1}), &none, by(1)),
        token(2, &none),
        token(3, &none),
        token(4, &none),
    ];
    for token in forged {
        let error = server.check_bearer(&token, NOW_MS).expect_err(&token);
        assert!(error.for_client == INVALID_TOKEN && !error.for_log.contains("eyJ"), "{error:?}");
    }
}

#[test]
fn rsa_and_ecdsa_signatures_are_verified() {
    // A key with a leading zero, and a token for each RSA algorithm, signed by `openssl dgst`.
    let mut file: Value = serde_json::from_str(include_str!("openssl.json")).unwrap();
    let mut tokens: Vec<String> = serde_json::from_value(file["tokens"].take()).unwrap();
    let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
    let pair = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
    let pair = EcdsaKeyPair::from_pkcs8(algorithm, pair.as_ref(), &random).unwrap();
    let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
    let curve = json!({"kty": "EC", "crv": "P-256", "x": encode(x), "y": encode(y)});
    file["keys"].as_array_mut().unwrap().push(curve);
    let sign = |text: &[u8]| encode(pair.sign(&random, text).unwrap());
    tokens.push(jwt(&json!({"alg": "ES256"}), &json!({}), sign));
    let server = listener_with(&file.to_string(), &[]);
    let other = token(1, &json!({"sub": "root"}));
    for token in tokens {
        assert_eq!(server.check_bearer(&token, NOW_MS).unwrap().name(), "alice");
        let altered =
            token.replace(token.split('.').nth(1).unwrap(), other.split('.').nth(1).unwrap());
        assert!(server.check_bearer(&altered, NOW_MS).unwrap_err().for_log.contains("signature"));
    }
}

#[test]
fn messages_follow_rfc_7628() {
    let server = listener_with(&jwks(1), &[]);
    let cases = [
        ("n,,|auth=Bearer @||", true),
        ("n,a=alice,|host=h|port=1|auth=bearer  @|trace=a b=c||", true),
        ("n,a=root,|auth=Bearer @||", false), // CVE-2017-12610
        ("n,,|auth=Bearer @|", false),
        ("n,,|auth=Basic @||", false),
        ("n,,|auth=Bearer @|auth=Bearer @||", false),
        ("n,,|auth=Bearer @|a1=b||", false),
        ("n,,||", false),
        ("|", false),
    ];
    for (message, is_valid) in cases {
        let bytes = message.replace('|', "\x01").replace('@', &token(1, &json!({})));
        let mut exchange = server.begin(Mechanism::OauthBearer).unwrap();
        match exchange.step(bytes.as_bytes(), &Stored, NOW_MS) {
            Ok(ServerStep::Done { expiry_ms: Some(2_000_000), .. }) if is_valid => {}
            step => assert!(step.is_err() && !is_valid, "{message}: {step:?}"),
        }
    }
    let mut exchange = server.begin(Mechanism::OauthBearer).unwrap();
    let step = exchange.step(b"n,,\x01auth=Bearer x\x01\x01", &Stored, NOW_MS);
    assert!(matches!(step, Ok(ServerStep::Challenge(json)) if json == INVALID_TOKEN.as_bytes()));
    assert!(exchange.pending_failure().is_some());
    assert_eq!(exchange.step(b"\x01", &Stored, NOW_MS).unwrap_err().for_client, INVALID_TOKEN);
}

#[test]
fn cve_2026_110985_keys_issuer_and_audience_are_required() {
    let directory = Directory::new();
    let file = |name: &str, text: &str| format!("file://{}", directory.write(name, text));
    let unsecured = "org.apache.kafka.common.security.oauthbearer.internals.unsecured.\
                     OAuthBearerUnsecuredValidatorCallbackHandler";
    let cases = [
        (jwks::URL, "", "requires it"),
        ("sasl.oauthbearer.expected.issuer", "", "requires it"),
        ("sasl.oauthbearer.expected.audience", " , ", "requires it"),
        ("sasl.server.callback.handler.class", unsecured, "cannot run"),
        (jwks::URL, &file("empty", r#"{"keys": []}"#), "no public key"),
        // CVE-2025-27817: no error has the content of a file.
        (jwks::URL, &file("passwords", "root:hunter2"), "not JSON"),
    ];
    let good = file("good", &format!("\u{feff}{}\r\n", jwks(1)));
    let dummy = format!("{MODULE} unsecuredLoginStringClaim_sub=\"unused\";");
    listener(&good, &[("oauthbearer.sasl.jaas.config", &dummy)]).unwrap();
    for (name, value, fault) in cases {
        let error = listener(&good, &[(name, value)]).unwrap_err();
        assert!(error.setting == name && error.fault.contains(fault), "{error}");
        assert!(!error.fault.contains("hunter2"));
    }
}

#[test]
fn cve_2025_27817_no_other_file_or_scheme_is_read() {
    // `new` only checks a URL, and connects to nothing.
    for url in ["http://idp.invalid/keys", "ftp://localhost/k", "https://u:hunter2@localhost", "k"]
    {
        let error = Location::new("url", url, &settings(&[])).err().expect(url);
        assert!(!error.to_string().contains("hunter2"));
    }
    let ((provider, url), directory) = (Provider::start(None), Directory::new());
    let location = Location::new("url", &url, &settings(&[])).unwrap();
    provider.answer(&format!("302 Found\r\nlocation: file:{}", directory.write("k", "k")), "");
    assert!(location.get().unwrap_err().contains("a redirect is not followed"));
    provider.answer("200 OK", &" ".repeat(5 << 20));
    assert!(location.get().unwrap_err().contains("larger than 4 MiB"));
}

#[test]
fn https_uses_the_login_modules_truststore_and_revocation_lists() {
    let (directory, authority) = (Directory::new(), Authority::new("idp"));
    let serve = |host: &str| {
        let keystore = directory.write(host, authority.issue("idp", &[host]).keystore());
        let properties = [("ssl.keystore.type", "PEM"), ("ssl.keystore.location", &keystore)];
        let tls = TlsServer::new(&properties.into_iter().collect()).unwrap();
        let (provider, url) = Provider::start(Some(tls.config()));
        provider.answer("200 OK", "keys");
        url
    };
    let get = |url: &str, trusted: &Authority| {
        let path = directory.write("trust", trusted.certificate());
        let module = format!("{MODULE} ssl.truststore.type=PEM ssl.truststore.location='{path}';");
        Location::new("url", url, &settings(&[("sasl.jaas.config", &module)])).unwrap().get()
    };
    let url = serve("127.0.0.1");
    assert_eq!(*get(&url, &authority).unwrap(), "keys");
    assert!(get(&url, &Authority::new("foreign")).is_err());
    assert!(get(&serve("other.invalid"), &authority).is_err());
    let (trust, until) = (
        directory.write("trust", authority.certificate()),
        std::time::SystemTime::now() + Duration::from_secs(3600),
    );
    let with_revocation = |more: &str| {
        let module = format!("{MODULE} ssl.truststore.location='{trust}' {more};");
        Location::new(
            "url",
            &url,
            &settings(&[("sasl.jaas.config", &module), ("ssl.crl.required", "true")]),
        )
    };
    assert!(with_revocation("").is_err());
    let lists = directory.write("crl", authority.revoke(&[], until));
    let location = with_revocation(&format!("ssl.crl.location='{lists}'")).unwrap();
    assert_eq!(*location.get().unwrap(), "keys");
    let served = std::fs::read_to_string(std::path::Path::new(&lists).with_file_name("127.0.0.1"));
    directory.write("crl", authority.revoke(&[&served.unwrap()], until));
    assert!(location.get().unwrap_err().contains("is revoked"));
}

#[test]
fn keys_arrive_after_an_outage_and_follow_a_rotation() {
    let (provider, url) = Provider::start(None);
    provider.answer("503 Unavailable", "");
    let backoff = ("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "10");
    let server = listener(&url, &[backoff]).unwrap();
    let check = |id: u8| server.check_bearer(&token(id, &json!({})), NOW_MS);
    assert!(check(1).unwrap_err().for_log.contains("no key has been loaded"));
    provider.answer("200 OK", &jwks(1));
    eventually("the first key is loaded", || check(1).is_ok());
    provider.answer("200 OK", "<html>");
    let before = provider.count();
    eventually("two refreshes fail", || check(2).is_err() && provider.count() > before + 2);
    assert!(check(1).is_ok());
    provider.answer("200 OK", &jwks(2));
    eventually("the second key is loaded", || check(2).is_ok());
    assert!(check(1).is_err());
}

#[test]
fn unknown_key_ids_cause_one_refresh_in_a_pause() {
    let (provider, url) = Provider::start(None);
    provider.answer("200 OK", &jwks(1));
    let backoff = ("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "3600000");
    let server = listener(&url, &[backoff]).unwrap();
    let check = |id: u8| server.check_bearer(&token(id, &json!({})), NOW_MS);
    provider.answer("200 OK", &jwks(2));
    eventually("the new key is loaded", || check(2).is_ok());
    assert!((3..200).all(|id| check(id).is_err()));
    assert_eq!(provider.count(), 2);
}

#[test]
fn a_clients_token_is_cached_and_renewed() {
    let (provider, url) = Provider::start(None);
    let module = format!("{MODULE} clientId=app clientSecret='s e:cret' scope='a b';");
    let encoded = ("sasl.oauthbearer.header.urlencode", "true");
    let settings = settings(&[(TOKEN_URL, &url), ("sasl.jaas.config", &module), encoded]);
    let source = TokenSource::new(&settings).unwrap();
    let (first, failure) = (token(1, &json!({"exp": 100})), r#"{"error": "invalid_client"}"#);
    let with_jwt = json!({"access_token": first}).to_string();
    let opaque = r#"{"access_token": "opaque", "expires_in": 10}"#;
    let steps = [
        (0, "200 OK", &*with_jwt, &*first, 1),
        (79_000, "200 OK", opaque, &first, 1),
        (80_000, "200 OK", opaque, "opaque", 2),
        (88_000, "401 No", failure, "opaque", 3),
        (90_000, "401 No", failure, "the HTTP status is 401: \"invalid_client\"", 4),
        (90_500, "200 OK", opaque, "the HTTP status is 401: \"invalid_client\"", 4),
        (91_000, "200 OK", opaque, "opaque", 5),
    ];
    for (now_ms, status, body, expected, requests) in steps {
        provider.answer(status, body);
        source.renew_if_due(&|| now_ms);
        let result = source.token(&|| now_ms).map(|token| token.expose().to_owned());
        assert_eq!((&*result.unwrap_or_else(|e| e), provider.count()), (expected, requests));
    }
    let request = provider.requests.lock().unwrap().remove(0);
    assert!(request.contains(&format!("Basic {}\r", STANDARD.encode("app:s+e%3Acret"))));
    assert!(request.ends_with("\r\ngrant_type=client_credentials&scope=a+b"), "{request}");
}

#[test]
fn a_token_is_renewed_without_a_login_and_no_login_waits_for_that() {
    let endpoint = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", endpoint.local_addr().unwrap());
    let module = format!("{MODULE} clientId=app clientSecret=secret;");
    let patient = ("sasl.login.read.timeout.ms", "120000");
    let settings = settings(&[(TOKEN_URL, &url), ("sasl.jaas.config", &module), patient]);
    let source = Arc::new(TokenSource::new(&settings).unwrap());
    let (sender, requests) = std::sync::mpsc::channel();
    thread::spawn(move || endpoint.incoming().flatten().try_for_each(|one| sender.send(one)));
    let next_request = || requests.recv_timeout(Duration::from_secs(120)).expect("a request");
    let respond = |request: std::net::TcpStream, token: &str| {
        let provider = Provider::default();
        provider.answer("200 OK", &json!({"access_token": token, "expires_in": 3600}).to_string());
        provider.serve(request).unwrap();
    };
    let is_used = |token: &str| source.header().unwrap().expose().ends_with(token);
    source.keep_renewed();
    respond(next_request(), "first");
    assert!(is_used("first"));
    source.refresh_soon();
    let unanswered = next_request();
    assert!(is_used("first"));
    respond(unanswered, "second");
    eventually("the new token is used", || is_used("second"));
}

#[test]
fn a_client_logs_in_with_the_current_token_of_a_file() {
    let (directory, server) = (Directory::new(), listener_with(&jwks(1), &[]));
    let url = format!("file:{}", directory.path("token"));
    let module = format!("{MODULE} extension_trace=\"1\";");
    let settings =
        [("sasl.mechanism", "OAUTHBEARER"), (TOKEN_URL, &url), ("sasl.jaas.config", &module)];
    let client = client(&settings).unwrap();
    let cases = [
        (token(1, &json!({})) + "\r\n", "User:alice"),
        (token(1, &json!({"exp": 5})), "expired"),
        ("root:hunter2".to_owned(), "not a bearer token"),
    ];
    for (content, expected) in cases {
        directory.write("token", content);
        let text = login(&server, &client).map_or_else(|e| e.for_log, |(who, _)| who.to_string());
        assert!(text.contains(expected) && !text.contains("hunter2"), "{text}");
    }
}

#[test]
fn the_refusal_of_a_missing_issuer_or_audience_names_the_setting_that_allows_it() {
    for claim in ["issuer", "audience"] {
        let expected = format!("sasl.oauthbearer.expected.{claim}");
        let waiver = format!("sasl.oauthbearer.allow.unverified.{claim}");
        assert!(listener("file:k", &[(&expected, "")]).unwrap_err().remedy.contains(&waiver));
        listener_with(
            include_str!("tests/jwks-padded.json"),
            &[(&expected, ""), (&waiver, "true")],
        );
    }
}
