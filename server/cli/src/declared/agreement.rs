//! Plans that no lagging broker distorts. A broker answers from its own copy of the metadata, and
//! no standard request says how old that is, so several brokers are compared.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use super::model::Actual;
use super::plan::Plan;
use super::read::{Interest, read};
use super::step::Step;
use crate::client::Cluster;
use crate::failure::Failure;
use crate::{embedded, progress};

/// Longer than a session, after which a broker that is cut off is no longer listed.
const PATIENCE: Duration = Duration::from_secs(30);
/// The brokers that must agree on a plan.
const COMPARED: usize = 5;

/// Makes a plan from what a broker reports.
pub(super) type Planner<'a> = &'a dyn Fn(&Actual) -> Plan;

/// Growing pauses, for a limited time.
pub(super) struct Waiting {
    deadline: Instant,
    pause: Duration,
}

impl Waiting {
    pub(super) fn new(patience: Duration) -> Waiting {
        Waiting { deadline: Instant::now() + patience, pause: Duration::from_millis(10) }
    }

    /// Waits a moment, unless the time is over.
    pub(super) fn pause(&mut self) -> bool {
        let goes_on = Instant::now() < self.deadline && !embedded::is_cancelled();
        if goes_on {
            thread::sleep(self.pause);
            self.pause = (self.pause * 2).min(Duration::from_secs(1));
        }
        goes_on
    }
}

/// Reads from single brokers, and does not ask one again that has failed to respond.
#[derive(Default)]
pub(super) struct Witnesses {
    silent: BTreeSet<i32>,
}

impl Witnesses {
    fn read(
        &mut self,
        cluster: &mut Cluster,
        node: i32,
        interest: &Interest<'_>,
    ) -> Option<Actual> {
        if self.silent.contains(&node) {
            return None;
        }
        let alive = cluster.briefly(node, |broker| Ok(broker.api_versions()?));
        let actual = alive.and_then(|_| read(cluster.broker(node)?, interest));
        let note = |failure: &Failure| {
            self.silent.insert(node);
            progress::warn(format_args!("broker {node} did not answer: {failure}"));
        };
        actual.inspect_err(note).ok()
    }

    /// The plan on which the brokers agree.
    pub(super) fn plan(
        &mut self,
        cluster: &mut Cluster,
        interest: &Interest<'_>,
        planner: Planner<'_>,
    ) -> Result<Plan, Failure> {
        let mut waiting = Waiting::new(PATIENCE);
        loop {
            let nodes = cluster.retrying(|cluster| Ok(cluster.brokers()?))?;
            let plan_at =
                |node: &i32| Some((*node, planner(&self.read(cluster, *node, interest)?)));
            let mut plans =
                nodes.iter().filter(|_| nodes.len() > 1).filter_map(plan_at).take(COMPARED);
            let Some((first, plan)) = plans.next() else {
                return Ok(planner(&cluster.retrying(|cluster| read(cluster.any()?, interest))?));
            };
            let Some((other, _)) = plans.find(|(_, other)| *other != plan) else { return Ok(plan) };
            progress::set(format_args!("waiting until brokers {first} and {other} agree"));
            if !waiting.pause() {
                return Err(Failure::Declined(format!(
                    "nothing was changed, since brokers {first} and {other} report different \
                     states: one lags, or the cluster keeps changing; see `corelog cluster \
                     status`, and try again"
                )));
            }
        }
    }

    /// Waits until each broker shows these steps, so that a second run finds nothing to do. They
    /// are committed, so a slow broker only causes a warning.
    pub(super) fn await_steps(
        &mut self,
        cluster: &mut Cluster,
        steps: &[Step],
        planner: Planner<'_>,
    ) {
        let interest = Interest { named: steps.iter().map(|step| &step.id).collect(), scope: None };
        let mut waiting = Waiting::new(PATIENCE);
        for node in cluster.brokers().unwrap_or_default().into_iter().filter(|_| !steps.is_empty())
        {
            while let Some(actual) = self.read(cluster, node, &interest) {
                let mut left = planner(&actual).steps.into_iter();
                let Some(Step { id, .. }) = left.find(|step| interest.named.contains(&step.id))
                else {
                    break;
                };
                progress::set(format_args!("waiting for broker {node} to apply the changes"));
                if !waiting.pause() {
                    progress::warn(format_args!(
                        "broker {node} does not show {id} as in the file; it lags, or somebody \
                         else has changed that"
                    ));
                    break;
                }
            }
        }
    }
}
