//! Tests of whole logins by PLAIN and SCRAM and of their settings, and helpers for the others.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::scram::server::Challenged;
use super::settings::{PLAIN_MODULE, SCRAM_MODULE};
use super::*;
use crate::endpoint::EndpointSettings;
use crate::properties::SettingError;

pub(super) const NOW_MS: i64 = 1_500_000;

/// The user `a,b=c` with the password `pencil`, and two delegation tokens of alice.
pub(super) struct Stored;

impl Credentials for Stored {
    fn scram(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential> {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let credential = || ScramCredential::from_password(mechanism, "pencil", &salt, 4096);
        matches!(user, "user" | "a,b=c").then(credential)
    }

    fn token(&self, id: &str) -> Option<TokenOwner> {
        let expiries = [("live", NOW_MS + 1), ("old", NOW_MS - 1)];
        let (_, expiry_ms) = expiries.into_iter().find(|(known, _)| *known == id)?;
        Some(TokenOwner { principal: Principal::user("alice"), expiry_ms })
    }
}

/// A temporary directory.
pub(super) struct Directory(pub(super) PathBuf);

impl Directory {
    pub(super) fn new() -> Directory {
        let path = std::env::temp_dir().join(format!("corelog-sasl-{}", scram::random_nonce()));
        fs::create_dir(&path).unwrap();
        Directory(path)
    }

    pub(super) fn path(&self, name: &str) -> String {
        self.0.join(name).to_str().unwrap().to_owned()
    }

    pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        fs::write(self.path(name), content).unwrap();
        self.path(name)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.0).ok();
    }
}

fn endpoint(listener: &str, settings: &[(&str, &str)]) -> EndpointSettings {
    let properties = settings.iter().copied().collect();
    EndpointSettings { listener: listener.to_owned(), properties, ..Default::default() }
}

pub(super) fn server(settings: &[(&str, &str)]) -> Result<Arc<SaslServer>, SettingError> {
    SaslServer::new(&endpoint("OUTER", settings)).map(Arc::new)
}

pub(super) fn client(settings: &[(&str, &str)]) -> Result<Arc<SaslClient>, SettingError> {
    SaslClient::new(&endpoint("", settings)).map(Arc::new)
}

/// Runs a login until both sides are done. Returns the principal and its expiry.
pub(super) fn login(
    server: &Arc<SaslServer>,
    client: &Arc<SaslClient>,
) -> Result<(Principal, Option<i64>), AuthError> {
    let mut accepting = server.begin(client.mechanism()).unwrap();
    let (mut exchange, mut challenge, mut result) = (client.begin("localhost"), None, None);
    while let ClientStep::Send(token) = exchange.step(challenge.as_deref())? {
        challenge = Some(match accepting.step(&token, &Stored, NOW_MS)? {
            ServerStep::Challenge(token) => token,
            ServerStep::Done { token, principal, expiry_ms } => {
                result = Some((principal, expiry_ms));
                token
            }
        });
    }
    Ok(result.expect("the server is done when the client is"))
}

fn password_server() -> Arc<SaslServer> {
    let module = format!("{PLAIN_MODULE} required user_bob=\"hunter2\" user_empty=\"\";");
    server(&[
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"),
        ("plain.sasl.jaas.config", &module),
        ("delegation.token.secret.key", "master"),
        ("connections.max.reauth.ms", "7"),
        ("plain.connections.max.reauth.ms", "9"),
    ])
    .unwrap()
}

fn first_step(mechanism: Mechanism, token: &str) -> Result<ServerStep, AuthError> {
    password_server().begin(mechanism).unwrap().step(token.as_bytes(), &Stored, NOW_MS)
}

