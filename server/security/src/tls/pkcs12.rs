//! Lists the entries of a PKCS12 store (RFC 7292). OpenSSL checks and decrypts them, but its own
//! reader returns only the first key, and drops Java's mark of a trusted certificate.

use openssl::pkcs12::Pkcs12;
use zeroize::Zeroizing;

use super::der::{Element, INTEGER, SEQUENCE};

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const ENCRYPTED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
const TRUSTED_BY_JAVA: &str = "2.16.840.1.113894.746875.1.1";

pub(super) enum Fault {
    Damaged,
    Password,
    Encryption,
}

pub(super) enum Entry {
    Key(Zeroizing<Vec<u8>>),
    /// For [`decrypt_key`].
    EncryptedKey(Vec<u8>),
    Certificate {
        der: Vec<u8>,
        is_trusted: bool,
        has_key: bool,
    },
}

pub(super) fn entries(bytes: &[u8], password: &str) -> Result<Vec<Entry>, Fault> {
    let store = Pkcs12::from_der(bytes).map_err(|_| Fault::Damaged)?;
    let der = Zeroizing::new(store.to_der().map_err(|_| Fault::Damaged)?);
    let outer = Element::parse(&der).ok_or(Fault::Damaged)?;
    if let Some(mac) = outer.at(&[2]) {
        check_iterations(mac)?;
        if !forms(password).any(|password| corelog_pki::has_valid_mac(&store, password)) {
            return Err(Fault::Password);
        }
    }
    let mut entries = Vec::new();
    for safe in outer.at(&[1, 1, 0, 0]).and_then(Element::fields).ok_or(Fault::Damaged)? {
        let at = |path: &[usize]| safe.at(path).ok_or(Fault::Damaged);
        let bags = match at(&[0])?.oid().as_deref() {
            Some(DATA) => Zeroizing::new(at(&[1, 0])?.content.to_vec()),
            Some(ENCRYPTED_DATA) => decrypt(at(&[1, 0, 1, 1])?, at(&[1, 0, 1, 2])?, password)?,
            _ => return Err(Fault::Encryption),
        };
        add_bags(&bags, &mut entries).ok_or(Fault::Damaged)?;
    }
    Ok(entries)
}

fn add_bags(bags: &[u8], entries: &mut Vec<Entry>) -> Option<()> {
    for bag in Element::parse(bags)?.fields()? {
        let (value, attributes) = (bag.at(&[1, 0])?, bag.at(&[2]).and_then(Element::fields));
        let has = |oid| attributes.iter().flatten().any(|attribute| attribute.has_type(oid));
        entries.push(match &*bag.at(&[0])?.oid()? {
            KEY_BAG => Entry::Key(value.whole.to_vec().into()),
            ENCRYPTED_KEY_BAG => Entry::EncryptedKey(value.whole.to_vec()),
            CERTIFICATE_BAG => Entry::Certificate {
                der: value.at(&[1, 0])?.content.to_vec(),
                is_trusted: has(TRUSTED_BY_JAVA),
                has_key: has(LOCAL_KEY_ID),
            },
            _ => continue,
        });
    }
    Some(())
}

/// Decrypts a PKCS#8 key, from a store or from PEM.
pub(super) fn decrypt_key(der: &[u8], password: &str) -> Result<Zeroizing<Vec<u8>>, Fault> {
    match Element::parse(der).and_then(Element::fields).as_deref() {
        Some(&[algorithm, data]) => decrypt(algorithm, data, password),
        _ => Err(Fault::Damaged),
    }
}

fn decrypt(algorithm: Element, data: Element, password: &str) -> Result<Zeroizing<Vec<u8>>, Fault> {
    check_iterations(algorithm)?;
    let is_about_algorithm = |why: &str| why.starts_with("unsupported") || why.contains("unknown");
    for password in forms(password) {
        match corelog_pki::decrypt(algorithm.whole, data.content, password).map(Zeroizing::new) {
            // One wrong password in 256 gives a valid padding.
            Ok(plain) if Element::parse(&plain).is_some() => return Ok(plain),
            Err(all) if all.errors().iter().any(|e| e.reason().is_some_and(is_about_algorithm)) => {
                return Err(Fault::Encryption);
            }
            _ => {}
        }
    }
    Err(Fault::Password)
}

/// Writers differ in their encoding of the empty password.
fn forms(password: &str) -> impl Iterator<Item = Option<&str>> {
    [Some(password)].into_iter().chain(password.is_empty().then_some(None))
}

/// Refuses a count of 2²³ or more, which would hold up a start or a reload for up to an hour.
fn check_iterations(parameters: Element) -> Result<(), Fault> {
    let mut rest = vec![parameters];
    while let Some(element) = rest.pop() {
        match element.tag {
            INTEGER if element.content.len() > 3 => return Err(Fault::Encryption),
            SEQUENCE => rest.extend(element.fields().ok_or(Fault::Damaged)?),
            _ => {}
        }
    }
    Ok(())
}
