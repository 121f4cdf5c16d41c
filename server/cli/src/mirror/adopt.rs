//! Makes existing topics mirrored, if nobody has written to them since their comparison.
//!
//! If the command dies before it has confirmed that, the copier's own comparison stops such a log.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::ask;
use super::logs::{self, Logs, TopicLogs};
use super::topics::{self, Marked, Marks};
use super::words::some;
use crate::client::Cluster;
use crate::failure::Failure;
use crate::progress;

/// For the leaders to apply the change.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Unchanged,
    /// A broker has yet to refuse writes, or to report an end.
    Pending,
    Written,
}

pub(super) fn judge(before: &TopicLogs, after: Option<&TopicLogs>) -> Verdict {
    match after.filter(|after| !after.ends.contains(&None)) {
        Some(after) if after.ends != before.ends || !after.open.is_empty() => Verdict::Written,
        Some(after) if after.marks.iter().all(|marks| marks.mirror.is_some()) => Verdict::Unchanged,
        _ => Verdict::Pending,
    }
}

/// The topics to adopt.
pub(super) struct Adoption {
    /// From before the comparison.
    before: Logs,
    marked: Marked,
}

impl Adoption {
    /// `adoptable` has each topic's value of `mirror.source`.
    pub(super) fn new(
        mirror: &str,
        adoptable: &BTreeMap<String, String>,
        mut before: Logs,
    ) -> Result<Adoption, Failure> {
        before.retain(|topic, log| adoptable.contains_key(topic) && !log.ends.contains(&None));
        if before.len() < adoptable.len() {
            return Err(Failure::Declined(format!(
                "the ends of {} are unknown; an adoption needs their leaders, and \
                 DESCRIBE_CONFIGS and ALTER_CONFIGS on the topics",
                some("topic", adoptable.keys().filter(|topic| !before.contains_key(*topic)))
            )));
        }
        let marked = adoptable.iter().map(|(topic, source)| {
            let (mirror, source) = (Some(mirror.to_owned()), Some(source.clone()));
            let adopted = before[topic].marks[0].next_adoption();
            (topic.clone(), Marks { mirror, source, adopted, ..Marks::default() })
        });
        let marked = marked.collect();
        Ok(Adoption { before, marked })
    }

    /// Adopts all topics, or gives them back. The mirror must be paused, or it would move the ends.
    pub(super) fn run(&self, cluster: &mut Cluster) -> Result<(), Failure> {
        progress::set(format_args!("adopting {}", some("topic", self.marked.keys())));
        topics::write(cluster, &self.marked, true)?;
        // Even a brief adoption fails producers, and drops the markers of their transactions.
        self.refuse_written(cluster)?;
        let done = topics::write(cluster, &self.marked, false).and_then(|()| self.confirm(cluster));
        if done.is_err() {
            let former = self.before.iter().map(|(name, log)| {
                // Without a seal, brokers end the mirroring of a topic only together with this
                // time.
                let adopted = log.marks[0].adopted.clone().or_else(|| Some("0".to_owned()));
                (name.clone(), Marks { adopted, ..log.marks[0].clone() })
            });
            topics::write(cluster, &former.collect(), false)?;
        }
        done
    }

    /// Returns the topics whose verdict is pending.
    fn refuse_written(&self, cluster: &mut Cluster) -> Result<Vec<&String>, Failure> {
        let after = logs::read(cluster, |topic, _| self.marked.contains_key(topic))?;
        let [written, pending] = [Verdict::Written, Verdict::Pending].map(|verdict| {
            let all = self.before.iter();
            let found = all.filter(|(topic, log)| judge(log, after.get(*topic)) == verdict);
            Vec::from_iter(found.map(|(topic, _)| topic))
        });
        if !written.is_empty() {
            return Err(Failure::Declined(format!(
                "nothing was adopted: producers still write to {}; stop them, and see \
                 `corelog transaction find-hanging` if they use transactions",
                some("local topic", written)
            )));
        }
        Ok(pending)
    }

    fn confirm(&self, cluster: &mut Cluster) -> Result<(), Failure> {
        let began = Instant::now();
        loop {
            let pending = self.refuse_written(cluster)?;
            if pending.is_empty() {
                return Ok(());
            }
            if began.elapsed() > PATIENCE {
                return Err(Failure::Declined(format!(
                    "nothing was adopted: the leaders of {} have not confirmed their ends; see \
                     `corelog cluster status`",
                    some("topic", pending)
                )));
            }
            ask::pause()?;
        }
    }
}
