//! Carries out moves, a bounded number at a time.

use std::collections::{BTreeMap, VecDeque};
use std::thread;
use std::time::{Duration, Instant};

use super::stall::{Observation, Stalls};
use super::throttle::{MOST_ENTRIES, Throttle};
use crate::client::Cluster;
use crate::cluster::reassignments::{self, Move, Open, bytes_to_copy, topics_of};
use crate::cluster::size;
use crate::failure::Failure;
use crate::output::counted;
use crate::progress;

/// A broker gets no further copy while so many bytes are on their way to it.
const BYTES_PER_BROKER: u64 = 1 << 30;
/// Unless it has fewer copies than this: one alone leaves it idle between two polls.
const LEAST_PER_BROKER: usize = 2;
/// A batch is chosen among so many of the next moves.
const LOOKAHEAD: usize = 10_000;

const SHORTEST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// Between two lines of progress, if standard error is no terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Mover<'a> {
    pub(super) cluster: &'a mut Cluster,
    throttle: Throttle,
    in_flight: Vec<Move>,
    done: Vec<Move>,
    stalls: Stalls,
}

/// How far one plan has come.
struct Progress {
    moves: usize,
    bytes: u64,
    moves_done: usize,
    bytes_done: u64,
    logged: Instant,
}

impl<'a> Mover<'a> {
    pub(super) fn new(cluster: &'a mut Cluster, throttle: Throttle) -> Mover<'a> {
        throttle.warn();
        let stalls = Stalls::new(Instant::now());
        Mover { cluster, throttle, in_flight: Vec::new(), done: Vec::new(), stalls }
    }

    /// Takes over reassignments that are in progress already, after setting these new targets.
    pub(super) fn adopt(&mut self, kept: Vec<Move>, retargeted: &[Move]) -> Result<(), Failure> {
        self.in_flight = kept;
        self.in_flight.extend_from_slice(retargeted);
        if self.in_flight.is_empty() {
            return Ok(());
        }
        let count = counted(self.in_flight.len(), "reassignment");
        progress::note(format_args!("waiting for {count} in progress"));
        self.throttle.cover(self.cluster, &self.in_flight)?;
        let rate = self.throttle.rate();
        self.cluster
            .persisting(|cluster| reassignments::start(cluster.any()?, retargeted, rate))?;
        Ok(())
    }

    /// Waits for these moves and the adopted ones. Returns false if it has left out partitions that
    /// have changed since they were planned.
    pub(super) fn carry_out(&mut self, moves: Vec<Move>) -> Result<bool, Failure> {
        let (count, bytes) = (counted(moves.len(), "partition"), size(bytes_to_copy(&moves)));
        if !moves.is_empty() {
            progress::note(format_args!("reassigning {count}, with {bytes} to copy"));
        }
        self.run(moves.into())
    }

    /// Removes the throttle, and returns the moves that were made.
    pub(super) fn end(mut self) -> Result<Vec<Move>, Failure> {
        self.throttle.remove(self.cluster)?;
        Ok(self.done)
    }

    fn run(&mut self, mut pending: VecDeque<Move>) -> Result<bool, Failure> {
        let mut progress = Progress::new(pending.iter().chain(&self.in_flight));
        let (mut pause, mut observed) = (SHORTEST_PAUSE, Instant::now());
        let (mut is_complete, mut latest) = (true, self.done.len());
        self.stalls.advance(observed);
        while !pending.is_empty() || !self.in_flight.is_empty() {
            let batch = next_batch(&mut pending, &self.in_flight);
            if !batch.is_empty() {
                is_complete &= self.start(batch)?;
            }
            thread::sleep(pause);
            let open =
                self.cluster.persisting(|cluster| Open::among(cluster.any()?, &self.in_flight))?;
            let before = self.done.len();
            let has_ended = |one: &mut Move| open.get(&one.topic, one.partition).is_none();
            self.done.extend(self.in_flight.extract_if(.., has_ended));
            pause = (pause * 2).min(LONGEST_PAUSE);
            if self.done.len() > before {
                (pause, latest) = (SHORTEST_PAUSE, before);
                progress.add(&self.done[before..]);
                self.stalls.advance(Instant::now());
            }
            if observed.elapsed() >= LONGEST_PAUSE {
                progress.show(self.observe());
                observed = Instant::now();
            }
        }
        // The next plan must not see a reassignment that has ended as a longer list of replicas.
        reassignments::await_partitions(self.cluster, &self.done[latest..], |one, found| {
            found.replicas == one.to
        });
        Ok(is_complete)
    }

    /// Starts the moves whose partitions are still as planned. Returns whether all are.
    fn start(&mut self, mut batch: Vec<Move>) -> Result<bool, Failure> {
        let (planned, old) = (batch.len(), self.in_flight.len());
        let topics = self.cluster.persisting(|cluster| topics_of(cluster.any()?, &batch))?;
        batch.retain(|one| one.find(&topics).is_some_and(|found| found.replicas == one.from));
        self.in_flight.extend(batch);
        // Brokers apply the metadata log in order, so no copy starts unthrottled.
        self.throttle.cover(self.cluster, &self.in_flight)?;
        let (batch, rate) = (&self.in_flight[old..], self.throttle.rate());
        let refused =
            self.cluster.persisting(|cluster| reassignments::start(cluster.any()?, batch, rate))?;
        self.in_flight.retain(|one| {
            !refused.iter().any(|(topic, index)| (topic, *index) == (&one.topic, one.partition))
        });
        Ok(self.in_flight.len() == old + planned)
    }

    /// Reports stalls, and returns the bytes that the new replicas in flight have.
    fn observe(&mut self) -> u64 {
        let Ok(observation) = Observation::take(self.cluster, &self.in_flight) else { return 0 };
        for why in self.stalls.warnings(&observation, Instant::now()) {
            progress::warn(why);
        }
        observation.copied
    }
}

/// Takes the moves that may start beside those in flight; at least one if none is in flight.
fn next_batch(pending: &mut VecDeque<Move>, in_flight: &[Move]) -> Vec<Move> {
    let mut window = Window::default();
    in_flight.iter().for_each(|one| window.add(one));
    let (mut batch, mut waiting) = (Vec::new(), Vec::new());
    while window.replicas < MOST_ENTRIES && waiting.len() < LOOKAHEAD {
        let Some(next) = pending.pop_front() else { break };
        if next.adding().all(|broker| window.has_room(broker)) {
            window.add(&next);
            batch.push(next);
        } else {
            waiting.push(next);
        }
    }
    waiting.into_iter().rev().for_each(|one| pending.push_front(one));
    batch
}

/// The moves in flight.
#[derive(Default)]
struct Window {
    /// Old and new ones.
    replicas: usize,
    /// The copies on their way to each broker, and their bytes.
    incoming: BTreeMap<i32, (usize, u64)>,
}

impl Window {
    fn add(&mut self, one: &Move) {
        self.replicas += one.from.len() + one.adding().count();
        for broker in one.adding() {
            let (copies, bytes) = self.incoming.entry(broker).or_default();
            (*copies, *bytes) = (*copies + 1, bytes.saturating_add(one.bytes));
        }
    }

