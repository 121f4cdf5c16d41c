//! Whether requests that bring bytes are welcome. Connections bring bytes for partitions of any
//! shard, so all shards know who is full.

use std::collections::BTreeSet;
use std::mem;

use crate::id::ShardId;
use crate::io::context::Context;
use crate::io::message::{Message, Pressure};
use crate::shard::Shard;
use crate::storage::Storage;

/// Which shards are full.
#[derive(Debug)]
pub(super) struct FullShards {
    shards: u16,
    others: BTreeSet<ShardId>,
    /// What the others were told of this one.
    told: Pressure,
}

impl FullShards {
    pub(super) fn new(shards: u16) -> FullShards {
        FullShards { shards, others: BTreeSet::new(), told: Pressure::Open }
    }

    /// Whether requests that bring bytes are welcome, whichever shard they are for.
    pub(super) fn pressure(&self, storage: &Storage) -> Pressure {
        if self.others.is_empty() { own(storage) } else { Pressure::Full }
    }

    /// Another shard is full, or not any more.
    pub(super) fn on_pressure(&mut self, from: ShardId, pressure: Pressure) {
        match pressure {
            Pressure::Full => drop(self.others.insert(from)),
            Pressure::Open => drop(self.others.remove(&from)),
        }
    }

    /// Tells the others of this shard's pressure, when that has changed.
    pub(super) fn end_of_turn(&mut self, storage: &Storage, cx: &mut Context<'_>) {
        let own = own(storage);
        if mem::replace(&mut self.told, own) != own {
            let others = (0..self.shards).map(ShardId).filter(|other| *other != cx.shard);
            cx.fx.messages.extend(others.map(|other| (other, Message::Pressure(own))));
        }
    }
}

fn own(storage: &Storage) -> Pressure {
    if storage.is_pressed() { Pressure::Full } else { Pressure::Open }
}

impl Shard {
    /// Whether requests that bring bytes are welcome, whichever shard they are for.
    #[must_use]
    pub fn pressure(&self) -> Pressure {
        self.full_shards.pressure(self.partitions.storage())
    }

    /// Free bytes that the spare files of all shards of its directory must leave to other work.
    #[must_use]
    pub fn disk_demand(&self) -> u64 {
        self.partitions.storage().disk_demand()
    }

    /// Whether it should hear soon of free disk and memory, although nothing else happens.
    #[must_use]
    pub fn wants_measures(&self) -> bool {
        // With several directories, placement must know that an idle one has become full.
        self.partitions.storage().wants_measures()
            || self.partitions.placement().directories().len() > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{
        CallId, Instant, Now, Offset, PartitionIndex, Timestamp, TopicId, TopicPartition,
    };
    use crate::io::effect::Effects;
    use crate::io::event::Event;
    use crate::io::message::Call;
    use crate::io::request::Append;
    use crate::io::setup::ShardSetup;
    use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord};
    use crate::shard::Shard;

    const PARTITION: TopicPartition =
        TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(0) };

    fn shard(id: u16) -> Shard {
        let mut setup = ShardSetup { id: ShardId(id), shards: 3, ..ShardSetup::small([PARTITION]) };
        setup.limits.dirty_bytes = 16 << 10;
        Shard::new(setup)
    }

    fn append(bytes: usize) -> Append {
        let mut builder = BatchBuilder::new(Codec::None).base_offset(Offset::ZERO);
        let value = vec![0; bytes];
        let timestamp = Timestamp(0);
        builder.append(NewRecord { timestamp, key: None, value: Some(&value), headers: &[] });
        let batch = builder.build().expect("a batch");
        let header = BatchHeader::parse(&batch).expect("a header");
        Append::new(PARTITION, header, batch)
    }

    fn told(effects: &Effects) -> Vec<(ShardId, Pressure)> {
        let pressure = |(to, message): &(ShardId, Message)| match message {
            Message::Pressure(pressure) => Some((*to, *pressure)),
            _ => None,
        };
        effects.messages.iter().filter_map(pressure).collect()
    }

    #[test]
    fn who_is_full_tells_the_others_once() {
        let now = Now { instant: Instant(0), wall: Timestamp(0) };
        let (mut full, mut other) = (shard(0), shard(1));
        let mut turn = |bytes: usize| {
            let mut effects = Effects::default();
            let call = Call::Append(vec![append(bytes)]);
            let message = Message::Call(CallId(bytes as u64), call);
            full.step(now, Event::Message(ShardId(1), message), &mut effects);
            full.end_of_turn(now, &mut effects);
            (full.pressure(), told(&effects))
        };
        assert_eq!(turn(1_000), (Pressure::Open, Vec::new()));
        let all = [1, 2].map(|id| (ShardId(id), Pressure::Full)).to_vec();
        assert_eq!(turn(13_000), (Pressure::Full, all));
        assert_eq!(turn(100), (Pressure::Full, Vec::new()));

        for (told, is) in [(Pressure::Full, Pressure::Full), (Pressure::Open, Pressure::Open)] {
            let event = Event::Message(ShardId(0), Message::Pressure(told));
            other.step(now, event, &mut Effects::default());
            assert_eq!(other.pressure(), is);
        }
    }
}
