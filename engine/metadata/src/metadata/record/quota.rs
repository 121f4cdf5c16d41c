//! Kafka's `ClientQuotaRecord`.

use std::collections::BTreeMap;

use bytes::BytesMut;

use crate::big_endian::{
    DecodeError, Reader, put_list, put_nullable_string, put_string, put_tagged,
};

/// Whom a quota is for: names by their types (`user`, `client-id`, `ip`). `None` is the default of
/// a type.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

/// The value of a quota. Two are equal if their bits are.
#[derive(Clone, Copy, Debug)]
pub struct QuotaValue(pub f64);

impl PartialEq for QuotaValue {
    fn eq(&self, other: &QuotaValue) -> bool {
        self.0.to_bits() == other.0.to_bits()
    }
}

impl Eq for QuotaValue {}

/// One quota of one entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientQuotaRecord {
    /// Whom it is for.
    pub entity: QuotaEntity,
    /// What it limits.
    pub key: String,
    /// Its value; `None` removes it.
    pub value: Option<QuotaValue>,
}

impl ClientQuotaRecord {
    pub(super) fn put(&self, out: &mut BytesMut) {
        put_list(out, &Vec::from_iter(&self.entity), |out, (entity_type, name)| {
            put_string(out, entity_type);
            put_nullable_string(out, name.as_deref());
            put_tagged(out, &[]);
        });
        put_string(out, &self.key);
        out.extend_from_slice(&self.value.map_or(0.0, |value| value.0).to_be_bytes());
        out.extend_from_slice(&[u8::from(self.value.is_none())]);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<ClientQuotaRecord, DecodeError> {
        let entity = reader.list(|reader| {
            let part = (reader.string()?.to_owned(), reader.nullable_string()?.map(str::to_owned));
            reader.no_tagged()?;
            Ok(part)
        })?;
        let key = reader.string()?.to_owned();
        let value = QuotaValue(f64::from_be_bytes(reader.array()?));
        let value = (reader.i8()? == 0).then_some(value);
        Ok(ClientQuotaRecord { entity: entity.into_iter().collect(), key, value })
    }
}
