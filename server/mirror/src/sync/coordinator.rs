//! Reads groups and their offsets from one broker, of any release since Kafka 2.1.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::nonblocking::{Broker, Error};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, ShareOffsetsGroup,
};
use corelog_wire::messages::list_groups::{ListGroupsRequest, ListedGroup};
use corelog_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponseGroup,
    OffsetFetchResponseTopics,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::peer::{Peer, concurrently, denied, is_too_large, is_too_old};
use super::plan::offsets::{Key, Position};
use super::problems::quoted;
use crate::report::Problem;

/// Which requests read and set a group's offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Kind {
    /// A classic, consumer or streams group.
    Group,
    /// A share group.
    Queue,
}

impl Kind {
    pub(super) fn of(group: &ListedGroup) -> Kind {
        if group.group_type.eq_ignore_ascii_case("share") { Kind::Queue } else { Kind::Group }
    }
}

/// The topics whose offsets matter, as one cluster's responses name them.
#[derive(Debug, Default)]
pub(super) struct Wanted<'a> {
    names: BTreeSet<&'a str>,
    ids: BTreeMap<Uuid, &'a str>,
}

impl<'a> Wanted<'a> {
    pub(super) fn add(&mut self, name: &'a str, id: Uuid) {
        self.names.insert(name);
        self.ids.insert(id, name);
    }

    pub(super) fn find(&self, name: &str, id: Uuid) -> Option<&'a str> {
        if id.is_zero() { self.names.get(name).copied() } else { self.ids.get(&id).copied() }
    }
}

/// One group's offsets in the wanted topics.
#[derive(Debug, Default)]
pub(super) struct Offsets<'a> {
    pub(super) positions: BTreeMap<Key<'a>, Position>,
    pub(super) errors: BTreeMap<Key<'a>, ErrorCode>,
    /// The commits that name a leader epoch.
    pub(super) with_epoch: BTreeSet<Key<'a>>,
    /// Also those in which a queue has not started.
    pub(super) topics: BTreeSet<&'a str>,
    /// A queue's topics that are not wanted.
    pub(super) other_topics: Vec<Str>,
}

impl<'a> Offsets<'a> {
    fn add(&mut self, key: Key<'a>, code: ErrorCode, offset: i64, metadata: Option<Str>) {
        self.topics.insert(key.0);
        if code != ErrorCode::None {
            self.errors.insert(key, code);
        } else if offset >= 0 {
            let metadata = metadata.map(String::from).unwrap_or_default();
            self.positions.insert(key, Position { offset, metadata });
        }
    }
}

/// By group.
pub(super) type Fetched<'a> = BTreeMap<Str, Result<Offsets<'a>, ErrorCode>>;

#[derive(Clone, Copy)]
pub(super) struct Coordinator<'a> {
    pub(super) peer: &'a Peer,
    pub(super) broker: &'a Broker,
}

