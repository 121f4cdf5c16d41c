//! A producer with a transactional id. It sends again what is not answered, begins anew when it is
//! refused, and is sometimes replaced while it goes on.

mod steps;

use std::collections::BTreeSet;

use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::io::request::{Append, AppendError, Appended};
use corelog_core::record::TransactionEnd;
use corelog_core::transaction::request::{Added, Reply, TransactionError};
use corelog_core::transaction::state::TransactionalId;

use super::PARTITIONS;
use super::outcome::Outcomes;
use crate::sim::model::Check;

/// Who a producer is to the broker.
type Identity = (ProducerId, ProducerEpoch);

/// What was asked, and by which incarnation of a writer.
#[derive(Clone, Copy, Debug)]
pub(in crate::sim::workload) struct Asked {
    pub(super) who: usize,
    incarnation: u32,
    what: What,
}

#[derive(Clone, Copy, Debug)]
enum What {
    Begin {
        /// Whether it says who it was.
        goes_on: bool,
    },
    Add {
        place: Place,
    },
    /// Whether a partition was added, as a produce of the older protocol asks.
    Verify {
        place: Place,
    },
    /// The offset of a transaction.
    Offset {
        number: usize,
    },
    Write {
        record: u64,
        is_again: bool,
    },
    /// A write that comes when its transaction may have ended.
    WriteLate {
        record: u64,
    },
    End,
    /// A producer that was replaced commits all the same.
    CommitReplaced,
}

/// What a transaction writes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// A partition of records.
    Records(u32),
    Offsets,
}

/// How far a writer is.
#[derive(Clone, Copy, Debug)]
enum State {
    /// It has no producer id, or must not go on with it.
    New,
    Ready,
    /// Its transaction is open, and gets so many more records.
    Open {
        number: usize,
        left: u32,
    },
    /// A partition is part of its transaction.
    Added {
        number: usize,
        left: u32,
        place: Place,
    },
    Ending {
        number: usize,
        end: TransactionEnd,
    },
}

/// A batch on its way.
#[derive(Clone, Debug)]
struct Sent {
    append: Append,
    record: u64,
}

/// What a writer knows of its transaction.
#[derive(Debug, Default)]
struct Known {
    /// Before this microsecond it does not time out.
    safe_until: u64,
    /// What the coordinator was asked to add, and what it has said that it did.
    asked: BTreeSet<Place>,
    added: BTreeSet<Place>,
    /// The batch that is not answered, or is to be sent again.
    unsure: Option<Sent>,
}

/// A producer.
#[derive(Debug)]
pub(super) struct Writer {
    who: usize,
    incarnation: u32,
    identity: Option<Identity>,
    /// Whether its epoch rises with each end (KIP-890).
    raises_epoch: bool,
    state: State,
    /// The next batch for each partition.
    sequences: [i32; PARTITIONS as usize],
    /// Something went wrong: its transaction can only be aborted.
    is_doomed: bool,
    waits: bool,
    timeout_ms: i32,
    known: Known,
    /// How many requests to begin are not answered, of all its incarnations.
    beginning: u32,
    /// Whether one of an earlier incarnation may have come after its own.
    has_rival: bool,
    /// A batch that is held up.
    late: Option<Sent>,
    /// Who it was before it was replaced with an open transaction.
    replaced: Option<(Identity, bool)>,
}

impl Writer {
    pub(super) fn new(who: usize) -> Writer {
        Writer {
            who,
            incarnation: 0,
            identity: None,
            raises_epoch: false,
            state: State::New,
            sequences: [0; PARTITIONS as usize],
            is_doomed: false,
            waits: false,
            timeout_ms: 0,
            known: Known::default(),
            beginning: 0,
            has_rival: false,
            late: None,
            replaced: None,
        }
    }

    /// The broker is gone, and with it every answer, and what was held up within it.
    pub(super) fn unanswered(&mut self) {
        (self.late, self.beginning) = (None, 0);
        let waits = std::mem::take(&mut self.waits);
        if let State::Added { number, left, .. } = self.state {
            self.is_doomed |= waits && self.known.unsure.is_none();
            self.state = State::Open { number, left };
        }
    }

    pub(super) fn id(&self) -> TransactionalId {
        TransactionalId(format!("writer-{}", self.who).into())
    }

    fn asked(&self, what: What) -> Asked {
        Asked { who: self.who, incarnation: self.incarnation, what }
    }

    /// Another process begins with the same transactional id.
    fn replace(&mut self) {
        if let (Some(identity), State::Open { .. }) = (self.identity, self.state) {
            self.replaced = Some((identity, self.raises_epoch));
        }
        self.incarnation += 1;
        (self.state, self.waits, self.identity) = (State::New, false, None);
    }

    /// Goes on as the broker says; sequences begin anew with each epoch.
    fn become_producer(&mut self, identity: Identity) {
        if self.identity.replace(identity) != Some(identity) {
            self.sequences = [0; PARTITIONS as usize];
        }
        (self.state, self.is_doomed) = (State::Ready, false);
    }

    /// A transaction is over.
    fn ended(
        &mut self,
        end: TransactionEnd,
        number: usize,
        identity: Identity,
        all: &mut Outcomes,
    ) {
        all.ended(number, end);
        let is_unsure = self.is_doomed && !self.raises_epoch;
        self.become_producer(identity);
        if is_unsure {
            // It does not know what its last sequences were.
            self.state = State::New;
        }
    }

