//! The clients of a mirrored topic, and the operator who seals the topic amid the faults.

use std::net::Ipv4Addr;

use bytes::Bytes;
use corelog_core::id::{Instant, Timestamp};
use corelog_core::io::peer::Envelope;
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::record::BrokerId;
use corelog_core::mirror::NAME;

use super::{Client, Context};
use crate::sim::cluster::controller::Admin;
use crate::sim::cluster::front::{Ask, Read, Response};
use crate::sim::cluster::{Path, ensure};
use crate::sim::excuse::Excuse;
use crate::sim::mirror::{Mirror, MirrorPath};
use crate::sim::model;
use crate::sim::workload::Answer;
use crate::sim::world::node::WALL;
use crate::sim::world::{Halt, Step};

#[derive(Debug)]
pub(super) struct MirrorClient {
    topic: &'static str,
    seal_at: u64,
    mirror: Option<Mirror>,
}

impl MirrorClient {
    pub(super) fn new(topic: &'static str, seal_at: u64) -> MirrorClient {
        MirrorClient { topic, seal_at, mirror: None }
    }
}

fn is_sealed(mirror: &Mirror, cx: &Context<'_>) -> bool {
    !cx.controller.state().topics[&mirror.partition.topic].configs.contains_key(NAME)
}

impl Client for MirrorClient {
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)> {
        let (partition, seed) = (cx.any_partition(self.topic)?, cx.rng.bits());
        let configs = &cx.plan.topic(self.topic)?.configs;
        let mirror = self.mirror.get_or_insert_with(|| Mirror::new(partition, configs, seed));
        if cx.now >= self.seal_at && !is_sealed(mirror, cx) {
            mirror.seal();
            let request = cx.controller.seal(Admin::Configure(Some(partition.topic), NAME, None));
            let (principal, client) = (Bytes::new(), Ipv4Addr::LOCALHOST.into());
            let envelope = Box::new(Envelope { request, principal, client });
            return Some((cx.any_broker(), Ask::Core(Request::Forward(envelope))));
        }
        let (leader, wall) = (cx.leader(partition)?, Timestamp(WALL + (cx.now / 1000) as i64));
        let ledger = &cx.audit.ledgers[&partition];
        mirror.follow_losses(&ledger.lost_from, ledger.lost_keys());
        let request = match cx.is_healed {
            true => mirror.next_final(wall, Instant(250_000)),
            false => mirror.next(wall, Instant(250_000)),
        };
        Some((leader, Ask::Core(request)))
    }

    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool> {
        let mirror = self.mirror.as_mut().expect("a request is in flight");
        let ledger = &cx.audit.ledgers[&mirror.partition];
        let is_outdated = mirror.follow_losses(&ledger.lost_from, ledger.lost_keys());
        let answer = match response {
            _ if Excuse::SkippedDamage.covers(ledger.was_skipped()) => {
                return Ok(is_sealed(mirror, cx));
            }
            Some(_) if is_outdated || cx.is_from_former_history(mirror.partition) => {
                return Ok(false);
            }
            Some(Response::Core(Reply::Produce(results))) => Answer::Produce(results),
            Some(Response::Core(Reply::Delete(results))) => Answer::Delete(results),
            Some(Response::Fetch(result)) => Answer::Fetch(vec![result.map(modelled)]),
            _ => return Ok(false),
        };
        mirror.note_start(ledger.highest_start);
        let path = mirror.on_answer(answer).map_err(Halt::Broken)?;
        // A leader can commit batches and lose its log in one turn, unseen.
        let has_copy =
            |id| ledger.replicas.get(id).is_some_and(|it| it.view.durable >= mirror.copied());
        let is_safe = path != Some(MirrorPath::Copied)
            || mirror.copied() <= ledger.end
            || Excuse::UnseenCommit.covers(ledger.state.isr.iter().all(has_copy));
        ensure!(is_safe, "M2: only {} is committed of {mirror:?}", ledger.end);
        path.into_iter().for_each(|path| cx.counters.count(Path::Mirror(path)));
        Ok(path.is_some_and(MirrorPath::is_final))
    }
}

fn modelled(Read { fetched, records }: Read) -> model::Read {
    model::Read {
        high: fetched.high_watermark.0,
        start: fetched.log_start.0,
        last_stable: fetched.last_stable.0,
        purged: fetched.purged,
        aborted: fetched.aborted,
        diverging: fetched.diverging,
        bytes: records,
    }
}
