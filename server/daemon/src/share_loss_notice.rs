//! Log lines about share state that has fallen back after a loss of records.

use corelog_core::metadata::Image;
use corelog_core::share::ShareKey;
use corelog_core::share::state::Loss;

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(crate) fn words(image: &Image, loss: &Loss) -> (Severity, Refusal) {
    let (Loss::LogEnd { key, .. } | Loss::Records(key, _)) = loss;
    let ShareKey { group, partition } = key;
    let topic = image.topic_by_id(partition.topic).map_or("?", |topic| &topic.name);
    let place = format!("{topic}-{}", partition.index.0);
    let refusal = match loss {
        Loss::LogEnd { reached, end, .. } => Refusal::new(
            format!(
                "share group {group:?} falls back from offset {reached} to {end} in {place}, \
                 whose log has lost its end"
            ),
            "the new records at those offsets are delivered; look for a crash under \
             write.caching, an unclean election or a lost disk, and send the lost records again; \
             a group that was idle for over 128 changes of the leader can fall back without a loss",
        ),
        Loss::Records(_, start) => Refusal::new(
            format!(
                "share group {group:?} has lost a part of its state in {place}, and continues at \
                 offset {start}"
            ),
            "finished records may be delivered again; to skip those, stop the workers and run \
             `corelog group reset`",
        ),
    };
    (Severity::Warn, refusal)
}
