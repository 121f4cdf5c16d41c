//! The decisions of the restore of one topic: its source, its configs, and what becomes of a topic
//! that has its name.

use std::collections::BTreeMap;

use corelog_base::id::{LeaderEpoch, Timestamp, TopicId};
use corelog_config::mirror::{FAILOVERS, is_topic_config};
use corelog_metadata::metadata::protection::PROTECTION;
use corelog_metadata::metadata::tiering::name_fault;
use corelog_metadata::metadata::{Image, name};
use corelog_metadata::mirror::{NAME, RESTORE};
use corelog_metadata::tiered::restores::{Restore, is_unfinished};
use corelog_remote::cluster::TopicObject;

use super::known::{Known, choose};
use super::topics::{Destination, Planned};
use super::{SCHEMAS, time};
use crate::error::{Error, Result};
use crate::order::{Order, TopicOrder};

/// What a tiered partition may have on a disk while it is loaded, beside the present append.
pub(crate) const LOCAL_BYTES: u64 = 256 << 20;

const SEGMENT_BYTES: &str = "segment.bytes";

/// While a tiered topic is loaded, each closed segment is uploaded and deleted at once.
const OFFLOADING: [(&str, &str); 5] = [
    ("remote.log.copy.disable", "false"),
    ("remote.copy.lag.ms", "0"),
    ("remote.copy.lag.bytes", "0"),
    ("local.retention.bytes", "1"),
    ("file.delete.delay.ms", "0"),
];

/// The deleted topics of a name that a refusal lists.
const LISTED: usize = 10;

/// What has the name of the new topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Earlier {
    Nothing,
    /// A topic that this order continues.
    Unfinished(TopicId, Restore),
    /// An unfinished topic whose origin was lost with its cluster.
    Orphan(TopicId),
    /// The topic that this very order has completed, whose answer was lost.
    Complete(TopicId, Restore),
}

impl Earlier {
    /// Fails if the name is invalid, or in use for anything else.
    pub(crate) fn of(image: &Image, order: &Order, wanted: &TopicOrder) -> Result<Earlier, String> {
        let TopicOrder { source, name: new, .. } = wanted;
        for one in [source, new] {
            name::check(one).map_err(|fault| format!("{one:?} is no topic's name: {fault}"))?;
        }
        if name::is_internal(source) {
            return Err(format!("coordinators write {source}; use `corelog group restore`"));
        }
        let Some(topic) = image.topic(new) else {
            return name_fault(image, new).map_or(Ok(Earlier::Nothing), Err);
        };
        let is_same = |origin: &Restore| {
            origin.source_name == *source
                && wanted.source_id.as_ref().is_none_or(|id| *id == origin.source.to_string())
                && match order.as_of_ms {
                    Some(ms) => origin.time == Some(Timestamp(ms)),
                    None => origin.time.is_none_or(|at| at == origin.planned),
                }
        };
        match (is_unfinished(&topic.configs), Restore::of(image, topic.id)) {
            (true, None) => Ok(Earlier::Orphan(topic.id)),
            (true, Some(origin)) if is_same(&origin) => Ok(Earlier::Unfinished(topic.id, origin)),
            (true, Some(origin)) => Err(format!(
                "the name {new} is in use by another, unfinished restore; resume that with `{}`, \
                 or give it up with `corelog topic delete {new}`",
                origin.command(new)
            )),
            (false, Some(origin)) if origin.order == order.id && is_same(&origin) => {
                Ok(Earlier::Complete(topic.id, origin))
            }
            (false, Some(origin)) => Err(format!(
                "the name {new} is in use: an earlier command has restored {} under it; pass --as \
                 NEW for another copy",
                origin.source_name
            )),
            (false, None) if order.as_of_ms.is_some() || new != source => Err(format!(
                "the name {new} is in use; pass --as NEW with a free name, or stop that topic's \
                 clients and delete it first"
            )),
            (false, None) => Err(format!(
                "the name {new} is in use; pass --as NEW. If the topic was deleted, a running \
                 client may have created it again: stop the clients, and delete that one first"
            )),
        }
    }

    pub(crate) fn origin(&self) -> Option<&Restore> {
        match self {
            Earlier::Unfinished(_, origin) | Earlier::Complete(_, origin) => Some(origin),
            Earlier::Nothing | Earlier::Orphan(_) => None,
        }
    }
}

