//! Findings about consumer groups whose committed offsets are past the end of a log.
//!
//! Each broker gets one attempt with the short timeout. A group or partition that a broker does not
//! describe, or that the user may not see, has no finding.

use std::collections::{BTreeMap, BTreeSet};

use corelog_client::shell;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::list_groups::ListGroupsRequest;

use super::Finding;
use crate::bulk::offsets::{self, End, Offsets};
use crate::bulk::{NAMES_PER_REQUEST, PARTITIONS_PER_REQUEST, PartitionKey, position};
use crate::client::{Connection, Topic};
use crate::cluster::survey::{Survey, in_parallel};
use crate::cluster::{nodes, some_partitions};
use crate::group::committed::{self, TopicNames};
use crate::output::counted;

const KIND: &str = "group_past_end";
/// Groups that get a finding each. One more finding counts the others.
const NAMED: usize = 16;

/// The committed offsets of each group.
type Commits = BTreeMap<String, Vec<(PartitionKey, i64)>>;

/// Asks the brokers that have responded to the survey.
pub(super) fn findings(survey: &Survey) -> Vec<Finding> {
    let active = survey.reports().filter(|(_, broker, _)| !broker.is_fenced);
    let brokers = Vec::from_iter(active.map(|(id, broker, _)| (id, broker.address.as_str())));
    let (topics, names) = (&survey.topics, TopicNames::new(&survey.topics));
    let commits =
        in_parallel(&brokers, |(_, at)| commits_at(&mut nodes::open(at).ok()?, topics, &names));
    let commits: Commits = commits.into_iter().flatten().flatten().collect();
    // The ends are newer than the commits, or a group that keeps up would seem to be ahead.
    let read: BTreeSet<PartitionKey> = commits.values().flatten().map(|(key, _)| *key).collect();
    let ends = in_parallel(&brokers, |(id, address)| {
        let is_led = |(at, index): &PartitionKey| topics[*at].leader(*index).ok() == Some(*id);
        ends_at(address, topics, &Vec::from_iter(read.iter().copied().filter(is_led)))
    });
    judge(topics, &commits, &ends.into_iter().flatten().flatten().collect())
}

fn commits_at(
    broker: &mut Connection,
    topics: &[Topic],
    names: &TopicNames<'_>,
) -> Option<Commits> {
    let listed = broker.call(&ListGroupsRequest::default()).ok()?.groups;
    let consumers = listed.iter().filter(|one| !one.group_type.eq_ignore_ascii_case("share"));
    let groups = Vec::from_iter(consumers.map(|one| &*one.group_id));
    let mut commits = Commits::new();
    for some in groups.chunks(NAMES_PER_REQUEST) {
        let Ok(results) = committed::find_all(broker, some, names) else { break };
        for (group, result) in some.iter().zip(results) {
            let known = result.into_iter().flatten().filter_map(|((topic, index), offset)| {
                Some(((position(topics, &topic)?, index), offset))
            });
            commits.insert((*group).to_owned(), known.collect());
        }
    }
    Some(commits)
}

fn ends_at(address: &str, topics: &[Topic], led: &[PartitionKey]) -> Option<Offsets> {
    let mut ends = Offsets::new();
    for some in led.chunks(PARTITIONS_PER_REQUEST) {
        let request = offsets::request(topics, some, End::Latest);
        for topic in nodes::open(address).ok()?.call(&request).ok()?.topics {
            let at = position(topics, &topic.name)?;
            let all = topic.partitions.iter();
            let known = all.filter(|one| one.error_code == ErrorCode::None && one.offset >= 0);
            ends.extend(known.map(|one| ((at, one.partition_index), one.offset)));
        }
    }
    Some(ends)
}

/// Notes, since any client may commit any offset, and a fault would hold up a rolling restart.
fn judge(topics: &[Topic], commits: &Commits, ends: &Offsets) -> Vec<Finding> {
    let mut all = commits.iter().filter_map(|(group, own)| of_group(group, own, topics, ends));
    let mut findings = Vec::from_iter(all.by_ref().take(NAMED));
    let more = all.count();
    if more > 0 {
        let problem = format!("{} past the end of a log", counted(more, "more group"));
        findings.push(Finding::note(KIND, problem, "reset the groups above to see the next ones"));
    }
    findings
}

fn of_group(
    group: &str,
    commits: &[(PartitionKey, i64)],
    topics: &[Topic],
    ends: &Offsets,
) -> Option<Finding> {
    let past = commits.iter().filter_map(|(key, offset)| {
        let end = ends.get(key).filter(|end| *end < offset)?;
        Some((&topics[key.0].name, key.1, offset, end))
    });
    let (topic, index, offset, end) = past.clone().next()?;
    let names = Vec::from_iter(past.map(|(topic, index, ..)| format!("{topic}-{index}")));
    let problem = format!(
        "group {group:?} is past the end of {}, and may skip new records: its offset in \
         {topic}-{index} is {offset}, and that log ends at {end}",
        some_partitions(&names)
    );
    let flags = format!("{} --partition {index} --to TIME", shell::flag("topic", topic));
    let remedy = format!(
        "stop the group's consumers, and reset each such partition to the time at which its log \
         lost its end: `{}`",
        shell::command("group reset", group, &flags)
    );
    Some(Finding::note(KIND, problem, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Partition 0 ends at 5, and the end of partition 1 is unknown.
    fn judged(commits: &Commits) -> Vec<Finding> {
        judge(&Survey::healthy().topics, commits, &Offsets::from([((0, 0), 5)]))
    }

    #[test]
    fn only_an_offset_past_a_known_end_gets_a_command() {
        for (group, index, offset, expected) in [
            ("g", 0, 5, None),
            ("g", 1, 6, None),
            ("g", 0, 6, Some("corelog group reset g --topic t --partition 0 --to TIME")),
            ("a; b", 0, 6, Some("corelog group reset 'a; b' --topic t --partition 0 --to TIME")),
        ] {
            let found = judged(&[(group.to_owned(), vec![((0, index), offset)])].into());
            assert_eq!(found.first().and_then(|one| one.remedy.split('`').nth(1)), expected);
        }
    }

    #[test]
    fn further_groups_are_counted() {
        let found = judged(&(0..NAMED + 2).map(|id| (id.to_string(), vec![((0, 0), 6)])).collect());
        assert_eq!(found[NAMED].problem, "2 more groups past the end of a log");
    }
}
