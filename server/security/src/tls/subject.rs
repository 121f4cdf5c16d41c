//! The names in a certificate: its subject as Java's `X500Principal.getName` prints it (RFC 2253),
//! and its host names.

use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use super::der;

/// Other attributes are printed as `OID=#hex`.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The subject.
pub(super) fn of(certificate: &X509Certificate) -> String {
    print(certificate.subject())
}

/// Whether `child` names `parent` as its issuer, in any string encoding. No signature is checked.
pub(super) fn is_issuer(parent: &X509Certificate, child: &X509Certificate) -> bool {
    of(parent).eq_ignore_ascii_case(&print(child.issuer()))
}

/// The subject's alternative names.
pub(super) fn alternatives<'a>(certificate: &'a X509Certificate) -> &'a [GeneralName<'a>] {
    match certificate.subject_alternative_name() {
        Ok(Some(names)) => &names.value.general_names,
        _ => &[],
    }
}

/// The most specific common name.
pub(super) fn common_name(certificate: &X509Certificate) -> Option<String> {
    text(certificate.subject().iter_common_name().last()?.attr_value())
}

fn print(name: &X509Name) -> String {
    let parts = name.iter_rdn().map(|rdn| rdn.iter().map(attribute).collect::<Vec<_>>().join("+"));
    let mut parts: Vec<String> = parts.collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue) -> String {
    let (oid, value) = (attribute.attr_type().to_id_string(), attribute.attr_value());
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    if let Some((keyword, text)) = keyword.zip(text(value)) {
        return format!("{keyword}={}", escape(&text));
    }
    let header = &value.header;
    let tag = (header.class() as u8) << 6 | u8::from(header.is_constructed()) << 5;
    let element = der::encode(tag | header.tag().0 as u8, &[value.data]);
    let hex: Vec<String> = element.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{}=#{}", keyword.unwrap_or(&oid), hex.concat())
}

fn text(value: &Any) -> Option<String> {
    let utf8 = str::from_utf8(value.data).ok().map(str::to_owned);
    match value.header.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::GeneralString => utf8,
        Tag::T61String => {
            utf8.or_else(|| Some(value.data.iter().map(|b| char::from(*b)).collect()))
        }
        Tag::BmpString => {
            let (units, rest) = value.data.as_chunks::<2>();
            let units: Vec<u16> = units.iter().map(|unit| u16::from_be_bytes(*unit)).collect();
            String::from_utf16(&units).ok().filter(|_| rest.is_empty())
        }
        _ => None,
    }
}

fn escape(text: &str) -> String {
    let blanks = [' ', '\r'];
    let inner =
        text.len() - text.trim_start_matches(blanks).len()..text.trim_end_matches(blanks).len();
    let mut escaped = String::new();
    for (index, character) in text.char_indices() {
        match character {
            '\0' => escaped.push_str("\\00"),
            _ if ",=+<>#;\"\\".contains(character) || !inner.contains(&index) => {
                escaped.extend(['\\', character]);
            }
            _ => escaped.push(character),
        }
    }
    escaped
}
