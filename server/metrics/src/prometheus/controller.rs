//! The metrics of a node that runs a controller of a cluster. Names that a single node has too are
//! in the other tables.

use corelog_core::autopilot::settings::Mode;
use corelog_core::metadata::image::Reason;

use super::family::{Family, Samples, counter, gauge};
use crate::collect::NodeScrape;

pub(super) const FAMILIES: &[Family] = &[
    gauge("corelog_controller_responding", &[])
        .help("1 if the controller has responded to this scrape; else its other series are absent.")
        .of_node(|n, out| {
            out.add_known(&[], n.has_controller.then_some(u8::from(n.controller.is_some())))
        }),
    gauge("corelog_quorum_voter", &[])
        .help("1 while this node is a voter.")
        .of_node(|n, out| out.status(n, |c| u8::from(c.voters.iter().any(|one| one.id == c.id)))),
    gauge("corelog_quorum_voters", &[])
        .help("Voters of the quorum; 0 until this node has joined one.")
        .of_node(|n, out| out.status(n, |c| c.voters.len())),
    gauge("corelog_quorum_tolerated_failures", &[])
        .help("How many more voters may fail. Only the active controller has this series.")
        .of_node(|n, out| {
            out.add_known(&[], n.controller.as_ref().and_then(|it| it.status.tolerated_failures))
        }),
    counter("corelog_quorum_leader_changes_total", &[])
        .help("New leaders of the quorum that this node has seen.")
        .of_node(|n, out| out.status(n, |c| c.counters.leader_changes)),
    counter("corelog_broker_fencings_total", &["cause"])
        .help("Brokers that this controller has fenced: session_expired or connection_refused.")
        .of_node(fencings),
    gauge("corelog_slow_brokers", &[])
        .help("Brokers that are slow or sidelined; 0 unless this is the active controller.")
        .of_node(|n, out| out.status(n, |c| c.slow_brokers)),
    gauge("corelog_sidelined_broker", &[])
        .help("The node.id of the broker that is sidelined as slow; -1 if none is.")
        .of_node(|n, out| out.status(n, |c| c.image.sidelined().map_or(-1, |id| id.0))),
    counter("corelog_unconfirmed_elections_total", &[])
        .help("Restarted replicas that this controller has elected without a full log comparison.")
        .of_node(|n, out| out.status(n, |c| c.counters.unconfirmed_elections)),
    gauge("corelog_autopilot_mode", &["mode"])
        .help("1 for the cluster's mode, and 0 for the others: on, advise or off.")
        .of_node(mode),
    counter("corelog_autopilot_moves_total", &["reason"])
        .help(
            "Moves that this controller's autopilot has begun: repair, disk, rack, load or bytes.",
        )
        .of_node(moves),
    gauge("corelog_moves_in_progress", &["reason"])
        .help("Reassignments in progress: operator, repair, disk, rack, load or bytes.")
        .of_node(moving),
    gauge("kafka_server_raftmetrics_current_leader", &[])
        .help("The node.id of the quorum's leader; -1 if this node knows none.")
        .of_node(|n, out| out.status(n, |c| c.leader.voter.as_ref().map_or(-1, |v| v.id.node.0))),
    gauge("kafka_server_raftmetrics_current_epoch", &[])
        .help("The highest epoch that this node knows to have had a leader.")
        .of_node(|n, out| out.status(n, |c| c.leader.epoch.0)),
    gauge("kafka_server_raftmetrics_high_watermark", &[])
        .help("The end of the committed metadata log on this node.")
        .of_node(|n, out| out.counts(n, |all| all.high_watermark)),
    gauge("kafka_controller_kafkacontroller_lastcommittedrecordoffset", &[])
        .help("The offset of its last record.")
        .of_node(|n, out| out.counts(n, |all| all.high_watermark.saturating_sub(1))),
    gauge("kafka_controller_kafkacontroller_activebrokercount", &[])
        .help("Unfenced brokers.")
        .of_node(|n, out| out.counts(n, |all| all.active_brokers)),
    gauge("kafka_controller_kafkacontroller_fencedbrokercount", &[])
        .help("Registered brokers that are fenced.")
        .of_node(|n, out| out.counts(n, |all| all.fenced_brokers)),
    gauge("kafka_controller_kafkacontroller_globaltopiccount", &[])
        .help("Topics of the cluster, internal ones included.")
        .of_node(|n, out| out.counts(n, |all| all.topics)),
    gauge("kafka_controller_kafkacontroller_globalpartitioncount", &[])
        .help("Their partitions.")
        .of_node(|n, out| out.counts(n, |all| all.partitions)),
    gauge("kafka_controller_kafkacontroller_preferredreplicaimbalancecount", &[])
        .help("Partitions that their first replica does not lead.")
        .of_node(|n, out| out.counts(n, |all| all.imbalanced)),
];

fn fencings(node: &NodeScrape, out: &mut Samples<'_>) {
    if let Some(controller) = &node.controller {
        out.add(&[&"session_expired"], controller.status.counters.expired_sessions);
        out.add(&[&"connection_refused"], controller.status.counters.dead_brokers);
    }
}

fn mode(node: &NodeScrape, out: &mut Samples<'_>) {
    if let Some(counts) = node.controller.as_ref().and_then(|it| it.counts.as_ref()) {
        for mode in [Mode::On, Mode::Advise, Mode::Off] {
            out.add(&[&mode.name()], u8::from(mode == counts.autopilot));
        }
    }
}

fn moving(node: &NodeScrape, out: &mut Samples<'_>) {
    if let Some(counts) = node.controller.as_ref().and_then(|it| it.counts.as_ref()) {
        for (reason, count) in Reason::ALL.into_iter().zip(counts.moving) {
            out.add(&[&reason.name()], count);
        }
    }
}

fn moves(node: &NodeScrape, out: &mut Samples<'_>) {
    let counts = node.controller.iter().flat_map(|it| it.status.counters.moves);
    for (reason, count) in Reason::ALL.into_iter().zip(counts) {
        if reason != Reason::Operator {
            out.add(&[&reason.name()], count);
        }
    }
}
