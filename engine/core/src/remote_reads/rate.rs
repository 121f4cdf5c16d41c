//! `remote.log.manager.fetch.max.bytes.per.second`. Each shard hears what the others download, so
//! a lone reader gets the broker's whole rate.

use crate::id::Instant;
use crate::io::context::Context;
use crate::io::download::DownloadMessage;
use crate::io::message::Message;
use crate::io::unannounced::Unannounced;

#[derive(Debug, Default)]
pub(super) struct Rate {
    /// 0 is no limit.
    bytes_per_second: u64,
    /// When all downloads so far are paid for.
    paid: Instant,
    /// The start of this shard's next download. Other shards do not postpone it.
    turn: Option<Instant>,
    unannounced: Unannounced,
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
            let message = |bytes| Message::Download(DownloadMessage::Spent(bytes));
            self.unannounced.add(bytes, self.bytes_per_second, message, cx);
        }
    }

    pub(super) fn on_spent(&mut self, bytes: u64, now: Instant) {
        let us = bytes.saturating_mul(1_000_000).checked_div(self.bytes_per_second).unwrap_or(0);
        self.paid = Instant(self.paid.max(now).0.saturating_add(us));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::effect::Effects;
    use crate::io::setup::ShardSetup;

    #[test]
    fn many_small_downloads_cost_no_more_messages_than_a_few_large_ones() {
        const RATE: u64 = 1_000_000;
        let setup = ShardSetup { shards: 2, ..ShardSetup::small([]) };
        for (downloads, expected) in [(4, 4), (100, 100), (10_000, 100)] {
            let (mut rate, mut effects) = (Rate::default(), Effects::default());
            rate.set(RATE);
            let cx = &mut Context::of(&setup, &mut effects);
            (0..downloads).for_each(|_| rate.spend(RATE / downloads, cx));
            let told = effects.messages.iter().map(|(_, message)| match message {
                Message::Download(DownloadMessage::Spent(bytes)) => *bytes,
                other => panic!("{other:?}"),
            });
            assert_eq!((told.len(), told.sum::<u64>()), (expected, RATE), "{downloads}");
        }
    }
}
