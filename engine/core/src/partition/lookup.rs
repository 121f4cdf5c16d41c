//! As owner: finding offsets, by position in the log or by time (`search`).

use crate::answers::Answers;
use crate::id::{Offset, Timestamp};
use crate::io::context::Context;
use crate::io::job::Goal;
use crate::io::message::{Answer, Message, OwnerCall};
use crate::io::request::{FoundOffset, Lookup, LookupReader, Target};
use crate::log::{Isolation, ReadError};
use crate::partition::Partitions;
use crate::partition::search::{Search, newest};

impl Partitions {
    pub(super) fn lookup_call(&mut self, call: OwnerCall, parts: &[Lookup], cx: &mut Context<'_>) {
        self.lookups.insert(call, Answers::new(parts.len()));
        for (part, lookup) in (0..).zip(parts) {
            if let Err(error) = self.start_lookup(call, part, lookup, cx) {
                self.looked_up(call, part, Err(error), cx);
            }
        }
        if parts.is_empty() {
            self.finish_lookup(call, cx);
        }
        self.go_on_searching(cx);
    }

    fn start_lookup(
        &mut self,
        call: OwnerCall,
        part: u32,
        lookup: &Lookup,
        cx: &mut Context<'_>,
    ) -> Result<(), ReadError> {
        let (slot, log) = self.log(lookup.partition, lookup.epoch)?;
        if lookup.reader != LookupReader::Debugging && !self.leads(slot, lookup.partition) {
            return Err(ReadError::NotLeader);
        }
        let current = log.leader_epoch();
        let at = |offset: Offset| FoundOffset {
            record: Some((offset, Timestamp::NONE)),
            epoch: log.epoch_of(offset),
        };
        let nothing = FoundOffset { record: None, epoch: current };
        let is_consumer = lookup.reader == LookupReader::Consumer;
        let sees_log_end = !is_consumer && self.is_replicated(lookup.partition);
        let isolation = if sees_log_end { Isolation::LogEnd } else { lookup.isolation };
        let (layout, searched) = (log.layout(), Offset::ZERO);
        let tier = || self.remote_reads()?.tier(lookup.partition);
        let found = match lookup.target {
            Target::Earliest if log.lacks_epochs() => return Err(ReadError::OffsetNotAvailable),
            Target::Earliest => Ok(at(log.log_start())),
            Target::EarliestLocal => Ok(at(log.local_start())),
            Target::Latest if is_consumer && log.is_behind_epoch_start() => {
                return Err(ReadError::OffsetNotAvailable);
            }
            Target::Latest => {
                let end = log.readable(isolation).offset;
                Ok(FoundOffset { epoch: current, ..at(end) })
            }
            Target::EpochEnd(epoch) => Ok(log.end_of_epoch(epoch).map_or(nothing, |found| {
                let record = Some((found.end, Timestamp::NONE));
                FoundOffset { record, epoch: found.epoch }
            })),
            Target::LatestTiered | Target::PendingUpload if !log.is_tiered() => Ok(nothing),
            Target::LatestTiered => {
                let last = tier().and_then(|tier| tier.objects.last());
                Ok(last.map_or(nothing, |object| at(Offset(object.end.0 - 1))))
            }
            Target::PendingUpload => Ok(match tier() {
                Some(tier) => at(tier.end.max(log.log_start())),
                None if log.has_remote() => nothing,
                None => at(log.log_start()),
            }),
            Target::At(timestamp) => Err(Goal::At(timestamp)),
            Target::MaxTimestamp => Err(newest(log)),
        };
        match found {
            Ok(found) => self.looked_up(call, part, Ok(found), cx),
            Err(goal) => {
                self.searches.add(Search { slot, layout, call, part, goal, isolation, searched })
            }
        }
        Ok(())
    }

    pub(super) fn looked_up(
        &mut self,
        call: OwnerCall,
        part: u32,
        result: Result<FoundOffset, ReadError>,
        cx: &mut Context<'_>,
    ) {
        let Some(open) = self.lookups.get_mut(&call) else { return };
        open.put(part, result);
        if open.is_whole() {
            self.finish_lookup(call, cx);
        }
    }

    /// Nobody waits for a lookup any more: its searches end.
    pub(super) fn end_lookup(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        if self.lookups.remove(&call).is_some() {
            self.end_searches(call, cx.now);
            self.remote.iter_mut().for_each(|remote| remote.leave(call));
            cx.send(call.from, Message::Answer(call.id, Answer::Lookup(Vec::new())));
        }
    }

    fn finish_lookup(&mut self, call: OwnerCall, cx: &mut Context<'_>) {
        let Some(mut done) = self.lookups.remove(&call) else { return };
        cx.send(call.from, Message::Answer(call.id, Answer::Lookup(done.take())));
    }
}
