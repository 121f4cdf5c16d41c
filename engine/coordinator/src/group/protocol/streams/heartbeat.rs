//! StreamsGroupHeartbeat of a member that joins or stays.

use std::sync::Arc;

use crate::group::history::Cause;
use crate::group::name::Epoch;
use crate::group::protocol::Turn;
use crate::group::protocol::streams::StreamsGroup;
use crate::group::protocol::streams::layout::Layout;
use crate::group::protocol::streams::target::assignment_configs;
use crate::group::record::streams::{
    CurrentTasks, NO_TOPOLOGY, StreamsEpoch, StreamsMetadata, StreamsRecord,
};
use crate::group::request::streams::{
    Endpoints, Obstacle, Status, StreamsHeartbeat, StreamsMember, StreamsStanding,
};
use crate::group::request::{GroupError, Refused};
use crate::group::settings::StreamsGroupConfig;
use crate::group::tasks::{Task, Tasks, roles};
use crate::group::timers::Timer;

impl StreamsGroup {
    /// Decides about a heartbeat that was checked.
    ///
    /// # Errors
    /// The caller must undo the records written so far.
    pub(crate) fn heartbeat(
        &mut self,
        request: &StreamsHeartbeat,
        turn: &mut Turn<'_>,
    ) -> Result<StreamsStanding, Refused> {
        if request.epoch < Epoch::JOINING {
            return self.leave(request, turn);
        }
        let config = turn.settings.streams.of(turn.image, self.id.as_str());
        let (id, is_first) = (&request.member, self.is_empty());
        self.admit(request, turn)?;
        let before = self.members.get(id).cloned().unwrap_or_default();
        self.adopt_topology(request, turn)?;
        let layout = self.lay_out(turn.image)?;
        check_owned(&layout, &before.current, request.owned.as_ref())?;
        let cause = self.update_member(request, turn);
        self.raise_epoch(cause, &layout, &config, turn);
        if is_first && config.initial_delay_ms > 0 {
            turn.set(Timer::Join(self.id.clone()), config.initial_delay_ms);
        }
        let delay = self.retarget(&layout, &config, turn);
        self.reconcile(id, request.owned.as_ref(), turn)?;
        turn.set_session(&self.id, id, config.session_ms);
        if request.shutdown {
            self.shutdown.get_or_insert_with(|| id.clone());
        }

        let member = self.member(id)?.clone();
        let (current, endpoint) = (&member.current, &member.metadata.endpoint);
        let has_changed = !Arc::ptr_eq(&before.current, current)
            && !roles(&before.current.assigned).eq(roles(&current.assigned));
        if before.metadata.endpoint != *endpoint || (has_changed && endpoint.is_some()) {
            self.endpoint_epoch = self.endpoint_epoch.wrapping_add(1);
        }
        // A member that reports other tasks may have missed a response.
        let differs = |owned: &Tasks| {
            !owned.iter().map(|(task, role)| (task, *role)).eq(roles(&current.assigned))
        };
        let sends = request.epoch == Epoch::JOINING
            || has_changed
            || request.owned.as_ref().is_some_and(differs);
        let mut statuses = self.statuses(&member, delay, &layout);
        statuses.extend(missing_tags(&member, &config).filter(|_| request.knows_graphs));
        Ok(StreamsStanding {
            epoch: current.epoch,
            interval_ms: config.heartbeat_ms,
            offset_interval_ms: config.task_offset_interval_ms,
            recovery_lag: Some(config.acceptable_recovery_lag),
            statuses,
            assignment: sends.then(|| current.clone()),
            wants_graph: request.knows_graphs && self.asks_for_graph(&member, turn.now.instant),
            endpoint_epoch: self.endpoint_epoch,
            endpoints: (request.endpoint_epoch != self.endpoint_epoch).then(|| self.endpoints()),
            to_create: layout.to_create.clone(),
        })
    }

    /// The first member brings the topology. Later members have the same one, or an older one.
    fn adopt_topology(
        &mut self,
        request: &StreamsHeartbeat,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        match (&request.topology, &self.topology) {
            (Some(sent), None) => self.write(StreamsRecord::Topology(Some(sent.clone())), turn),
            (Some(sent), Some(own)) if sent.epoch >= own.epoch && sent != own => {
                let why = "The topology differs from the group's, and a streams group cannot \
                           change its topology. Use another application.id, or delete the group.";
                return Err(Refused::new(GroupError::InvalidRequest, why.to_owned()));
            }
            _ => {}
        }
        Ok(())
    }