/// Chooses among the topics that had a name. It does not guess between several deleted ones: the
/// last may be one that a running producer created after the mistake.
pub(crate) fn source<'a>(
    all: &'a [Known],
    name: &str,
    id: Option<TopicId>,
    at: Option<Timestamp>,
) -> Result<&'a Known> {
    let deleted = Vec::from_iter(all.iter().filter_map(|one| Some((one.id, one.deleted?))));
    if id.is_none() && at.is_none() && deleted.len() > 1 {
        let listed = deleted.iter().rev().take(LISTED);
        let listed = listed.map(|(id, deleted)| format!("--id={id} (deleted {})", time(*deleted)));
        return Err(Error::Refused(format!(
            "{} deleted topics had the name {name}; choose one with --as-of TIME, or with {}. \
             `corelog topic history {name}` describes them",
            deleted.len(),
            Vec::from_iter(listed).join(" or ")
        )));
    }
    choose(all, name, id, at).map_err(|error| match error {
        Error::Final(why) => Error::Refused(why),
        other => other,
    })
}

/// The time until which a source has at least an eighth of the keep time left. `expires` is that of
/// a deleted topic. The present state of a live one never expires.
pub(crate) fn safe_until(
    expires: Option<Timestamp>,
    as_of: Option<Timestamp>,
    keep_ms: u64,
) -> Timestamp {
    let end = expires.map(|at| at.0).or(as_of.map(|at| at.0.saturating_add_unsigned(keep_ms)));
    Timestamp(end.map_or(i64::MAX, |end| end.saturating_sub_unsigned(keep_ms / 8)))
}

/// The new topic, still without its logs. Also returns the names of the configs that it lacks.
pub(crate) fn planned(
    (id, name): (TopicId, &str),
    source: &TopicObject,
    to: Destination,
) -> (Planned, Vec<String>) {
    let mut saved = TopicObject { name: name.to_owned(), ..source.clone() };
    // The registry skips ahead in its ids by this count.
    saved.configs.retain(|key, _| !is_topic_config(key) || (key == FAILOVERS && name == SCHEMAS));
    let to = Destination { generation: saved.revision.generation, ..to };
    let topic =
        Planned { first_epoch: LeaderEpoch(0), ..Planned::new((id, saved), Vec::new(), to) };
    let omitted = source.configs.keys().filter(|key| !topic.configs.contains_key(*key));
    let omitted = Vec::from_iter(omitted.cloned());
    (topic, omitted)
}

/// The configs that differ until the topic is complete. It can be deleted until then.
fn provisional(topic: &Planned) -> Vec<(&'static str, Option<String>)> {
    let mut all = vec![(NAME, Some(RESTORE.to_owned())), (PROTECTION, None)];
    // A partition that is complete must not lose its end while the others are loaded.
    all.push(("unclean.leader.election.enable", Some("false".to_owned())));
    if topic.is_tiered {
        let own = topic.configs.get(SEGMENT_BYTES).and_then(|bytes| bytes.trim().parse().ok());
        all.push((SEGMENT_BYTES, Some(own.unwrap_or(u64::MAX).min(LOCAL_BYTES / 4).to_string())));
        all.extend(OFFLOADING.map(|(key, value)| (key, Some(value.to_owned()))));
    }
    all
}

/// The configs with which the topic is created.
pub(crate) fn first_configs(topic: &Planned) -> BTreeMap<String, String> {
    let mut configs = topic.configs.clone();
    for (key, value) in provisional(topic) {
        configs.remove(key);
        configs.extend(value.map(|value| (key.to_owned(), value)));
    }
    configs
}

/// The changes that give it its own configs. Others that an operator has changed meanwhile stay.
pub(crate) fn last_changes(topic: &Planned) -> Vec<(String, Option<String>)> {
    let keys = provisional(topic).into_iter().map(|(key, _)| key);
    keys.map(|key| (key.to_owned(), topic.configs.get(key).cloned())).collect()
}

#[cfg(test)]
mod tests {
    use corelog_metadata::metadata::Record;
    use corelog_metadata::metadata::record::ConfigResource;
    use corelog_metadata::tiered::{self, restores};

