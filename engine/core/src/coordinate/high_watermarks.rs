//! Asks other brokers for the high watermarks of partitions that they lead, for the lag of share
//! groups. Each broker has a queue and one request in flight. Nothing is retried.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::id::{EffectId, Ticket};
use crate::io::context::Context;
use crate::io::peer::{Channel, OffsetQuestion, PeerFailure, PeerRequest, PeerResponse};
use crate::io::request::Reply;
use crate::metadata::record::BrokerId;
use crate::settings::cluster::ClusterSettings;

/// The requests of a shard's connections for high watermarks on other brokers.
#[derive(Debug)]
pub(crate) struct HighWatermarks {
    cluster: Option<Arc<ClusterSettings>>,
    /// Only the brokers with a request in flight.
    lines: BTreeMap<BrokerId, Line>,
}

#[derive(Debug)]
struct Line {
    request: EffectId,
    /// `None` once the ticket is cancelled.
    ticket: Option<Ticket>,
    queued: VecDeque<(Ticket, Vec<OffsetQuestion>)>,
}

impl HighWatermarks {
    pub(crate) fn new(cluster: Option<Arc<ClusterSettings>>) -> HighWatermarks {
        HighWatermarks { cluster, lines: BTreeMap::new() }
    }

    pub(crate) fn on_request(
        &mut self,
        ticket: Ticket,
        leader: BrokerId,
        questions: Vec<OffsetQuestion>,
        cx: &mut Context<'_>,
    ) {
        match self.lines.get_mut(&leader) {
            Some(line) => line.queued.push_back((ticket, questions)),
            None => self.send_next(leader, [(ticket, questions)].into(), cx),
        }
    }

    fn send_next(
        &mut self,
        leader: BrokerId,
        mut queued: VecDeque<(Ticket, Vec<OffsetQuestion>)>,
        cx: &mut Context<'_>,
    ) {
        let cluster = self.cluster.as_ref().expect("a single node has no peers");
        let broker = cx.placement.image().broker(leader).filter(|one| !one.is_fenced);
        let address = broker.and_then(|one| one.address(&cluster.inter_broker_listener)).cloned();
        let Some(address) = address else { return fail(queued, cx) };
        let Some((ticket, questions)) = queued.pop_front() else { return };
        let (channel, request) = (Channel::Lag(leader), PeerRequest::ListOffsets(questions));
        let request = cx.send_to_peer(channel, address, cluster.request_timeout_ms, request);
        self.lines.insert(leader, Line { request, ticket: Some(ticket), queued });
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        self.lines.values().any(|line| line.request == id)
    }

    /// After a failure the queued requests fail too, or each would wait for its own timeout.
    pub(crate) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        let line = self.lines.extract_if(.., |_, line| line.request == id).next();
        let (leader, line) = line.expect("the request is in flight");
        let offsets = match result {
            Ok(PeerResponse::ListOffsets(offsets)) => Some(offsets),
            _ => None,
        };
        let has_failed = offsets.is_none();
        if let Some(ticket) = line.ticket {
            cx.reply(ticket, Reply::HighWatermarks(offsets));
        }
        match has_failed {
            true => fail(line.queued, cx),
            false => self.send_next(leader, line.queued, cx),
        }
    }

    pub(crate) fn cancel(&mut self, ticket: Ticket) {
        for line in self.lines.values_mut() {
            line.ticket.take_if(|own| *own == ticket);
            line.queued.retain(|(own, _)| *own != ticket);
        }
    }
}

fn fail(queued: VecDeque<(Ticket, Vec<OffsetQuestion>)>, cx: &mut Context<'_>) {
    for (ticket, _) in queued {
        cx.reply(ticket, Reply::HighWatermarks(None));
    }
}
