//! A principal in an envelope, as Kafka's `DefaultKafkaPrincipalBuilder` serializes it: version 0,
//! the type and the name as compact strings, whether it logged in with a token, and tagged fields.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use corelog_security::groups::Groups;
use corelog_security::principal::Principal;

/// Corelog's tag for the salt of a SCRAM login. Readers that do not know it skip it.
const LOGIN_SALT: usize = 32_034;

/// Corelog's version for a principal with groups, whose names follow its own. A controller that
/// does not know groups refuses the version. It would skip a tagged field, and so a group's DENY.
const WITH_GROUPS: i16 = 32_257;

/// Serializes a principal.
pub(crate) fn encode_principal(principal: &Principal) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(if principal.groups.is_empty() { 0 } else { WITH_GROUPS });
    put_text(&mut bytes, principal.kind());
    put_text(&mut bytes, principal.name());
    if !principal.groups.is_empty() {
        put_varint(&mut bytes, principal.groups.names().len());
        principal.groups.names().for_each(|name| put_text(&mut bytes, name));
    }
    bytes.put_u8(principal.is_token_authenticated.into());
    put_varint(&mut bytes, principal.login_salt.iter().len());
    if let Some(salt) = &principal.login_salt {
        put_varint(&mut bytes, LOGIN_SALT);
        put_varint(&mut bytes, salt.len());
        bytes.put_slice(salt);
    }
    bytes.freeze()
}

fn put_text(bytes: &mut BytesMut, text: &str) {
    put_varint(bytes, text.len() + 1);
    bytes.put_slice(text.as_bytes());
}

fn put_varint(bytes: &mut BytesMut, mut number: usize) {
    while number >= 0x80 {
        bytes.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.put_u8(number as u8);
}

/// Reads a principal. Its only known tagged field is the salt.
pub(crate) fn decode_principal(mut bytes: Bytes) -> Option<Principal> {
    let version = bytes.try_get_i16().ok().filter(|version| [0, WITH_GROUPS].contains(version))?;
    let (kind, name) = (text(&mut bytes)?, text(&mut bytes)?);
    let mut principal = Principal::new(&kind, &name);
    if version == WITH_GROUPS {
        let count = varint(&mut bytes)?;
        let groups = Groups::new((0..count).map_while(|_| text(&mut bytes))).ok();
        principal.groups = groups.filter(|groups| groups.names().len() == count)?;
    }
    principal.is_token_authenticated = bytes.try_get_u8().ok()? != 0;
    for _ in 0..varint(&mut bytes)? {
        let (tag, length) = (varint(&mut bytes)?, varint(&mut bytes)?);
        let field = take(&mut bytes, length)?;
        if tag == LOGIN_SALT {
            principal.login_salt = Some(field[..].into());
        }
    }
    Some(principal)
}

/// A compact string.
fn text(bytes: &mut Bytes) -> Option<String> {
    let length = varint(bytes)?.checked_sub(1)?;
    String::from_utf8(take(bytes, length)?.to_vec()).ok()
}

fn take(bytes: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

/// A number of at most three bytes.
fn varint(bytes: &mut Bytes) -> Option<usize> {
    let mut number = 0;
    for shift in [0, 7, 14] {
        let byte = bytes.try_get_u8().ok()?;
        number |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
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
        let mut by_scram = Principal::user("a");
        by_scram.login_salt = Some([7; 200].into());
        let long = Principal::new("Group", &"x".repeat(300));
        let member = Principal::user("a").in_groups(Groups::new(["é", "b:c"]).expect("few"));
        assert!(!encode_principal(&member).starts_with(&[0, 0]), "Kafka would ignore the groups");
        for principal in [by_token, by_scram, long, member, Principal::user("")] {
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
