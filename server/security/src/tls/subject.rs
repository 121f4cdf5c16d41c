//! Distinguished names as Java's `X500Principal.getName` prints them (RFC 2253).

use super::der::{self, Element};

const COMMON_NAME: &str = "2.5.4.3";
const UTF8_STRING: u8 = 12;
const PRINTABLE_STRING: u8 = 19;
const T61_STRING: u8 = 20;
const IA5_STRING: u8 = 22;
const GENERAL_STRING: u8 = 27;
const BMP_STRING: u8 = 30;

/// Other attributes are printed as `OID=#hex`.
const KEYWORDS: [(&str, &str); 9] = [
    (COMMON_NAME, "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The most specific common name.
pub(super) fn common_name(name: Element) -> Option<String> {
    let mut attributes = name.fields()?.into_iter().filter_map(Element::fields).flatten();
    text(attributes.rfind(|one| one.has_type(COMMON_NAME))?.at(&[1])?)
}

/// `None` if the name is damaged.
pub(super) fn print(name: Element) -> Option<String> {
    let part = |set: Element| {
        Some(set.fields()?.into_iter().map(attribute).collect::<Option<Vec<_>>>()?.join("+"))
    };
    Some(name.fields()?.into_iter().rev().map(part).collect::<Option<Vec<_>>>()?.join(","))
}

fn attribute(attribute: Element) -> Option<String> {
    let (oid, value) = (attribute.at(&[0])?.oid()?, attribute.at(&[1])?);
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    if let Some((keyword, text)) = keyword.zip(text(value)) {
        return Some(format!("{keyword}={}", escape(&text)));
    }
    let element = der::encode(value.tag, &[value.content]);
    let hex: Vec<String> = element.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(format!("{}=#{}", keyword.unwrap_or(&oid), hex.concat()))
}

fn text(value: Element) -> Option<String> {
    let utf8 = str::from_utf8(value.content).ok().map(str::to_owned);
    match value.tag {
        UTF8_STRING | PRINTABLE_STRING | IA5_STRING | GENERAL_STRING => utf8,
        T61_STRING => utf8.or_else(|| Some(value.content.iter().map(|b| char::from(*b)).collect())),
        BMP_STRING => {
            let (units, rest) = value.content.as_chunks::<2>();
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
