//! Takes the result of comparing committed offsets with their logs.

use crate::group::coordinator::{GroupCoordinator, Output};
use crate::group::name::GroupId;
use crate::group::record::{OffsetKey, Record};
use crate::group::request::{Asker, CheckedOffset, GroupError, Reply};
use crate::id::Now;

impl GroupCoordinator {
    /// A lowered offset is written. One that was right only gets its new epoch in memory.
    pub(super) fn checked(
        &mut self,
        now: Now,
        asker: Asker,
        id: &GroupId,
        offsets: Vec<CheckedOffset>,
    ) -> Output {
        let coming = self.on_their_way(|key| key.group == *id);
        self.turn(now, |groups, turn| {
            let mut results = Vec::with_capacity(offsets.len());
            for CheckedOffset { topic, partition, before, after } in offsets {
                let key = OffsetKey { group: id.clone(), topic, partition };
                // A record would replace a later commit, also that of an open transaction.
                let is_settled = !coming.contains(&key) && !turn.pending.has(&key);
                let group = groups.get_mut(id).filter(|group| {
                    is_settled && group.offsets.get(&key.topic, partition) == Some(&before)
                });
                results.push(group.as_ref().map(drop).ok_or(GroupError::NotFound));
                match group {
                    Some(group) if after.offset == before.offset => {
                        group.offsets.set(key.topic, partition, after);
                    }
                    Some(_) => turn.records.push(Record::Offset(key, Some(after))),
                    None => {}
                }
            }
            match turn.records.is_empty() {
                true => turn.reply(asker, Reply::Commit(Ok(results))),
                false => turn.reply_when_durable(asker, Reply::Commit(Ok(results))),
            }
        })
    }
}
