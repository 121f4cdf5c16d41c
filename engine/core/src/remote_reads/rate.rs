//! `remote.log.manager.fetch.max.bytes.per.second`. Each shard hears what the others download, so
//! a lone reader gets the broker's whole rate.

use crate::id::{Instant, ShardId};
use crate::io::context::Context;
use crate::io::download::DownloadMessage;
use crate::io::message::Message;

#[derive(Debug, Default)]
pub(super) struct Rate {
    /// 0 is no limit.
    bytes_per_second: u64,
    /// When all downloads so far are paid for.
    paid: Instant,
    /// The start of this shard's next download. Other shards do not postpone it.
    turn: Option<Instant>,
}

impl Rate {
    /// A new rate ends the pause that followed from the old one.
    pub(super) fn set(&mut self, bytes_per_second: u64) {
        if self.bytes_per_second != bytes_per_second {
            *self = Rate { bytes_per_second, ..Rate::default() };
        }
    }

    /// The largest request: a quarter of a second's worth.
    pub(super) fn burst(&self) -> u64 {
        if self.bytes_per_second == 0 { u64::MAX } else { self.bytes_per_second / 4 }
    }

    pub(super) fn turn(&mut self) -> Instant {
        *self.turn.get_or_insert(self.paid)
    }

    pub(super) fn spend(&mut self, bytes: u64, cx: &mut Context<'_>) {
        self.turn = None;
        if self.bytes_per_second > 0 {
            self.on_spent(bytes, cx.now.instant);
            let (own, shards) = (cx.shard, cx.placement.shards().len() as u16);
            for other in (0..shards).map(ShardId).filter(|other| *other != own) {
                cx.send(other, Message::Download(DownloadMessage::Spent(bytes)));
            }
        }
    }

    pub(super) fn on_spent(&mut self, bytes: u64, now: Instant) {
        let us = bytes.saturating_mul(1_000_000).checked_div(self.bytes_per_second).unwrap_or(0);
        self.paid = Instant(self.paid.max(now).0.saturating_add(us));
    }
}
