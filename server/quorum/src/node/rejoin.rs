//! A node that is no voter asks the leader to make it one, and is not ready meanwhile.
//!
//! An operator's removal takes the node id out of the voters, whereas a lost disk leaves it there
//! with the former directory id. The leader swaps the two identities in one change, so that
//! difference survives every crash.
//!
//! A *spare* asks too, but only to replace a voter with its node id. There is none, so the leader
//! refuses, and remembers the node for the autopilot. A former voter is no spare: an operator may
//! have removed it on purpose.

use std::sync::Arc;

use corelog_core::metadata::image::Address;
use corelog_core::quorum::forming::{FormingNotice, Vacancy, Verdict};
use openraft::AsyncRuntime;

use super::shared::{Shared, millis};
use crate::network::ask_to_join;
use crate::platform::Platform;

/// The time between two looks at the membership before the node is ready.
const POLL_MS: u64 = 10;

/// The time after which failing requests are logged, and after which the line is repeated.
const QUIET_MS: u64 = 3_000;
const REPEAT_MS: u64 = 60_000;

/// Asks the verdict's leader for its vacancy, if the settings allow that.
pub(super) fn consider<P: Platform>(shared: &Arc<Shared<P>>, verdict: &mut Verdict) {
    let is_wanted = verdict.vacancy.map(|vacancy| match vacancy {
        Vacancy::Replacement => shared.options.auto_join != Some(false),
        Vacancy::Addition => shared.options.auto_join == Some(true) && !shared.store.was_voter(),
    });
    let is_spare = verdict.vacancy == Some(Vacancy::Addition)
        && shared.options.auto_join.is_none()
        && !shared.store.was_voter();
    let mut volatile = shared.volatile();
    volatile.rejoin.is_wanted = is_wanted;
    if is_wanted == Some(true) {
        verdict.notices.retain(|notice| !matches!(notice, FormingNotice::NotVoter(..)));
    } else if !is_spare {
        return;
    }
    if std::mem::replace(&mut volatile.rejoin.is_asking, true) {
        return;
    }
    let leader = verdict.leader.as_ref().and_then(|leader| leader.voter.as_ref());
    let leader = leader.expect("a vacancy has a leader").address_on(shared.listener()).clone();
    if is_spare {
        drop(volatile);
        return shared.spawn(offer(shared.clone(), leader));
    }
    let warning = *volatile.rejoin.next_warning.get_or_insert_with(|| {
        tracing::info!("asking the quorum's leader at {leader} to make {} a voter", shared.id());
        shared.instant().plus_ms(QUIET_MS)
    });
    drop(volatile);
    let (task, may_add) = (shared.clone(), verdict.vacancy == Some(Vacancy::Addition));
    shared.spawn(async move {
        let (own, pause) = (&task.own, millis(task.timing.election_ms));
        let asked = ask_to_join(&*task.platform, &leader, own.clone(), may_add, 4 * pause).await;
        if let Err(why) = asked
            && task.instant() >= warning
        {
            task.volatile().rejoin.next_warning = Some(task.instant().plus_ms(REPEAT_MS));
            tracing::warn!(
                "this node is not a voter yet, and keeps asking the quorum's leader at {leader}: \
                 {why}. If the leader runs an older release, run `corelog cluster add-voter {} \
                 --address {} --controller {leader}`",
                own.id.node.0,
                own.endpoints[0].1
            );
        }
        P::Runtime::sleep(pause).await;
        task.volatile().rejoin.is_asking = false;
    });
}

async fn offer<P: Platform>(shared: Arc<Shared<P>>, leader: Address) {
    let (own, pause) = (shared.own.clone(), millis(shared.timing.election_ms));
    // The leader refuses in any case.
    drop(ask_to_join(&*shared.platform, &leader, own, false, 4 * pause).await);
    P::Runtime::sleep(pause).await;
    shared.volatile().rejoin.is_asking = false;
}

/// The survey has ended, because a leader sends its log to this node.
pub(super) fn on_leader<P: Platform>(shared: &Shared<P>) {
    shared.volatile().rejoin.is_wanted = None;
}

/// Tells the client when the node votes, or when only an operator can make it a voter.
pub(super) async fn report_readiness<P: Platform>(shared: Arc<Shared<P>>) {
    let is_ready = || {
        let is_voter = shared.metrics(|metrics| {
            let sets = metrics.membership_config.membership().get_joint_config();
            sets.first().is_some_and(|voters| voters.contains(&shared.id()))
        });
        let volatile = shared.volatile();
        let votes = is_voter == Some(true) && volatile.restart.takes_part();
        volatile.rejoin.is_wanted.map_or(votes, |is_wanted| !is_wanted)
    };
    while !is_ready() {
        P::Runtime::sleep(millis(POLL_MS)).await;
    }
    shared.client.set_ready();
}
