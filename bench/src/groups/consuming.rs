//! `open --groups`: consumer groups that follow a load. Each has one member, which fetches from
//! every leader, sends heartbeats and commits its positions.

use std::thread;
use std::time::Duration;

use corelog_measure::address::Address;
use corelog_measure::latencies::Latencies;
use corelog_measure::report::{Report, now_ms};

use super::member::Member;
use crate::client::{GROUP_KEY, connect, coordinator, persist};
use crate::failure::Failure;
use crate::follow::Consumer;
use crate::produce::{Identity, Outcome, Plan};

/// Between a member's commits, and between its heartbeats.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs the load as idempotent producers, and reports the latency until each group has a batch.
///
/// # Errors
/// A connection fails, a request is refused, or a group misses records.
pub(crate) fn run(
    plan: &Plan<'_>,
    bootstrap: &Address,
    count: usize,
    report: &mut Report,
) -> Result<Outcome, Failure> {
    let plan = Plan { identity: Identity::Timed, ..*plan };
    let mut connection = connect(bootstrap)?;
    let mut groups = Vec::new();
    for nth in 0..count {
        // A new name, since the member of an earlier run stays until its session expires.
        let name = format!("bench-{}-{nth}", now_ms());
        let address = coordinator(&mut connection, GROUP_KEY, &name)?;
        let mut member = Member::new(connect(&address)?, name, plan.topic.name.to_string());
        persist(|| member.join())?;
        let consumer = Consumer::start(plan.topic.clone(), 1)?;
        consumer.time_receipts(plan.warm_up);
        groups.push((member, consumer));
    }
    let outcome = thread::scope(|scope| -> Result<Outcome, Failure> {
        let producing = scope.spawn(|| plan.run());
        while !producing.is_finished() {
            for (member, consumer) in &mut groups {
                thread::sleep(INTERVAL.div_f64(count as f64));
                persist(|| member.heartbeat())?;
                persist(|| member.commit(plan.topic, &consumer.positions()))?;
            }
        }
        producing.join().map_err(|_| Failure::Thread)?
    })?;
    let mut receipts = Latencies::new();
    for (_, consumer) in groups {
        receipts.merge(&consumer.receipts()?);
    }
    report.latencies("receipt", &receipts);
    Ok(outcome)
}
