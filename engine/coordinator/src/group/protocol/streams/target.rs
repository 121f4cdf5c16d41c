//! Computes a streams group's target assignment when it is due.

use std::sync::Arc;

use crate::group::protocol::Turn;
use crate::group::protocol::streams::StreamsGroup;
use crate::group::protocol::streams::job::{AssignTasks, AssignedTasks, Candidate, Ticket};
use crate::group::protocol::streams::layout::Layout;
use crate::group::record::TargetEpoch;
use crate::group::record::streams::StreamsRecord;
use crate::group::request::Refused;
use crate::group::request::streams::{Obstacle, Status};
use crate::group::settings::StreamsGroupConfig;
use crate::group::tasks::Pairs;
use crate::group::timers::Timer;
use crate::metadata::Image;

/// A job whose result has yet to arrive. A group has one at a time.
#[derive(Clone, Debug)]
pub(super) struct Running {
    ticket: Ticket,
    /// The members have changed without a new group epoch, so the result is of no use.
    is_outdated: bool,
}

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
        let topology = self.topology.clone().unwrap_or_default();
        match &self.layout {
            Some((version, layout))
                if *version == image.topics_version() || layout.holds_for(&topology, image) =>
            {
                Ok(layout.clone())
            }
            _ => Layout::of(&topology, image).map(Arc::new),
        }
    }

    /// Computes the targets if the group has changed. Returns why the assignment must wait.
    pub(super) fn retarget(
        &mut self,
        layout: &Arc<Layout>,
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
        if self.job.is_none() {
            let job = self.new_job(layout, config);
            if job.is_small() {
                self.adopt_targets(job.run(), turn);
                return None;
            }
            self.job = Some(Running { ticket: job.ticket.clone(), is_outdated: false });
            turn.assignments.push(job);
        }
        delayed("the assignor")
    }

    /// Takes a job's result. The result for an earlier group epoch counts too, so that members
    /// that come and go cannot keep the others from their tasks.
    pub(crate) fn finish_job(&mut self, assigned: AssignedTasks, turn: &mut Turn<'_>) {
        let running = self.job.take_if(|running| running.ticket.is(&assigned.ticket));
        if running.is_some_and(|running| !running.is_outdated) {
            self.adopt_targets(assigned, turn);
        }
    }

    /// Has the running job's result dropped; the next heartbeat after that starts another job.
    pub(super) fn outdate_job(&mut self) {
        if self.is_empty() {
            self.job = None;
        } else if let Some(running) = &mut self.job {
            running.is_outdated = true;
        }
    }

    fn adopt_targets(&mut self, assigned: AssignedTasks, turn: &mut Turn<'_>) {
        assert!(self.target_epoch.epoch < assigned.epoch && assigned.epoch <= self.value.epoch);
        for (id, target) in assigned.targets {
            let is_new = self.targets.get(&id).is_none_or(|old| !Arc::ptr_eq(old, &target));
            if is_new && self.members.contains_key(&id) {
                self.write(StreamsRecord::Target(id, Some(target)), turn);
            }
        }
        turn.moved(&self.id, assigned.moved);
        let value = TargetEpoch { epoch: assigned.epoch, time: turn.now.wall };
        self.write(StreamsRecord::TargetEpoch(Some(value)), turn);
    }

    /// The initial rebalance delay has passed.
    pub(super) fn end_delay(&mut self, turn: &mut Turn<'_>) {
        let config = turn.settings.streams.of(turn.image, self.id.as_str());
        // If the topics have changed, the next heartbeat raises the epoch and assigns.
        if !self.is_empty()
            && let Ok(layout) = self.lay_out(turn.image)
            && layout.hash == self.value.hash
        {
            self.retarget(&layout, &config, turn);
        }
    }

    fn new_job(&self, layout: &Arc<Layout>, config: &StreamsGroupConfig) -> AssignTasks {
        let members = self.members.iter().map(|(id, member)| Candidate {
            id: id.clone(),
            metadata: member.metadata.clone(),
            target: self.targets.get(id).cloned().unwrap_or_default(),
            offsets: member.offsets.clone(),
        });
        AssignTasks {
            group: self.id.clone(),
            ticket: Ticket::default(),
            epoch: self.value.epoch,
            topology: self.topology.clone().unwrap_or_default(),
            layout: layout.clone(),
            members: members.collect(),
            standbys: usize::try_from(config.standby_replicas).unwrap_or(0),
            tags: config.rack_aware_tags.clone(),
        }
    }
}
