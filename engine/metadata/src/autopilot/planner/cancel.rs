//! Cancels those of the autopilot's own moves that are no longer wanted, or cannot end. A later
//! round plans them again, with other targets.

use super::flights::{Flight, Flights};
use super::launch::MOST_MOVES;
use super::round::Round;
use super::survey::min_isr;
use super::watch::Watch;
use super::words::{self, without};
use crate::autopilot::history::Stance;
use crate::autopilot::round::{Decision, Move};
use crate::autopilot::settings::MODE;
use crate::id::TopicPartition;
use crate::metadata::image::PartitionState;
use crate::metadata::record::BrokerId;
use crate::metadata::replica_defaults;
use crate::placement::{MIGRATING, UNASSIGNED};

/// A move waits so many rounds for its target to restart.
const RESTART: u64 = 10;

pub(super) fn cancel(round: Round<'_>, watch: &Watch, flights: &Flights, out: &mut Decision) {
    for (id, flight) in flights.all.iter().filter(|(_, flight)| flight.is_ours()) {
        let Some(state) = round.image.partition(*id) else { continue };
        let Some(why) = why(round, watch, *id, flight, &state) else { continue };
        if is_clean(round, *id, &state) && out.moves.len() < MOST_MOVES {
            let (name, targets) = (round.name(*id), words::brokers(state.adding));
            let text = format!("Cancelled the move of {name} to {targets}: {why}.");
            out.moves.push(Move {
                partition: *id,
                partition_epoch: state.epochs.partition,
                replicas: None,
                reason: flight.reason,
                line: round.line(Stance::Did, flight.reason.name(), text),
            });
        }
    }
}

fn why(
    round: Round<'_>,
    watch: &Watch,
    partition: TopicPartition,
    flight: &Flight,
    state: &PartitionState<'_>,
) -> Option<String> {
    if !round.acts() {
        return Some(format!("{MODE} is now {}", round.settings.mode.name()));
    }
    let patience_ms = round.settings.interval_ms.saturating_mul(RESTART);
    flight.adding.iter().filter(|id| !state.isr.contains(id)).find_map(|id| {
        let seen = watch.brokers.get(id)?;
        if seen.is_gone || seen.absent_ms(round) >= patience_ms {
            let time = words::duration(seen.absent_ms(round));
            return Some(format!("broker {} has been absent for {time}", id.0));
        }
        if is_offline(round, partition, *id) {
            return Some(format!("its replica on broker {} is offline", id.0));
        }
        let percent = seen.pool.percent();
        (seen.is_filling && seen.is_trusted())
            .then(|| format!("the disks of broker {} are {percent}% full", id.0))
    })
}

/// Whether a replica's directory is not among its broker's online ones.
fn is_offline(round: Round<'_>, partition: TopicPartition, broker: BrokerId) -> bool {
    let topic = round.image.topic_by_id(partition.topic);
    let replica = topic.and_then(|it| it.replicas(partition.index).find(|(id, _)| *id == broker));
    let directory = replica.and_then(|(_, directory)| directory);
    directory.zip(round.image.broker(broker)).is_some_and(|(directory, broker)| {
        let online = &broker.directories;
        ![MIGRATING, UNASSIGNED].contains(&directory)
            && !online.is_empty()
            && !online.contains(&directory)
    })
}

/// Whether the old replicas have the leader, and the ISR does not need a new one for its minimum.
fn is_clean(round: Round<'_>, id: TopicPartition, state: &PartitionState<'_>) -> bool {
    let isr = without(state.isr, state.adding);
    let minimum = round.image.topic_by_id(id.topic).and_then(|topic| min_isr(round, topic));
    let minimum = minimum.unwrap_or_else(|| replica_defaults::min_isr_of(state) as usize);
    state.leader != BrokerId::NONE
        && isr.contains(&state.leader)
        && isr.len() >= minimum.min(state.isr.len())
}
