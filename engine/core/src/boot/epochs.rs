//! Leader epochs of a start: each partition gets the next one, so that records of two lives of the
//! broker never share an epoch, and a reader learns when records that it has read are lost
//! (KIP-320). Where Kafka fences a broker that comes back, and unfences it, which raises all epochs
//! by two, one record for each partition is enough here.
//!
//! They are appended to the metadata log before anything goes by them. They may begin in a block
//! that has others: a rescue file holds it until the new manifests tell of them.

use corelog_mem::SlabSlice;

use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::settle::{Recovered, Settle, Stage};
use crate::boot::{BootPlan, BootRefusal};
use crate::file::{PADDING, RescueFile};
use crate::id::{LeaderEpoch, TopicPartition};
use crate::io::setup::quorum_epoch;
use crate::journal::entry::{EntryHead, EntryKind};
use crate::journal::rescue;
use crate::little_endian::length_of;
use crate::metadata::record::{Broker, PartitionChange, Record};
use crate::metadata::{Controller, batch, first_state};
use crate::position::{Boundary, LogVersion};
use crate::record::BatchHeader;
use crate::record::batch::stamp;

/// Records of one batch.
const AT_ONCE: usize = 10_000;

impl Recovered {
    /// The latest epoch that the log is known to have a record of, or -1.
    fn latest_epoch(&self) -> LeaderEpoch {
        match self {
            Recovered::Online(log) | Recovered::Offline(_, Some(log)) => log.epochs.latest(),
            Recovered::Offline(_, None) => LeaderEpoch(-1),
        }
    }
}

impl Settle {
    /// Gives the broker and all partitions new epochs.
    pub(super) fn give_epochs(&mut self, plan: &BootPlan) -> Result<Vec<BootEffect>, BootRefusal> {
        if self.metadata_log().is_none() {
            return self.rescue(plan, &[]);
        }
        let partitions = self.image().topics().flat_map(|topic| topic.partitions_from(0));
        let epochs = partitions.filter_map(|one| self.next_epoch(plan, one));
        // Those that an earlier Corelog did not have.
        let features = Controller::missing_features(&plan.features, self.image());
        let registration = plan.register(self.image());
        let records: Vec<_> = registration.into_iter().chain(features).chain(epochs).collect();
        if records.is_empty() {
            return self.rescue(plan, &[]);
        }
        if let Some(read) = self.last_metadata_block() {
            self.stage = Stage::AppendEpochs(records);
            return Ok(vec![read]);
        }
        Ok(vec![self.append_epochs(plan, &records, &[])?])
    }

    /// The record that gives a partition its next epoch; where that would not be above all that its
    /// batches bear, and clients were told of, its whole state anew.
    fn next_epoch(&self, plan: &BootPlan, partition: TopicPartition) -> Option<Record> {
        let TopicPartition { topic: id, index } = partition;
        let epochs = self.image().topic_by_id(id)?.epochs(index);
        let latest = self.logs().get(&partition).map_or(LeaderEpoch(-1), Recovered::latest_epoch);
        if latest <= epochs.leader && plan.least_epoch <= epochs.leader.next() {
            let leader = Some(plan.broker.id);
            let change = PartitionChange { leader, ..PartitionChange::of(id, index) };
            return Some(Record::PartitionChange(change));
        }
        let directory = self.image().directory(partition).unwrap_or(plan.broker.directory);
        let mut state = first_state(Broker { directory, ..plan.broker }, id, index);
        state.leader_epoch = latest.next().max(plan.least_epoch);
        state.partition_epoch = epochs.partition.saturating_add(1);
        Some(Record::Partition(state))
    }

    /// Reads the block of the metadata log in which new records begin, unless none has begun.
    fn last_metadata_block(&self) -> Option<BootEffect> {
        let end = self.metadata_log()?.end.position;
        let start = end.block_start();
        let file = self.metadata_log()?.segment_id(TopicPartition::METADATA, end.segment);
        let len = (end.at - start.at) as u32;
        (len > 0).then_some(BootEffect::ReadSegment(file, start.at, len))
    }

    /// Appends records to the metadata log, whose last block begins with what was read: first to a
    /// rescue file.
    pub(super) fn append_epochs(
        &mut self,
        plan: &BootPlan,
        records: &[Record],
        read: &[BootAnswer],
    ) -> Result<BootEffect, BootRefusal> {
        let refuse = |why: &dyn std::fmt::Display| BootRefusal::Metadata(why.to_string());
        let (image, log) = self.metadata_mut().ok_or_else(|| refuse(&"it was not recovered"))?;
        let start = log.end.position.block_start();
        let mut payload = match read.first() {
            Some(BootAnswer::Bytes(bytes)) => bytes.to_vec(),
            _ => Vec::new(),
        };
        if start.plus(payload.len() as u64) != log.end.position {
            return Err(refuse(&"its last block is shorter than it was"));
        }
        for records in records.chunks(AT_ONCE) {
            let Some((_, batch)) = batch::encode(records, plan.now) else {
                return Err(refuse(&"new leader epochs do not fit into a batch"));
            };
            let mut bytes = batch.to_vec();
            stamp(&mut bytes, log.end.offset, quorum_epoch(plan.start));
            let header = BatchHeader::parse(&bytes).map_err(|error| refuse(&error))?;
            batch::load(image, &header, &bytes).map_err(|error| refuse(&error))?;
            log.take_batch(&header, &bytes, log.end.position);
            let position = log.end.position.plus(bytes.len() as u64);
            log.end = Boundary { offset: header.next_offset(), position };
            payload.extend(bytes);
        }
        log.synced = log.end.position;
        let head = EntryHead {
            kind: EntryKind::Data,
            partition: TopicPartition::METADATA,
            version: LogVersion { start: plan.start, change: 0 },
            position: start,
            next_offset: log.end.offset,
            len: length_of(payload.len()),
            reference: None,
        };
        let file = RescueFile { partition: TopicPartition::METADATA, start: plan.start };
        let segment = log.segment_id(TopicPartition::METADATA, start.segment);
        let write =
            BootEffect::WriteSegment(segment, start.at, SlabSlice::padded(&payload, PADDING));
        self.stage = Stage::WriteEpochs(write);
        self.leftovers.push(BootEffect::RemoveRescue(file));
        Ok(BootEffect::Rescue(file, rescue::encode(&[(head, vec![&payload])]).into()))
    }
}
