//! A producer with a transactional id. It sends again what is not answered, begins anew when it is
//! refused, and is sometimes replaced while it goes on.

use corelog_core::id::{Moment, ProducerEpoch, ProducerId};
use corelog_core::io::request::{Append, AppendError, Appended, Request};
use corelog_core::producer::Decision;
use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Sequence, TransactionEnd};
use corelog_core::transaction::request::{
    AddRequest, Added, EndRequest, InitRequest, Missing, Reply, Request as Question,
    TransactionError,
};
use corelog_core::transaction::state::TransactionalId;

use super::outcome::{Outcome, Outcomes};
use super::{PARTITIONS, part};
use crate::sim::model::Check;
use crate::sim::workload::{Asking, Setting, Wish, Workload};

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
    Begin,
    Add {
        place: Place,
    },
    /// The offset of a transaction.
    Offset {
        number: usize,
    },
    Write {
        record: u64,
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
#[derive(Clone, Copy, Debug)]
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
        at: Moment,
    },
    Ending {
        number: usize,
        end: TransactionEnd,
    },
}

/// A batch that is held up on its way.
#[derive(Clone, Debug)]
struct Late {
    append: Append,
    record: u64,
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
    late: Option<Late>,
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
            late: None,
            replaced: None,
        }
    }

    /// The broker is gone, and with it every answer, and what was held up within it.
    pub(super) fn unanswered(&mut self) {
        self.late = None;
        let waits = std::mem::take(&mut self.waits);
        if let State::Added { number, left, .. } = self.state {
            self.is_doomed |= waits;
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
        let What::Write { record } = asked.what else { return Err("no write".to_owned()) };
        if result.is_ok() {
            all.acknowledge(record);
        }
        if asked.incarnation == self.incarnation {
            self.go_on(result.is_ok());
        }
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
        all: &mut Outcomes,
    ) -> Check {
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
            (What::Begin, _, Ok(Told::Producer(identity))) => self.become_producer(identity),
            (What::Add { place }, State::Open { number, left }, Ok(Told::Added(added))) => {
                self.state = State::Added { number, left: left - 1, place, at: added.at };
            }
            (What::End, State::Ending { number, end }, Ok(Told::Producer(identity))) => {
                self.ended(end, number, identity, all);
            }
            (_, _, Ok(_)) => return Err(told),
            (_, _, Err(error)) if may_try_again(error) => {}
            (_, _, Err(_)) => self.state = State::New,
        }
        Ok(())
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

impl Workload {
    /// One of the writers does what comes next for it.
    pub(super) fn write(&mut self, setting: Setting) -> Option<Asking> {
        let who = self.rng.below(self.transactions.writers.len() as u64) as usize;
        if self.rng.one_in(60) {
            self.transactions.writers[who].replace();
        }
        let writer = &mut self.transactions.writers[who];
        if let Some((identity, raises_epoch)) = writer.replaced
            && writer.identity.is_some()
        {
            writer.replaced = None;
            let question = end(writer, identity, TransactionEnd::Committed, raises_epoch);
            let asked = writer.asked(What::CommitReplaced);
            return self.ask_coordinator(setting, question, asked);
        }
        if writer.late.is_some() && self.rng.one_in(4) {
            return self.send_late(setting, who);
        }
        let writer = &mut self.transactions.writers[who];
        if std::mem::replace(&mut writer.waits, true) {
            return None;
        }
        match writer.state {
            State::New => self.begin_writer(setting, who),
            State::Ready => {
                let (number, left) = (self.transactions.outcomes.begin(), self.rng.below(5) as u32);
                self.transactions.writers[who].state = State::Open { number, left };
                self.add_or_end(setting, who, number, left)
            }
            State::Open { number, left } => self.add_or_end(setting, who, number, left),
            State::Added { number, place: Place::Records(partition), at, .. } => {
                self.send_or_hold(setting, who, number, partition, at)
            }
            State::Added { number, place: Place::Offsets, at, .. } => {
                let asked = writer.asked(What::Offset { number });
                self.commit_offset(setting, asked, number, at)
            }
            State::Ending { number, end } => self.end(setting, who, number, end),
        }
    }

    fn begin_writer(&mut self, setting: Setting, who: usize) -> Option<Asking> {
        let raises_epoch = self.rng.one_in(2);
        let timeout_ms = self.rng.pick(&[500, 10_000]);
        let goes_on = self.rng.one_in(2);
        let writer = &mut self.transactions.writers[who];
        writer.raises_epoch = raises_epoch;
        let had = writer.identity.filter(|_| goes_on);
        let question = Question::Init(InitRequest { id: writer.id(), timeout_ms, had });
        let asked = writer.asked(What::Begin);
        self.ask_coordinator(setting, question, asked)
    }

    fn add_or_end(
        &mut self,
        setting: Setting,
        who: usize,
        number: usize,
        left: u32,
    ) -> Option<Asking> {
        let index = self.rng.below(u64::from(PARTITIONS)) as u32;
        let offsets = if self.rng.one_in(4) { self.offsets_partition(who) } else { None };
        let place = if offsets.is_some() { Place::Offsets } else { Place::Records(index) };
        let partition = offsets.unwrap_or(("written-in-transactions".into(), index as i32));
        let commits = !self.rng.one_in(3);
        let writer = &mut self.transactions.writers[who];
        if left == 0 || writer.is_doomed {
            let end = match commits && !writer.is_doomed {
                true => TransactionEnd::Committed,
                false => TransactionEnd::Aborted,
            };
            writer.state = State::Ending { number, end };
            return self.end(setting, who, number, end);
        }
        let (producer, epoch) = writer.identity?;
        let question = Question::Add(AddRequest {
            id: writer.id(),
            producer,
            epoch,
            partitions: vec![partition],
            missing: Missing::Added { raises_epoch: writer.raises_epoch },
        });
        let asked = writer.asked(What::Add { place });
        self.ask_coordinator(setting, question, asked)
    }

    /// Sends a record, or has it come late, as the last of its transaction.
    fn send_or_hold(
        &mut self,
        setting: Setting,
        who: usize,
        number: usize,
        partition: u32,
        at: Moment,
    ) -> Option<Asking> {
        let record = self.transactions.outcomes.record(number);
        let topic = self.transactions.data?;
        let is_held = self.rng.one_in(10);
        let writer = &mut self.transactions.writers[who];
        let (header, batch) = batch(writer, partition, record, setting)?;
        let decided = Decision { at, ..Decision::default() };
        let append = Append { decided, ..Append::new(part(topic, partition), header, batch) };
        if is_held && writer.late.is_none() {
            writer.late = Some(Late { append, record });
            // A client that misses an answer does not commit.
            (writer.is_doomed, writer.waits) = (true, false);
            writer.state = State::Open { number, left: 0 };
            return None;
        }
        let asked = writer.asked(What::Write { record });
        Some(self.ask(setting, Request::Produce(vec![append]), Wish::Write(asked)))
    }

    fn send_late(&mut self, setting: Setting, who: usize) -> Option<Asking> {
        let writer = &mut self.transactions.writers[who];
        let Late { append, record } = writer.late.take()?;
        let writer = &self.transactions.writers[who];
        let asked = writer.asked(What::WriteLate { record });
        Some(self.ask(setting, Request::Produce(vec![append]), Wish::Write(asked)))
    }

    fn end(
        &mut self,
        setting: Setting,
        who: usize,
        number: usize,
        how: TransactionEnd,
    ) -> Option<Asking> {
        let identity = self.transactions.writers[who].identity?;
        if how == TransactionEnd::Committed {
            self.transactions.outcomes.set(number, Outcome::Unknown);
        }
        let writer = &self.transactions.writers[who];
        let question = end(writer, identity, how, writer.raises_epoch);
        let asked = writer.asked(What::End);
        self.ask_coordinator(setting, question, asked)
    }
}

fn end(
    writer: &Writer,
    (producer, epoch): Identity,
    end: TransactionEnd,
    raises_epoch: bool,
) -> Question {
    Question::End(EndRequest { id: writer.id(), producer, epoch, end, raises_epoch })
}

/// A batch of one record, whose key no other has.
fn batch(
    writer: &mut Writer,
    partition: u32,
    record: u64,
    setting: Setting,
) -> Option<(BatchHeader, bytes::Bytes)> {
    let (id, epoch) = writer.identity?;
    let sequence = &mut writer.sequences[partition as usize];
    let mut builder =
        BatchBuilder::new(Codec::None).producer(id, epoch, Sequence(*sequence)).transactional();
    *sequence += 1;
    let name = record.to_be_bytes();
    let (timestamp, name) = (setting.wall, Some(&name[..]));
    builder.append(NewRecord { timestamp, key: name, value: name, headers: &[] });
    let batch = builder.build().expect("a batch of one small record");
    Some((BatchHeader::parse(&batch).expect("it was just made"), batch))
}
