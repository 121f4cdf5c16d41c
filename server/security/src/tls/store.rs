//! Reads keys and certificates from PEM, PKCS12 and JKS. The content decides the format.

use openssl::pkey::{PKey, Private};
use zeroize::Zeroizing;

use super::certificate::Certificate;
use super::der::{Element, INTEGER, SEQUENCE, encode};
use super::jks::{self, Jks};
use super::pem;
use super::pkcs12::{self, Entry, Fault};
use super::source::{DEFAULT_TRUST, Source};
use crate::properties::{Properties, SettingError};

const KEY_PASSWORD: &str = "ssl.key.password";
const CONVERT: &str = "convert it to PKCS12 with `keytool -importkeystore`, or to PEM";

/// The use of a store. A truststore's keys are not decrypted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Keystore,
    Truststore,
}

/// The entries of a store.
#[derive(Default)]
pub(super) struct Store {
    pub(super) keys: Vec<PKey<Private>>,
    /// All certificates, in the store's order.
    pub(super) certificates: Vec<Certificate>,
    /// Those that Java trusts: the entries for trust, and the certificate of each key.
    pub(super) trusted: Vec<Certificate>,
}

pub(super) fn check_type(setting: &str, properties: &Properties) -> Result<(), SettingError> {
    let is_known =
        |kind: &str| ["JKS", "PKCS12", "PEM"].iter().any(|known| known.eq_ignore_ascii_case(kind));
    match properties.text(setting).filter(|kind| !is_known(kind)) {
        Some(other) => {
            Err(SettingError::new(setting, format!("{other:?} is not supported"), CONVERT))
        }
        None => Ok(()),
    }
}

impl Store {
    pub(super) fn read(source: &Source, role: Role, p: &Properties) -> Result<Store, SettingError> {
        let (kind, password) = match role {
            Role::Keystore => ("ssl.keystore.type", "ssl.keystore.password"),
            Role::Truststore if source.setting == DEFAULT_TRUST => {
                ("ssl.default.truststore.type", "ssl.default.truststore.password")
            }
            Role::Truststore => ("ssl.truststore.type", "ssl.truststore.password"),
        };
        check_type(kind, p)?;
        let mut reader = Reader { source, role, properties: p, password, store: Store::default() };
        let bytes = &source.bytes[..];
        match bytes {
            [] => Err(source.error("is empty", "copy the store again")),
            _ if bytes.starts_with(&jks::MAGIC) => reader.jks(),
            [0xce, 0xce, 0xce, 0xce, ..] => Err(source.error("is a JCEKS store", CONVERT)),
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
                Err(source.error("is UTF-16 text", "save it as UTF-8"))
            }
            _ if Certificate::parse(bytes).is_some() => reader.add(bytes, true),
            [SEQUENCE, 0x80..=0x84, ..] => reader.pkcs12(),
            _ if bytes.windows(pem::BEGIN.len()).any(|w| w == pem::BEGIN.as_bytes()) => {
                reader.pem()
            }
            _ => Err(source.error("is neither PEM, PKCS12 nor JKS", "use one of these formats")),
        }?;
        Ok(reader.store)
    }
}

struct Reader<'a> {
    source: &'a Source,
    role: Role,
    properties: &'a Properties,
    /// The setting with the store's password.
    password: &'static str,
    store: Store,
}

impl<'a> Reader<'a> {
    fn wrong_password(&self, setting: &str) -> SettingError {
        match self.properties.text(setting) {
            Some(_) => self.source.error(
                "does not open with the password, or is damaged",
                format!("correct {setting}"),
            ),
            None => self.source.error("needs a password", format!("set {setting}")),
        }
    }

    /// The key's password is the store's, unless it has its own.
    fn key_password(&self) -> (&'static str, &'a str) {
        let is_set = |name: &&str| self.properties.text(name).is_some();
        let name = [KEY_PASSWORD, self.password].into_iter().find(is_set).unwrap_or(KEY_PASSWORD);
        (name, self.properties.get(name).unwrap_or_default())
    }

    fn add(&mut self, der: &[u8], is_trusted: bool) -> Result<(), SettingError> {
        let certificate = Certificate::parse(der).ok_or_else(|| {
            let number = self.store.certificates.len() + 1;
            let fault = format!("has a damaged certificate (number {number})");
            self.source.error(fault, "export the certificate again")
        })?;
        self.store.trusted.extend(is_trusted.then(|| certificate.clone()));
        self.store.certificates.push(certificate);
        Ok(())
    }

