//! The first decision of a leader: its own registration, the records that a grown single node
//! lacks, and the rest of decisions of which only the first batches were committed.

use super::heartbeat;
use crate::metadata::Image;
use crate::quorum::admin;
use crate::quorum::draft::Draft;
use crate::quorum::notice::ControllerNotice;
use crate::quorum::partitions::{self, Departure, ELR_VERSION};
use crate::quorum::records;
use crate::quorum::voters::Voter;
use crate::schedule::any_holding;
use crate::settings::cluster::{
    CORELOG_VERSION, HISTORY_LEVEL, SCHEDULE_LEVEL, finalized_level, is_single_node,
};
use crate::settings::controller::MIN_ISR;
use crate::tiered;

pub(super) fn decide(draft: &mut Draft<'_>, own: &Voter, incarnation: [u8; 16]) {
    let mut protocols = draft.settings().security_protocols.clone();
    protocols.resize(own.endpoints.len(), 0);
    if !is_registered(draft.image(), own, &protocols) {
        draft.write(records::register_controller(own, &protocols, incarnation));
    }
    adopt_single_node(draft);
    // A single node has holding topics without a level, and a migration resets the level.
    if finalized_level(draft.image()) < SCHEDULE_LEVEL && any_holding(draft.image()).is_some() {
        draft.write(records::feature_level(CORELOG_VERSION, SCHEDULE_LEVEL));
    }
    admin::adopt_min_isr(draft);
    let stopping = draft.image().brokers().filter(|one| one.is_shutting_down && !one.is_fenced);
    for id in Vec::from_iter(stopping.map(|broker| broker.id)) {
        partitions::remove_broker(draft, id, Departure::Clean);
    }
    partitions::elect_for_leaderless(draft);
}

fn is_registered(image: &Image, own: &Voter, protocols: &[i16]) -> bool {
    image.controller(own.id.node).is_some_and(|registered| {
        let features = registered.features.iter().map(|(name, levels)| (&**name, levels.clone()));
        let supported = Vec::from_iter(records::controller_features());
        registered.endpoints == own.endpoints
            && registered.protocols == protocols
            && Vec::from_iter(features) == supported
    })
}

/// Each step does nothing in a cluster, and nothing the second time.
fn adopt_single_node(draft: &mut Draft<'_>) {
    let mut former = Vec::from_iter(draft.image().brokers().filter(|b| is_single_node(b)).cloned());
    former.sort_by_key(|broker| broker.epoch);
    let latest = former.pop();
    if !draft.image().knows_feature(ELR_VERSION) {
        // No broker may then have a `min.insync.replicas` of its own, so the cluster inherits it.
        let own = latest.as_ref().map(|broker| draft.image().broker_configs(Some(broker.id)));
        if let Some(value) = own.and_then(|configs| configs.get(MIN_ISR).cloned()) {
            draft.write(admin::min_isr_record(value));
        }
        admin::enable_elr(draft);
    }
    // Its store has a history, which a node of an earlier release could not read.
    let has_store = latest.is_some() && tiered::owner(draft.image()).is_some();
    if has_store && !draft.image().knows_feature(CORELOG_VERSION) {
        draft.write(records::feature_level(CORELOG_VERSION, HISTORY_LEVEL));
    }
    // Earlier values of its node.id, whose registrations claim its directories.
    for broker in &former {
        draft.write(records::unregister_broker(broker));
    }
    // The process that has registered has ended: its directory now belongs to a cluster's node.
    if let Some(broker) = latest.filter(|broker| !broker.is_fenced) {
        heartbeat::fence(draft, std::slice::from_ref(&broker));
        draft.notice(ControllerNotice::Grown(broker.id));
    }
}
