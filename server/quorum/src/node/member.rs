//! Makes a node a member of a quorum, and starts openraft for it.

use std::fmt::Display;
use std::io;
use std::sync::Arc;

use corelog_core::id::TopicId;
use corelog_core::metadata::snapshot::{self, Snapshot as MetadataSnapshot};
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::foundation::Foundation;
use corelog_core::quorum::voters::Voter;
use openraft::SnapshotPolicy;

use super::input::Input;
use super::shared::{Raft, Shared, Timing, millis};
use super::{fork, restart, watch};
use crate::error::QuorumError;
use crate::network::Network;
use crate::platform::{Platform, Thread, random_id};
use crate::store::{Applied, RaftLog, Standing, StateMachine, first_snapshot};
use crate::types::Snapshot;

fn config(timing: Timing) -> openraft::Config {
    let config = openraft::Config {
        // openraft's lease is its longest election timeout, and its own timer starts after the
        // lease. That timer is the fallback: the survey campaigns as soon as the lease has ended.
        election_timeout_min: timing.election_ms,
        election_timeout_max: timing.lease_ms,
        heartbeat_interval: timing.heartbeat_ms,
        enable_pre_vote: Some(true),
        // A leader that can send but not receive must let the others elect.
        quorum_loss_probe_interval: Some(2 * timing.lease_ms),
        // A restarted leader has lost the entries that it had sent but not synced.
        enable_leader_restore: Some(false),
        // Until the restart check has passed.
        enable_elect: false,
        // A follower whose disk was rolled back gets the entries again; without this it would stay
        // behind until the next election. The restart check keeps its votes safe meanwhile.
        allow_log_reversion: Some(true),
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        max_payload_entries: 1024,
        api_channel_size: Some(1024),
        ..openraft::Config::default()
    };
    config.validate().expect("the times are in order")
}

/// The snapshot with its image, which is decoded off both threads.
pub(super) async fn decoded<P: Platform>(
    shared: &Shared<P>,
    mut stored: Snapshot,
) -> Result<Snapshot, String> {
    let (id, bytes) = (stored.snapshot.id, stored.snapshot.bytes.clone());
    let image = shared.platform.offload(move || snapshot::decode(Some(id), &bytes)).await?;
    stored.snapshot.image = Some(Arc::new(image));
    Ok(stored)
}

/// Starts openraft if the store has a quorum.
pub(super) async fn start<P: Platform>(shared: &Arc<Shared<P>>) -> Result<(), QuorumError> {
    let Standing { cluster_id: Some(cluster_id), quorum: Some(quorum), is_lost } =
        shared.store.standing()
    else {
        return Ok(());
    };
    if is_lost {
        return Err(fork::error());
    }
    shared.client.learn_cluster_id(cluster_id.clone());
    if let Some(stored) = shared.store.snapshot() {
        let failed = |why| QuorumError::bug(format!("cannot read the quorum's snapshot: {why}"));
        let snapshot = decoded(shared, stored).await.map_err(failed)?;
        shared.client.send(Input::Applied(Applied::Snapshot(snapshot)));
    }
    // The disk may have dropped a vote, and kept the entries that followed it.
    let logged = shared.store.last().map_or(0, |last| last.leader_id.term);
    if let Some(vote) = restart::abstention(shared, logged) {
        shared.store.save_vote(vote).await.map_err(QuorumError::io)?;
    }
    let (platform, peers, own) = (shared.platform.clone(), shared.peers.clone(), shared.id());
    let timeout = millis(shared.timing.election_ms);
    let listener = shared.listener().clone();
    let network = Network { platform, peers, cluster_id, quorum, own, listener, timeout };
    let (store, client) = (shared.store.clone(), shared.client.clone());
    let machine = StateMachine::new(store.clone(), move |it| client.send(Input::Applied(it)));
    let config = Arc::new(config(shared.timing));
    let failed = |why: &dyn Display| QuorumError::bug(format!("cannot start the consensus: {why}"));
    let raft = Raft::<P>::new(own, config, network, RaftLog(store), machine).await;
    let raft = raft.map_err(|error| failed(&error))?;
    let (halted, halting) = (shared.halted(), raft.clone());
    let shutdown = async move {
        halted.await;
        drop(halting.shutdown().await);
    };
    shared.platform.spawn(Thread::Quorum, Box::pin(shutdown));
    // After its first request openraft has published its state.
    raft.is_initialized().await.map_err(|error| failed(&error))?;
    shared.volatile().campaign = (shared.store.vote().map_or(0, |vote| vote.leader_id.term), None);
    assert!(shared.raft.set(raft.clone()).is_ok(), "a node joins one quorum");
    shared.spawn(watch::leadership(shared.clone(), raft.clone()));
    shared.spawn(watch::disk(shared.clone()));
    shared.spawn(watch::suspicion(shared.clone(), raft));
    Ok(())
}

