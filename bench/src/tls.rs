//! The certificate of a scenario with TLS, and the settings with which both sides use it.

use std::fs;
use std::path::Path;

use corelog_security::tls::authority::Authority;

use crate::failure::Failure;
use crate::held::Temporary;

/// A new CA and a certificate for loopback, in a directory that is removed with this value.
pub(crate) struct Keys(Temporary);

impl Keys {
    /// Writes them beside a broker's data directory.
    ///
    /// # Errors
    /// They cannot be written.
    pub(crate) fn new(data_dir: &Path) -> Result<Keys, Failure> {
        let keys = Keys(Temporary::new(data_dir.with_extension("tls")));
        let authority = Authority::new("corelog-bench");
        let keystore = authority.issue("broker", &["127.0.0.1", "localhost"]).keystore();
        fs::create_dir_all(keys.0.path())
            .and_then(|()| fs::write(keys.file("ca.pem"), authority.certificate()))
            .and_then(|()| fs::write(keys.file("broker.pem"), keystore))
            .map_err(|source| Failure::File { path: keys.0.path().to_owned(), source })?;
        Ok(keys)
    }

    /// Turns a rival's one listener, whose name is `PLAINTEXT`, into a listener with TLS.
    pub(crate) fn broker_settings(&self) -> Vec<String> {
        vec![
            "listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT".to_owned(),
            "inter.broker.listener.name=PLAINTEXT".to_owned(),
            "ssl.keystore.type=PEM".to_owned(),
            format!("ssl.keystore.location={}", self.file("broker.pem")),
            "ssl.truststore.type=PEM".to_owned(),
            format!("ssl.truststore.location={}", self.file("ca.pem")),
        ]
    }

    pub(crate) fn client_flags(&self) -> [String; 2] {
        ["--tls-ca".to_owned(), self.file("ca.pem")]
    }

    fn file(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }
}