    /// Stores what a member says of itself. Returns the cause of a new assignment, if any.
    fn update_member(&mut self, request: &StreamsHeartbeat, turn: &mut Turn<'_>) -> Option<Cause> {
        let id = &request.member;
        let known = self.members.get(id).map(|member| member.metadata.clone());
        let metadata = merged(&known.clone().unwrap_or_default(), request);
        // A static member that restarts elsewhere keeps its tasks.
        let matters = known.as_ref().is_none_or(|old| match request.instance {
            None => **old != metadata,
            Some(_) => {
                (old.topology_epoch, &old.rack, &old.tags, &old.process)
                    != (metadata.topology_epoch, &metadata.rack, &metadata.tags, &metadata.process)
            }
        });
        if known.as_deref() != Some(&metadata) {
            self.write(StreamsRecord::Member(id.clone(), Some(Arc::new(metadata))), turn);
        }
        let member = self.members.get_mut(id)?;
        member.software = request.client_software.clone();
        member.offsets = request.offsets.as_ref().unwrap_or(&member.offsets).clone();
        member.end_offsets = request.end_offsets.as_ref().unwrap_or(&member.end_offsets).clone();
        let cause = if known.is_none() { Cause::Joined } else { Cause::Changed };
        matters.then(|| self.who(id)).flatten().map(cause)
    }

    /// Raises the group epoch if a member, a topic or an assignment config has changed.
    fn raise_epoch(
        &mut self,
        cause: Option<Cause>,
        layout: &Layout,
        config: &StreamsGroupConfig,
        turn: &mut Turn<'_>,
    ) {
        let ready = self.topology.as_ref().filter(|_| layout.obstacle.is_none());
        let value = StreamsEpoch {
            hash: layout.hash,
            validated: ready.map_or(NO_TOPOLOGY, |topology| topology.epoch),
            configs: Some(assignment_configs(config)),
            ..self.value
        };
        let cause = match cause {
            Some(cause) => cause,
            None if value.configs != self.value.configs => Cause::ConfigsChanged,
            None if value != self.value => Cause::TopicsChanged,
            None => return,
        };
        turn.began(&self.id, cause);
        let value = StreamsEpoch { epoch: value.epoch.next(), ..value };
        self.write(StreamsRecord::Group(Some(value)), turn);
    }

    fn statuses(
        &self,
        member: &StreamsMember,
        delay: Option<Status>,
        layout: &Layout,
    ) -> Vec<Status> {
        let own = member.metadata.topology_epoch;
        let newer = self.topology.as_ref().map(|it| it.epoch).filter(|epoch| *epoch > own);
        let stale = newer.map(|epoch| {
            let why = format!("The member runs topology epoch {own}, and the group {epoch}.");
            (Obstacle::StaleTopology, why)
        });
        let shutdown = self.shutdown.as_ref().map(|id| {
            (Obstacle::Shutdown, format!("Member {id} has asked the application to shut down."))
        });
        [stale, delay, layout.obstacle.clone(), shutdown].into_iter().flatten().collect()
    }

    fn endpoints(&self) -> Endpoints {
        let members = self.members.values();
        let members =
            members.filter_map(|one| Some((one.metadata.endpoint.clone()?, one.current.clone())));
        Endpoints {
            topology: self.topology.clone().unwrap_or_default(),
            members: members.collect(),
        }
    }
}

fn missing_tags(member: &StreamsMember, config: &StreamsGroupConfig) -> Option<Status> {
    let tags = config.rack_aware_tags.iter().map(|tag| &**tag);
    let missing: Vec<&str> = tags.filter(|tag| !member.metadata.tags.contains_key(*tag)).collect();
    (!missing.is_empty()).then(|| {
        let tags = missing.join(", ");
        let why = format!("Standby tasks are placed by the tags {tags}; set client.tag.NAME.");
        (Obstacle::MissingTags, why)
    })
}

/// Refuses tasks that a ready topology does not have. A member may report such a task that it was
/// given: a source topic may have been deleted and created again with fewer partitions.
fn check_owned(
    layout: &Layout,
    current: &CurrentTasks,
    owned: Option<&Tasks>,
) -> Result<(), Refused> {
    let exists = |task: &Task| {
        let count = layout.tasks.get(&task.subtopology);
        count.is_some_and(|count| (0..*count).contains(&task.partition))
            || current.assigned.contains_key(task)
            || current.revoking.contains_key(task)
    };
    let owned = owned.filter(|_| layout.obstacle.is_none());
    match owned.and_then(|owned| owned.keys().find(|task| !exists(task))) {
        Some(Task { subtopology, partition }) => {
            let why = format!("The topology has no task {subtopology}_{partition}.");
            Err(Refused::new(GroupError::InvalidRequest, why))
        }
        None => Ok(()),
    }
}

fn merged(before: &StreamsMetadata, request: &StreamsHeartbeat) -> StreamsMetadata {
    let kept_endpoint = before.endpoint.as_ref().filter(|_| request.epoch != Epoch::JOINING);
    StreamsMetadata {
        instance: request.instance.as_ref().or(before.instance.as_ref()).cloned(),
        rack: request.rack.as_ref().or(before.rack.as_ref()).cloned(),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        rebalance_ms: request.rebalance_ms.unwrap_or(before.rebalance_ms),
        topology_epoch: request.topology.as_ref().map_or(before.topology_epoch, |it| it.epoch),
        process: request.process.as_ref().unwrap_or(&before.process).clone(),
        endpoint: request.endpoint.as_ref().or(kept_endpoint).cloned(),
        tags: request.tags.as_ref().unwrap_or(&before.tags).clone(),
    }
}
