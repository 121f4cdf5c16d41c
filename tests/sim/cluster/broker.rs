//! A broker's process on its machine: the driver's part of starting, running and stopping it.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::Arc;

use corelog_core::boot::{DirectoryFacts, MembershipPlan, Refetch, Salvage};
use corelog_core::file::SegmentId;
use corelog_core::id::{ShardId, Ticket, TopicPartition};
use corelog_core::io::effect::{Effects, Notice, SnapshotFault};
use corelog_core::io::event::{Event, Failure};
use corelog_core::io::handover::HandoverStep;
use corelog_core::io::lifecycle::ClusterFailure;
use corelog_core::io::message::Message;
use corelog_core::io::notice::repair::RepairNotice::{
    Blocked, Copied, Patched, Rebuilt, Skipped, Unrepairable,
};
use corelog_core::io::peer::{PeerRequest, SendToPeer};
use corelog_core::io::request::Reply;
use corelog_core::metadata::Image;
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::registration::{Endpoint, Registration};
use corelog_core::shard::Shard;
use corelog_core::shard::registration::Standing;

use super::audit::metadata::check_image;
use super::front::{Ask, Front};
use super::network::{Caller, Packet, address};
use super::plan::Plan;
use super::{Action, Cluster, Incident, Path, ensure};
use crate::sim::disk::Name;
use crate::sim::excuse::Excuse;
use crate::sim::rng::Rng;
use crate::sim::scenario::Faults;
use crate::sim::world::directories::Directories;
use crate::sim::world::node::{Clock, End, Node, NodeDue};
use crate::sim::world::{FIRST, Halt, Step, broken, handover_steps};

const LEAVE: Ticket = Ticket(u64::MAX);
const STOP: Ticket = Ticket(u64::MAX - 1);

/// The time after which the operator kills a broker that was told to stop.
const STOP_US: u64 = 10_000_000;

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Stopped,
    Kill,
    PowerCut,
    Wipe,
}

/// The part of a machine that stands still.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Freeze {
    Nothing,
    Disk,
    Process,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Down,
    Running,
    /// It hands over its leaderships, and still serves.
    Leaving,
    Stopping,
}

/// A broker.
#[derive(Debug)]
pub(super) struct Broker {
    pub(super) node: Node,
    pub(super) front: Front,
    /// Present while a salvage waits for the metadata.
    pub(super) refetch: Option<Refetch>,
    /// The image that each shard has published last.
    pub(super) images: Vec<Arc<Image>>,
    pub(super) faults: Faults,
    pub(super) freeze: Freeze,
    frozen: Vec<NodeDue>,
    /// Requests that wait in the kernel of a paused process.
    pub(super) unread: Vec<Packet>,
    phase: Phase,
    /// How it ends when the node's fuse has burnt down.
    doom: Ending,
    /// The number of the kernel's boot.
    boot_id: u128,
    /// Whether its kernel runs.
    pub(super) has_power: bool,
    /// Whether it has ever started with a torn segment.
    pub(super) was_torn: bool,
    /// The partitions whose repair it has reported as blocked, and not as done since.
    pub(super) blocked: BTreeSet<TopicPartition>,
    /// The segments in which a defect has moved a batch within a gap.
    pub(super) moved: Vec<SegmentId>,
    /// The partitions that this life was asked to move to another directory.
    pub(super) moving: BTreeSet<TopicPartition>,
    /// A part of it is offline until a restart.
    is_ill: bool,
    /// Whether this life has seen a full or failing disk.
    has_had_disk_faults: bool,
    /// Whether this life has been unfenced.
    has_served: bool,
    /// It was told to stop while nothing was wrong.
    must_stop: bool,
}

