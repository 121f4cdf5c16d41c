//! Keeps the controller's record of each replica's directory true (KIP-858), and knows which
//! directories have failed or are cordoned.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::{Instant, ShardId, TopicPartition};
use crate::io::disk::Health;
use crate::io::lifecycle::MembershipSetup;
use crate::io::notice::lifecycle::LifecycleNotice;
use crate::lifecycle::survey::{Local, Survey, Surveyor};
use crate::lifecycle::{Action, Step};
use crate::metadata::Image;
use crate::metadata::record::DirectoryId;
use crate::placement::Placement;
use crate::placement::even::{Place, spread};

/// Replicas in one request.
const AT_ONCE: usize = if cfg!(test) { 6 } else { 1_000 };

/// Milliseconds between two passes, for each piece of a pass but the first. It bounds the share of
/// time that passes take while the metadata keep changing.
const PAUSE_MS: u64 = 3;

/// Milliseconds before a failed assignment is tried again.
const RETRY_MS: u64 = 1_000;

/// Replicas for which a directory is remembered before the broker has them.
const PREFERRED: usize = 100_000;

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
    /// Those that have little room, beside one that has more.
    crowded: Vec<DirectoryId>,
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
    /// The directories in which an operator wants replicas that have yet to come.
    preferred: BTreeMap<TopicPartition, DirectoryId>,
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
            crowded: Vec::new(),
            cordoned: Vec::new(),
            configured: None,
            offline: setup.offline.iter().copied().collect(),
            recovered,
            surveyor: Surveyor::default(),
            work: Work::Idle(Instant::default()),
            surveyed: None,
            chosen: BTreeMap::new(),
            preferred: BTreeMap::new(),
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

    /// If the broker gets this replica, it goes to this directory, unless that has failed by then.
    pub(super) fn prefer(&mut self, partition: TopicPartition, directory: DirectoryId) {
        if self.preferred.len() == PREFERRED {
            self.preferred.pop_first();
        }
        self.preferred.insert(partition, directory);
    }

    pub(super) fn set_crowded(&mut self, crowded: Vec<DirectoryId>) {
        self.crowded = crowded;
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
            self.cordoned = placement.cordoned(image, &self.setup.paths, &self.setup.cordoned);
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

    /// Sends the next findings.
    fn assign(&mut self, image: &Image, placement: &Placement, step: &mut Step) {
        let Work::Assigning(survey) = &mut self.work else { return };
        if survey.misplaced.is_empty() {
            let until = step.now.plus_ms((survey.pieces - 1) * PAUSE_MS);
            self.is_placed |= !survey.has_anchored;
            self.work = Work::Idle(until);
            if self.surveyed != Some(image.topics_version()) {
                step.wake_at(until);
            }
            return;
        }
        let ids = placement.directories();
        let avoided = [&self.failed, &self.cordoned, &self.full, &self.crowded];
        let flaws = |at: &usize| avoided.map(|all| all.contains(&ids[*at]));
        let least = (0..ids.len()).map(|at| flaws(&at)).min();
        let best = Vec::from_iter((0..ids.len()).filter(|at| Some(flaws(at)) == least));
        let next = survey.misplaced.split_off(start_of_request(&survey.misplaced));
        for (partition, _) in next.iter().filter(|(_, id)| id.is_none()) {
            let preferred = self.preferred.remove(partition);
            if let Some(id) = preferred.filter(|id| !self.failed.contains(id)) {
                self.chosen.entry(*partition).or_insert(id);
            }
        }
        for findings in next.chunk_by(|(one, _), (other, _)| one.topic == other.topic) {
            let new =
                findings.iter().filter(|(at, id)| id.is_none() && !self.chosen.contains_key(at));
            let mut new = Vec::from_iter(new.map(|(at, _)| {
                let first = image.partition(*at).and_then(|state| state.replicas.first().copied());
                (*at, first == Some(placement.broker()))
            }));
            new.sort_by_key(|(_, is_leader)| !is_leader);
            let chosen = choose(survey, &best, &new);
            self.chosen.extend(new.iter().zip(chosen).map(|((one, _), at)| (*one, ids[at])));
        }
        let replicas =
            next.into_iter().map(|(at, id)| (at, id.unwrap_or_else(|| self.chosen[&at])));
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
}

/// Where the last findings begin that fit a request. The directories stay even only if a topic's
/// replicas are spread together, so it parts no topic that would fit one.
fn start_of_request(findings: &[(TopicPartition, Option<DirectoryId>)]) -> usize {
    let earliest = findings.len().saturating_sub(AT_ONCE);
    let begins_topic = |at: &usize| *at == 0 || findings[at - 1].0.topic != findings[*at].0.topic;
    (earliest..findings.len()).find(begins_topic).unwrap_or(earliest)
}

/// Spreads new replicas of one topic over the directories with these indexes, and counts them
/// there. Each comes with whether it is the preferred leader.
fn choose(survey: &mut Survey, among: &[usize], new: &[(TopicPartition, bool)]) -> Vec<usize> {
    let Some((first, _)) = new.first() else { return Vec::new() };
    let of_topic = survey.topics.get_mut(&first.topic).expect("the pass has counted it");
    let place = |at: &usize| Place { topic: of_topic[*at], total: survey.counts[*at] };
    let places = Vec::from_iter(among.iter().map(place));
    let chosen = spread(&places, new.iter().map(|(_, is_leader)| (*is_leader, 0)));
    let chosen = Vec::from_iter(chosen.into_iter().map(|at| among[at]));
    for ((_, is_leader), at) in new.iter().zip(&chosen) {
        *of_topic[*at].of(*is_leader) += 1;
        *survey.counts[*at].of(*is_leader) += 1;
    }
    chosen
}
