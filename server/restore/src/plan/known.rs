//! A topic that had a name, and the choice among several.

use corelog_base::id::{Timestamp, TopicId};
use corelog_remote::cluster::TopicObject;
use corelog_remote::past::{DeletedTopic, TopicPast};

use super::{some, time};
use crate::error::{Error, Result};

/// A live topic, or a deleted one that the store keeps.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) id: TopicId,
    pub(crate) name: String,
    pub(crate) created: Option<Timestamp>,
    /// `None` for a live topic.
    pub(crate) deleted: Option<Timestamp>,
    pub(crate) expires: Option<Timestamp>,
    /// The bytes that a deleted topic had in the store.
    pub(crate) bytes: u64,
    /// Its latest state is the last one that anybody has seen.
    pub(crate) past: TopicPast,
    /// Otherwise the topic lived too briefly for a keeper to see it.
    pub(crate) has_configs: bool,
}

/// The saved states, followed from `since` on by one that the `topic` object may lack.
fn merge(saved: Option<TopicPast>, last: TopicObject, since: Timestamp) -> TopicPast {
    let Some(mut past) = saved else { return last.into() };
    let (owner, revision) = (past.current.owner.clone(), past.current.revision);
    past.change(TopicObject { owner, revision, ..last }, since, u64::MAX);
    past
}

impl Known {
    /// `last` is the topic as the metadata have it.
    pub(crate) fn live(id: TopicId, last: TopicObject, saved: Option<TopicPast>) -> Known {
        let past = merge(saved, last, Timestamp(i64::MAX));
        let (name, created) = (past.current.name.clone(), past.created);
        Known { id, name, created, deleted: None, expires: None, bytes: 0, past, has_configs: true }
    }

    pub(crate) fn deleted(id: TopicId, record: DeletedTopic, saved: Option<TopicPast>) -> Known {
        let (expires, has_configs) = (record.expires(), saved.is_some() || record.last.is_some());
        let DeletedTopic { name, deleted, bytes, partitions, last, .. } = record;
        let bare = || TopicObject { name: name.clone(), ..TopicObject::default() };
        let mut past = match last {
            Some(last) if saved.as_ref().is_none_or(|it| it.current.revision < last.revision) => {
                merge(saved, last, deleted)
            }
            _ => saved.unwrap_or_else(|| bare().into()),
        };
        past.current.partitions = past.current.partitions.max(partitions);
        let (created, deleted, expires) = (past.created, Some(deleted), Some(expires));
        Known { id, name, created, deleted, expires, bytes, past, has_configs }
    }

    /// The topic at a time, or else its last state. `None` if it did not exist then.
    pub(crate) fn at(&self, time: Option<Timestamp>) -> Option<TopicObject> {
        let Some(time) = time else { return Some(self.past.current.clone()) };
        self.past.at(time).filter(|_| self.deleted.is_none_or(|deleted| time < deleted))
    }

    /// Its id and its lifetime, for a message.
    pub(crate) fn describe(&self) -> String {
        let created = self.created.map(|it| format!("created {}, ", time(it))).unwrap_or_default();
        let end = self.deleted.map_or("live".to_owned(), |it| format!("deleted {}", time(it)));
        format!("{} ({created}{end})", self.id)
    }
}

/// One of the topics that had a name, which are oldest first. Without an id and a time it is the
/// one that was deleted last, or else the live one.
pub(crate) fn choose<'a>(
    all: &'a [Known],
    name: &str,
    id: Option<TopicId>,
    when: Option<Timestamp>,
) -> Result<&'a Known> {
    let candidates = || all.iter().filter(move |one| id.is_none_or(|id| one.id == id));
    let chosen = match when {
        Some(_) => candidates().find(|one| one.at(when).is_some()),
        None => candidates().rfind(|one| one.deleted.is_some()).or(candidates().next()),
    };
    chosen.ok_or_else(|| {
        let known = some(&Vec::from_iter(all.iter().rev().map(Known::describe)));
        Error::Final(match (id, when) {
            _ if all.is_empty() => format!(
                "the cluster has no topic {name}, and the store keeps no deleted one; see \
                 `corelog topic history`"
            ),
            (Some(id), _) if candidates().next().is_none() => {
                format!("no topic {name} in the history has the id {id}; there are {known}")
            }
            _ => format!(
                "the history has no such topic {name} at {}; there are {known}",
                time(when.unwrap_or(Timestamp::NONE))
            ),
        })
    })
}

#[cfg(test)]
mod tests {
    use corelog_remote::cluster::Revision;

    use super::*;

    fn state(offset: u64, partitions: u32) -> TopicObject {
        let revision = Revision { generation: 0, offset };
        TopicObject { name: "t".into(), revision, partitions, ..TopicObject::default() }
    }

    fn saved(created: i64) -> Option<TopicPast> {
        Some(TopicPast { created: Some(Timestamp(created)), ..state(5, 1).into() })
    }

    fn record(deleted: i64, last: Option<TopicObject>) -> DeletedTopic {
        DeletedTopic { name: "t".into(), deleted: Timestamp(deleted), last, ..Default::default() }
    }

    #[test]
    fn a_time_or_an_id_chooses_among_the_topics_of_a_name() {
        let id = |number: u8| TopicId([number; 16]);
        let all = [
            Known::deleted(id(1), record(20, None), saved(10)),
            Known::deleted(id(2), record(40, None), saved(30)),
            Known::live(id(3), state(0, 1), saved(50)),
        ];
        for (wanted, when, expected) in [
            (None, None, Ok(2)),
            (None, Some(19), Ok(1)),
            (None, Some(30), Ok(2)),
            (None, Some(99), Ok(3)),
            (Some(1), None, Ok(1)),
            (Some(3), None, Ok(3)),
            (None, Some(9), Err("no such topic t at 1970-01-01T00:00:00.009Z")),
            (None, Some(20), Err("no such topic")),
            (Some(1), Some(35), Err("no such topic")),
            (Some(4), None, Err("has the id")),
        ] {
            match (choose(&all, "t", wanted.map(id), when.map(Timestamp)), expected) {
                (Ok(found), Ok(number)) => assert_eq!(found.id, id(number)),
                (Err(why), Err(words)) => assert!(format!("{why:?}").contains(words), "{why:?}"),
                other => panic!("{wanted:?} {when:?}: {other:?}"),
            }
        }
    }

    #[test]
    fn the_last_state_is_the_newest_that_anybody_has_seen() {
        for (saved, last, expected) in [
            (saved(0), Some(state(6, 2)), (2, true)),
            (saved(0), Some(state(4, 2)), (1, true)),
            (None, Some(state(4, 2)), (2, true)),
            (None, None, (0, false)),
        ] {
            let known = Known::deleted(TopicId([1; 16]), record(9, last), saved);
            assert_eq!((known.at(None).unwrap().partitions, known.has_configs), expected);
        }
    }
}