impl Broker {
    pub(super) fn new(id: BrokerId, plan: &Plan, rng: &mut Rng) -> Broker {
        let clock = Clock { ahead_us: rng.below(1 << 30), skew_ms: rng.below(400) as i64 - 200 };
        let directories = Directories::fresh(rng.within(1..=plan.directories), rng);
        Broker {
            node: Node::new(id, clock, plan.draw_geometry(id, rng), directories),
            front: Front::default(),
            refetch: None,
            images: Vec::new(),
            faults: Faults::default(),
            freeze: Freeze::Nothing,
            frozen: Vec::new(),
            unread: Vec::new(),
            phase: Phase::Down,
            doom: Ending::Kill,
            boot_id: 0,
            has_power: true,
            was_torn: false,
            blocked: BTreeSet::new(),
            moved: Vec::new(),
            moving: BTreeSet::new(),
            is_ill: false,
            has_had_disk_faults: false,
            has_served: false,
            must_stop: false,
        }
    }

    pub(super) fn shard(&self, id: ShardId) -> &Shard {
        &self.node.hosts[usize::from(id.0)].shard
    }

    pub(super) fn is_running(&self) -> bool {
        self.phase != Phase::Down
    }

    /// Whether it takes connections and requests.
    pub(super) fn accepts(&self) -> bool {
        matches!(self.phase, Phase::Running | Phase::Leaving)
            && self.refetch.is_none()
            && self.node.hosts.iter().all(|host| *host.shard.standing() == Standing::Registered)
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.phase == Phase::Running && self.accepts() && !self.is_ill
    }

    /// It will end after so many more events and effects.
    pub(super) fn doom(&mut self, ending: Ending, fuse: u64) {
        (self.doom, self.node.fuse) = (ending, Some(fuse));
    }

    fn membership(&self, plan: &Plan) -> MembershipPlan {
        let (id, disk) = (self.node.id, &self.node.directories[FIRST].disk);
        let (name, own) = (plan.settings.inter_broker_listener.to_string(), address(id));
        let endpoints = vec![Endpoint { name, host: own.host.to_string(), port: own.port }];
        MembershipPlan {
            registration: Registration { endpoints, rack: Some(format!("rack-{}", id.0 % 3)) },
            stored: disk.find(Name::Registration).map(|file| disk.read(file, 0, 1 << 20).into()),
            host: Some(self.boot_id),
            directories: vec![DirectoryFacts::default(); self.node.directories.count().into()],
            has_unusable_directories: self.node.directories.has_unused(),
            quarantined: Vec::new(),
        }
    }
}

impl Cluster {
    /// Runs a step of a broker's process, which may crash in it.
    fn run_on(&mut self, id: BrokerId, step: impl FnOnce(&mut Cluster) -> Step<()>) -> Step<()> {
        let broker = self.broker(id);
        let is_full = broker.node.directories.all_mut().any(|one| one.disk.capacity.is_some());
        broker.has_had_disk_faults |= is_full || broker.faults.errors.any();
        self.env.faults = broker.faults;
        self.env.trace.actor = id.0;
        let result = step(self);
        self.env.trace.actor = 0;
        match result {
            Err(Halt::Crash) => {
                let ending = self.broker(id).doom;
                self.end(id, ending);
                Ok(())
            }
            other => other,
        }
    }

    pub(super) fn start(&mut self, id: BrokerId) -> Step<()> {
        if self.is_over || self.broker(id).is_running() {
            return Ok(());
        }
        if let Some(quorum) = self.controller.quorum() {
            quorum.on_broker_started(&mut self.env, id);
        }
        self.recover(id, Salvage::Possible)
    }

    pub(super) fn recover(&mut self, id: BrokerId, salvage: Salvage) -> Step<()> {
        self.run_on(id, |cluster| {
            let broker = &mut cluster.brokers[id.0 as usize - 1];
            broker.node.salvage = salvage;
            (broker.phase, broker.has_power) = (Phase::Running, true);
            broker.node.directories.use_all();
            let Some(mut recovered) = broker.node.recover_all(&mut cluster.env)? else {
                if take(&mut broker.node.needs_salvage) {
                    return cluster.begin_refetch(id);
                }
                cluster.end(id, Ending::Kill);
                return Ok(());
            };
            let membership = broker.membership(&cluster.plan);
            let is_ill =
                membership.has_unusable_directories || !recovered.report.offline.is_empty();
            recovered.plan_membership(membership);
            if !recovered.shards[0].placement().anchors().is_empty() {
                cluster.counters.count(Path::AnchoredAtStart);
            }
            check_image(&recovered.image, cluster.controller.committed())?;
            broker.images = vec![recovered.image.clone(); recovered.shards.len()];
            let start = |setup| broker.node.start_shard(setup, &cluster.env);
            let all = Vec::from_iter(recovered.shards.into_iter().map(start));
            broker.node.tell_space(&mut cluster.env);
            cluster.note_torn(id);
            if is_ill {
                cluster.fall_ill(id);
            }
            (0..).map(ShardId).zip(all).try_for_each(|(shard, fx)| cluster.perform(id, shard, fx))
        })
    }

