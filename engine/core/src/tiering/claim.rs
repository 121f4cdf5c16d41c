//! A leader's claim of its manifest, and its conditional writes.
//!
//! A failed write may have taken effect, or may still do so. A busy or unreachable store gets the
//! same write again. After any other failure the leader reads the manifest and claims it again.
//! Once either has succeeded, the failed write's condition can no longer hold.

use std::sync::Arc;

use bytes::Bytes;

use crate::id::{Instant, LeaderEpoch, Offset, Timestamp};
use crate::io::notice::remote::Stall;
use crate::remote::history::Generation;
use crate::remote::keys;
use crate::remote::manifest::{Claim, Purpose, RemoteLog, RemoteManifest};
use crate::remote::store::{
    Operation, Outage, PutMode, Response, StoreError, StoreResult, Version,
};
use crate::tiered;
use crate::tiering::objects::{first_base, read_manifest};
use crate::tiering::pool::Receiver;
use crate::tiering::visit::{Halt, Step, Visit, failure};
use crate::tiering::{policy, revision, start};

/// A log whose records are no older than this counts as new, however short the intervals.
const YOUNG_MS: u64 = 120_000;

#[derive(Debug, Default)]
enum State {
    #[default]
    Unknown,
    /// There is no manifest, and this log cannot tell whether there was one.
    Listing,
    Absent,
    Writing(Write),
    Claimed(Version),
    /// Claimed, but the operator may have put back another version since.
    Doubted(Version),
}

#[derive(Debug)]
struct Write {
    /// Uploaded before the manifest.
    objects: Vec<(String, Bytes)>,
    manifest: Arc<RemoteManifest>,
    mode: PutMode,
    is_claim: bool,
}

/// What a poll has achieved.
#[derive(Debug)]
pub(super) enum Progress {
    /// The partition needs no manifest yet.
    Absent,
    /// The manifest did not exist.
    Created,
    /// It may be another than this leader has written last.
    Claimed,
    /// It is this leader's own, after a write that has failed.
    Reclaimed,
    /// A change has replaced this manifest.
    Replaced(Arc<RemoteManifest>),
    Unchanged,
}

#[derive(Debug, Default)]
pub(super) struct Writer {
    state: State,
    receiver: Receiver,
    /// The last one that this leader has written.
    manifest: Option<Arc<RemoteManifest>>,
    next_write: Instant,
    /// Whether the present write has failed, and is sent again.
    is_repeating: bool,
}

impl Writer {
    pub(super) fn manifest(&self) -> Option<&Arc<RemoteManifest>> {
        self.manifest.as_ref()
    }

    /// Whether the manifest is not doubted, and no write of this leader can still take effect.
    pub(super) fn is_settled(&self) -> bool {
        matches!(self.state, State::Claimed(_))
    }

    pub(super) fn is_absent(&self) -> bool {
        matches!(self.state, State::Absent)
    }

    /// The next poll reads the manifest, and claims it again if it has changed.
    pub(super) fn doubt(&mut self) {
        if let State::Claimed(version) = &self.state {
            self.state = State::Doubted(version.clone());
        }
    }

    /// Changes that are due earlier are merged.
    pub(super) fn next_write(&self) -> Instant {
        self.next_write
    }

    pub(super) fn poll(&mut self, v: &mut Visit<'_, '_>) -> Step<Progress> {
        let step = self.advance(v);
        if matches!(step, Err(Halt::Stall(_))) && !self.is_repeating {
            self.state = State::Unknown;
        }
        step
    }

    fn advance(&mut self, v: &mut Visit<'_, '_>) -> Step<Progress> {
        loop {
            self.state = match &mut self.state {
                State::Unknown => match read_manifest(&mut self.receiver, v)? {
                    Some((found, version)) => {
                        State::Writing(Write::new(claimed(&found, v)?, Some(version), true, v))
                    }
                    None if v.is_held() || v.log().lacks_epochs() => State::Listing,
                    None => State::Absent,
                },
                State::Listing => {
                    if let Some(base) = first_base(&mut self.receiver, v)? {
                        start::check_orphans(base, v)?;
                    }
                    State::Absent
                }
                State::Absent => {
                    self.manifest = None;
                    start::learn(None, v)?;
                    let has_records = v.log().watermarks().end().offset > Offset::ZERO;
                    // A held leader also fences a predecessor that has yet to create the manifest.
                    if !(v.is_held() || v.policy.uploads && has_records) {
                        return Ok(Progress::Absent);
                    }
                    State::Writing(Write::new(first(v), None, true, v))
                }
                State::Writing(write) => {
                    let (key, result) = write.poll(&mut self.receiver, v)?;
                    let was_repeated = std::mem::replace(&mut self.is_repeating, may_pass(&result));
                    let version = match result {
                        Ok(Response::Written(version)) => version,
                        // The first attempt may have succeeded.
                        Err(StoreError::Conflict) if was_repeated => {
                            self.state = State::Unknown;
                            continue;
                        }
                        other => return Err(failure(&key, other)),
                    };
                    return Ok(self.on_written(version, v));
                }
                State::Claimed(_) => return Ok(Progress::Unchanged),
                State::Doubted(known) => match read_manifest(&mut self.receiver, v)? {
                    Some((_, version)) if version == *known => State::Claimed(version),
                    _ => State::Unknown,
                },
            };
        }
    }

