//! Makes the broker's report to the autopilot. Once a round, shard 0 asks every shard to measure
//! its logs, and joins the answers. A shard measures a piece of its logs in each turn.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::autopilot::gauge::Span;
use crate::autopilot::history::History;
use crate::autopilot::report::{Disk, Figures, Report};
use crate::autopilot::settings::Settings;
use crate::id::{Instant, Offset};
use crate::io::context::Context;
use crate::io::event::Health;
use crate::io::message::{METADATA_SHARD, Message};
use crate::io::report::{AutopilotFacts, FileSystem, ReportMessage, Share};
use crate::metadata::record::DirectoryId;
use crate::partition::Partitions;
use crate::shard::Shard;
use crate::storage::LogSlot;

/// Logs that one step measures.
const PIECE: usize = 1_000;

/// A start's first round is no longer, so that the controller soon knows the broker's disks.
const FIRST_ROUND_MS: u64 = 1_000;

/// No round is shorter, whatever the config says.
const MIN_ROUND_MS: u64 = 50;

/// A shard's measurement in progress.
#[derive(Debug)]
struct Walk {
    next: LogSlot,
    span: Span,
    share: Share,
}

/// The rounds of the broker.
#[derive(Debug)]
struct Rounds {
    /// The version of the image that has given `interval_ms`.
    version: u64,
    interval_ms: u64,
    /// The end of the previous round, and the metadata that all shards had applied by then.
    began: (Instant, Option<Offset>),
    gathering: Option<Gathering>,
    latest: Option<(Arc<Report>, Instant)>,
}

/// The answers so far.
#[derive(Debug)]
struct Gathering {
    offset: Offset,
    open: usize,
    disks: BTreeMap<DirectoryId, Share>,
}

impl Gathering {
    /// The shard that has looked last knows the free space best.
    fn add(&mut self, share: Share) {
        let Some(sum) = self.disks.get_mut(&share.disk.id) else {
            self.disks.insert(share.disk.id, share);
            return;
        };
        sum.disk.merge(&share.disk);
        sum.spare_bytes = sum.spare_bytes.saturating_add(share.spare_bytes);
        if share.looked > sum.looked {
            sum.looked = share.looked;
            (sum.disk.capacity, sum.disk.free) = (share.disk.capacity, share.disk.free);
        }
    }
}

/// A shard's part in the reports.
#[derive(Debug, Default)]
pub(super) struct Reporter {
    file_system: Option<(FileSystem, Instant)>,
    /// When this shard last began to measure.
    measured: Instant,
    walk: Option<Walk>,
    /// On shard 0, unless a single node has one directory, and so nothing to balance.
    rounds: Option<Rounds>,
    history: Arc<History>,
}

fn interval_ms(cx: &Context<'_>) -> u64 {
    Settings::of(cx.placement.image()).interval_ms.max(MIN_ROUND_MS)
}

impl Reporter {
    pub(super) fn on_file_system(&mut self, found: FileSystem, cx: &Context<'_>) {
        let (now, placement) = (cx.now.instant, &cx.placement);
        if self.file_system.replace((found, now)).is_some() {
            return;
        }
        self.measured = now;
        let disks =
            placement.directories().len() - usize::from(placement.dedicated_directory().is_some());
        if cx.shard == METADATA_SHARD && (placement.is_clustered() || disks > 1) {
            self.rounds = Some(Rounds {
                version: placement.image().version(),
                interval_ms: interval_ms(cx),
                began: (now, None),
                gathering: None,
                latest: None,
            });
        }
    }

    pub(super) fn follow_settings(&mut self, cx: &Context<'_>) {
        let Some(rounds) = &mut self.rounds else { return };
        let version = cx.placement.image().version();
        if std::mem::replace(&mut rounds.version, version) != version {
            rounds.interval_ms = interval_ms(cx);
        }
    }

    pub(super) fn stop(&mut self) {
        self.rounds = None;
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.walk.as_ref().map(|walk| walk.span.now).or_else(|| self.round_ends())
    }

    /// A shard that does not answer holds up the reports, rather than being left out of them.
    fn round_ends(&self) -> Option<Instant> {
        let rounds = self.rounds.as_ref().filter(|rounds| rounds.gathering.is_none())?;
        let most = if rounds.latest.is_none() { FIRST_ROUND_MS } else { u64::MAX };
        Some(rounds.began.0.plus_ms(rounds.interval_ms.min(most)))
    }

    /// The lines about this broker's disks.
    pub(super) fn history_mut(&mut self) -> &mut History {
        Arc::make_mut(&mut self.history)
    }

    pub(super) fn facts(&self, cx: &Context<'_>) -> Option<AutopilotFacts> {
        let latest = self.rounds.as_ref().and_then(|rounds| rounds.latest.clone());
        let report = latest.map(|(report, at)| (report, cx.now.instant.ms_since(at)));
        (cx.shard == METADATA_SHARD)
            .then(|| AutopilotFacts { report, history: self.history.clone() })
    }