    /// Ends the process, and schedules the next start.
    pub(super) fn end(&mut self, id: BrokerId, ending: Ending) {
        let (broker, env) = (&mut self.brokers[id.0 as usize - 1], &mut self.env);
        env.trace.note(env.now, "down", &[id.0 as u64], &ending);
        let kernel_runs = matches!(ending, Ending::Stopped | Ending::Kill);
        // A life that ends before it has served may not have stored its registration.
        let was_starting = broker.is_running() && !broker.has_served;
        // Under Kafka's controllers only a clean stop leads to a claim.
        let is_unclaimed = self.plan.quorum.is_none() && ending != Ending::Stopped;
        if was_starting || is_unclaimed || broker.has_had_disk_faults || ending == Ending::Wipe {
            self.audit.doubted.insert(id);
        }
        broker.has_power = kernel_runs;
        if let Some(quorum) = self.controller.quorum().filter(|_| !self.is_over) {
            quorum.on_broker_ended(env, id, kernel_runs);
        }
        // Even after a stop: the append of a closed connection may reach a shard that has stopped.
        broker.node.end_process(env, End::Sudden, kernel_runs);
        // A power cut between two lives is no start, whose absence would make the next one unclean.
        broker.node.start -= u32::from(!broker.is_running());
        (broker.phase, broker.node.fuse, broker.front) = (Phase::Down, None, Front::default());
        (broker.is_ill, broker.has_had_disk_faults, broker.has_served) = (false, false, false);
        (broker.frozen, broker.unread, broker.refetch) = (Vec::new(), Vec::new(), None);
        broker.moving.clear();
        broker.boot_id += u128::from(!kernel_runs);
        if env.rng.crash.one_in(2) {
            broker.node.geometry = self.plan.draw_geometry(id, &mut env.rng.setup);
        }
        if ending != Ending::Stopped {
            self.audit.count_crash(id, &mut self.counters);
        }
        self.audit.on_crash(id);
        if ending == Ending::Wipe {
            let count = env.rng.setup.within(1..=self.plan.directories);
            broker.node.directories = Directories::fresh(count, &mut env.rng.setup);
            self.audit.on_wipe(id, broker.node.directories[FIRST].id);
        }
        let down = env.rng.crash.spread(5_000..=if self.is_healed { 200_000 } else { 2_000_000 });
        self.disconnect(id, kernel_runs);
        self.after(down, Action::Start(id));
    }

    /// The operator's SIGTERM.
    pub(super) fn stop(&mut self, id: BrokerId) {
        let (broker, env) = (&mut self.brokers[id.0 as usize - 1], &mut self.env);
        if broker.refetch.is_some() {
            self.end(id, Ending::Kill);
        } else if broker.phase == Phase::Running {
            (broker.phase, broker.must_stop) = (Phase::Leaving, self.is_healed && !broker.is_ill);
            broker.node.arrive(env, ShardId(0), Event::Leave(LEAVE), Vec::new());
            let start = broker.node.start;
            self.after(STOP_US, Action::Kill(id, start));
        }
    }

    pub(super) fn kill_stuck(&mut self, id: BrokerId) -> Step<()> {
        let Broker { must_stop, phase, .. } = *self.broker(id);
        ensure!(
            Excuse::StalledStop.covers(!must_stop),
            "K14: {id:?} does not stop, it is {phase:?}"
        );
        self.end(id, Ending::Kill);
        Ok(())
    }