    fn on_written(&mut self, version: Version, v: &mut Visit<'_, '_>) -> Progress {
        let State::Writing(write) = std::mem::replace(&mut self.state, State::Claimed(version))
        else {
            unreachable!("only a write is written");
        };
        v.partitions.set_remote_manifest(v.partition, write.manifest.clone());
        self.next_write = v.now().plus_ms(v.limits().manifest_interval_ms);
        let writes = write.manifest.writes;
        match self.manifest.replace(write.manifest) {
            Some(old) if !write.is_claim => Progress::Replaced(old),
            _ if write.mode == PutMode::Create => Progress::Created,
            Some(old) if old.writes < writes => Progress::Reclaimed,
            _ => Progress::Claimed,
        }
    }

    /// Begins a write, which the next polls complete. The objects are uploaded first.
    pub(super) fn write(
        &mut self,
        manifest: RemoteManifest,
        objects: Vec<(String, Bytes)>,
        v: &mut Visit<'_, '_>,
    ) {
        let State::Claimed(version) = std::mem::take(&mut self.state) else {
            unreachable!("only a claimed manifest is changed");
        };
        let mut write = Write::new(manifest, Some(version), false, v);
        write.objects.extend(objects);
        self.state = State::Writing(write);
        v.wake_in(0);
    }
}

impl Write {
    fn new(
        mut manifest: RemoteManifest,
        over: Option<Version>,
        is_claim: bool,
        v: &mut Visit<'_, '_>,
    ) -> Write {
        manifest.writes += 1;
        let (partition, entries) = (v.partition, v.limits().page_entries);
        let objects = manifest.spill(partition, entries, || v.nonce());
        let mode = over.map_or(PutMode::Create, PutMode::Update);
        Write { objects, manifest: Arc::new(manifest), mode, is_claim }
    }

    /// The result of the manifest's write, or of the first object that has failed; with its key.
    fn poll(
        &mut self,
        receiver: &mut Receiver,
        v: &mut Visit<'_, '_>,
    ) -> Step<(String, StoreResult)> {
        let partition = v.partition;
        loop {
            let next = self.objects.last();
            let key = next.map_or_else(|| keys::manifest(partition), |(key, _)| key.clone());
            let put = || {
                let (bytes, mode) = match next {
                    Some((_, bytes)) => (bytes.clone(), PutMode::Immutable),
                    None => (self.manifest.encode(partition), self.mode.clone()),
                };
                Operation::Put { key: key.clone(), parts: vec![bytes], mode }
            };
            let result = v.request(receiver, put)?;
            if result.is_err() || self.objects.pop().is_none() {
                return Ok((key, result));
            }
        }
    }
}

fn may_pass(result: &StoreResult) -> bool {
    matches!(result, Err(StoreError::Unavailable(Outage::Slow | Outage::Unreachable, _)))
}

fn own_claim(v: &Visit<'_, '_>) -> Claim {
    Claim { epoch: v.log().leader_epoch(), incarnation: v.limits().incarnation }
}

fn claimed(found: &RemoteManifest, v: &mut Visit<'_, '_>) -> Step<RemoteManifest> {
    let claim = own_claim(v);
    if found.claim != claim && found.claim.epoch >= claim.epoch {
        if v.is_held() {
            v.partitions.raise_epoch(v.partition, found.claim.epoch.next(), v.cx);
        }
        return Err(Halt::Stall(Stall::Fenced(found.claim.epoch)));
    }
    let mut manifest = RemoteManifest { claim, ..found.clone() };
    // The lost cluster may have turned tiering on while the restore took its manifest.
    if found.claim.incarnation == [0; 16] && v.is_held() {
        manifest.purpose = Purpose::Tiered;
    }
    revision::adopt(&mut manifest, v);
    Ok(manifest)
}

fn first(v: &Visit<'_, '_>) -> RemoteManifest {
    let owner = tiered::owner(v.cx.placement.image()).expect("the store has an owner").to_owned();
    let purpose = if v.policy.is_tiered { Purpose::Tiered } else { Purpose::Backup };
    let log = RemoteLog::starting_at(v.local_start());
    let mut manifest = RemoteManifest::new(owner, own_claim(v), purpose, log);
    // Above the count of a lost manifest, which readers may still have.
    manifest.writes = u64::try_from(v.time.wall.0).unwrap_or(0);
    revision::adopt(&mut manifest, v);
    // The objects of a lost manifest may be of any epoch.
    manifest.history.generation = Generation { epoch: LeaderEpoch(0), ..revision::generation(v) };
    manifest.history.from = if is_young(v) { Timestamp(0) } else { v.time.wall };
    if !manifest.history.is_old_format {
        manifest.history.generation.reach = policy::stable(v.log());
    }
    manifest
}

/// Whether the log was empty until a backup could have had its first records. The history of any
/// other log begins only once its copy is complete.
fn is_young(v: &Visit<'_, '_>) -> bool {
    let (first, limits) = (v.log().segment_of(v.local_start()), v.limits());
    let wait_ms = limits.backup_interval_ms.unwrap_or(0).max(limits.task_interval_ms);
    let is_recent = |time: Timestamp| {
        let age_ms = u64::try_from(v.time.wall.ms_since(time)).unwrap_or(0);
        time == Timestamp::NONE || age_ms <= wait_ms.saturating_mul(2).max(YOUNG_MS)
    };
    v.local_start() == Offset::ZERO && is_recent(first.first_timestamp) && is_recent(first.appended)
}