#[test]
fn only_the_right_password_logs_in() {
    let server = password_server();
    let cases = [
        ("PLAIN", "bob", "hunter2", true),
        // CVE-2021-38153: the comparison is of hashes, so a prefix is as wrong as anything else.
        ("PLAIN", "bob", "hunter", false),
        ("PLAIN", "eve", "hunter2", false),
        ("PLAIN", "user", "pencil", false),
        ("SCRAM-SHA-256", "a,b=c", "pencil", true),
        ("scram-sha-512", "a,b=c", "pencil", true),
        ("SCRAM-SHA-512", "a,b=c", "hunter2", false),
        ("SCRAM-SHA-256", "bob", "hunter2", false),
    ];
    for (mechanism, user, password, is_right) in cases {
        let settings =
            [("sasl.mechanism", mechanism), ("sasl.username", user), ("sasl.password", password)];
        let client = client(&settings).unwrap();
        let result = login(&server, &client);
        // CVE-2026-33558
        let printed = format!("{result:?} {server:?} {client:?}");
        assert!(!printed.contains(password), "{printed}");
        let stored = Stored.scram(user, ScramMechanism::Sha256);
        let mut principal = Principal::user(user);
        principal.login_salt = stored.map(|one| one.salt.into());
        assert_eq!(result.ok(), is_right.then_some((principal, None)), "{printed}");
    }
    assert!(server.begin(Mechanism::OauthBearer).is_none());
    assert_eq!([Mechanism::Plain, Mechanism::ScramSha256].map(|m| server.max_reauth_ms(m)), [9, 7]);
}

#[test]
fn http_takes_the_passwords_of_both_kinds() {
    let server = password_server();
    let cases = [("bob", "hunter2", true), ("user", "pencil", true), ("user", "hunter2", false)];
    for (user, password, is_right) in cases.into_iter().chain([("empty", "", false)]) {
        let principal = server.check_password(user, password, &Stored).ok();
        assert_eq!(principal, is_right.then(|| Principal::user(user)), "{user}");
    }
    assert!(server.check_bearer("a.b.c", NOW_MS).is_err());
    let client =
        client(&[("sasl.mechanism", "PLAIN"), ("sasl.username", "a"), ("sasl.password", "b")]);
    assert_eq!(client.unwrap().http_authorization().unwrap().expose(), "Basic YTpi");
}

#[test]
fn cve_2017_12610_nobody_acts_as_another_user() {
    assert!(first_step(Mechanism::Plain, "bob\0bob\0hunter2").is_ok());
    assert!(first_step(Mechanism::ScramSha256, "n,a=user,n=user,r=x").is_ok());
    let others =
        [(Mechanism::Plain, "root\0bob\0hunter2"), (Mechanism::ScramSha256, "n,a=root,n=user,r=x")];
    for (mechanism, token) in others {
        let error = first_step(mechanism, token).unwrap_err();
        assert!(error.for_client.contains("authorization id"), "{error:?}");
    }
}

#[test]
fn malformed_messages_are_refused() {
    for token in ["", "bob\0hunter2", "\0bob\0hunter2\0", "\0\0x", "\0empty\0"] {
        assert!(first_step(Mechanism::Plain, token).is_err(), "{token:?}");
    }
    let long = format!("n,,n=user,r={}", "x".repeat(8192));
    let headers = ["", "y,,n=user,r=x", "p=tls-unique,,n=user,r=x", "n,,m=x,n=user,r=x"];
    let fields = ["n,,n=,r=x", "n,,n=a=b,r=x", "n,,n=user,r=", "n,,n=user,r=x,1=2", &long];
    for token in headers.into_iter().chain(fields) {
        assert!(first_step(Mechanism::ScramSha256, token).is_err(), "{token:?}");
    }
    let error = first_step(Mechanism::Plain, &format!("\0\n{}\0x", "e".repeat(9999))).unwrap_err();
    assert!(!error.for_log.contains('\n') && error.for_log.len() < 400, "{error}");
}

const CLIENT_NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";

fn rfc_client() -> (scram::client::Client, Vec<u8>) {
    let (password, nonce) = ("pencil".into(), CLIENT_NONCE.to_owned());
    scram::client::Client::new(ScramMechanism::Sha256, "user", password, false, nonce)
}

fn rfc_server(nonce: &str) -> (Challenged, String) {
    let first = rfc_client().1;
    let (exchange, challenge) =
        Challenged::new(ScramMechanism::Sha256, &first, &Stored, nonce, 0).unwrap();
    (exchange, String::from_utf8(challenge).unwrap())
}

