//! Removes the throttle that a `--throttle` has set with Kafka's configs, if its command has died.

use crate::metadata::record::{ConfigRecord, ConfigResource};
use crate::metadata::{Image, Record};
use crate::quorum::draft::Draft;
use crate::quorum::partitions::has_reassignments;
use crate::settings::throttle::{
    BEGIN, TEMPORARY_THROTTLE, THROTTLED_RATES, THROTTLED_REPLICAS, unmarked,
};

/// Removes the marked values if no reassignment needs them, and none did at the previous check: a
/// command that runs has gaps between its batches. An operator's values stay. Returns whether they
/// are unused now, or `None` if there are none.
pub(crate) fn remove_temporary_throttle(draft: &mut Draft<'_>, was_unused: bool) -> Option<bool> {
    let (lists, rates) = (lists(draft.image()), rates(draft.image()));
    if lists.is_empty() && rates.is_empty() {
        return None;
    }
    let is_unused = !has_reassignments(draft.image());
    if is_unused && was_unused {
        lists.into_iter().for_each(|record| draft.write(record));
        draft.write_together(rates);
    }
    Some(is_unused)
}

fn lists(image: &Image) -> Vec<Record> {
    let all = image.topics().flat_map(|topic| THROTTLED_REPLICAS.map(|name| (topic, name)));
    let cleaned = all.filter_map(|(topic, name)| {
        let list = topic.configs.get(name).filter(|list| list.contains(BEGIN))?;
        let kept = unmarked(list.split(',').map(str::trim)).join(",");
        let value = Some(kept).filter(|kept| !kept.is_empty());
        (value.as_ref() != Some(list)).then(|| set(ConfigResource::Topic, &topic.name, name, value))
    });
    cleaned.collect()
}

fn rates(image: &Image) -> Vec<Record> {
    let configs = image.broker_configs(None);
    let Some(rate) = configs.get(TEMPORARY_THROTTLE) else { return Vec::new() };
    let names = THROTTLED_RATES.into_iter().chain([TEMPORARY_THROTTLE]);
    let marked = names.filter(|name| configs.get(*name) == Some(rate));
    marked.map(|name| set(ConfigResource::Broker, "", name, None)).collect()
}

fn set(resource: ConfigResource, of: &str, name: &str, value: Option<String>) -> Record {
    let (resource_name, name) = (of.to_owned(), name.to_owned());
    Record::Config(ConfigRecord { resource, resource_name, name, value })
}
