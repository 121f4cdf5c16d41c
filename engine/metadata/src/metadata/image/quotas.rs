//! The quotas of clients that are set.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::metadata::record::{ClientQuotaRecord, QuotaEntity, QuotaValue};
use crate::sorted::Sorted;

/// The quotas of one entity, by key.
pub type Quotas = BTreeMap<String, QuotaValue>;

/// Every entity that has quotas.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClientQuotas(Sorted<Arc<(QuotaEntity, Quotas)>>);

impl ClientQuotas {
    /// How many entities have quotas.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The quotas of exactly this entity.
    #[must_use]
    pub fn of(&self, entity: &QuotaEntity) -> Option<&Quotas> {
        self.0.get(|entry| entry.0.cmp(entity)).map(|entry| &entry.1)
    }

    /// All entities with their quotas.
    pub fn iter(&self) -> impl Iterator<Item = &(QuotaEntity, Quotas)> {
        self.0.iter().map(Arc::as_ref)
    }

    pub(in crate::metadata) fn replay(&mut self, record: &ClientQuotaRecord) {
        let place = |entry: &Arc<(QuotaEntity, Quotas)>| entry.0.cmp(&record.entity);
        let mut quotas = self.0.remove(place).map(|entry| entry.1.clone()).unwrap_or_default();
        match record.value {
            Some(value) => _ = quotas.insert(record.key.clone(), value),
            None => _ = quotas.remove(&record.key),
        }
        if !quotas.is_empty() {
            self.0.insert(Arc::new((record.entity.clone(), quotas)), place);
        }
    }
}
