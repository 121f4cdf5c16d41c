//! Keeps the controller's record of each replica's directory true (KIP-858), and knows which
//! directories have failed or are cordoned.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use crate::id::{Instant, ShardId, TopicPartition};
use crate::io::disk::Health;
use crate::io::lifecycle::MembershipSetup;
use crate::io::notice::lifecycle::LifecycleNotice;
use crate::lifecycle::survey::{Held, Local, Survey, Surveyor};
use crate::lifecycle::{Action, Step};
use crate::metadata::Image;
use crate::metadata::record::DirectoryId;
use crate::placement::Placement;

/// Replicas in one request.
const AT_ONCE: usize = if cfg!(test) { 2 } else { 1_000 };

/// Milliseconds between two passes, for each piece of a pass but the first. It bounds the share of
/// time that passes take while the metadata keep changing.
const PAUSE_MS: u64 = 3;

/// Milliseconds before a failed assignment is tried again.
const RETRY_MS: u64 = 1_000;

const CORDONED: &str = "cordoned.log.dirs";

#[derive(Debug)]
enum Work {
    /// The next pass starts at this instant or later.
    Idle(Instant),
    Surveying(Survey),
    /// The findings of a pass go to the controller.
    Assigning(Survey),
}

/// The broker's directories and their replicas.
#[derive(Debug)]
pub(super) struct Directories {
    setup: Arc<MembershipSetup>,
    lost: Vec<DirectoryId>,
    min_isr: Option<u32>,
    failed: Vec<DirectoryId>,
    full: Vec<DirectoryId>,
    cordoned: Vec<DirectoryId>,
    /// The version of the metadata that `cordoned` is from.
    configured: Option<u64>,
    offline: BTreeSet<TopicPartition>,
    /// The placement at the start, until every replica has its directory.
    recovered: Option<Placement>,
    surveyor: Surveyor,
    work: Work,
    /// The version of the topics in the last pass; `None` if another is needed anyway.
    surveyed: Option<u64>,
    /// Choices that the metadata may not show yet. A second choice would move an open log.
    chosen: BTreeMap<TopicPartition, DirectoryId>,
    is_calling: bool,
    is_placed: bool,
    is_dispensable: Option<bool>,
    /// Whether the operator was told of replicas that start empty, that wait, and of an error.
    told: [bool; 3],
}

impl Directories {
    pub(super) fn new(
        setup: &Arc<MembershipSetup>,
        lost: Vec<DirectoryId>,
        min_isr: Option<u32>,
        recovered: Option<Placement>,
    ) -> Directories {
        Directories {
            setup: setup.clone(),
            lost,
            min_isr,
            failed: Vec::new(),
            full: Vec::new(),
            cordoned: Vec::new(),
            configured: None,
            offline: setup.offline.iter().copied().collect(),
            recovered,
            surveyor: Surveyor::default(),
            work: Work::Idle(Instant::default()),
            surveyed: None,
            chosen: BTreeMap::new(),
            is_calling: false,
            is_placed: false,
            is_dispensable: None,
            told: [false; 3],
        }
    }

    pub(super) fn failed(&self) -> &[DirectoryId] {
        &self.failed
    }

    pub(super) fn cordoned(&self) -> &[DirectoryId] {
        &self.cordoned
    }

    /// Whether the findings of a pass have been recorded in this epoch. An assignment starts no
    /// election, so it must precede the unfencing, which does.
    pub(super) fn is_placed(&self) -> bool {
        self.is_placed
    }

    pub(super) fn is_dispensable(&self) -> Option<bool> {
        self.is_dispensable
    }

    /// The broker has another epoch.
    pub(super) fn start_over(&mut self) {
        (self.work, self.surveyed, self.is_placed) = (Work::Idle(Instant::default()), None, false);
    }

    pub(super) fn on_partition(&mut self, partition: TopicPartition, health: Health) {
        match health {
            Health::Offline => self.offline.insert(partition),
            Health::Online => self.offline.remove(&partition),
        };
        self.surveyor.revisit(partition);
        self.surveyed = None;
    }

    /// `states` is by directory.
    pub(super) fn note_health(
        &mut self,
        states: &[Health],
        full: impl Iterator<Item = ShardId>,
        placement: &Placement,
    ) {
        let ids = placement.directories();
        let failed = ids.iter().zip(states).filter(|(_, health)| **health == Health::Offline);
        self.failed = failed.map(|(id, _)| *id).collect();
        self.full = full.map(|shard| ids[usize::from(placement.directory_of(shard).0)]).collect();
    }