    use super::*;
    use crate::plan::retention::pin_earlier;
    use crate::plan::settings::config;
    use crate::report::Report;

    const ID: TopicId = TopicId([7; 16]);

    fn configs(text: &str) -> BTreeMap<String, String> {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn only_the_same_restore_may_use_a_name_that_exists() {
        let (source_name, time) = ("old".to_owned(), Some(Timestamp(5)));
        let origin = Restore { source_name, time, order: 1, ..Restore::default() };
        // Whether the topic is unfinished and has an origin, the order's id and time, and a word.
        for (is_unfinished, has_origin, id, as_of_ms, expected) in [
            (true, true, 2, Some(5), "Unfinished"),
            (true, true, 2, None, "another, unfinished restore"),
            (true, true, 2, Some(6), "--as-of @5 --as new"),
            (true, false, 2, None, "Orphan"),
            (false, true, 1, Some(5), "Complete"),
            (false, true, 2, Some(5), "an earlier command has restored old"),
            (false, false, 1, Some(5), "with a free name"),
        ] {
            let mut records = vec![Record::Topic { name: "new".into(), id: ID }];
            let writer = config(ConfigResource::Topic, "new", NAME, Some(&RESTORE.to_owned()));
            records.extend(is_unfinished.then_some(writer));
            let trace = tiered::config_record(&restores::key(ID), Some(&origin.to_string()));
            records.extend(has_origin.then_some(trace));
            let mut image = Image::default();
            records.iter().for_each(|record| image.replay(record).expect("a valid record"));
            let wanted =
                TopicOrder { source: "old".into(), name: "new".into(), ..Default::default() };
            let found = Earlier::of(&image, &Order { id, as_of_ms, ..Order::default() }, &wanted);
            assert!(format!("{found:?}").contains(expected), "{found:?}");
        }
    }

    #[test]
    fn a_source_is_safe_until_shortly_before_it_expires() {
        for (expires, as_of, expected) in
            [(Some(500), Some(1), 490), (None, Some(100), 170), (None, None, i64::MAX)]
        {
            assert_eq!(safe_until(expires.map(Timestamp), as_of.map(Timestamp), 80).0, expected);
        }
    }

    #[test]
    fn a_default_that_deletes_more_than_that_of_the_time_is_overridden() {
        // The topic's configs, the defaults then and now, and the topic's configs afterwards.
        for (own, then, now, expected) in [
            ("", "", "log.retention.bytes=1", "retention.bytes=-1"),
            ("", "", "log.cleanup.policy=compact log.retention.ms=1", "cleanup.policy=delete"),
            ("", "log.retention.ms=9", "log.retention.ms=1", "retention.ms=9"),
            ("", "log.retention.bytes=5", "log.retention.bytes=5", ""),
            ("retention.bytes=7", "", "log.retention.bytes=1", "retention.bytes=7"),
        ] {
            let (mut found, mut report) = (configs(own), Report::default());
            pin_earlier(&mut found, &configs(then), &configs(now), &mut report);
            assert_eq!(found, configs(expected));
            assert_eq!(report.changed.is_empty(), own == expected);
        }
    }

    #[test]
    fn a_topic_ends_with_its_old_configs_but_for_writers_pins_and_throttles() {
        let kept = "deletion.protection=true remote.storage.enable=true segment.bytes=1073741824 \
                    remote.log.copy.disable=true";
        let dropped = "mirror.name=m mirror.source=c/t pinned.cores=1 \
                       leader.replication.throttled.replicas=*";
        let source =
            TopicObject { configs: configs(&format!("{kept} {dropped}")), ..Default::default() };
        let to = Destination { brokers: 1, internal_replicas: 1, generation: 0 };
        let (topic, omitted) = planned((ID, "new"), &source, to);
        assert_eq!(omitted, Vec::from_iter(configs(dropped).into_keys()));
        let mut found = first_configs(&topic);
        assert!(is_unfinished(&found) && !found.contains_key(PROTECTION));
        assert_eq!([&found[SEGMENT_BYTES], &found[OFFLOADING[0].0]], ["67108864", "false"]);
        for (key, value) in last_changes(&topic) {
            found.remove(&key);
            found.extend(value.map(|value| (key, value)));
        }
        assert_eq!(found, configs(kept));
    }
}
