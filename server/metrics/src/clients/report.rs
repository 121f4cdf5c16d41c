//! Joins the pages of all shards into a broker's report.

use std::cmp::Reverse;
use std::collections::btree_map::Entry::{Occupied, Vacant};
use std::collections::{BTreeMap, BTreeSet};

use corelog_core::acl::ResourceType;
use corelog_core::id::{Instant, TopicId};
use corelog_core::metadata::Image;
use corelog_wire::messages::clients::{ClientQuery, ClientReport, ClientRow, ClientTopic};
use corelog_wire::text::Str;

use super::entry::{Flow, Seen, TopicUse, weight};
use super::roster::Page;
use crate::activity::signed;

/// Clients in a report, whatever the query says.
const MOST_CLIENTS: usize = 100_000;

/// Topics that a row lists.
const LISTED_TOPICS: usize = 100;

/// A new client's first request would otherwise be a huge rate.
const SHORTEST_MS: u64 = 1_000;

/// What decides on the names in a report.
pub(super) struct View<'a> {
    pub(super) now: Instant,
    /// `None` for a topic that is deleted, or that the caller may not describe.
    pub(super) topic_name: &'a dyn Fn(TopicId) -> Option<Str>,
    pub(super) shows_group: &'a dyn Fn(&str) -> bool,
}

/// The response to a query, with the topics and groups that `may_describe` allows. Its time grows
/// with the number of clients, so it is not for a shard's thread.
pub fn report(
    query: &ClientQuery,
    pages: Vec<Page>,
    (image, now): (&Image, Instant),
    may_describe: impl Fn(ResourceType, &str) -> bool,
) -> ClientReport {
    let topic_name = &|id| {
        let name = &*image.topic_by_id(id)?.name;
        may_describe(ResourceType::Topic, name).then(|| Str::from(name))
    };
    let shows_group = &|name: &str| may_describe(ResourceType::Group, name);
    View { now, topic_name, shows_group }.report(query, pages)
}

impl View<'_> {
    pub(super) fn report(&self, query: &ClientQuery, pages: Vec<Page>) -> ClientReport {
        let (mut merged, mut incomplete, mut forgotten) = (BTreeMap::new(), BTreeSet::new(), 0);
        for page in pages {
            forgotten += page.forgotten;
            incomplete.extend(page.incomplete);
            for seen in page.clients {
                match merged.entry(seen.key.clone()) {
                    Vacant(place) => drop(place.insert(seen)),
                    Occupied(known) => Seen::merge(known.into_mut(), seen),
                }
            }
        }
        let is_wanted = |seen: &Seen| query.topic.is_none() || !seen.topics.is_empty();
        let mut all: Vec<Seen> = merged.into_values().filter(is_wanted).collect();
        all.sort_by_cached_key(|seen| Reverse((weight(&seen.recent), seen.last_seen)));
        let most = usize::try_from(query.max_clients).unwrap_or(0).min(MOST_CLIENTS);
        ClientReport {
            unlisted: signed(all.len().saturating_sub(most) as u64),
            clients: all.into_iter().take(most).map(|seen| self.row(seen)).collect(),
            forgotten: signed(forgotten),
            incomplete: signed(incomplete.len() as u64),
        }
    }

    fn row(&self, seen: Seen) -> ClientRow {
        let mut topics = self.topics(seen.topics);
        let unlisted_topics = signed(topics.len().saturating_sub(LISTED_TOPICS) as u64);
        topics.truncate(LISTED_TOPICS);
        let groups = BTreeSet::from_iter(seen.groups.iter().map(|name| &**name));
        let groups = groups.into_iter().filter(|name| (self.shows_group)(name));
        let key = &seen.key;
        ClientRow {
            principal: Str::from(&*key.principal),
            client_id: Str::from(&*key.client_id),
            address: Str::from(key.address.to_string()),
            software: Str::from(&*key.software),
            kind: key.kind as i8,
            open_connections: seen.open_connections.into(),
            idle_ms: self.ms_ago(Some(seen.last_seen)),
            current_ms: signed(self.now.ms_since(seen.since).max(SHORTEST_MS)),
            current: seen.current,
            recent: seen.recent,
            last_error: seen.last_error.map(|(_, error)| error).unwrap_or_default(),
            last_error_ms_ago: self.ms_ago(seen.last_error.map(|(at, _)| at)),
            topics,
            unlisted_topics,
            groups: groups.map(Str::from).collect(),
        }
    }

    /// Each visible topic once, the busiest first.
    fn topics(&self, of_shards: Vec<(TopicId, TopicUse<Flow>)>) -> Vec<ClientTopic> {
        let mut merged = BTreeMap::<_, TopicUse<Flow>>::new();
        for (id, used) in of_shards {
            let sum = merged.entry(id).or_default();
            sum.flow.add(&used.flow);
            (sum.written, sum.read) = (sum.written.max(used.written), sum.read.max(used.read));
        }
        let rows = merged.into_iter().filter_map(|(id, used)| {
            let Flow { bytes_in, bytes_out, records_in } = used.flow;
            let [write_ms_ago, read_ms_ago] = [used.written, used.read].map(|at| self.ms_ago(at));
            let name = (self.topic_name)(id)?;
            Some(ClientTopic { name, bytes_in, bytes_out, records_in, write_ms_ago, read_ms_ago })
        });
        let mut rows = Vec::from_iter(rows);
        rows.sort_by_key(|row| Reverse(row.bytes_in + row.bytes_out));
        rows
    }

    fn ms_ago(&self, then: Option<Instant>) -> i64 {
        then.map_or(-1, |then| signed(self.now.ms_since(then)))
    }
}
