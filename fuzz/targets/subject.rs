//! A client's certificates, separated by `NEXT`: the subject as text, the principal that the
//! mapping rules give it, and their verification in a handshake.
//!
//! `certificates/make.sh` has made the seeds. The valid ones are for alice, the others for admin.

#![no_main]

use std::sync::{Arc, LazyLock};

use corelog_security::properties::Properties;
use corelog_security::tls::authority::Authority;
use corelog_security::tls::rustls::crypto::ring::sign::any_supported_type;
use corelog_security::tls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use corelog_security::tls::rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use corelog_security::tls::rustls::{ClientConnection, Connection, ServerConnection};
use corelog_security::tls::{TlsClient, TlsServer, explain, server_name};

const VALID: [&[u8]; 5] = [
    include_bytes!("../seeds/subject/v1-indirect"),
    include_bytes!("../seeds/subject/v1"),
    include_bytes!("../seeds/subject/ca-leaf"),
    include_bytes!("../seeds/subject/pinned"),
    include_bytes!("../seeds/subject/chain"),
];

static AUTHORITY: LazyLock<Authority> = LazyLock::new(|| Authority::new("fuzz"));

static SERVER: LazyLock<TlsServer> = LazyLock::new(|| {
    let issued = AUTHORITY.issue("broker", &["localhost"]);
    let properties = [
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.key", issued.key.expose()),
        ("ssl.keystore.certificate.chain", &*issued.certificate),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", include_str!("../certificates/trust.pem")),
        ("ssl.client.auth", "required"),
        ("ssl.principal.mapping.rules", "RULE:^CN=([^,]*)$/$1/L,RULE:^.*OU=(.*?),.*$/$1/U,DEFAULT"),
    ];
    TlsServer::new(&properties.into_iter().collect()).expect("the settings are valid")
});

static CLIENTS: LazyLock<[TlsClient; 2]> = LazyLock::new(|| {
    let trusted = AUTHORITY.certificate();
    ["TLSv1.2", "TLSv1.3"].map(|version| {
        let properties = Properties::from_iter([
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.certificates", &*trusted),
            ("ssl.enabled.protocols", version),
        ]);
        TlsClient::new(&properties).expect("the settings are valid")
    })
});

/// The key of all seeds' leaves, so only the verification of the chain can refuse them.
static KEY: LazyLock<Arc<dyn SigningKey>> = LazyLock::new(|| {
    let bytes: &[u8] = include_bytes!("../certificates/client.key");
    any_supported_type(&PrivateKeyDer::Pkcs8(bytes.into())).expect("a key")
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let chain = split(input);
    let principal = SERVER.principal(Some(&chain[..]));
    // A handshake takes a millisecond, and refuses a damaged leaf with the same parser.
    let outcome = match &principal {
        Ok(principal) => {
            assert_eq!(principal.kind(), "User");
            shake(&CLIENTS[input.len() % 2], chain)
        }
        Err(error) => Err(error.clone()),
    };
    match outcome {
        Ok(()) => assert_eq!(principal.expect("it has one").as_str(), "User:alice"),
        Err(error) => assert!(!VALID.contains(&input), "a valid chain is refused: {error}"),
    }
});

/// Never empty.
fn split(mut input: &[u8]) -> Vec<CertificateDer<'static>> {
    let mut chain = Vec::new();
    while let Some(end) = input.windows(4).position(|window| window == b"NEXT") {
        chain.push(CertificateDer::from(input[..end].to_vec()));
        input = &input[end + 4..];
    }
    chain.push(CertificateDer::from(input.to_vec()));
    chain
}

fn shake(client: &TlsClient, chain: Vec<CertificateDer<'static>>) -> Result<(), String> {
    let mut config = client.config();
    let resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, Arc::clone(&KEY))));
    Arc::make_mut(&mut config).client_auth_cert_resolver = resolver;
    let client = ClientConnection::new(config, server_name("localhost")?).expect("a client");
    let server = ServerConnection::new(SERVER.config()).expect("a server");
    let mut ends = [Connection::from(client), Connection::from(server)];
    for turn in 0..8 {
        let mut bytes = Vec::new();
        while ends[turn % 2].wants_write() {
            ends[turn % 2].write_tls(&mut bytes).expect("memory");
        }
        let (receiver, mut rest) = (&mut ends[1 - turn % 2], &bytes[..]);
        while !rest.is_empty() {
            receiver.read_tls(&mut rest).map_err(|error| error.to_string())?;
            receiver.process_new_packets().map_err(|error| explain(&error))?;
        }
    }
    assert!(ends.iter().all(|end| !end.is_handshaking()));
    Ok(())
}
