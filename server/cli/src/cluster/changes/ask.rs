//! Reads the list of changes. Every broker has all of it, so the most current one is asked.

use std::collections::BTreeMap;

use corelog_wire::messages::changes::{ChangePage, ChangeQuery, ListedChange};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use crate::client::{Connection, address};
use crate::cluster::nodes::{self, BULK, symptom};
use crate::cluster::survey::{describe_brokers, in_parallel};
use crate::failure::{Failure, check};

const NO_LIST: &str = "it is Apache Kafka or an older Corelog, which records no change of offsets, \
                       groups, records or schemas";

/// The broker that is asked for the list.
pub(super) struct Source {
    broker: Connection,
    /// Its answer without changes.
    pub(super) state: ChangePage,
    /// Why each of the other brokers has not answered.
    pub(super) silent: BTreeMap<i32, String>,
}

impl Source {
    /// # Errors
    /// `node` is no broker, or no broker has a list.
    pub(super) fn find(mut node: Connection) -> Result<Source, Failure> {
        if !nodes::is_broker(&node) {
            let why = format!("{} is a controller; use a broker's address", node.address());
            return Err(Failure::Usage(why));
        }
        let brokers = describe_brokers(&mut node)?.brokers;
        let answers = in_parallel(&brokers, |broker| {
            if broker.is_fenced {
                return Err("it is fenced".to_owned());
            }
            let opened = nodes::open(&address(&broker.host, broker.port)).map_err(Failure::from);
            let source = opened.and_then(Source::of).map_err(|failure| symptom(&failure))?;
            source.ok_or_else(|| NO_LIST.to_owned())
        });
        // The advertised addresses may be out of reach, as behind a forwarded port.
        let (mut sources, mut silent) = (Vec::from_iter(Source::of(node)?), BTreeMap::new());
        for (broker, answer) in brokers.iter().zip(answers) {
            match answer {
                Ok(source) => sources.push(source),
                Err(why) => drop(silent.insert(broker.broker_id, why)),
            }
        }
        let newest = sources.into_iter().max_by_key(|source| source.state.newest_id);
        let why = "no broker that answers has a list of changes; that needs Corelog 0.4.0 or later";
        Ok(Source { silent, ..newest.ok_or_else(|| Failure::Declined(why.to_owned()))? })
    }

    fn of(mut broker: Connection) -> Result<Option<Source>, Failure> {
        broker.set_timeout(BULK)?;
        let state = page(&mut broker, &ChangeQuery::default())?;
        Ok(state.map(|state| Source { broker, state, silent: BTreeMap::new() }))
    }

    /// The newest changes that match, and whether there are more.
    pub(super) fn list(
        &mut self,
        query: &ChangeQuery,
        limit: usize,
    ) -> Result<(Vec<ListedChange>, bool), Failure> {
        let (mut query, mut changes) = (query.clone(), Vec::new());
        while changes.len() <= limit {
            query.limit = i32::try_from(limit - changes.len() + 1).unwrap_or(i32::MAX);
            let Some(page) = page(&mut self.broker, &query)? else { break };
            changes.extend(page.changes);
            if page.next_before_id < 0 {
                break;
            }
            query.before_id = page.next_before_id;
        }
        let has_more = changes.len() > limit;
        changes.truncate(limit);
        Ok((changes, has_more))
    }
}

/// `None` from a broker that does not know the query.
fn page(broker: &mut Connection, query: &ChangeQuery) -> Result<Option<ChangePage>, Failure> {
    let (topics, changes) = (Some(Vec::new()), Some(query.clone()));
    let response =
        broker.call(&DescribeLogDirsRequest { topics, changes, ..Default::default() })?;
    if response.changes.is_some() {
        check(response.error_code, None, || format!("the changes at {}", broker.address()))?;
    }
    Ok(response.changes)
}
