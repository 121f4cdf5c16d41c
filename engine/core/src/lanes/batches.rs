//! Splits the records of a fetch response into batches that can follow a log. The storage checks
//! each batch's CRC when it appends it.

use bytes::Bytes;

use crate::id::{LeaderEpoch, Offset};
use crate::io::notice::lane::FollowerFault;
use crate::limits::HIGHEST_END;
use crate::record::{BatchHeader, FrameError};

/// The batches of one partition that have not been taken.
#[derive(Debug)]
pub(super) struct Batches {
    rest: Bytes,
    /// The log end offset once the taken batches are appended.
    end: Offset,
    /// The epoch of the batch before `end`.
    last_epoch: LeaderEpoch,
    /// The leader epoch of the request.
    epoch: LeaderEpoch,
}

/// Why no batch follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The bytes end, possibly within a batch that the size limit has cut.
    End,
    /// The batch has a later epoch than the request. The leader may have truncated its log while it
    /// sent the response (KAFKA-18723).
    LaterEpoch,
    /// The leader has sent something invalid.
    Invalid(FollowerFault),
}

impl Batches {
    pub(super) fn new(
        records: Bytes,
        end: Offset,
        last_epoch: Option<LeaderEpoch>,
        epoch: LeaderEpoch,
    ) -> Batches {
        Batches { rest: records, end, last_epoch: last_epoch.unwrap_or_default(), epoch }
    }

    /// Bytes that have not been taken.
    pub(super) fn len(&self) -> usize {
        self.rest.len()
    }

    /// The header of the next batch. Offsets may have gaps, which compaction leaves.
    pub(super) fn peek(&self) -> Result<BatchHeader, Stop> {
        let header = match BatchHeader::parse(&self.rest) {
            Ok(header) if header.total_len() <= self.rest.len() => header,
            Ok(_) | Err(FrameError::Truncated { .. }) => return Err(Stop::End),
            Err(error) => return Err(Stop::Invalid(FollowerFault::Malformed(self.end, error))),
        };
        let (base, last, epoch) = (header.base_offset, header.last_offset(), header.leader_epoch);
        if epoch > self.epoch {
            return Err(Stop::LaterEpoch);
        }
        if base < self.end || last < base || last >= HIGHEST_END || epoch < self.last_epoch {
            let end = self.end;
            return Err(Stop::Invalid(FollowerFault::Misplaced { end, base, last, epoch }));
        }
        Ok(header)
    }

    /// Takes the next batch, with the log end offset that it must follow.
    pub(super) fn take(&mut self) -> Result<(Offset, BatchHeader, Bytes), Stop> {
        let header = self.peek()?;
        let after = std::mem::replace(&mut self.end, header.next_offset());
        self.last_epoch = header.leader_epoch;
        Ok((after, header, self.rest.split_to(header.total_len())))
    }
}
