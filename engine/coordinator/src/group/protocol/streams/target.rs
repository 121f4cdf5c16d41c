//! Computes a streams group's target assignment when it is due.

use std::sync::Arc;

use crate::group::protocol::Turn;
use crate::group::protocol::streams::StreamsGroup;
use crate::group::protocol::streams::layout::Layout;
use crate::group::protocol::streams::sticky::{self, Work, Worker};
use crate::group::record::TargetEpoch;
use crate::group::record::streams::StreamsRecord;
use crate::group::request::Refused;
use crate::group::request::streams::{Obstacle, Status};
use crate::group::settings::StreamsGroupConfig;
use crate::group::tasks::{Pairs, Role, Task, Tasks};
use crate::group::timers::Timer;
use crate::metadata::Image;

/// The configs whose change needs a new assignment, as Kafka stores them.
pub(super) fn assignment_configs(config: &StreamsGroupConfig) -> Pairs {
    let standbys = config.standby_replicas.to_string();
    let mut configs = Pairs::from([("num.standby.replicas".into(), standbys.into())]);
    if !config.rack_aware_tags.is_empty() {
        configs
            .insert("rack.aware.assignment.tags".into(), config.rack_aware_tags.join(",").into());
    }
    configs
}

impl StreamsGroup {
    /// The layout for the topics that exist now.
    pub(super) fn lay_out(&mut self, image: &Image) -> Result<Arc<Layout>, Refused> {
        let layout = self.layout_for(image)?;
        self.layout = Some((image.topics_version(), layout.clone()));
        Ok(layout)
    }

    pub(super) fn layout_for(&self, image: &Image) -> Result<Arc<Layout>, Refused> {
        match &self.layout {
            Some((version, layout)) if *version == image.topics_version() => Ok(layout.clone()),
            _ => Layout::of(&self.topology.clone().unwrap_or_default(), image).map(Arc::new),
        }
    }

    /// Computes the targets if the group has changed. Returns why the assignment must wait.
    pub(super) fn retarget(
        &mut self,
        layout: &Layout,
        config: &StreamsGroupConfig,
        turn: &mut Turn<'_>,
    ) -> Option<Status> {
        let delayed = |by| Some((Obstacle::Delayed, format!("The assignment waits for {by}.")));
        if turn.timers.is_set(&Timer::Join(self.id.clone())) {
            return delayed("streams.initial.rebalance.delay.ms");
        }
        let TargetEpoch { epoch, time } = self.target_epoch;
        if self.value.epoch <= epoch {
            return None;
        }
        // A clock that was set back delays nobody.
        let interval = 0..i64::from(config.assignment_interval_ms);
        if time.0 != 0 && interval.contains(&turn.now.wall.ms_since(time)) {
            return delayed("streams.assignment.interval.ms");
        }
        let ids: Vec<_> = self.members.keys().cloned().collect();
        let mut moved = 0;
        for (id, target) in ids.into_iter().zip(self.assign(layout, config)) {
            let before = self.targets.get(&id);
            let active = target.iter().filter(|(_, role)| **role == Role::Active);
            let had = |task: &Task| before.and_then(|it| it.get(task)) == Some(&Role::Active);
            moved += active.filter(|(task, _)| !had(task)).count();
            if before.is_none_or(|before| **before != target) {
                self.write(StreamsRecord::Target(id, Some(Arc::new(target))), turn);
            }
        }
        turn.moved(&self.id, moved);
        let value = TargetEpoch { epoch: self.value.epoch, time: turn.now.wall };
        self.write(StreamsRecord::TargetEpoch(Some(value)), turn);
        None
    }

    /// The initial rebalance delay has passed.
    pub(super) fn end_delay(&mut self, turn: &mut Turn<'_>) {
        let config = turn.settings.streams.of(turn.image, self.id.as_str());
        // If the topics have changed, the next heartbeat raises the epoch and assigns.
        if let Ok(layout) = self.lay_out(turn.image)
            && layout.hash == self.value.hash
        {
            self.retarget(&layout, &config, turn);
        }
    }

    fn assign(&self, layout: &Layout, config: &StreamsGroupConfig) -> Vec<Tasks> {
        let mut tasks = Vec::new();
        for (id, count) in &layout.tasks {
            let subtopology = self.topology.as_ref().and_then(|all| all.subtopology(id));
            let is_stateful = subtopology.is_some_and(|one| !one.changelogs.is_empty());
            let task = |partition| (Task { subtopology: id.clone(), partition }, is_stateful);
            tasks.extend((0..*count).map(task));
        }
        let none = Tasks::new();
        let workers = self.members.iter().map(|(id, member)| Worker {
            process: &member.metadata.process,
            tags: &member.metadata.tags,
            before: self.targets.get(id).map_or(&none, |target| &**target),
            offsets: &member.offsets,
        });
        let tags: Vec<&str> = config.rack_aware_tags.iter().map(|tag| &**tag).collect();
        let standbys = usize::try_from(config.standby_replicas).unwrap_or(0);
        sticky::assign(&Work { tasks: &tasks, standbys, tags: &tags }, &workers.collect::<Vec<_>>())
    }
}
