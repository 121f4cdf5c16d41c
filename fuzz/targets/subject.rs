//! A client's certificate: its subject as text, and the principal that the mapping rules give it.

#![no_main]

use std::sync::LazyLock;

use corelog_security::tls::TlsServer;
use corelog_security::tls::authority::Authority;
use corelog_security::tls::rustls::pki_types::CertificateDer;

static SERVER: LazyLock<TlsServer> = LazyLock::new(|| {
    let authority = Authority::new("fuzz");
    let issued = authority.issue("broker", &["localhost"]);
    let trusted = authority.certificate();
    let properties = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.key", issued.key.expose()),
        ("ssl.keystore.certificate.chain", &*issued.certificate),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", &*trusted),
        ("ssl.client.auth", "required"),
        ("ssl.principal.mapping.rules", "RULE:^CN=([^,]*)$/$1/L,RULE:^.*OU=(.*?),.*$/$1/U,DEFAULT"),
    ];
    TlsServer::new(&properties.into_iter().collect()).expect("the settings are valid")
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(principal) = SERVER.principal(Some(&[CertificateDer::from(input)])) {
        assert_eq!(principal.kind(), "User");
    }
});