    /// The operator will restart a broker of which a part is offline.
    pub(super) fn fall_ill(&mut self, id: BrokerId) {
        if !std::mem::replace(&mut self.broker(id).is_ill, true) {
            let delay = self.env.rng.crash.spread(100_000..=3_000_000);
            let start = self.broker(id).node.start;
            self.after(delay, Action::Stop(id, start));
        }
    }

    pub(super) fn deliver(&mut self, id: BrokerId, shard: ShardId, event: Event) {
        self.brokers[id.0 as usize - 1].node.arrive(&mut self.env, shard, event, Vec::new());
    }

    /// Lets everything happen that has stood still.
    pub(super) fn thaw(&mut self, id: BrokerId) {
        let (broker, env) = (&mut self.brokers[id.0 as usize - 1], &mut self.env);
        for due in take(&mut broker.frozen) {
            broker.node.schedule(env, env.now, due);
        }
        for packet in take(&mut broker.unread) {
            let delay = self.env.rng.schedule.below(500);
            self.after(delay, Action::Request(Box::new(packet)));
        }
    }

    pub(super) fn on_node(&mut self, id: BrokerId, due: NodeDue) -> Step<()> {
        let broker = self.broker(id);
        let is_frozen = match due {
            // Messages between shards stay in order.
            NodeDue::Arrive(..) => false,
            NodeDue::Written(_) | NodeDue::Read(..) | NodeDue::File(_) => {
                broker.freeze != Freeze::Nothing
            }
            _ => broker.freeze == Freeze::Process,
        };
        if is_frozen {
            broker.frozen.push(due);
            return Ok(());
        }
        self.run_on(id, |cluster| {
            let node = &mut cluster.brokers[id.0 as usize - 1].node;
            let Some(shard) = node.on_due(&mut cluster.env, due)? else { return Ok(()) };
            let (effects, only_time) = node.take_turn(&mut cluster.env, shard)?;
            cluster.perform(id, shard, effects)?;
            cluster.brokers[id.0 as usize - 1].node.end_turn(&mut cluster.env, shard, only_time)?;
            cluster.end_if_over(id)
        })
    }

    fn end_if_over(&mut self, id: BrokerId) -> Step<()> {
        let broker = &mut self.brokers[id.0 as usize - 1];
        broker.has_served |= *broker.shard(ShardId(0)).standing() == Standing::Registered;
        if let Standing::Excluded(failure) = broker.shard(ShardId(0)).standing() {
            let is_excused = match **failure {
                ClusterFailure::UnreportedFailure(_)
                | ClusterFailure::MetadataOffline
                | ClusterFailure::Unstored(..) => {
                    Excuse::ExitOnDiskFault.covers(broker.has_had_disk_faults)
                }
                // The delayed registration of an earlier life is also accepted after this one's
                // session has expired.
                ClusterFailure::TakenOver(..) => {
                    Excuse::DelayedRegistration.covers(broker.node.start > 1 && broker.has_served)
                }
                _ => false,
            };
            ensure!(is_excused, "K14: {id:?} exits: {failure:?}");
            self.end(id, Ending::Kill);
        } else if broker.node.hosts.iter().all(|host| host.stopped) {
            self.note_stopped(id);
            self.end(id, Ending::Stopped);
        }
        Ok(())
    }

    fn perform(&mut self, id: BrokerId, shard: ShardId, mut effects: Effects) -> Step<()> {
        let broker = &mut self.brokers[id.0 as usize - 1];
        for (partition, step) in handover_steps(&effects) {
            self.counters.count_handover(step);
            if let HandoverStep::Log(log, ..) = step {
                if self.audit.ledgers.get(&partition).is_some_and(|one| one.is_led_by(id)) {
                    self.audit.count_incident(partition, Incident::Handover, &mut self.counters);
                }
                self.audit.on_handover((broker, shard), partition, &log.image)?;
            }
        }
        for (_, message) in &effects.messages {
            if let Message::Move(partition, step) = message {
                self.audit.on_move_step((broker, shard), *partition, step, &mut self.counters)?;
            }
        }
        self.audit.observe((broker, shard), &mut self.counters, &mut self.env)?;
        if let Some(image) = effects.published.take() {
            check_image(&image, self.controller.committed())?;
            broker.images[usize::from(shard.0)] = image;
        }
        let (peers, replies) = (take(&mut effects.peers), take(&mut effects.replies));
        take(&mut effects.notices).iter().try_for_each(|notice| self.on_notice(id, notice))?;
        self.brokers[id.0 as usize - 1].node.perform(&mut self.env, shard, effects)?;
        for request in peers {
            self.broker(id).node.burn()?;
            self.send_to_peer(id, shard, request)?;
        }
        for (ticket, reply) in replies {
            self.broker(id).node.burn()?;
            match (ticket, reply) {
                (LEAVE, Reply::Stopped) => self.stop_shards(id),
                (STOP, Reply::Stopped) => self.broker(id).node.host(shard).stopped = true,
                (ticket, reply) => self.on_reply(id, ticket, reply)?,
            }
        }
        Ok(())
    }

