//! What becomes of a request to change quotas. The caller knows what each means, and has checked
//! them.

use crate::metadata::command::{AlterQuotas, Altered, QuotaAlteration};
use crate::metadata::image::Image;
use crate::metadata::record::{ClientQuotaRecord, Record};
use crate::metadata::refusal::AlterRefusal;

/// A record for each quota that changes, and what became of each entity.
pub fn decide(
    image: &Image,
    command: &AlterQuotas,
) -> (Vec<Record>, Vec<Result<Altered, AlterRefusal>>) {
    let (mut records, mut quotas) = (Vec::new(), image.quotas().clone());
    let results = command.alterations.iter().map(|QuotaAlteration { entity, changes }| {
        let is_new = quotas.of(entity).is_none() && changes.values().any(Option::is_some);
        if is_new && quotas.count() >= command.max_entities {
            return Err(AlterRefusal::TooManyEntities(command.max_entities));
        }
        for (key, value) in changes {
            if quotas.of(entity).and_then(|now| now.get(key)) != value.as_ref() {
                let record =
                    ClientQuotaRecord { entity: entity.clone(), key: key.clone(), value: *value };
                quotas.replay(&record);
                records.push(Record::ClientQuota(record));
            }
        }
        Ok(Altered::Done)
    });
    let results = results.collect();
    (records, results)
}
