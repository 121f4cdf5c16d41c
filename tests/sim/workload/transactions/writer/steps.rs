//! What a writer asks next.

use corelog_core::io::request::{Append, Request};
use corelog_core::producer::Decision;
use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Sequence, TransactionEnd};
use corelog_core::transaction::request::{
    AddRequest, EndRequest, InitRequest, Missing, Request as Question,
};

use super::{Identity, Known, Place, Sent, State, What, Writer};
use crate::sim::workload::transactions::outcome::Outcome;
use crate::sim::workload::transactions::{PARTITIONS, part};
use crate::sim::workload::{Asking, Setting, Wish, Workload};

impl Workload {
    /// One of the writers does what comes next for it.
    pub(in crate::sim::workload::transactions) fn write(
        &mut self,
        setting: Setting,
    ) -> Option<Asking> {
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
                let writer = &mut self.transactions.writers[who];
                // The coordinator counts whole milliseconds.
                let safe_until = setting.now + (writer.timeout_ms as u64 - 1) * 1_000;
                writer.known = Known { safe_until, ..Known::default() };
                writer.state = State::Open { number, left };
                self.add_or_end(setting, who, number, left)
            }
            State::Open { number, left } => self.add_or_end(setting, who, number, left),
            State::Added { number, place: Place::Records(partition), .. } => {
                self.send_or_hold(setting, who, number, partition)
            }
            State::Added { number, place: Place::Offsets, .. } => {
                let asked = writer.asked(What::Offset { number });
                let raises_epoch = writer.raises_epoch;
                self.commit_offset(setting, asked, number, raises_epoch)
            }
            State::Ending { number, end } => self.end(setting, who, number, end),
        }
    }

    fn begin_writer(&mut self, setting: Setting, who: usize) -> Option<Asking> {
        let raises_epoch = self.rng.one_in(2);
        let timeout_ms = self.rng.pick(&[500, 10_000]);
        let goes_on = self.rng.one_in(2);
        let writer = &mut self.transactions.writers[who];
        (writer.raises_epoch, writer.timeout_ms) = (raises_epoch, timeout_ms);
        writer.has_rival = writer.beginning > 0;
        writer.beginning += 1;
        let had = writer.identity.filter(|_| goes_on);
        let question = Question::Init(InitRequest { id: writer.id(), timeout_ms, had });
        let asked = writer.asked(What::Begin { goes_on: had.is_some() });
        self.ask_coordinator(setting, question, asked)
    }

    fn add_or_end(
        &mut self,
        setting: Setting,
        who: usize,
        number: usize,
        left: u32,
    ) -> Option<Asking> {
        let unsure = self.transactions.writers[who].known.unsure.as_ref();
        let again = unsure.map(|sent| sent.append.partition.index.0);
        let index = again.unwrap_or(self.rng.below(u64::from(PARTITIONS)) as u32);
        let is_offset = again.is_none() && self.rng.one_in(4);
        let offsets = if is_offset { self.offsets_partition(who) } else { None };
        let place = if offsets.is_some() { Place::Offsets } else { Place::Records(index) };
        let partition = offsets.unwrap_or(("written-in-transactions".into(), index as i32));
        let (commits, forgets_to_add) = (!self.rng.one_in(3), self.rng.one_in(5));
        let writer = &mut self.transactions.writers[who];
        if (left == 0 && again.is_none()) || writer.is_doomed {
            let end = match commits && !writer.is_doomed {
                true => TransactionEnd::Committed,
                false => TransactionEnd::Aborted,
            };
            writer.state = State::Ending { number, end };
            return self.end(setting, who, number, end);
        }
        let (producer, epoch) = writer.identity?;
        let raises_epoch = writer.raises_epoch;
        let verifies = !raises_epoch && (writer.known.added.contains(&place) || forgets_to_add);
        let (what, missing) = match verifies {
            true => (What::Verify { place }, Missing::Told),
            false => {
                writer.known.asked.insert(place);
                (What::Add { place }, Missing::Added { raises_epoch })
            }
        };
        let question = Question::Add(AddRequest {
            id: writer.id(),
            producer,
            epoch,
            partitions: vec![partition],
            missing,
        });
        let asked = writer.asked(what);
        self.ask_coordinator(setting, question, asked)
    }

    /// Sends a record, or the last one again, or has it come late, as the last of its transaction.
    fn send_or_hold(
        &mut self,
        setting: Setting,
        who: usize,
        number: usize,
        partition: u32,
    ) -> Option<Asking> {
        let topic = self.transactions.data?;
        let is_held = self.rng.one_in(10);
        let writer = &mut self.transactions.writers[who];
        let is_again = writer.known.unsure.is_some();
        let Sent { mut append, record } = writer.known.unsure.take().or_else(|| {
            let record = self.transactions.outcomes.record(number);
            let (header, batch) = batch(writer, partition, record, setting)?;
            Some(Sent { append: Append::new(part(topic, partition), header, batch), record })
        })?;
        append.decided = Decision { raises_epoch: writer.raises_epoch, ..Decision::default() };
        append.transaction = Some(writer.id());
        if is_held && writer.late.is_none() {
            writer.late = Some(Sent { append, record });
            // A client that misses an answer does not commit.
            (writer.is_doomed, writer.waits) = (true, false);
            writer.state = State::Open { number, left: 0 };
            return None;
        }
        writer.known.unsure = Some(Sent { append: append.clone(), record });
        let asked = writer.asked(What::Write { record, is_again });
        Some(self.ask(setting, Request::Produce(vec![append]), Wish::Write(asked)))
    }

    fn send_late(&mut self, setting: Setting, who: usize) -> Option<Asking> {
        let writer = &mut self.transactions.writers[who];
        let Sent { append, record } = writer.late.take()?;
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
