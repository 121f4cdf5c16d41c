//! Transactional ids with a long past: a coordinator's record, written before a coordinator reads
//! it, says that their epochs are nearly used up. So they soon need another producer id.

use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_core::io::request::{Append, Request};
use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord};
use corelog_core::transaction::record::Record;
use corelog_core::transaction::state::Transaction;

use super::{PARTITIONS, part};
use crate::sim::workload::{Asking, Setting, Wish, Workload};

/// No run gives out this producer id or a higher one.
const PRODUCERS: i64 = 1 << 40;

impl Workload {
    /// Writes the past of the next writer that is to have one.
    pub(super) fn write_past(&mut self, setting: Setting) -> Option<Asking> {
        let transactions = &mut self.transactions;
        let who = transactions.pasts.checked_sub(1)?;
        let partition = part(transactions.state?, who as u32 % PARTITIONS);
        (transactions.pasts, transactions.open_pasts) = (who, transactions.open_pasts + 1);
        let (producer, timestamp) = (ProducerId(PRODUCERS + who as i64), setting.wall);
        let epoch = ProducerEpoch(i16::MAX - self.rng.pick(&[1, 2, 2, 2, 3, 3, 4, 7]));
        let transaction = Some(Transaction { epoch, ..Transaction::new(producer, 500, timestamp) });
        let stored = Record { id: transactions.writers[who].id(), transaction }.encode();
        let (key, value) = (Some(&stored.key[..]), stored.value.as_deref());
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(NewRecord { timestamp, key, value, headers: &[] });
        let batch = builder.build().expect("a batch of one small record");
        let header = BatchHeader::parse(&batch).expect("it was just made");
        let request = Request::Produce(vec![Append::new(partition, header, batch)]);
        Some(self.ask(setting, request, Wish::TransactionPast))
    }

    /// A past is written, or not: writers get along with either.
    pub(in crate::sim::workload) fn wrote_past(&mut self) {
        self.transactions.open_pasts -= 1;
    }
}
