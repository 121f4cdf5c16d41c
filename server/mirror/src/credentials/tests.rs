//! Files as people save them, and stored text that names a node's own files.

use std::fs;

use corelog_security::sasl::ClientStep;
use serde_json::json;

use super::*;

const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/tests/stores");
const SASL: &str = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const KERBEROS: &str = "com.sun.security.auth.module.Krb5LoginModule";

/// `OTHER` in the settings names a file, which is gone when this function returns.
fn inlined(settings: &str, other: &[u8]) -> Result<Secret, String> {
    let path = |file: &File| format!("/proc/self/fd/{}", file.as_raw_fd());
    let other = in_memory(other).unwrap();
    let file = in_memory(settings.replace("OTHER", &path(&other)).as_bytes()).unwrap();
    inline(Path::new(&path(&file)), "a:1,b:2")
}

#[test]
fn a_password_survives_each_way_to_write_it() {
    let jaas = format!(r#"KafkaClient {{ {PLAIN} username=u password='p"\\ ä'; }};"#);
    let module = format!("{PLAIN} \\\n  username=\"u\" password='p\"\\\\\\\\ \\u00e4';");
    for login in [
        format!("{JAAS} = {module}  "),
        format!("plain.{JAAS}: {module}"),
        "sasl.username=u\nsasl.password=p\"\\\\ ä".to_owned(),
        "java.security.auth.login.config=OTHER".to_owned(),
    ] {
        let text = format!("# saved\nacks=all\nssl.ca.location=/unused\n{SASL}PLAIN\n{login}\n");
        for text in
            [format!("\u{feff}{text}"), text.replace('\n', "\r\n"), text.replace('\n', "\r")]
        {
            let security = load(&inlined(&text, jaas.as_bytes()).unwrap(), "a:1").unwrap();
            let step = security.sasl.unwrap().begin("a").step(None).unwrap();
            assert!(
                matches!(step, ClientStep::Send(it) if it == "\0u\0p\"\\ ä".as_bytes()),
                "{text}"
            );
        }
    }
}

#[test]
fn stores_are_inlined_byte_for_byte() {
    for (store, file, more) in [
        ("keystore", "keytool.p12", ""),
        ("keystore", "keytool.jks", "ssl.key.password=key-secret"),
        ("truststore", "trust.jks", ""),
        ("truststore", "trust.p12", ""),
    ] {
        let (name, content) =
            (format!("ssl.{store}.location"), fs::read(format!("{STORES}/{file}")).unwrap());
        let text =
            format!("security.protocol=SSL\n{name}=OTHER\nssl.{store}.password=store-secret");
        let security =
            load(&inlined(&format!("{text}\n{more}"), &content).unwrap(), "a:1").unwrap();
        assert!(*security.tls.unwrap().stores().files[&name] == content, "{file}");
    }
}

#[test]
fn settings_that_a_node_cannot_honour_are_refused() {
    let login = "sasl.username=u\nsasl.password=hunter2";
    let handler = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler";
    for (text, words) in [
        (format!("{SASL}AWS_MSK_IAM"), "MSK's IAM"),
        (format!("{SASL}OAUTHBEARER\nsasl.login.callback.handler.class={handler}"), "MSK's IAM"),
        (login.to_owned(), "without security.protocol"),
        (format!("{SASL}PLAIN\nsasl.username=u"), "needs sasl.password"),
        (format!("{SASL}PLAIN\n{login}${{env:X}}\nconfig.providers=env"), "config provider"),
        (format!("{SASL}PLAIN\n{JAAS}={PLAIN} password=\"hunter2;"), "closing quote"),
        (format!("{SASL}OAUTHBEARER\n{TOKEN_URL}=file:OTHER/none"), "cannot be read"),
        (format!("{SASL}OAUTHBEARER\n{TOKEN_URL}=file:OTHER"), "8 MiB"),
    ] {
        let error = inlined(&text, &vec![b'a'; 9 << 20]).unwrap_err();
        assert!(error.contains(words) && !error.contains("hunter2"), "{text}: {error}");
    }
}

#[test]
fn credentials_serve_only_their_addresses() {
    let stored = inlined("", b"").unwrap();
    for (bootstrap, works) in
        [("b:2, a:1", true), ("b:2", true), ("a:2", false), ("a:1,c:3", false)]
    {
        assert_eq!(load(&stored, bootstrap).is_ok(), works, "{bootstrap}");
    }
    for text in ["hunter2", &stored.expose()[..stored.expose().len() - 8]] {
        assert_eq!(load(&text.into(), "a:1").unwrap_err(), MALFORMED);
    }
}

#[test]
fn stored_text_reaches_no_file_and_no_ticket_of_the_node() {
    let (path, yes) = (json!({"text": format!("{STORES}/ca.pem")}), json!({"text": "true"}));
    let (url, none) = (json!({"text": format!(" file:{STORES}/ca.pem")}), json!({}));
    for (mechanism, settings, options, words) in [
        ("PLAIN", &json!({"ssl.ca.location": path}), &none, MALFORMED),
        ("PLAIN", &json!({"ssl.default.truststore.location": path}), &none, MALFORMED),
        ("PLAIN", &json!({"java.security.auth.login.config": path}), &none, MALFORMED),
        ("PLAIN", &json!({"plain.sasl.jaas.config": yes}), &none, MALFORMED),
        ("PLAIN", &json!({JAAS: yes}), &none, MALFORMED),
        ("OAUTHBEARER", &json!({TOKEN_URL: url}), &none, MALFORMED),
        ("OAUTHBEARER", &none, &json!({"ssl.keystore.location": path}), MALFORMED),
        ("GSSAPI", &none, &json!({"useKeyTab": yes, KEYTAB: path}), MALFORMED),
        ("GSSAPI", &none, &json!({"useKeyTab": yes, KEYTAB: {"text": ""}}), MALFORMED),
        ("GSSAPI", &none, &json!({"useKeyTab": yes}), "default keytab"),
        ("GSSAPI", &none, &json!({"useTicketCache": yes, KEYTAB: {"file": ""}}), "ticket cache"),
        ("gssapi", &none, &none, MALFORMED),
        ("", &none, &none, MALFORMED),
    ] {
        let stored = json!({
            "protocol": "SASL_SSL", "mechanism": mechanism,
            "settings": settings, "module": [KERBEROS, options],
        });
        let error = Stored::deserialize(&stored).unwrap().load().unwrap_err();
        assert!(error.contains(words), "{stored}: {error}");
    }
}
