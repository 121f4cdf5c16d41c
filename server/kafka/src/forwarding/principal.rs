//! A principal in an envelope, as Kafka's `DefaultKafkaPrincipalBuilder` serializes it: version 0,
//! the type and the name as compact strings, whether it logged in with a token, and tagged fields.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use corelog_security::principal::Principal;

/// Serializes a principal.
pub(crate) fn encode_principal(principal: &Principal) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    for text in [principal.kind(), principal.name()] {
        let mut length = text.len() + 1;
        while length >= 0x80 {
            bytes.put_u8(length as u8 | 0x80);
            length >>= 7;
        }
        bytes.put_u8(length as u8);
        bytes.put_slice(text.as_bytes());
    }
    bytes.put_slice(&[u8::from(principal.is_token_authenticated), 0]);
    bytes.freeze()
}

/// Reads a principal. Tagged fields are ignored.
pub(crate) fn decode_principal(mut bytes: Bytes) -> Option<Principal> {
    bytes.try_get_i16().ok().filter(|version| *version == 0)?;
    let (kind, name) = (text(&mut bytes)?, text(&mut bytes)?);
    let mut principal = Principal::new(&kind, &name);
    principal.is_token_authenticated = bytes.try_get_u8().ok()? != 0;
    bytes.has_remaining().then_some(principal)
}

/// A compact string. Its length has at most three bytes.
fn text(bytes: &mut Bytes) -> Option<String> {
    let mut length = 0;
    for shift in [0, 7, 14] {
        let byte = bytes.try_get_u8().ok()?;
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            let length = length.checked_sub(1).filter(|length| *length <= bytes.len())?;
            return String::from_utf8(bytes.split_to(length).to_vec()).ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn principals_have_kafkas_bytes_and_a_truncated_one_is_refused() {
        assert_eq!(encode_principal(&Principal::anonymous()), b"\0\0\x05User\x0aANONYMOUS\0\0"[..]);
        let mut by_token = Principal::user("CN=é:1");
        by_token.is_token_authenticated = true;
        for principal in [by_token, Principal::new("Group", &"x".repeat(300)), Principal::user("")]
        {
            let bytes = encode_principal(&principal);
            assert_eq!(decode_principal(bytes.clone()), Some(principal));
            assert!((0..bytes.len()).all(|end| decode_principal(bytes.slice(..end)).is_none()));
        }
        for malformed in [&b"\0\x01\x02U\x02a\0\0"[..], b"\0\0\0\x02a\0\0", b"\0\0\x02\xff\x01\0\0"]
        {
            assert_eq!(decode_principal(Bytes::from_static(malformed)), None);
        }
    }
}
