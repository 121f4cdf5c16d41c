//! What has become of each transaction, as far as its producer knows, and what readers of committed
//! records may see of it.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::record::batch::split;
use corelog_core::record::records::Records;
use corelog_core::record::{BatchHeader, Marker, TransactionEnd};

use crate::sim::model::{Check, Read};

/// Bytes to which a batch may expand.
const MOST_BYTES: u64 = 1 << 20;

/// How a transaction has ended, as its producer knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Nobody has asked to commit it.
    #[default]
    Uncommitted,
    /// Somebody has, and was not answered.
    Unknown,
    /// That it is committed has been answered.
    Committed,
}

#[derive(Debug, Default)]
struct Transaction {
    outcome: Outcome,
    /// Records that are acknowledged.
    written: Vec<u64>,
    /// The writer whose group has an offset of it, which is acknowledged.
    offset_of: Option<usize>,
}

/// All transactions, by number.
#[derive(Debug, Default)]
pub(super) struct Outcomes {
    all: Vec<Transaction>,
    /// The transaction of each record.
    records: BTreeMap<u64, usize>,
}

impl Outcomes {
    /// One more transaction; its number.
    pub(super) fn begin(&mut self) -> usize {
        self.all.push(Transaction::default());
        self.all.len() - 1
    }

    /// One more record of a transaction.
    pub(super) fn record(&mut self, number: usize) -> u64 {
        let record = self.records.len() as u64;
        self.records.insert(record, number);
        record
    }

    pub(super) fn set(&mut self, number: usize, outcome: Outcome) {
        self.all[number].outcome = outcome;
    }

    /// Its producer was told how it has ended.
    pub(super) fn ended(&mut self, number: usize, end: TransactionEnd) {
        if end == TransactionEnd::Committed {
            self.all[number].outcome = Outcome::Committed;
        }
    }

    pub(super) fn acknowledge(&mut self, record: u64) {
        self.all[self.records[&record]].written.push(record);
    }

    /// A writer's group has an offset of this transaction.
    pub(super) fn has_offset(&mut self, number: usize, who: usize) {
        self.all[number].offset_of = Some(who);
    }

    /// With nothing in flight, a writer's group has the offset of its last transaction that is
    /// committed and has one: its number.
    pub(super) fn check_offset(&self, who: usize, found: Option<usize>) -> Check {
        let with_offset = |outcome| {
            let all = self.all.iter().enumerate();
            let own =
                all.filter(move |(_, one)| (one.offset_of, one.outcome) == (Some(who), outcome));
            own.map(|(number, _)| number)
        };
        let last = with_offset(Outcome::Committed).next_back();
        let is_unknown = |found| with_offset(Outcome::Unknown).any(|number| number == found);
        match found == last || (found > last && found.is_some_and(is_unknown)) {
            true => Ok(()),
            false => Err(format!("writer {who} has committed {last:?}, and {found:?} is there")),
        }
    }

    /// The records from offset `next` on that a reader sees who leaves out what is aborted, as
    /// Kafka's consumer does, and where it goes on.
    pub(super) fn read(&self, read: &Read, mut next: i64) -> Result<(Vec<u64>, i64), String> {
        let (mut aborting, mut seen) = (BTreeSet::new(), Vec::new());
        let mut aborted = read.aborted.clone();
        aborted.sort_unstable_by_key(|(_, first)| *first);
        let mut aborted = aborted.into_iter().peekable();
        for (header, batch) in split(&read.bytes).flatten() {
            while let Some((producer, _)) = aborted.next_if(|a| a.1 <= header.last_offset()) {
                aborting.insert(producer);
            }
            if header.base_offset.0 >= read.last_stable {
                return Err(format!("{header:?} is behind the last stable offset"));
            }
            let producer = header.producer().map(|producer| producer.id);
            let producer = producer.ok_or("a batch without a producer")?;
            if let Some(marker) = Marker::of(&header, &batch) {
                if marker.end == TransactionEnd::Aborted {
                    aborting.remove(&producer);
                }
            } else if !header.is_control() && !aborting.contains(&producer) {
                seen.extend(records(&header, &batch, next)?);
            }
            next = next.max(header.next_offset().0);
        }
        for record in &seen {
            let number = self.records.get(record).ok_or(format!("nobody has sent {record}"))?;
            if self.all[*number].outcome == Outcome::Uncommitted {
                return Err(format!("record {record} of transaction {number} is not committed"));
            }
        }
        Ok((seen, next))
    }

    /// Of each transaction all is there, or nothing; and each record once.
    pub(super) fn check_all(&self, found: &[u64]) -> Check {
        let there: BTreeSet<u64> = found.iter().copied().collect();
        if there.len() < found.len() {
            return Err("a record of a transaction is there twice".to_owned());
        }
        for (number, transaction) in self.all.iter().enumerate() {
            let Transaction { outcome, written, .. } = transaction;
            let count = written.iter().filter(|record| there.contains(record)).count();
            let is_right = match outcome {
                Outcome::Uncommitted => count == 0,
                Outcome::Unknown => count == 0 || count == written.len(),
                Outcome::Committed => count == written.len(),
            };
            if !is_right {
                return Err(format!("{count} records of {number}, {transaction:?}"));
            }
        }
        Ok(())
    }
}

/// The names of a batch's records from offset `next` on.
fn records(header: &BatchHeader, batch: &[u8], next: i64) -> Result<Vec<u64>, String> {
    let records = Records::open(header, batch, MOST_BYTES).map_err(|error| format!("{error:?}"))?;
    let mut names = Vec::new();
    for record in records.iter() {
        let record = record.map_err(|error| format!("{error:?}"))?;
        let name = record.value.and_then(|value| value.first_chunk().copied());
        if record.offset.0 >= next {
            names.push(u64::from_be_bytes(name.ok_or("a record without a name")?));
        }
    }
    Ok(names)
}
