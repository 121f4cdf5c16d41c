//! `settling`: how long a group of the consumer protocol (KIP-848) takes to share its partitions
//! anew when a member joins or leaves.
//!
//! Members do as stock clients do: a heartbeat after the interval that the broker has told, and one
//! at once when they have taken up a new assignment.

use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Args;
use corelog_measure::latencies::Latencies;
use corelog_wire::api::ApiKey;
use corelog_wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use serde::Serialize;

use crate::client::{ClientError, Connection, PATIENCE, accepted, connect, persist};
use crate::failure::Failure;
use crate::groups::member::find_coordinator;
use crate::report::ResultArgs;
use crate::topic::{Topic, TopicArgs};

const API: ApiKey = ApiKey::ConsumerGroupHeartbeat;
/// The member epoch of one that leaves.
const LEAVES: i32 = -1;

/// Flags of `settling`.
#[derive(Args, Clone, Debug, Serialize)]
pub(crate) struct SettlingArgs {
    #[command(flatten)]
    topic: TopicArgs,
    /// Members of the group
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(2..))]
    members: u32,
    /// How often one leaves and another joins
    #[arg(long, default_value_t = 5)]
    changes: u32,
    #[command(flatten)]
    result: ResultArgs,
}

struct Member {
    heartbeat: ConsumerGroupHeartbeatRequest,
    due: Instant,
}

struct Group {
    name: String,
    topic: Topic,
    connection: Connection,
    members: Vec<Member>,
}

/// Has members come and go, and reports.
///
/// # Errors
/// The connection fails, a member is refused, or the group does not settle.
pub(crate) fn run(args: &SettlingArgs) -> Result<(), Failure> {
    let topic = Topic::prepare(&args.topic)?;
    let mut report = args.result.report("settling", args);
    let name = format!("bench-settling-{}", std::process::id());
    let mut connection = connect(&args.topic.bootstrap)?;
    persist(|| find_coordinator(&mut connection, &name))?;
    let mut group = Group { name, topic, connection, members: Vec::new() };
    (0..args.members).for_each(|nth| group.join(nth));
    group.settle()?;
    let (mut leaves, mut joins) = (Latencies::new(), Latencies::new());
    for nth in (args.members..).take(args.changes as usize) {
        group.leave()?;
        leaves.record(group.settle()?);
        group.join(nth);
        joins.record(group.settle()?);
    }
    report.reading("slowest", joins.at(1.0).max(leaves.at(1.0)).as_secs_f64() * 1e3, "ms");
    report.latencies("join", &joins);
    report.latencies("leave", &leaves);
    args.result.publish(&report)
}

impl Group {
    fn join(&mut self, nth: u32) {
        let heartbeat = ConsumerGroupHeartbeatRequest {
            group_id: self.name.as_str().into(),
            member_id: format!("member-{nth}").into(),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec![self.topic.name.clone()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        self.members.push(Member { heartbeat, due: Instant::now() });
    }

    fn leave(&mut self) -> Result<(), ClientError> {
        let mut oldest = self.members.remove(0);
        oldest.heartbeat.member_epoch = LEAVES;
        oldest.beat(&mut self.connection)
    }

    /// Goes on until the members have all partitions, in equal shares. Says how long that took.
    fn settle(&mut self) -> Result<Duration, ClientError> {
        let began = Instant::now();
        while !self.is_settled() {
            let next = self.members.iter_mut().min_by_key(|member| member.due);
            let next = next.filter(|_| began.elapsed() < PATIENCE);
            let next = next.ok_or(ClientError::Missing { api: API })?;
            sleep(next.due.saturating_duration_since(Instant::now()));
            persist(|| next.beat(&mut self.connection))?;
        }
        Ok(began.elapsed())
    }

    fn is_settled(&self) -> bool {
        let (all, mut shares) = (self.topic.partitions(), self.members.iter().map(Member::share));
        shares.clone().sum::<usize>() == all && shares.all(|one| one >= all / self.members.len())
    }
}

impl Member {
    fn share(&self) -> usize {
        self.heartbeat.topic_partitions.iter().flatten().map(|topic| topic.partitions.len()).sum()
    }

    fn beat(&mut self, connection: &mut Connection) -> Result<(), ClientError> {
        let told = connection.call(&self.heartbeat)?;
        accepted(API, told.error_code)?;
        self.heartbeat.member_epoch = told.member_epoch;
        self.due = Instant::now();
        let assigned = told.assignment.map(|assignment| assignment.topic_partitions);
        if assigned.is_some() && assigned != self.heartbeat.topic_partitions {
            self.heartbeat.topic_partitions = assigned;
        } else {
            self.due += Duration::from_millis(told.heartbeat_interval_ms.unsigned_abs().into());
        }
        Ok(())
    }
}