    /// `applied` is the last metadata record that every shard has applied.
    fn end_round(&mut self, applied: Offset, cx: &mut Context<'_>) {
        let Some(rounds) = &mut self.rounds else { return };
        let (_, before) = std::mem::replace(&mut rounds.began, (cx.now.instant, Some(applied)));
        let (offset, open) = (before.unwrap_or(applied), cx.placement.shards().len());
        rounds.gathering = Some(Gathering { offset, open, disks: BTreeMap::new() });
        for shard in cx.placement.shards() {
            cx.send(shard, Message::Report(ReportMessage::Measure(rounds.interval_ms)));
        }
    }

    fn begin_walk(&mut self, interval_ms: u64, partitions: &Partitions, cx: &mut Context<'_>) {
        let (now, directory) = (cx.now.instant, cx.placement.directory_of(cx.shard));
        let Some((found, looked)) = self.file_system else {
            return cx.send(METADATA_SHARD, Message::Report(ReportMessage::Measured(None)));
        };
        let disk = Disk {
            id: cx.placement.directories()[usize::from(directory.0)],
            file_system: found.id,
            capacity: found.capacity,
            free: partitions.storage().disk().room_for_replicas(),
            shards: cx.placement.shards_of(directory).len() as u16,
            replicas: 0,
            total: Figures::default(),
            listed: Vec::new(),
        };
        let span = Span { since: std::mem::replace(&mut self.measured, now), now, interval_ms };
        let share = Share { disk, spare_bytes: found.spare_bytes, looked };
        self.walk = Some(Walk { next: LogSlot(0), span, share });
    }

    fn walk_on(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let Some(mut walk) = self.walk.take() else { return };
        let disk = &mut walk.share.disk;
        if let Some(next) = partitions.measure((walk.next, PIECE), walk.span, disk) {
            self.walk = Some(Walk { next, ..walk });
            return;
        }
        disk.finish();
        let share = (!partitions.storage().is_offline()).then(|| Box::new(walk.share));
        cx.send(METADATA_SHARD, Message::Report(ReportMessage::Measured(share)));
    }

    /// Returns the report, once it is complete. `health` is that of each directory.
    fn on_measured(
        &mut self,
        share: Option<Box<Share>>,
        health: &[Health],
        cx: &Context<'_>,
    ) -> Option<Arc<Report>> {
        let rounds = self.rounds.as_mut()?;
        let gathering = rounds.gathering.as_mut()?;
        share.into_iter().for_each(|share| gathering.add(*share));
        gathering.open -= 1;
        let Gathering { offset, mut disks, .. } = rounds.gathering.take_if(|it| it.open == 0)?;
        let dedicated = cx.placement.dedicated_directory();
        let online = cx.placement.directories().iter().zip(health).filter_map(|(id, health)| {
            let Share { disk, spare_bytes, .. } = disks.remove(id)?;
            let free = disk.free.saturating_add(spare_bytes).min(disk.capacity);
            (*health == Health::Online && Some(*id) != dedicated).then_some(Disk { free, ..disk })
        });
        let report = Arc::new(Report { metadata_offset: offset, disks: online.collect() });
        rounds.latest = Some((report.clone(), cx.now.instant));
        Some(report)
    }
}

impl Shard {
    pub(super) fn tick_reporter(&mut self, cx: &mut Context<'_>) {
        self.reporter.walk_on(&mut self.partitions, cx);
        if self.reporter.round_ends().is_some_and(|end| end <= cx.now.instant) {
            let applied = match (&self.observer, &self.publisher) {
                (Some(observer), _) => observer.metadata_offset(),
                (None, Some(publisher)) => Offset(publisher.applied().version().cast_signed() - 1),
                (None, None) => unreachable!("shard 0 publishes"),
            };
            self.reporter.end_round(applied, cx);
        }
    }

    pub(super) fn on_report_message(&mut self, message: ReportMessage, cx: &mut Context<'_>) {
        match message {
            ReportMessage::Measure(interval_ms) => {
                self.reporter.begin_walk(interval_ms, &self.partitions, cx);
                self.reporter.walk_on(&mut self.partitions, cx);
            }
            ReportMessage::Measured(share) => {
                let health = self.partitions.storage().directories();
                if let Some(report) = self.reporter.on_measured(share, health, cx) {
                    self.on_report(&report, cx);
                }
            }
        }
    }

    /// Runs on shard 0, once a round.
    fn on_report(&mut self, report: &Arc<Report>, cx: &mut Context<'_>) {
        self.balance_disks(report, cx);
        if let Some(lifecycle) = &mut self.lifecycle {
            let current_until = cx.now.instant.plus_ms(interval_ms(cx).saturating_mul(2));
            lifecycle.send_report(report.clone(), current_until, cx.now.instant);
        }
    }
}
