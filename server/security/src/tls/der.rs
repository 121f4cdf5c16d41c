//! Helpers for DER: the few structures that are converted before a library reads them.

use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::certificate::X509Certificate;

pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
/// The explicit tag `[0]`.
pub(super) const EXPLICIT: u8 = 0xa0;

/// An element whose content is these parts.
pub(super) fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let digits = length.to_be_bytes();
    let digits = &digits[length.leading_zeros() as usize / 8..];
    let mut element = match length {
        0..128 => vec![tag, length as u8],
        _ => [&[tag, 0x80 | digits.len() as u8][..], digits].concat(),
    };
    element.extend(parts.iter().copied().flatten());
    element
}

/// The content of the element at `index` in a sequence.
pub(super) fn field(sequence: &[u8], index: usize) -> Option<&[u8]> {
    let mut rest = Any::from_der(sequence).ok()?.1.data;
    for _ in 0..index {
        rest = Any::from_der(rest).ok()?.0;
    }
    Some(Any::from_der(rest).ok()?.1.data)
}

/// `None` unless the bytes are exactly one certificate.
pub(super) fn certificate(bytes: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, certificate) = X509Certificate::from_der(bytes).ok()?;
    rest.is_empty().then_some(certificate)
}
