//! The page that is printed.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::{self, Formatter};

use corelog_wire::messages::activity::LaggingGroup;
use serde::Serialize;

use super::ask::{Answer, known};
use super::cores::{self, Core};
use super::history::{self, History, thousandth};
use super::topics::TopicRates;
use crate::escape::Escaped;
use crate::output::{Table, at_least, duration};
use crate::rates::{Rates, printable, table};
use crate::status::hot_cores;
use crate::top::shard_table;

/// Partitions that the text names for each shard.
const NAMED: usize = 3;

#[derive(Debug, Serialize)]
pub(super) struct Page {
    brokers: Vec<Broker>,
    /// The busiest first. Null if no broker has reported rates.
    topics: Option<Vec<Rates>>,
    /// Whether every broker has, so that the rates are not too low.
    are_rates_complete: bool,
    /// The furthest behind in records first.
    groups: Vec<Group>,
    /// Whether every broker has found the lag of its groups, so that no group is missing.
    is_lag_complete: bool,
}

/// With an error, the other fields are null or empty.
#[derive(Debug, Default, Serialize)]
struct Broker {
    id: i32,
    error: Option<String>,
    uptime_seconds: Option<f64>,
    /// Since its start.
    damaged_batches: Option<u64>,
    repairs: Option<u64>,
    skipped_ranges: Option<u64>,
    /// Whether it has found the lag of all groups that it coordinates.
    is_lag_complete: bool,
    history: History,
    /// The time over which `cores` were measured.
    seconds: Option<f64>,
    cores: Vec<Core>,
    /// On hot cores.
    advice: Vec<String>,
    /// The same advice, in its parts.
    hot_cores: Vec<hot_cores::HotCore>,
}

#[derive(Debug, Serialize)]
struct Group {
    name: String,
    coordinator: i32,
    members: i32,
    records: u64,
    seconds: Option<f64>,
    /// Whether those two are lower bounds.
    is_lag_partial: bool,
    is_age_partial: bool,
}

impl Page {
    /// The advice needs the hottest partitions of all topics.
    pub(super) fn new(answers: &[Answer], rows: usize, has_all_topics: bool) -> Page {
        let mut groups = Vec::new();
        for Answer { id, activity } in answers {
            let lagging = activity.iter().flat_map(|activity| &activity.groups);
            groups.extend(lagging.map(|group| Group::new(*id, group)));
        }
        groups.sort_by_key(|group| Reverse(group.records));
        // A former coordinator lists a group until its next survey.
        let mut names = BTreeSet::new();
        groups.retain(|group| names.insert(group.name.clone()));
        groups.truncate(rows);
        let brokers = Vec::from_iter(answers.iter().map(|one| Broker::new(one, has_all_topics)));
        let rates = TopicRates::sum(answers);
        Page {
            topics: rates.busiest(rows),
            are_rates_complete: rates.is_complete,
            groups,
            is_lag_complete: brokers.iter().all(|broker| broker.is_lag_complete),
            brokers,
        }
    }

    fn write_brokers(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let head = ["broker"].into_iter().chain(history::HEAD).map(str::to_owned);
        let mut rows = vec![Vec::from_iter(head)];
        for broker in &self.brokers {
            if let Some(cells) = broker.history.cells() {
                rows.push([broker.id.to_string()].into_iter().chain(cells).collect());
            }
        }
        match rows.len() {
            1 => f.write_str("no samples")?,
            _ => write!(f, "{}", Table(rows))?,
        }
        for Broker { id, error, .. } in &self.brokers {
            error.iter().try_for_each(|why| write!(f, "\nbroker {id}: {}", Escaped(why)))?;
        }
        Ok(())
    }
}

impl Broker {
    fn new(answer: &Answer, has_all_topics: bool) -> Broker {
        let id = answer.id;
        let activity = match &answer.activity {
            Ok(activity) => activity,
            Err(why) => return Broker { id, error: Some(why.clone()), ..Broker::default() },
        };
        let (cores, traffic) = answer.rates().map(cores::of).unzip();
        let advised = traffic.as_ref().filter(|_| has_all_topics);
        Broker {
            id,
            error: None,
            uptime_seconds: thousandth(activity.uptime_ms),
            damaged_batches: known(activity.damaged_batches),
            repairs: known(activity.repairs),
            skipped_ranges: known(activity.skipped_ranges),
            is_lag_complete: activity.is_lag_complete,
            history: History::new(&activity.samples),
            seconds: traffic.as_ref().map(|traffic| traffic.seconds),
            cores: cores.unwrap_or_default(),
            advice: advised.map(hot_cores::advice).unwrap_or_default(),
            hot_cores: advised.map(hot_cores::find).unwrap_or_default(),
        }
    }

    fn write_cores(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Some(seconds) = self.seconds else { return Ok(()) };
        let mut shards = shard_table(self.cores.iter().map(|core| &core.shard));
        // They replace the busiest topics, in the last column.
        let hottest = self.cores.iter().map(|core| {
            let names = core.hottest_partitions.iter().take(NAMED).map(|one| one.name());
            Vec::from_iter(names).join(",")
        });
        let cells = ["hottest partitions".to_owned()].into_iter().chain(hottest);
        for (row, cell) in shards.0.iter_mut().zip(cells) {
            row.pop();
            row.push(cell);
        }
        write!(f, "\n\nbroker {}, in {seconds:.1} s\n{shards}", self.id)?;
        self.advice.iter().try_for_each(|advice| write!(f, "\n- {}", Escaped(advice)))
    }
}

impl Group {
    fn new(coordinator: i32, group: &LaggingGroup) -> Group {
        Group {
            name: group.name.to_string(),
            coordinator,
            members: group.members,
            records: known(group.records).unwrap_or(0),
            seconds: thousandth(group.lag_ms),
            is_lag_partial: group.is_lag_partial,
            is_age_partial: group.is_age_partial,
        }
    }

    fn row(&self) -> Vec<String> {
        let time = self.seconds.map(|seconds| duration((seconds * 1e3) as i64));
        vec![
            printable(&self.name),
            at_least(Some(self.records), self.is_lag_partial),
            at_least(time, self.is_age_partial),
            self.members.to_string(),
        ]
    }
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.write_brokers(f)?;
        self.brokers.iter().try_for_each(|broker| broker.write_cores(f))?;
        match self.topics.as_deref() {
            None => {}
            Some([]) => f.write_str("\n\nno topic has traffic")?,
            Some(topics) => write!(f, "\n\n{}", table("busiest topic", topics))?,
        }
        if self.topics.is_some() && !self.are_rates_complete {
            f.write_str("\nparts of the rates are missing: not every broker has reported its own")?;
        }
        let head = ["lagging group", "records", "time", "members"].map(str::to_owned).to_vec();
        let rows = [head].into_iter().chain(self.groups.iter().map(Group::row));
        if !self.groups.is_empty() {
            write!(f, "\n\n{}", Table(rows.collect()))?;
        }
        if !self.is_lag_complete {
            f.write_str("\n\nthe lag of some groups is unknown; see `corelog group list --lag`")?;
        }
        Ok(())
    }
}
