//! When topics were last written and read: asks all brokers at once, and combines their reports.

mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use corelog_wire::messages::usage::{TopicUsage, UsageQuery};

use crate::bulk::Gaps;
use crate::client::{Cluster, Topic, open_within};
use crate::clock;
use crate::cluster::nodes::{QUICK, symptom};
use crate::cluster::survey::in_parallel;
use crate::failure::Failure;
use verdict::Seen;
pub(super) use verdict::{Doubt, Verdict};

/// The columns of [`Verdict::words`].
pub(super) const HEAD: [&str; 2] = ["last write", "last read"];

const TOPICS_PER_REQUEST: usize = 2_000;

const NO_RECORD: &str = "it is Apache Kafka or an older Corelog";

/// One broker's answers.
#[derive(Default)]
struct Report {
    unbroken_ms: i64,
    topics: BTreeMap<[u8; 16], TopicUsage>,
}

/// The use of some topics.
pub(super) struct Uses {
    /// In the order of the topics.
    pub(super) verdicts: Vec<Verdict>,
    /// False if the brokers that have answered keep no record.
    pub(super) is_recorded: bool,
    /// The brokers with replicas of these topics that have not reported, each with the reason.
    missing: BTreeMap<i32, String>,
}

impl Uses {
    /// Asks the brokers that the last metadata have named, apart from the `silent` ones. Each has
    /// `patience` for an answer.
    pub(super) fn ask(
        cluster: &Cluster,
        topics: &[Topic],
        silent: &[i32],
        patience: Duration,
    ) -> Uses {
        let asked = cluster.addresses().iter().filter(|(id, _)| !silent.contains(id));
        let asked = Vec::from_iter(asked.filter(|_| !topics.is_empty()));
        let answers = in_parallel(&asked, |(_, address)| report(address, topics, patience));
        let is_recorded = is_recorded(&answers);
        let (mut reports, mut reasons) = (BTreeMap::new(), BTreeMap::new());
        for ((&id, _), answer) in asked.into_iter().zip(answers) {
            match answer {
                Ok(Some(report)) => drop(reports.insert(id, report)),
                Ok(None) => drop(reasons.insert(id, NO_RECORD.to_owned())),
                Err(failure) => drop(reasons.insert(id, symptom(&failure))),
            }
        }
        let all: BTreeSet<i32> = topics.iter().flat_map(hosts).collect();
        let missing = all.into_iter().filter(|id| !reports.contains_key(id));
        let reason = |id| (id, reasons.remove(&id).unwrap_or_else(|| "it is down".to_owned()));
        Uses {
            verdicts: topics.iter().map(|topic| verdict(topic, &reports)).collect(),
            is_recorded,
            missing: missing.map(reason).collect(),
        }
    }

    /// Names the brokers whose reports are missing, unless no broker keeps a record.
    pub(super) fn add_gaps(&self, gaps: &mut Gaps) {
        for (id, why) in self.missing.iter().filter(|_| self.is_recorded) {
            gaps.add(&format!("the last writes and reads on broker {id}"), why);
        }
    }
}

/// A broker that fails is taken to be like those that answer.
fn is_recorded<T, E>(answers: &[Result<Option<T>, E>]) -> bool {
    let has_records = answers.iter().flatten().map(Option::is_some);
    has_records.max().unwrap_or(!answers.is_empty())
}

fn hosts(topic: &Topic) -> BTreeSet<i32> {
    topic.partitions.iter().flat_map(|partition| &partition.replicas).copied().collect()
}

fn verdict(topic: &Topic, reports: &BTreeMap<i32, Report>) -> Verdict {
    let seen = reports.iter().filter_map(|(id, Report { unbroken_ms, topics })| {
        Some((*id, Seen { usage: topics.get(&topic.id.0)?, unbroken_ms: *unbroken_ms }))
    });
    Verdict::new(&hosts(topic), &seen.collect(), clock::now().0)
}

/// `None` from a broker that does not know the query.
fn report(address: &str, topics: &[Topic], patience: Duration) -> Result<Option<Report>, Failure> {
    let mut broker = open_within(address, QUICK)?;
    broker.set_timeout(patience)?;
    let mut all = Report::default();
    for some in topics.chunks(TOPICS_PER_REQUEST) {
        let usage = Some(UsageQuery { topics: some.iter().map(|topic| topic.id).collect() });
        let request =
            DescribeLogDirsRequest { topics: Some(Vec::new()), usage, ..Default::default() };
        let Some(report) = broker.call(&request)?.usage else { return Ok(None) };
        all.unbroken_ms = report.unbroken_ms;
        all.topics.extend(report.topics.into_iter().map(|topic| (topic.id.0, topic)));
    }
    Ok(Some(all))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dead_broker_does_not_give_apache_kafka_a_record() {
        let (corelog, kafka, dead) = (Ok(Some(())), Ok(None), Err(()));
        for (answers, expected) in [
            (vec![], false),
            (vec![kafka], false),
            (vec![kafka, dead], false),
            (vec![dead], true),
            (vec![kafka, corelog, dead], true),
        ] {
            assert_eq!(is_recorded(&answers), expected, "{answers:?}");
        }
    }
}
