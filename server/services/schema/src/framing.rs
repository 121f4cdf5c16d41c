//! How a Kafka record names its schema: by an id before the payload, or by a GUID in a header.

/// The header with the schema of a record's key.
pub const KEY_HEADER: &str = "__key_schema_id";

/// The header with the schema of a record's value.
pub const VALUE_HEADER: &str = "__value_schema_id";

/// The name of a registered schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaId {
    /// The id within a context.
    Id(i32),
    /// The hash of the schema.
    Guid([u8; 16]),
}

/// The bytes before the payload of a record with this schema id.
#[must_use]
pub const fn prefix(id: i32) -> [u8; 5] {
    let [a, b, c, d] = id.to_be_bytes();
    [0, a, b, c, d]
}

/// Splits a key, a value or a schema header into the schema's name and the rest. In a header the
/// rest is Protobuf's message indexes, which belong before the payload.
#[must_use]
pub fn split(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    match bytes.split_first()? {
        (0, rest) => {
            rest.split_first_chunk().map(|(id, rest)| (SchemaId::Id(i32::from_be_bytes(*id)), rest))
        }
        (1, rest) => rest.split_first_chunk().map(|(guid, rest)| (SchemaId::Guid(*guid), rest)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_guids_are_split_from_the_payload() {
        let framed = [&prefix(258)[..], b"x"].concat();
        assert_eq!(split(&framed), Some((SchemaId::Id(258), &b"x"[..])));
        assert_eq!(split(&[1; 17]), Some((SchemaId::Guid([1; 16]), &b""[..])));
        for unframed in [&b""[..], &[0; 4], &[1; 16], b"{\"a\":1}"] {
            assert_eq!(split(unframed), None, "{unframed:?}");
        }
    }
}
