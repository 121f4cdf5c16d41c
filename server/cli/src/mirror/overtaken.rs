//! Raises the offsets that a log's start has passed. A mirror holds offsets back, and its source
//! may be lost before the next round raises them. Their consumers might begin at the end.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::metadata::name::CONSUMER_OFFSETS;
use corelog_mirror::report::Problem;
use corelog_wire::messages::list_groups::ListGroupsRequest;

use super::topics::Marked;
use super::words::some;
use crate::bulk::offsets::{self, End};
use crate::bulk::{Brokers, all_partitions, position};
use crate::client::{Cluster, Topic, topics_at};
use crate::failure::{self, Failure};
use crate::group::committed::{TopicNames, find_all};
use crate::group::reset::set_offsets;

const WHAT: &str = "groups' offsets";
const REMEDY: &str = "before their consumers start, run the command again as a user who may read \
                      these groups and topics";

/// The new offsets by partition, for each group and the position of a topic.
type Raises = BTreeMap<(String, usize), Vec<(i32, i64)>>;

/// A queue needs none of this: its broker moves it to the log's start.
pub(super) fn raise(cluster: &mut Cluster, sealed: &Marked) -> Result<Vec<Problem>, Failure> {
    let mut topics = cluster.retrying(|cluster| Ok(topics_at(cluster.any()?, None)?))?;
    // No broker lists the groups of a partition without a leader.
    let mut offsets = topics.iter().filter(|topic| topic.name == CONSUMER_OFFSETS);
    let are_listed = offsets.all(|it| it.partitions.iter().all(|one| it.leader(one.index).is_ok()));
    topics.retain(|topic| sealed.contains_key(&topic.name));
    let (raises, is_complete) = find(cluster, &topics)?;
    let (mut problems, mut raised, mut refused) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
    for ((group, at), starts) in &raises {
        match set_offsets(cluster, group, &topics[*at], starts) {
            Ok(()) => _ = raised.insert(group),
            // Its members have chosen where they read.
            Err(Failure::GroupInUse { .. }) => {}
            Err(failure) => _ = refused.insert(group, failure),
        }
    }
    if !raised.is_empty() {
        let problem =
            format!("offsets are raised to the log's start for {}", some("group", raised));
        let remedy =
            "the records before it were deleted; consumers continue with the first one left";
        problems.push(Problem::note("group_raised", problem, remedy));
    }
    if let Some(why) = refused.values().next() {
        let groups = some("group", refused.keys());
        let problem = format!("{groups} may skip to the end from before the log's start: {why}");
        problems.push(Problem::fault("group_overtaken", problem, REMEDY));
    }
    if !(is_complete && are_listed) {
        let problem = "some offsets were not compared with their logs' starts, since a broker did \
                       not respond or denied it; a consumer whose offset is before the start may \
                       skip to the end";
        problems.push(Problem::note("group_unchecked", problem, REMEDY));
    }
    Ok(problems)
}

/// Also returns whether every request was answered.
fn find(cluster: &mut Cluster, topics: &[Topic]) -> Result<(Raises, bool), Failure> {
    let (mut brokers, mut raises) = (Brokers::new(cluster)?, Raises::new());
    let mut starts = offsets::find(&mut brokers, topics, all_partitions(topics), End::Earliest);
    starts.retain(|_, start| *start > 0);
    let names = TopicNames::new(topics);
    for node in if starts.is_empty() { Vec::new() } else { brokers.listed() } {
        let listed = brokers.ask(node, WHAT, |broker| {
            let response = broker.call(&ListGroupsRequest::default())?;
            failure::check(response.error_code, None, || "the groups".to_owned())?;
            Ok(response.groups)
        });
        let groups =
            listed.iter().flatten().filter(|it| !it.group_type.eq_ignore_ascii_case("share"));
        let ids = Vec::from_iter(groups.map(|group| &*group.group_id));
        let found = brokers.ask_each(node, WHAT, &ids, |broker, ids| find_all(broker, ids, &names));
        for (group, committed) in found {
            for ((topic, index), offset) in committed {
                let Some(at) = position(topics, &topic) else { continue };
                if let Some(start) = starts.get(&(at, index)).filter(|start| offset < **start) {
                    raises.entry((group.to_owned(), at)).or_default().push((index, *start));
                }
            }
        }
    }
    Ok((raises, brokers.gaps.is_empty()))
}
