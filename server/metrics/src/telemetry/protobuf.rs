//! Walks the fields of a Protocol Buffers message in place. A decoder that builds the message would
//! take a hundred bytes of memory for two of a client's.

/// A field's value, by its wire type.
#[derive(Clone, Copy)]
pub(super) enum Field<'a> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'a [u8]),
    Fixed32,
}

/// Visits each field with its number. `None` if the message is malformed, or `visit` says so.
pub(super) fn fields<'a>(
    mut rest: &'a [u8],
    mut visit: impl FnMut(u64, Field<'a>) -> Option<()>,
) -> Option<()> {
    while !rest.is_empty() {
        let key = varint(&mut rest)?;
        let field = match key & 7 {
            0 => Field::Varint(varint(&mut rest)?),
            1 => Field::Fixed64(u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?)),
            2 => {
                let length = usize::try_from(varint(&mut rest)?).ok()?;
                Field::Bytes(rest.split_off(..length)?)
            }
            5 => rest.split_off(..4).map(|_| Field::Fixed32)?,
            _ => return None,
        };
        visit(key >> 3, field)?;
    }
    Some(())
}

/// Visits the messages in the fields of one number.
pub(super) fn each<'a>(
    message: &'a [u8],
    number: u64,
    mut visit: impl FnMut(&'a [u8]) -> Option<()>,
) -> Option<()> {
    fields(message, |found, field| match field {
        Field::Bytes(inner) if found == number => visit(inner),
        _ => Some(()),
    })
}

/// The field of this number, unless it is missing or the message malformed.
pub(super) fn one(message: &[u8], number: u64) -> Option<Field<'_>> {
    let mut last = None;
    fields(message, |found, field| {
        last = (found == number).then_some(field).or(last);
        Some(())
    })?;
    last
}

/// Likewise, of a string.
pub(super) fn text(message: &[u8], number: u64) -> Option<&str> {
    let Field::Bytes(bytes) = one(message, number)? else { return None };
    str::from_utf8(bytes).ok()
}

fn varint(rest: &mut &[u8]) -> Option<u64> {
    let last = rest.iter().take(10).position(|byte| *byte < 0x80)?;
    let bytes = rest.split_off(..=last)?;
    Some(bytes.iter().rev().fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
}