    /// `placement` may be at other metadata than `image`.
    pub(super) fn advance(&mut self, image: &Arc<Image>, placement: &Placement, step: &mut Step) {
        if self.configured.replace(image.version()) != Some(image.version()) {
            self.cordoned = self.find_cordoned(image, placement);
        }
        if let Work::Idle(until) = self.work
            && self.surveyed != Some(image.topics_version())
            && step.is_due(until)
        {
            self.surveyed = Some(image.topics_version());
            self.surveyor.begin(image, placement.directories().len(), self.min_isr);
            self.work = Work::Surveying(Survey::default());
        }
        if let Work::Surveying(survey) = &mut self.work {
            let has_unusable_directories = self.setup.has_unusable_directories;
            let local = Local {
                offline: &self.offline,
                chosen: &self.chosen,
                lost: &self.lost,
                placement,
                has_unusable_directories,
                recovered: self.recovered.as_ref(),
            };
            if !self.surveyor.next_piece(survey, local) {
                return step.wake_at(step.now);
            }
            // Before `metadata.version` 17, registrations and partitions have no directories.
            if image.broker(placement.broker()).is_none_or(|own| own.directories.is_empty()) {
                survey.misplaced.clear();
            }
            if let Work::Surveying(done) = std::mem::replace(&mut self.work, Work::Idle(step.now)) {
                self.conclude(&done, step);
                self.work = Work::Assigning(done);
            }
        }
        if !self.is_calling {
            self.assign(image, placement, step);
        }
    }

    fn conclude(&mut self, survey: &Survey, step: &mut Step) {
        self.is_dispensable = Some(survey.is_dispensable);
        if survey.misplaced.is_empty() {
            self.chosen.clear();
            self.recovered.take_if(|_| survey.waiting.is_none());
        }
        let [replaced, waiting, _] = &mut self.told;
        if !std::mem::replace(replaced, survey.replaced > 0) && *replaced {
            step.notice(LifecycleNotice::Replacing(survey.replaced));
        }
        if !std::mem::replace(waiting, survey.waiting.is_some())
            && let Some((count, first, directory)) = survey.waiting
        {
            step.notice(LifecycleNotice::AwaitingLeaders(count, first, directory));
        }
    }

    /// Sends the next findings. A new replica goes to the best directory for its topic, and among
    /// those to the best for all topics.
    fn assign(&mut self, image: &Image, placement: &Placement, step: &mut Step) {
        let Work::Assigning(survey) = &mut self.work else { return };
        if survey.misplaced.is_empty() {
            let until = step.now.plus_ms((survey.pieces - 1) * PAUSE_MS);
            (self.work, self.is_placed) = (Work::Idle(until), true);
            if self.surveyed != Some(image.topics_version()) {
                step.wake_at(until);
            }
            return;
        }
        let avoided = [&self.failed, &self.cordoned, &self.full];
        let (Survey { misplaced, counts, topics, .. }, ids) = (survey, placement.directories());
        let mut choose = |partition: TopicPartition| {
            let first =
                image.partition(partition).and_then(|state| state.replicas.first().copied());
            let is_leader = first == Some(placement.broker());
            let of_topic = topics.get_mut(&partition.topic).expect("the pass has counted it");
            let best = (0..ids.len()).min_by_key(|at| {
                let is_avoided = avoided.map(|all| all.contains(&ids[*at]));
                (is_avoided, rank(of_topic[*at], is_leader), rank(counts[*at], is_leader))
            });
            let at = best.expect("a broker has a directory");
            of_topic[at].count(is_leader, 1);
            counts[at].count(is_leader, 1);
            ids[at]
        };
        let next = misplaced.drain(misplaced.len().saturating_sub(AT_ONCE)..);
        let replicas = next.map(|(partition, id)| match id {
            Some(id) => (partition, id),
            None => (partition, *self.chosen.entry(partition).or_insert_with(|| choose(partition))),
        });
        step.actions.push(Action::Assign(replicas.collect()));
        self.is_calling = true;
    }

    pub(super) fn on_assigned(&mut self, result: Result<(), String>, step: &mut Step) {
        self.is_calling = false;
        let was_told = std::mem::replace(&mut self.told[2], result.is_err());
        if let Err(why) = result {
            (self.work, self.surveyed) = (Work::Idle(step.now.plus_ms(RETRY_MS)), None);
            if !was_told {
                step.notice(LifecycleNotice::NotAssigned(why));
            }
        }
    }

    /// The broker's dynamic config replaces the static one.
    fn find_cordoned(&self, image: &Image, placement: &Placement) -> Vec<DirectoryId> {
        let configs = image.broker_configs(Some(placement.broker()));
        let Some(list) = configs.get(CORDONED) else { return self.setup.cordoned.clone() };
        let is_named = |path: &str| {
            list.split(',')
                .map(str::trim)
                .any(|one| one == "*" || Path::new(one) == Path::new(path))
        };
        let all = placement.directories().iter().zip(&self.setup.paths);
        let dedicated = placement.dedicated_directory();
        all.filter(|(id, path)| is_named(path) || Some(**id) == dedicated)
            .map(|(id, _)| *id)
            .collect()
    }
}

/// The lowest is the best for a new replica. A follower prefers a directory with many leaders, so
/// one with the fewest leaders always has the fewest replicas too, and both stay within one.
fn rank(held: Held, is_leader: bool) -> (u64, u64) {
    if is_leader { (held.leaders, held.replicas) } else { (held.replicas, u64::MAX - held.leaders) }
}
