//! Finds the entries of a PKCS12 store (RFC 7292), and has OpenSSL decrypt them. OpenSSL's own
//! reader returns only the first key, and not which certificates Java trusts.

use corelog_pki::{has_valid_mac, password_cipher};
use openssl::pkcs12::Pkcs12;
use zeroize::Zeroizing;

use super::der::{Element, INTEGER};

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY: &str = "1.2.840.113549.1.12.10.1.1";
const ENCRYPTED_KEY: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE: &str = "1.2.840.113549.1.12.10.1.3";
/// The attribute that links a certificate to its key.
const KEY_ID: &str = "1.2.840.113549.1.9.21";
/// The attribute with which Java marks a certificate as trusted, and its value for any usage.
const TRUSTED_USAGE: &str = "2.16.840.1.113894.746875.1.1";
const ANY_USAGE: &str = "2.5.29.37.0";

/// Of a password's digest. Without a limit, a damaged count could block a start for an hour.
const MAX_ITERATIONS: u32 = 1_000_000;

type Decrypted = Zeroizing<Vec<u8>>;

/// Why a store or a key cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Malformed,
    /// The password is wrong, or the store is damaged.
    Mac,
    /// An entry has another password.
    Password,
    /// The algorithm is not supported, or has too many iterations.
    Encryption,
}

#[derive(Default)]
pub(super) struct Entries {
    /// In PKCS#8, with whether each is encrypted.
    pub(super) keys: Vec<(Decrypted, bool)>,
    /// With whether each is marked as trusted or belongs to a key.
    pub(super) certificates: Vec<(Vec<u8>, bool)>,
    /// Whether any certificate is marked as trusted.
    pub(super) has_marks: bool,
}

impl Entries {
    pub(super) fn read(bytes: &[u8], password: &str) -> Result<Entries, Fault> {
        let store = Element::parse(bytes).ok_or(Fault::Malformed)?;
        let parsed = Pkcs12::from_der(bytes).map_err(|_| Fault::Malformed)?;
        if let Some(mac) = store.at(&[2]) {
            check_iterations(mac.at(&[2]))?;
            if !forms(password).any(|form| has_valid_mac(&parsed, form)) {
                return Err(Fault::Mac);
            }
        }
        let mut entries = Entries::default();
        for part in list(field(store, &[1, 1, 0])?.content)? {
            let bags = match field(part, &[0])?.oid().as_deref() {
                Some(DATA) => Zeroizing::new(field(part, &[1, 0])?.content.to_vec()),
                Some(ENCRYPTED_DATA) => {
                    let encrypted = field(part, &[1, 0, 1])?;
                    decrypt(field(encrypted, &[1])?, field(encrypted, &[2])?.content, password)?
                }
                _ => return Err(Fault::Encryption),
            };
            list(&bags)?.into_iter().try_for_each(|bag| entries.add(bag))?;
        }
        Ok(entries)
    }

    /// Ignores secret keys and revocation lists.
    fn add(&mut self, bag: Element<'_>) -> Result<(), Fault> {
        let value = field(bag, &[1, 0])?;
        match field(bag, &[0])?.oid().as_deref() {
            Some(KEY) => self.keys.push((value.whole.to_vec().into(), false)),
            Some(ENCRYPTED_KEY) => self.keys.push((value.whole.to_vec().into(), true)),
            Some(CERTIFICATE) => {
                let attributes = bag.at(&[2]).and_then(Element::fields).unwrap_or_default();
                let attribute = |oid| attributes.iter().find(|one| one.has_type(oid))?.at(&[1, 0]);
                let usage = attribute(TRUSTED_USAGE).and_then(Element::oid);
                let is_marked = usage.as_deref() == Some(ANY_USAGE);
                self.has_marks |= is_marked;
                let der = field(value, &[1, 0])?.content.to_vec();
                self.certificates.push((der, is_marked || attribute(KEY_ID).is_some()));
            }
            _ => {}
        }
        Ok(())
    }
}

/// Decrypts a key in PKCS#8, from a store or from a PEM file.
pub(super) fn decrypt_key(key: &[u8], password: &str) -> Result<Decrypted, Fault> {
    let key = Element::parse(key).ok_or(Fault::Malformed)?;
    decrypt(field(key, &[0])?, field(key, &[1])?.content, password)
}

fn decrypt(algorithm: Element<'_>, bytes: &[u8], password: &str) -> Result<Decrypted, Fault> {
    let name = field(algorithm, &[0])?.oid().ok_or(Fault::Malformed)?;
    let parameters = field(algorithm, &[1])?;
    // The count's place in PKCS12's own schemes, and in PBES2.
    check_iterations(parameters.at(&[1]))?;
    check_iterations(parameters.at(&[0, 1, 1]))?;
    for form in forms(password) {
        let mut cipher =
            password_cipher(&name, parameters.whole, form).map_err(|_| Fault::Encryption)?;
        // A buffer that grows would leave a copy of the key behind.
        let mut plain = Zeroizing::new(Vec::with_capacity(bytes.len() + 2 * cipher.block_size()));
        // A wrong password gives a valid padding about once in 256 times.
        if cipher.cipher_update_vec(bytes, &mut plain).is_ok()
            && cipher.cipher_final_vec(&mut plain).is_ok()
            && Element::parse(&plain).is_some()
        {
            return Ok(plain);
        }
    }
    Err(Fault::Password)
}

/// Programs encode an empty password in two ways.
fn forms(password: &str) -> impl Iterator<Item = Option<&str>> {
    std::iter::once(Some(password)).chain(password.is_empty().then_some(None))
}

fn check_iterations(count: Option<Element<'_>>) -> Result<(), Fault> {
    let digits = count.filter(|it| it.tag == INTEGER).map(|it| it.content).unwrap_or_default();
    let add = |sum: u32, digit: &u8| sum.saturating_mul(256) | u32::from(*digit);
    if digits.iter().fold(0, add) > MAX_ITERATIONS { Err(Fault::Encryption) } else { Ok(()) }
}

fn field<'a>(outer: Element<'a>, path: &[usize]) -> Result<Element<'a>, Fault> {
    outer.at(path).ok_or(Fault::Malformed)
}

fn list(bytes: &[u8]) -> Result<Vec<Element<'_>>, Fault> {
    Element::parse(bytes).and_then(Element::fields).ok_or(Fault::Malformed)
}
