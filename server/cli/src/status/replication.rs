//! The broker's part in its cluster, and the remedies for faults of replication.

use crate::output::counted;
use corelog_metrics::report::{Affected, Replication};

/// Two lines of the page.
pub(super) fn summary(state: &Replication) -> String {
    let Replication { leaders, replicas, reassigning, max_follower_lag, .. } = state;
    let controller = state.controller.as_deref().unwrap_or("unknown");
    format!(
        "{} unfenced, controller {controller}\nleads {leaders} of its {replicas} partitions: {} \
         under-replicated, {reassigning} reassigning; largest follower lag {max_follower_lag}",
        counted(state.brokers as usize, "broker"),
        state.under_replicated.count,
    )
}

/// The most urgent first. This broker's own fencing is a failing check.
pub(super) fn advice(state: &Replication) -> Vec<String> {
    let mut advice = Vec::new();
    if state.controller.is_none() {
        advice.push(
            "no contact with an active controller, so no leader can fail over: check that a \
             majority of the controllers runs, and that this broker reaches them"
                .to_owned(),
        );
    }
    let partitions = [
        (
            &state.leaderless,
            "without a leader",
            "start a broker that has an eligible replica; `corelog cluster status` tells more",
        ),
        (
            &state.under_min_isr,
            "under min.insync.replicas and refusing acks=all",
            "start or repair the brokers of the missing replicas",
        ),
        (
            &state.under_replicated,
            "under-replicated",
            "`corelog topic describe` shows the missing replicas; stop no other broker meanwhile",
        ),
    ];
    for (Affected { count, example }, fault, remedy) in partitions {
        if let Some(example) = example {
            let count = counted(*count as usize, "partition");
            advice.push(format!("{count} {fault}, such as {example}: {remedy}"));
        }
    }
    for broker in &state.fenced_brokers {
        advice.push(format!(
            "broker {broker} is fenced: start it or read its log; if it is gone for good, reassign \
             its partitions and unregister it"
        ));
    }
    if state.unreachable_leaders > 0 {
        advice.push(format!(
            "cannot fetch from {}: the log has the addresses; check advertised.listeners and the \
             network",
            counted(state.unreachable_leaders as usize, "leader")
        ));
    }
    if state.failed_followers > 0 {
        let count = counted(state.failed_followers as usize, "partition");
        advice.push(format!("cannot replicate {count}: the log has the names and the errors"));
    }
    advice
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fault_has_one_line_of_advice() {
        type Fault = fn(&mut Replication);
        fn two() -> Affected {
            Affected { count: 2, example: Some("t-1".to_owned()) }
        }
        let sound = Replication { controller: Some("c:1".to_owned()), ..Replication::default() };
        assert_eq!(advice(&sound), [""; 0]);
        let faults: [(Fault, &str); 7] = [
            (|state| state.controller = None, "no contact with an active controller"),
            (|state| state.leaderless = two(), "2 partitions without a leader, such as t-1"),
            (|state| state.under_min_isr = two(), "2 partitions under min.insync.replicas"),
            (|state| state.under_replicated = two(), "2 partitions under-replicated"),
            (|state| state.fenced_brokers = vec![3], "broker 3 is fenced"),
            (|state| state.unreachable_leaders = 1, "cannot fetch from 1 leader:"),
            (|state| state.failed_followers = 4, "cannot replicate 4 partitions"),
        ];
        for (fault, start) in faults {
            let mut state = sound.clone();
            fault(&mut state);
            let advice = advice(&state);
            assert!(advice.len() == 1 && advice[0].starts_with(start), "{advice:?}");
        }
    }
}