impl Coordinator<'_> {
    /// A broker lists the groups that it coordinates. FindCoordinator could create a topic.
    pub(super) async fn groups(self) -> Result<Vec<ListedGroup>, Problem> {
        let mut response = self.peer.call(Some(self.broker), &ListGroupsRequest::default()).await?;
        let action = format!("list the groups of broker {}", self.broker.id);
        self.peer.check(response.error_code, None, &action)?;
        response
            .groups
            .retain(|group| !corelog_metadata::mirror::is_reserved_group(&group.group_id));
        Ok(response.groups)
    }

    /// Has an entry for each of `groups`. If a response is too large, each half is asked for.
    pub(super) async fn offsets<'t>(
        self,
        kind: Kind,
        groups: &[Str],
        wanted: &Wanted<'t>,
        require_stable: bool,
    ) -> Result<Fetched<'t>, Problem> {
        let (mut found, mut parts) = (BTreeMap::new(), vec![groups]);
        while let Some(part) = parts.pop() {
            let result = match kind {
                Kind::Group => self.committed(part, wanted, require_stable).await,
                Kind::Queue => self.starts(part, wanted).await,
            };
            match (result, part) {
                (Ok(some), _) => found.extend(some),
                (Err(error), [group]) if is_too_large(&error) => {
                    found.insert(group.clone(), (ErrorCode::MessageTooLarge, Offsets::default()));
                }
                (Err(error), [_, _, ..]) if is_too_large(&error) => {
                    parts.extend(part.chunks(part.len().div_ceil(2)));
                }
                (Err(error), _) => return Err(self.peer.problem(&error)),
            }
        }
        let entries = groups.iter().map(|group| match found.remove(group) {
            Some((ErrorCode::None | ErrorCode::GroupIdNotFound, offsets)) => Ok(offsets),
            Some((code, _)) => Err(code),
            None => Err(ErrorCode::UnknownServerError),
        });
        Ok(groups.iter().cloned().zip(entries).collect())
    }

    pub(super) fn unread(self, group: &str, code: ErrorCode) -> Problem {
        let group = format!("group {}", quoted(group));
        match code {
            ErrorCode::GroupAuthorizationFailed => denied("Describe", &group),
            ErrorCode::MessageTooLarge => Problem {
                remedy: "raise services.memory.bytes and memory.per.core".to_owned(),
                ..self.peer.failure(&format!("describe {group}"), "the response is too large")
            },
            _ => self.peer.refused(code, None, &format!("describe {group}")),
        }
    }

    async fn committed<'t>(
        self,
        groups: &[Str],
        wanted: &Wanted<'t>,
        require_stable: bool,
    ) -> Result<BTreeMap<Str, (ErrorCode, Offsets<'t>)>, Error> {
        let mut request = OffsetFetchRequest { require_stable, ..Default::default() };
        for group_id in groups.iter().cloned() {
            request.groups.push(OffsetFetchRequestGroup { group_id, ..Default::default() });
        }
        let responses = match self.peer.attempt(Some(self.broker), &request).await {
            Err(error) if is_too_old(&error) => {
                let each = Vec::from_iter(groups.iter().map(|id| self.single(id, require_stable)));
                concurrently(each).await.into_iter().collect::<Result<Vec<_>, _>>()?
            }
            result => result?.groups,
        };
        let mut found = BTreeMap::new();
        for group in responses {
            let mut offsets = Offsets::default();
            for topic in group.topics {
                let Some(name) = wanted.find(&topic.name, topic.topic_id) else { continue };
                for one in topic.partitions {
                    let key = (name, one.partition_index);
                    offsets.with_epoch.extend((one.committed_leader_epoch >= 0).then_some(key));
                    offsets.add(key, one.error_code, one.committed_offset, one.metadata);
                }
            }
            found.insert(group.group_id, (group.error_code, offsets));
        }
        Ok(found)
    }

    /// Before Kafka 3.0 a request names one group, and before 2.5 it cannot require stable offsets.
    async fn single(
        self,
        group: &Str,
        require_stable: bool,
    ) -> Result<OffsetFetchResponseGroup, Error> {
        let (group_id, groups) = (group.clone(), Vec::new());
        let mut request = OffsetFetchRequest { group_id, topics: None, groups, require_stable };
        let response = loop {
            match self.peer.attempt(Some(self.broker), &request).await {
                Err(error) if is_too_old(&error) && request.require_stable => {
                    request.require_stable = false;
                }
                result => break result?,
            }
        };
        let topics = response.topics.into_iter().map(|topic| OffsetFetchResponseTopics {
            name: topic.name,
            topic_id: Uuid::ZERO,
            partitions: topic.partitions,
        });
        let (topics, error_code) = (topics.collect(), response.error_code);
        Ok(OffsetFetchResponseGroup { group_id: request.group_id, topics, error_code })
    }

    async fn starts<'t>(
        self,
        groups: &[Str],
        wanted: &Wanted<'t>,
    ) -> Result<BTreeMap<Str, (ErrorCode, Offsets<'t>)>, Error> {
        let mut request = DescribeShareGroupOffsetsRequest::default();
        for group_id in groups.iter().cloned() {
            request.groups.push(ShareOffsetsGroup { group_id, topics: None });
        }
        let mut found = BTreeMap::new();
        for group in self.peer.attempt(Some(self.broker), &request).await?.groups {
            let mut offsets = Offsets::default();
            for topic in group.topics {
                let Some(name) = wanted.find(&topic.topic_name, topic.topic_id) else {
                    offsets.other_topics.push(topic.topic_name);
                    continue;
                };
                for one in topic.partitions {
                    offsets.add(
                        (name, one.partition_index),
                        one.error_code,
                        one.start_offset,
                        None,
                    );
                }
            }
            found.insert(group.group_id, (group.error_code, offsets));
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use corelog_client::ClientError;
    use corelog_client::nonblocking::{BoxFuture, Connection, Connector, Identity};

    use super::*;

    /// Fails every attempt for this reason, and counts the attempts.
    struct Failing(&'static str, AtomicUsize);

    impl Connector for Failing {
        fn connect<'a>(
            &'a self,
            _broker: Option<&'a Broker>,
            _identity: &'a Identity,
        ) -> BoxFuture<'a, Result<Connection, ClientError>> {
            self.1.fetch_add(1, Ordering::Relaxed);
            let error = ClientError::NotKafka { address: "a:1".to_owned(), why: self.0.to_owned() };
            Box::pin(async move { Err(error) })
        }
    }

    #[test]
    fn a_large_response_halves_the_groups_and_leaves_the_broker_up() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let broker = Broker { id: 1, host: "a".to_owned(), port: 1, rack: None };
        let (groups, wanted) = (["a", "b", "c"].map(Str::from), Wanted::default());
        for (why, kind, attempts, expected) in [
            ("a frame of 10 bytes, 9 allowed", Kind::Group, 5, Some(3)),
            ("a frame of 10 bytes, 9 allowed", Kind::Queue, 5, Some(3)),
            ("a frame of -1 bytes", Kind::Group, 1, None),
        ] {
            let connector = Arc::new(Failing(why, AtomicUsize::new(0)));
            let found = runtime.block_on(async {
                let peer = Peer::local(connector.clone());
                let at = Coordinator { peer: &peer, broker: &broker };
                Box::pin(at.offsets(kind, &groups, &wanted, false)).await
            });
            let too_large = found.ok().map(|found| {
                found.values().filter(|one| matches!(one, Err(ErrorCode::MessageTooLarge))).count()
            });
            assert_eq!((connector.1.load(Ordering::Relaxed), too_large), (attempts, expected));
        }
    }
}