    fn stop_shards(&mut self, id: BrokerId) {
        self.broker(id).phase = Phase::Stopping;
        self.close_connections(id);
        for shard in (0..self.broker(id).node.hosts.len() as u16).map(ShardId) {
            self.deliver(id, shard, Event::Stop(STOP));
        }
    }

    fn send_to_peer(&mut self, id: BrokerId, shard: ShardId, send: SendToPeer) -> Step<()> {
        let SendToPeer { id: effect, channel, address, timeout_ms, request } = send;
        self.counters.count_request(channel, &request);
        let mut markers = Vec::new();
        match &request {
            PeerRequest::Fetch(fetch) => self.audit.check_fetch(id, fetch)?,
            PeerRequest::WriteMarkers(all) => markers.clone_from(all),
            PeerRequest::AssignDirectories(..) => self.disturb_assignment(id),
            _ => {}
        }
        let (caller, to) = (Caller::Shard(id, shard, channel), BrokerId(address.port.into()));
        let call = self.send((caller, effect), to, timeout_ms, Ask::Peer(request))?;
        if !markers.is_empty() {
            self.audit.transactions.on_markers_sent(call, &markers);
        }
        Ok(())
    }

    fn on_notice(&mut self, id: BrokerId, notice: &Notice) -> Step<()> {
        self.env.trace.note(self.env.now, "notice", &[], notice);
        self.counters.count_notice(notice);
        if let Notice::Repair(partition, Patched(..) | Copied(..) | Rebuilt | Skipped(..)) = notice
        {
            self.audit.count_incident(*partition, Incident::Repair, &mut self.counters);
            self.broker(id).blocked.remove(partition);
        } else if let Notice::Repair(partition, Blocked(_)) = notice {
            self.broker(id).blocked.insert(*partition);
        }
        let has_had_disk_faults = self.broker(id).has_had_disk_faults;
        let disks = self.broker(id).node.directories.all_mut();
        let has_bad_block = { disks }.any(|one| one.disk.defects().next().is_some());
        let has_defects = self.defective == Some(id) || self.broker(id).was_torn || has_bad_block;
        let is_excused = match notice {
            Notice::Damaged(..)
            | Notice::Uncleanable(..)
            | Notice::CoordinatorUnreadable(..)
            | Notice::Repair(_, Unrepairable)
            | Notice::PartitionOffline(_, Failure::Lost)
                if Excuse::DefectNotice.covers(has_defects) =>
            {
                true
            }
            Notice::ShardOffline(..)
            | Notice::DirectoryOffline(..)
            | Notice::Repair(_, Unrepairable)
            | Notice::PartitionOffline(..) => {
                self.fall_ill(id);
                Excuse::DiskFaultNotice.covers(has_had_disk_faults)
            }
            Notice::DiskFull(_)
            | Notice::Uncleanable(..)
            | Notice::CoordinatorUnreadable(..)
            | Notice::NoSnapshot(SnapshotFault::Unwritten(_)) => {
                Excuse::DiskFaultNotice.covers(has_had_disk_faults)
            }
            Notice::ShareLoss(loss) => self.audit.explains(loss),
            Notice::Damaged(..) | Notice::NoSnapshot(SnapshotFault::Wrong(_)) => false,
            _ => true,
        };
        if is_excused { Ok(()) } else { broken(format!("{id:?} reports {notice:?}")) }
    }
}
