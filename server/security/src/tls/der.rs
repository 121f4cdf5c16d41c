//! Splits and joins DER, for the fields that OpenSSL's bindings do not expose.

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
/// The explicit tag `[0]`.
pub(super) const EXPLICIT: u8 = 0xa0;

#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    pub(super) content: &'a [u8],
    /// With the tag and the length.
    pub(super) whole: &'a [u8],
}

impl<'a> Element<'a> {
    /// `None` unless the bytes are exactly one element.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Element<'a>> {
        Element::first(bytes).filter(|element| element.whole.len() == bytes.len())
    }

    fn first(bytes: &'a [u8]) -> Option<Element<'a>> {
        let (&[tag, size], rest) = bytes.split_first_chunk()?;
        let (length, rest) = match size {
            _ if tag & 0x1f == 0x1f => return None,
            0..=0x7f => (usize::from(size), rest),
            0x81..=0x84 => {
                let (digits, rest) = rest.split_at_checked(usize::from(size & 7))?;
                (digits.iter().fold(0, |sum, digit| sum << 8 | usize::from(*digit)), rest)
            }
            _ => return None,
        };
        let (content, after) = rest.split_at_checked(length)?;
        Some(Element { tag, content, whole: &bytes[..bytes.len() - after.len()] })
    }

    /// The elements in the content. `None` if one is damaged.
    pub(super) fn fields(self) -> Option<Vec<Element<'a>>> {
        let (mut fields, mut rest) = (Vec::new(), self.content);
        while !rest.is_empty() {
            let field = Element::first(rest)?;
            rest = &rest[field.whole.len()..];
            fields.push(field);
        }
        Some(fields)
    }

    /// A nested element, by its index at each level.
    pub(super) fn at(self, path: &[usize]) -> Option<Element<'a>> {
        path.iter().try_fold(self, |outer, index| outer.fields()?.get(*index).copied())
    }

    /// An object identifier, with dots.
    pub(super) fn oid(self) -> Option<String> {
        let number = |digits: &[u8]| {
            let add = |sum: u128, digit: &u8| Some(sum.checked_mul(128)? | u128::from(digit & 127));
            digits.iter().try_fold(0, add).filter(|_| self.tag == OID)
        };
        let mut numbers = self.content.split_inclusive(|digit| *digit < 128).map(number);
        let first = numbers.next()??;
        let top = (first / 40).min(2);
        let start = format!("{top}.{}", first - 40 * top);
        numbers.try_fold(start, |text, number| Some(text + "." + &number?.to_string()))
    }

    /// Whether this is an extension, an attribute or a container of the type `oid`.
    pub(super) fn has_type(self, oid: &str) -> bool {
        Element::first(self.content).and_then(Element::oid).is_some_and(|own| own == oid)
    }
}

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
