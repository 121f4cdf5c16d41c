//! Replaces a log by an empty image. The log settles, its records are kept aside if they may be
//! the last copy, and one append to the manifest records the image. Only a disk fault ends that.

use std::collections::VecDeque;

use crate::id::{Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice, Quarantine};
use crate::io::event::Outcome;
use crate::io::notice::ClusterNotice;
use crate::io::notice::lane::LaneNotice;
use crate::log::{KeptRecords, Log, LogImage, Outline, RestartState};
use crate::storage::operation::Operation;
use crate::storage::{LogSlot, Storage, StorageNews};

/// What takes the place of a log.
#[derive(Debug)]
pub(crate) enum Successor {
    /// A log that starts at this offset.
    Empty(Offset),
    /// The same for a log that diverges from its leader's there.
    Diverged(Offset),
    /// A log that continues the objects in the store.
    Restart(Box<RestartState>),
}

/// A replacement, until the log has its image.
#[derive(Debug)]
pub(super) struct Replacing {
    successor: Successor,
    /// What is yet to be kept aside; `None` until some of it is.
    to_keep: Option<VecDeque<FileAction>>,
}

impl Successor {
    /// The image for a settled log, and the actions that must precede it.
    fn plan(&self, log: &Log) -> (LogImage, VecDeque<FileAction>) {
        let (partition, end) = (log.partition(), log.watermarks().end().offset);
        let (next, outline) = match self {
            Successor::Empty(next) => (*next, Outline::confirmed(log)),
            Successor::Diverged(next) => (*next, Outline::diverged(log, *next)),
            Successor::Restart(state) => {
                let (image, keeps) = log.restarted(state);
                let pieces = KeptRecords::all(log, &image).into_iter();
                let pieces = pieces.filter(|_| keeps && log.local_start() < end);
                return (image, pieces.map(FileAction::KeepRecords).collect());
            }
        };
        let is_copied_again = log.is_replicated()
            && partition != TopicPartition::METADATA
            && next.max(log.local_start()) < end;
        let keep = || FileAction::Quarantine(Quarantine::Dropped(partition, outline.into()));
        (log.starting_at(next), is_copied_again.then(keep).into_iter().collect())
    }
}

impl Storage {
    /// Ends with [`StorageNews::Cut`] or [`StorageNews::NotKept`], unless the log goes offline.
    pub(crate) fn replace(&mut self, slot: LogSlot, successor: Successor) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        stored.replacing = Some(Box::new(Replacing { successor, to_keep: None }));
        self.settle(slot);
    }

    /// Takes the next step for a settled log.
    pub(super) fn go_on_replacing(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let stored = self.logs.get_mut(&slot).expect("the log is settled");
        let (log, replacing) = (&stored.log, stored.replacing.as_mut().expect("it is replaced"));
        if let Some(action) = replacing.to_keep.as_mut().and_then(VecDeque::pop_front) {
            return self.keep(slot, action, cx);
        }
        // The image is made last, since the log start may move while records are kept.
        let (image, to_keep) = replacing.successor.plan(log);
        if replacing.to_keep.is_none() && !to_keep.is_empty() {
            replacing.to_keep = Some(to_keep);
            return self.go_on_replacing(slot, cx);
        }
        if replacing.to_keep.is_some() && matches!(replacing.successor, Successor::Restart(_)) {
            let local = log.local_start()..log.watermarks().end().offset;
            cx.notice(Notice::Cluster(ClusterNotice::Lane(LaneNotice::Kept(
                log.partition(),
                local,
            ))));
        }
        stored.replacing = None;
        self.cut(slot, image, None);
        self.news.push_back(StorageNews::Emptied(slot));
    }

    /// Keeps records of a settled log aside. For a truncation, [`StorageNews::Kept`] follows.
    pub(crate) fn keep(&mut self, slot: LogSlot, action: FileAction, cx: &mut Context<'_>) {
        let id = self.begin(Operation::Keeping(slot), cx);
        cx.file(id, action);
    }

    pub(super) fn on_kept(&mut self, slot: LogSlot, outcome: &Outcome, cx: &mut Context<'_>) {
        let Ok(partition) = self.log(slot).map(Log::partition) else { return };
        let stored = self.logs.get_mut(&slot).expect("the log is online");
        if let Outcome::Failed(failure) = *outcome {
            cx.notice(Notice::Cluster(ClusterNotice::Lane(LaneNotice::NotKept(
                partition, failure,
            ))));
            stored.replacing = None;
            self.news.push_back(StorageNews::NotKept(slot));
        } else if stored.replacing.is_some() {
            self.go_on_replacing(slot, cx);
        } else {
            self.news.push_back(StorageNews::Kept(slot));
        }
    }
}