    fn has_room(&self, broker: i32) -> bool {
        let (copies, bytes) = self.incoming.get(&broker).copied().unwrap_or_default();
        copies < LEAST_PER_BROKER || bytes < BYTES_PER_BROKER
    }
}

impl Progress {
    fn new<'a>(moves: impl Iterator<Item = &'a Move> + Clone) -> Progress {
        let (moves, bytes) = (moves.clone().count(), bytes_to_copy(moves));
        Progress { moves, bytes, moves_done: 0, bytes_done: 0, logged: Instant::now() }
    }

    fn add(&mut self, done: &[Move]) {
        self.moves_done += done.len();
        self.bytes_done = self.bytes_done.saturating_add(bytes_to_copy(done));
    }

    fn show(&mut self, bytes_in_flight: u64) {
        let copied = self.bytes_done.saturating_add(bytes_in_flight).min(self.bytes);
        let line = format!(
            "reassigned {} of {}, copied {} of {} ({}%)",
            self.moves_done,
            counted(self.moves, "partition"),
            size(copied),
            size(self.bytes),
            progress::percent(copied, self.bytes),
        );
        if !progress::is_shown() && self.logged.elapsed() >= LOG_INTERVAL {
            progress::note(&line);
            self.logged = Instant::now();
        }
        progress::advance(line, Some(progress::percent(copied, self.bytes)), None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moves(count: usize, to: i32, bytes: u64) -> Vec<Move> {
        vec![Move { from: vec![1, 2], to: vec![1, to], bytes, ..Move::default() }; count]
    }

    #[test]
    fn a_batch_is_bounded_by_replicas_and_by_the_bytes_of_each_broker() {
        let (large, quarter) = (BYTES_PER_BROKER * 9, BYTES_PER_BROKER / 4);
        for (in_flight, pending, expected) in [
            (vec![], moves(900, 3, 0), 500),
            (moves(499, 4, 0), moves(9, 3, 0), 1),
            (vec![], moves(9, 3, quarter), 4),
            (vec![], moves(9, 3, large), 2),
            (moves(2, 3, large), moves(9, 3, 0), 0),
            (moves(2, 3, large), [moves(9, 3, 0), moves(3, 4, large)].concat(), 2),
        ] {
            let (count, mut pending) = (pending.len(), VecDeque::from(pending));
            assert_eq!(next_batch(&mut pending, &in_flight).len(), expected);
            assert_eq!(pending.len(), count - expected);
        }
    }
}
