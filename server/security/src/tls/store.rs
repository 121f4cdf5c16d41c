//! Reads keys and certificates from PEM, PKCS12 and JKS. The content decides the format.

use std::cell::Cell;
use std::io::{self, Read};

use jks::common::{MAGIC, PRIVATE_KEY_TAG, TRUSTED_CERT_TAG, VERSION_01, WHITENER_MESSAGE};
use jks::decoder::Decoder;
use jks::{KeyStoreError, keyprotector};
use openssl::pkey::{PKey, Private};
use zeroize::Zeroizing;

use super::certificate::Certificate;
use super::der::{Element, INTEGER, SEQUENCE, encode};
use super::pem;
use super::pkcs12::{self, Entries, Fault};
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
            _ if bytes.starts_with(&MAGIC.to_be_bytes()) => reader.jks(),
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

    fn add_encrypted_key(&mut self, key: &[u8]) -> Result<(), SettingError> {
        let (setting, password) = self.key_password();
        match pkcs12::decrypt_key(key, password) {
            Ok(key) => self.add_key(&key),
            Err(Fault::Encryption) => {
                let remedy = "convert it with `openssl pkcs8 -topk8 -v2 aes-256-cbc`";
                Err(self.source.error("has a key with an unsupported encryption", remedy))
            }
            Err(_) => Err(self.wrong_password(setting)),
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
        let entries = Entries::read(&self.source.bytes, password);
        let entries = entries.map_err(|fault| self.pkcs12_error(fault))?;
        // OpenSSL before 3.2 cannot mark a certificate as trusted.
        let is_unmarked = entries.keys.is_empty() && !entries.has_marks;
        for (der, is_trusted) in &entries.certificates {
            self.add(der, is_unmarked || *is_trusted)?;
        }
        if self.role == Role::Truststore {
            return Ok(());
        }
        for (key, is_encrypted) in entries.keys {
            let key = if is_encrypted { pkcs12::decrypt_key(&key, password) } else { Ok(key) };
            let key = key.map_err(|fault| self.pkcs12_error(fault))?;
            self.add_key(&key)?;
        }
        Ok(())
    }

    fn pkcs12_error(&self, fault: Fault) -> SettingError {
        match fault {
            Fault::Mac => self.wrong_password(self.password),
            Fault::Password => self.source.error(
                "has an entry that the store's password does not open",
                format!("correct {}, and give the key the same password", self.password),
            ),
            Fault::Encryption => self.source.error(
                "cannot be read as PKCS12: it has an unsupported encryption or too many iterations",
                "install OpenSSL's legacy provider, or write the store again with `openssl pkcs12 \
                 -export`",
            ),
            Fault::Malformed => self.source.error(
                "cannot be read as PKCS12",
                "copy it again, or write it again with `openssl pkcs12 -export`",
            ),
        }
    }

    fn jks(&mut self) -> Result<(), SettingError> {
        let password = self.properties.text(self.password);
        if password.is_none() && self.role == Role::Keystore {
            return Err(self.wrong_password(self.password));
        }
        let (certificates, keys) =
            decode_jks(&self.source.bytes, password).map_err(|e| match e {
                KeyStoreError::InvalidDigest => self.wrong_password(self.password),
                _ => {
                    self.source.error("is a JKS store that is cut off or damaged", "copy it again")
                }
            })?;
        certificates.iter().try_for_each(|(der, is_first)| self.add(der, *is_first))?;
        if self.role == Role::Truststore {
            return Ok(());
        }
        let (setting, password) = self.key_password();
        for key in &keys {
            // The library indexes the key without checks.
            let fields = Element::parse(key).and_then(Element::fields).unwrap_or_default();
            if matches!(fields[..], [algorithm, _] if algorithm.whole.len() >= 14)
                && let Ok(key) = keyprotector::decrypt(key, &utf16(password), <[u8]>::to_vec)
            {
                self.add_key(&Zeroizing::new(key))?;
            }
        }
        if self.store.keys.is_empty() && !keys.is_empty() {
            let fault = format!("has a key that {setting} does not open");
            return Err(self.source.error(fault, format!("set {KEY_PASSWORD} to its password")));
        }
        Ok(())
    }
}

/// The certificates, with whether each is the first of its entry, and the encrypted keys.
type JksEntries = (Vec<(Vec<u8>, bool)>, Vec<Vec<u8>>);

/// Without a password the digest is not checked, as in Java.
/// The library's own loop needs a password, and allocates by the counts in the file.
fn decode_jks(bytes: &[u8], password: Option<&str>) -> jks::Result<JksEntries> {
    let rest = Cell::new(bytes);
    let mut reader = Rest(&rest);
    let mut decoder = Decoder::new(&mut reader);
    // A length, then bytes: the first version's framing of a certificate.
    let read_bytes = |decoder: &mut Decoder<Rest>| match rest.get().split_first_chunk() {
        Some((length, after)) if u32::from_be_bytes(*length) as usize <= after.len() => {
            Ok(decoder.read_certificate(VERSION_01)?.content)
        }
        _ => Err(KeyStoreError::InvalidEntry),
    };
    decoder.update_digest(&utf16(password.unwrap_or_default()));
    decoder.update_digest(WHITENER_MESSAGE);
    let (_magic, version) = (decoder.read_u32()?, decoder.read_u32()?);
    let (mut store, mut keys) = (Vec::new(), Vec::new());
    for _ in 0..decoder.read_u32()? {
        let (tag, _alias, _date) =
            (decoder.read_u32()?, decoder.read_string()?, decoder.read_u64()?);
        let certificates = match tag {
            PRIVATE_KEY_TAG => {
                keys.push(read_bytes(&mut decoder)?);
                decoder.read_u32()?
            }
            TRUSTED_CERT_TAG => 1,
            other => return Err(KeyStoreError::UnknownEntryTag(other)),
        };
        for index in 0..certificates {
            if version != VERSION_01 {
                let _type = decoder.read_string()?;
            }
            store.push((read_bytes(&mut decoder)?, index == 0));
        }
    }
    match decoder.verify_digest() {
        Err(KeyStoreError::InvalidDigest) if password.is_none() => Ok((store, keys)),
        verified => verified.map(|()| (store, keys)),
    }
}

/// A reader whose unread bytes can be inspected.
struct Rest<'a>(&'a Cell<&'a [u8]>);

impl Read for Rest<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut rest = self.0.get();
        let count = rest.read(buffer)?;
        self.0.set(rest);
        Ok(count)
    }
}

fn utf16(password: &str) -> Zeroizing<Vec<u8>> {
    Zeroizing::new(password.encode_utf16().flat_map(u16::to_be_bytes).collect())
}