    /// A write is answered.
    pub(super) fn wrote(
        &mut self,
        asked: Asked,
        result: &Result<Appended, AppendError>,
        all: &mut Outcomes,
    ) -> Check {
        if let What::WriteLate { record } = asked.what {
            // If it is taken, the end of its transaction is still on its way to the partition.
            if result.is_ok() {
                all.acknowledge(record);
            }
            return Ok(());
        }
        let What::Write { record, is_again } = asked.what else {
            return Err("no write".to_owned());
        };
        if result.is_ok() {
            all.acknowledge(record);
        }
        if asked.incarnation != self.incarnation {
            return Ok(());
        }
        let comes_again = match result {
            Err(error @ AppendError::OutOfOrder { .. }) if self.raises_epoch => {
                return Err(format!("{asked:?} is answered {error:?}"));
            }
            // Some answers are lost, and some clients give up.
            Ok(_) => record % 5 == 0 && !is_again,
            Err(
                AppendError::Busy
                | AppendError::Moved
                | AppendError::Offline
                | AppendError::Undecided,
            ) => !is_again,
            Err(_) => false,
        };
        self.known.unsure.take_if(|_| !comes_again);
        self.go_on(result.is_ok() || comes_again);
        Ok(())
    }

    /// What a transaction was to get is answered.
    fn go_on(&mut self, is_taken: bool) {
        self.waits = false;
        self.is_doomed |= !is_taken;
        if let State::Added { number, left, .. } = self.state {
            let left = if self.is_doomed { 0 } else { left };
            self.state = State::Open { number, left };
        }
    }

    /// A commit of an offset is answered; the transaction that has it now.
    pub(super) fn committed_offset(&mut self, asked: Asked, is_taken: bool) -> Option<usize> {
        let What::Offset { number } = asked.what else { return None };
        let is_own = asked.incarnation == self.incarnation;
        if is_own {
            self.go_on(is_taken);
        }
        (is_own && is_taken).then_some(number)
    }

    pub(super) fn identity(&self) -> Option<Identity> {
        self.identity
    }

    /// The coordinator has answered.
    pub(super) fn told(
        &mut self,
        asked: Asked,
        answer: Result<Reply, TransactionError>,
        now: u64,
        all: &mut Outcomes,
    ) -> Check {
        self.beginning -= u32::from(matches!(asked.what, What::Begin { .. }));
        let told = format!("{asked:?} is answered {answer:?}");
        let answer = answer.and_then(|reply| match reply {
            Reply::Producer(result) => result.map(Told::Producer),
            Reply::Added(result) => result.map(Told::Added),
            Reply::Described(_) | Reply::Listed(_) => Err(TransactionError::Unknown),
        });
        if let What::CommitReplaced = asked.what {
            return if answer.is_ok() { Err(told) } else { Ok(()) };
        }
        if asked.incarnation != self.incarnation {
            // It is gone; that its transaction is committed is true all the same.
            return Ok(());
        }
        self.waits = false;
        match (asked.what, self.state, answer) {
            (What::Begin { .. }, _, Ok(Told::Producer(identity))) => self.become_producer(identity),
            (What::Add { place }, State::Open { number, left }, Ok(Told::Added(_))) => {
                self.known.added.insert(place);
                if self.raises_epoch {
                    self.state = State::Added { number, left: left.saturating_sub(1), place };
                }
            }
            (What::Verify { place }, State::Open { number, left }, Ok(Told::Added(added))) => {
                match added.missing.is_empty() {
                    true if !self.known.asked.contains(&place) => return Err(told),
                    false if self.known.added.contains(&place) => return Err(told),
                    true => {
                        self.state = State::Added { number, left: left.saturating_sub(1), place }
                    }
                    false => {}
                }
            }
            (What::End, State::Ending { number, end }, Ok(Told::Producer(identity))) => {
                self.ended(end, number, identity, all);
            }
            (_, _, Ok(_)) => return Err(told),
            (_, _, Err(error)) if may_try_again(error) => {}
            (what, _, Err(error)) if self.deserves(what, error, now) => self.state = State::New,
            (_, _, Err(_)) => return Err(format!("{told} at {now}: {self:?}")),
        }
        Ok(())
    }

    /// Whether there is a reason for an error that ends a producer.
    fn deserves(&self, what: What, error: TransactionError, now: u64) -> bool {
        use TransactionError::{InvalidProducerIdMapping, InvalidState, ProducerFenced};
        let may_be_fenced = self.has_rival || now >= self.known.safe_until;
        match (what, error) {
            (What::Begin { goes_on }, ProducerFenced) => goes_on,
            (What::Begin { .. }, _) => false,
            (What::End, InvalidState) => may_be_fenced || self.known.added.is_empty(),
            (_, ProducerFenced | InvalidProducerIdMapping) => may_be_fenced,
            _ => false,
        }
    }
}

enum Told {
    Producer(Identity),
    Added(Added),
}

fn may_try_again(error: TransactionError) -> bool {
    matches!(
        error,
        TransactionError::NotCoordinator
            | TransactionError::LoadInProgress
            | TransactionError::NotAvailable
            | TransactionError::Concurrent
    )
}