    fn add_key(&mut self, der: &[u8]) -> Result<(), SettingError> {
        let key = match Element::parse(der).and_then(Element::fields).as_deref() {
            // OpenSSL 3.0 refuses the second version of PKCS#8, which appends the public key.
            Some([_, algorithm, key, ..]) if algorithm.tag == SEQUENCE => {
                let first = encode(SEQUENCE, &[&[INTEGER, 1, 0], algorithm.whole, key.whole]);
                PKey::private_key_from_pkcs8(&Zeroizing::new(first))
            }
            _ => PKey::private_key_from_der(der),
        };
        let fault = "has a key that is damaged or of an unknown type";
        self.store.keys.push(key.map_err(|_| self.source.error(fault, "export the key again"))?);
        Ok(())
    }

    fn add_encrypted_key(&mut self, der: &[u8]) -> Result<(), SettingError> {
        let (setting, password) = self.key_password();
        let key = pkcs12::decrypt_key(der, password).map_err(|fault| self.error(fault, setting))?;
        self.add_key(&key)
    }

    fn error(&self, fault: Fault, password: &str) -> SettingError {
        match fault {
            Fault::Password => self.wrong_password(password),
            Fault::Damaged => self.source.error(
                "cannot be read as PKCS12 or PKCS#8",
                "copy it again, or write it again with `openssl pkcs12 -export`",
            ),
            Fault::Encryption => self.source.error(
                "has an unsupported encryption, or over 8 million iterations",
                "encrypt it with AES, or for RC2 and DES install OpenSSL's legacy provider",
            ),
        }
    }

    fn pem(&mut self) -> Result<(), SettingError> {
        for pem::Block { label, der } in pem::blocks(self.source)? {
            match label.as_str() {
                "CERTIFICATE" | "X509 CERTIFICATE" => self.add(&der, true)?,
                _ if self.role == Role::Truststore => {}
                "PRIVATE KEY" | "RSA PRIVATE KEY" | "EC PRIVATE KEY" => self.add_key(&der)?,
                "ENCRYPTED PRIVATE KEY" => self.add_encrypted_key(&der)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn pkcs12(&mut self) -> Result<(), SettingError> {
        let password = self.properties.get(self.password).unwrap_or_default();
        let entries = pkcs12::entries(&self.source.bytes, password);
        let entries = entries.map_err(|fault| self.error(fault, self.password))?;
        // OpenSSL before 3.2 cannot mark a certificate as trusted.
        let is_unmarked =
            entries.iter().all(|one| matches!(one, Entry::Certificate { is_trusted: false, .. }));
        entries.into_iter().try_for_each(|entry| match entry {
            Entry::Certificate { der, is_trusted, has_key } => {
                self.add(&der, is_unmarked || is_trusted || has_key)
            }
            _ if self.role == Role::Truststore => Ok(()),
            Entry::Key(der) => self.add_key(&der),
            Entry::EncryptedKey(der) => match pkcs12::decrypt_key(&der, password) {
                Ok(key) => self.add_key(&key),
                Err(_) => self.add_encrypted_key(&der),
            },
        })
    }

    fn jks(&mut self) -> Result<(), SettingError> {
        let (source, is_keystore) = (self.source, self.role == Role::Keystore);
        let damaged = || source.error("is a JKS store that is cut off or damaged", "copy it again");
        let store = Jks::parse(&source.bytes).ok_or_else(damaged)?;
        // As in Java, a truststore's digest is checked only if there is a password.
        if self.properties.text(self.password).map_or(is_keystore, |own| !store.has_password(own)) {
            return Err(self.wrong_password(self.password));
        }
        store.certificates.iter().try_for_each(|(der, is_first)| self.add(der, *is_first))?;
        if !is_keystore || store.keys.is_empty() {
            return Ok(());
        }
        let (setting, password) = self.key_password();
        for key in store.keys.iter().filter_map(|key| jks::decrypt_key(key, password)) {
            self.add_key(&key)?;
        }
        if self.store.keys.is_empty() {
            let fault = format!("has a key that {setting} does not open");
            return Err(source.error(fault, format!("set {KEY_PASSWORD} to its password")));
        }
        Ok(())
    }
}
