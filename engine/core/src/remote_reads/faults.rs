//! The reads that have failed lately, for the log and for `corelog cluster status`.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::finding::{Finding, Findings};
use crate::id::{Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::notice::remote::{RemoteNotice, Stall};

/// Milliseconds for which an outage is reported after the last failed read, and between two lines
/// of the log.
const OUTAGE_MS: u64 = 30_000;

/// The same for an unusable object. Its readers may have gone on to another replica.
const OBJECT_MS: u64 = 600_000;

#[derive(Debug, Default)]
pub(super) struct Faults {
    /// The last unusable object of each partition, and when a read has last met it.
    objects: BTreeMap<TopicPartition, (Stall, Range<Offset>, Instant)>,
    outage: Option<(TopicPartition, Stall, Instant)>,
    next_notice: Instant,
}

impl Faults {
    pub(super) fn on_failed(
        &mut self,
        partition: TopicPartition,
        (stall, offsets): (Stall, Range<Offset>),
        cx: &mut Context<'_>,
    ) {
        let until = cx.now.instant.plus_ms(OUTAGE_MS);
        let is_outage = matches!(stall, Stall::Store(..));
        if self.next_notice <= cx.now.instant
            || !(is_outage || self.objects.contains_key(&partition))
        {
            self.next_notice = until;
            cx.notice(Notice::Remote(partition, RemoteNotice::ReadFailed(stall.clone())));
        }
        match is_outage {
            true => self.outage = Some((partition, stall, until)),
            false => drop(self.objects.insert(partition, (stall, offsets, cx.now.instant))),
        }
    }

    /// The store has delivered bytes.
    pub(super) fn end_outage(&mut self) {
        self.outage = None;
    }

    /// These offsets were read, or are gone.
    pub(super) fn clear(&mut self, partition: TopicPartition, offsets: Range<Offset>) {
        let failed = self.objects.get(&partition).map(|(_, failed, _)| failed);
        if failed.is_some_and(|failed| failed.start < offsets.end && offsets.start < failed.end) {
            self.objects.remove(&partition);
        }
    }

    /// `log_start` is `None` for a partition that is not online here.
    pub(super) fn add_findings(
        &self,
        log_start: impl Fn(TopicPartition) -> Option<Offset>,
        findings: &mut Findings,
        cx: &Context<'_>,
    ) {
        let objects = self.objects.iter().filter_map(|(partition, (stall, offsets, at))| {
            let is_recent = cx.now.instant.ms_since(*at) < OBJECT_MS;
            (is_recent && log_start(*partition)? < offsets.end).then_some((*partition, stall))
        });
        let outage = self.outage.iter().filter(|(.., until)| cx.now.instant < *until);
        let all = outage.map(|(partition, stall, _)| (*partition, stall)).chain(objects);
        let all = Vec::from_iter(all.filter_map(|(partition, stall)| {
            Some((partition, cx.placement.image().topic_by_id(partition.topic)?, stall))
        }));
        findings.add_all(all.into_iter().map(|(partition, topic, stall)| {
            let problem = format!("remote records cannot be read: {stall}");
            let remedy = stall.remedy(&topic.name, partition.index.0);
            Finding::fault("remote_read_failed", problem, remedy).of(partition)
        }));
    }
}