#[test]
fn scram_has_the_messages_of_rfc_7677() {
    let ((mut client, first), (server, challenge)) = (rfc_client(), rfc_server(SERVER_NONCE));
    let nonce = format!("r={CLIENT_NONCE}{SERVER_NONCE}");
    assert_eq!(first, b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
    assert_eq!(challenge, format!("{nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"));
    let Ok(ClientStep::Send(last)) = client.step(challenge.as_bytes()) else { panic!() };
    let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    assert_eq!(last, format!("c=biws,{nonce},p={proof}").as_bytes());
    let Ok(ServerStep::Done { token, .. }) = server.finish(&last, &Stored, None, 0) else {
        panic!()
    };
    assert_eq!(token, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    assert!(matches!(client.step(&token), Ok(ClientStep::Done)));
    // The same messages on another connection.
    assert!(rfc_server("fresh").0.finish(&last, &Stored, None, 0).is_err());
}

/// Every user has this password, with another salt than in `Stored`, or is deleted.
struct Replaced(Option<&'static str>);

impl Credentials for Replaced {
    fn scram(&self, _: &str, mechanism: ScramMechanism) -> Option<ScramCredential> {
        Some(ScramCredential::from_password(mechanism, self.0?, b"another salt", 4096))
    }

    fn token(&self, _: &str) -> Option<TokenOwner> {
        None
    }
}

#[test]
fn a_login_survives_the_replacement_of_its_credential_but_not_for_long() {
    // The credentials at the challenge and at the proof, the time between, and the error.
    let rows: [(&dyn Credentials, &dyn Credentials, _, _); 8] = [
        (&Stored, &Replaced(Some("pencil")), 1, None),
        (&Stored, &Replaced(Some("pen")), 30_000, None),
        (&Stored, &Replaced(Some("pen")), 30_001, Some("changed during the login")),
        (&Stored, &Replaced(Some("pen")), -30_001, Some("changed during the login")),
        (&Stored, &Stored, 30_001, None),
        (&Stored, &Replaced(None), 1, Some("no credential")),
        (&Replaced(None), &Stored, 1, Some("changed during the login")),
        (&Replaced(Some("pen")), &Stored, 1, Some("wrong password")),
    ];
    for (row, (before, after, ms, expected)) in rows.into_iter().enumerate() {
        let mut server = password_server().begin(Mechanism::ScramSha256).unwrap();
        let (mut client, first) = rfc_client();
        let Ok(ServerStep::Challenge(salt)) = server.step(&first, before, NOW_MS) else { panic!() };
        let Ok(ClientStep::Send(last)) = client.step(&salt) else { panic!() };
        match (server.step(&last, after, NOW_MS + ms), expected) {
            (Ok(ServerStep::Done { token, .. }), None) => {
                assert!(matches!(client.step(&token), Ok(ClientStep::Done)), "row {row}");
            }
            (Err(error), Some(cause)) => assert!(format!("{error:?}").contains(cause), "{error:?}"),
            (result, _) => panic!("row {row}: {:?}", result.err()),
        }
    }
}

#[test]
fn cve_2024_56128_the_final_message_has_this_exchanges_nonce() {
    let (server, challenge) = rfc_server("S");
    let hmac = |key: &[u8], text: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
    };
    let stored = Stored.scram("user", ScramMechanism::Sha256).unwrap();
    let salted = scram::salted_password(ScramMechanism::Sha256, "pencil", &stored.salt, 4096);
    let cases = [
        ("c=biws,r=@S", true),
        ("c=biws,r=@@S", true), // librdkafka before 2.6.1
        ("c=biws,r=@@@S", false),
        ("c=biws,r=x@S", false),
        ("c=biws,r=@Sx", false),
        ("c=biws,r=@", false),
        ("c=eSws,r=@S", false),
    ];
    for (last, is_accepted) in cases {
        // Each has a right proof.
        let last = last.replace('@', CLIENT_NONCE);
        let transcript = format!("n=user,r={CLIENT_NONCE},{challenge},{last}");
        let parts =
            hmac(&salted, "Client Key").into_iter().zip(hmac(&stored.stored_key, &transcript));
        let proof = STANDARD.encode(parts.map(|(a, b)| a ^ b).collect::<Vec<u8>>());
        let result = server.finish(format!("{last},p={proof}").as_bytes(), &Stored, None, 0);
        assert_eq!(result.is_ok(), is_accepted, "{last}: {result:?}");
    }
}

#[test]
fn an_unknown_user_gets_a_constant_salt_of_the_usual_form() {
    let salt = |user: &str| {
        let step = first_step(Mechanism::ScramSha512, &format!("n,,n={user},r=x"));
        let Ok(ServerStep::Challenge(challenge)) = step else { panic!("{step:?}") };
        let challenge = String::from_utf8(challenge).unwrap();
        let (_, salt) = challenge.strip_suffix(",i=4096").unwrap().split_once(",s=").unwrap();
        STANDARD.decode(salt).unwrap()
    };
    assert_eq!(salt("eve"), salt("eve"));
    assert_ne!(salt("eve"), salt("mallory"));
    assert_ne!(salt("eve"), salt("eve,r=x,tokenauth=true"));
    assert_eq!(salt("eve").len(), scram::random_salt().len());
}

#[test]
fn the_client_refuses_a_dishonest_server() {
    let challenges = [
        ("r=other,s=AAAA,i=4096", "nonce"),
        ("r=@,s=AAAA,i=4096", "nonce"),
        ("r=@S,s=AAAA,i=4095", "iterations"),
        ("r=@S,s=AAAA,i=2000000000", "iterations"),
        ("r=@S,i=4096", "malformed"),
    ];
    for (challenge, word) in challenges {
        let step = rfc_client().0.step(challenge.replace('@', CLIENT_NONCE).as_bytes());
        assert!(step.unwrap_err().contains(word), "{challenge}");
    }
    for last in ["", "v=", "v=AAAA", "e=other-error"] {
        let mut client = rfc_client().0;
        client.step(rfc_server("S").1.as_bytes()).unwrap();
        assert!(client.step(last.as_bytes()).is_err(), "{last}");
    }
}

#[test]
fn a_live_delegation_token_logs_in_as_its_owner() {
    // RFC 4231, test case 2
    let hmac = token_hmac("Jefe", "what do ya want for nothing?");
    assert_eq!((hmac.len(), &hmac[..4]), (64, &[0x16, 0x4b, 0x7a, 0x7b][..]));
    let try_token = |server: &Arc<SaslServer>, id: &str, key: &str, option: &str| {
        let password = STANDARD.encode(token_hmac(key, id));
        let module =
            format!("{SCRAM_MODULE} required username={id} password='{password}' {option};");
        let client = client(&[("sasl.mechanism", "SCRAM-SHA-256"), ("sasl.jaas.config", &module)]);
        login(server, &client.unwrap())
    };
    let (with_key, option) = (password_server(), "tokenauth=true");
    let (owner, expiry_ms) = try_token(&with_key, "live", "master", option).unwrap();
    assert_eq!((owner.name(), owner.is_token_authenticated), ("alice", true));
    assert_eq!(expiry_ms, Some(NOW_MS + 1));
    let without_key = server(&[("sasl.enabled.mechanisms", "SCRAM-SHA-256")]).unwrap();
    let refused = [
        (&with_key, "old", "master", option, "expired"),
        (&with_key, "gone", "master", option, "unknown"),
        (&with_key, "live", "guess", option, "wrong password"),
        (&with_key, "live", "master", "", "no credential"),
        (&without_key, "live", "", option, "secret.key is not set"),
    ];
    for (server, id, key, option, cause) in refused {
        let error = try_token(server, id, key, option).unwrap_err();
        assert!(error.for_log.contains(cause) && !error.for_client.contains(cause), "{error:?}");
    }
}

#[test]
fn the_listeners_section_of_a_jaas_file_comes_before_the_common_one() {
    let directory = Directory::new();
    let section = |name: &str, user: &str| {
        let options = format!("username={user} password=p user_{user}=\"${{/}}p\"");
        format!("{name} {{ {SCRAM_MODULE} required; {PLAIN_MODULE} required {options}; }};\n")
    };
    let sections = [("outer.KafkaServer", "a"), ("KafkaServer", "b"), ("KafkaClient", "c")];
    let text = sections.map(|(name, user)| section(name, user)).concat();
    let path = directory.write("jaas", text + "Client { zk.DigestLoginModule required; };");
    let setting = format!("{PLAIN_MODULE} required username=d password=p user_d=\"/p\";");
    let cases = [("OUTER", "", "a"), ("INNER", "", "b"), ("", "", "c"), ("OUTER", &*setting, "d")];
    for (listener, setting, user) in cases {
        let settings = [
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism", "PLAIN"),
            ("java.security.auth.login.config", &path),
            ("plain.sasl.jaas.config", setting),
        ];
        let endpoint = endpoint(listener, &settings);
        let server = SaslServer::new(&endpoint).unwrap();
        let is_known = |user: &&str| server.check_password(user, "/p", &Stored).is_ok();
        assert_eq!(Vec::from_iter(["a", "b", "c", "d"].into_iter().filter(is_known)), [user]);
        let step = Arc::new(SaslClient::new(&endpoint).unwrap()).begin("host").step(None);
        let Ok(ClientStep::Send(token)) = step else { panic!("{step:?}") };
        assert_eq!(token, format!("\0{user}\0p").as_bytes());
    }
}

#[test]
fn plain_without_its_own_module_starts_and_refuses_everybody() {
    let directory = Directory::new();
    let options = "username=bob password=p user_bob=p";
    let path =
        directory.write("jaas", format!("KafkaServer {{ {SCRAM_MODULE} required {options}; }};"));
    let mechanisms = ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256");
    let server = server(&[mechanisms, ("java.security.auth.login.config", &path)]).unwrap();
    for (mechanism, user, password, is_right) in
        [("PLAIN", "bob", "p", false), ("SCRAM-SHA-256", "user", "pencil", true)]
    {
        let settings =
            [("sasl.mechanism", mechanism), ("sasl.username", user), ("sasl.password", password)];
        assert_eq!(login(&server, &client(&settings).unwrap()).is_ok(), is_right, "{mechanism}");
    }
}

#[test]
fn settings_that_cannot_be_honoured_stop_the_start() {
    let directory = Directory::new();
    let utf16 = directory.write("utf16", b"\xff\xfeK\0");
    let property = format!("KafkaServer {{ {PLAIN_MODULE} required p=\"${{hunter2}}\"; }};");
    let property = directory.write("property", property);
    let (jaas, file) = ("plain.sasl.jaas.config", "java.security.auth.login.config");
    let cases = [
        ("sasl.enabled.mechanisms", "", "empty"),
        ("sasl.enabled.mechanisms", "DIGEST-MD5", "not supported"),
        // CVE-2023-25194, CVE-2025-27818, CVE-2025-27819
        (jaas, "com.sun.security.auth.module.JndiLoginModule required p=hunter2;", "cannot run"),
        (jaas, "com.sun.security.auth.module.LdapLoginModule required p=hunter2;", "cannot run"),
        (jaas, "m required p=\"hunter2;", "closing quote"),
        (jaas, "", "no login module"),
        ("sasl.server.callback.handler.class", "com.acme.Ldap", "cannot run"),
        ("sasl.login.class", "org.apache.kafka.common.security.Mine", "cannot run"),
        (file, &directory.path("missing"), "No such file"),
        (file, &utf16, "not UTF-8"),
        (file, &property, "unknown Java property"),
    ];
    for (name, value, fault) in cases {
        let error = server(&[("sasl.enabled.mechanisms", "PLAIN"), (name, value)]).unwrap_err();
        assert!(error.setting == name && error.fault.contains(fault), "{error}");
        assert!(!error.to_string().contains("hunter2"), "{error}");
    }
    assert!(server(&[]).unwrap_err().remedy.contains("whose default is GSSAPI"));
    assert!(client(&[]).unwrap_err().fault.contains("the default mechanism"));
    assert!(client(&[("sasl.mechanism", "PLAIN")]).unwrap_err().fault.contains("a password"));
}