/// Durably joins the quorum that has sent a request, unless the node has one by now.
pub(super) async fn join<P: Platform>(
    shared: &Arc<Shared<P>>,
    cluster_id: Arc<str>,
    quorum: QuorumId,
) -> Result<(), QuorumError> {
    let _alone = shared.joining.lock().await;
    if shared.store.standing().quorum.is_some() {
        return Ok(());
    }
    shared.client.learn_cluster_id(cluster_id.clone());
    if shared.client.cluster_id().as_ref() != Some(&cluster_id) {
        return Ok(());
    }
    let standing =
        Standing { cluster_id: Some(cluster_id.clone()), quorum: Some(quorum), is_lost: false };
    shared.store.save_standing(standing).await.map_err(QuorumError::io)?;
    tracing::info!("joined the controller quorum of cluster {cluster_id:?} as {}", shared.id());
    start(shared).await
}

/// Durably records that the cluster has a quorum without this node, unless it has joined by now.
pub(super) async fn mark_lost<P: Platform>(shared: &Shared<P>) -> Result<(), QuorumError> {
    let _alone = shared.joining.lock().await;
    if shared.store.standing().quorum.is_some() {
        return Ok(());
    }
    let standing = Standing { cluster_id: shared.client.cluster_id(), quorum: None, is_lost: true };
    shared.store.save_standing(standing).await.map_err(QuorumError::io)
}

/// Builds the first snapshot, from a single node's foundation or else for a new cluster.
async fn foundation<P: Platform>(
    shared: &Shared<P>,
    voters: Vec<Voter>,
) -> Result<Snapshot, String> {
    let (identity, now) = (&shared.store.identity, shared.platform.wall());
    let features: Vec<_> =
        identity.features.iter().map(|(name, n)| (name.to_string(), *n)).collect();
    let (stored, settings) =
        (identity.foundation.zip(shared.store.foundation()), shared.options.controller.clone());
    let job = move || {
        let foundation = match stored {
            None => Foundation::new_cluster(&settings, &features, now)?,
            Some((foundation, file)) => {
                let image = Arc::new(snapshot::decode(Some(foundation.id), &file)?);
                let metadata =
                    MetadataSnapshot { id: foundation.id, image, timestamp: foundation.timestamp };
                Foundation { metadata, epoch: foundation.epoch }
            }
        };
        first_snapshot(foundation, voters.into())
    };
    shared.platform.offload(job).await
}

/// Durably founds a new quorum, unless the node has joined one by now. The inner error is a full
/// disk.
pub(super) async fn found<P: Platform>(
    shared: &Arc<Shared<P>>,
    cluster_id: Option<Arc<str>>,
    voters: Vec<Voter>,
) -> Result<io::Result<()>, QuorumError> {
    let _alone = shared.joining.lock().await;
    if shared.store.standing().quorum.is_some() {
        return Ok(Ok(()));
    }
    let random = || random_id(|| shared.platform.random());
    let cluster_id = cluster_id.unwrap_or_else(|| TopicId(random()).to_string().into());
    let nodes: Vec<String> = voters.iter().map(|voter| voter.id.node.0.to_string()).collect();
    let failed = |why| QuorumError::bug(format!("cannot write the quorum's first snapshot: {why}"));
    let snapshot = foundation(shared, voters).await.map_err(failed)?;
    let quorum = QuorumId::founded_by(shared.own.id, random());
    match shared.store.found(cluster_id.clone(), quorum, snapshot).await {
        Err(error) if error.kind() == io::ErrorKind::StorageFull => return Ok(Err(error)),
        result => result.map_err(QuorumError::io)?,
    }
    let nodes = nodes.join(", ");
    tracing::info!(
        "formed the controller quorum of cluster {cluster_id:?} with the voters {nodes}"
    );
    start(shared).await.map(Ok)
}
