//! A fetch reads in rounds until there is enough or it is late. An owner that has too little
//! watches its partitions and wakes the fetch for another round. A round asks every owner, except
//! other shards that had nothing and still watch ([`standing`](super::standing)).

use crate::answers::Answers;
use crate::home::standing::Idle;
use crate::home::{Home, Join, by_owner};
use crate::id::{CallId, Now, ShardId, Ticket};
use crate::io::context::Context;
use crate::io::message::{Call, Message};
use crate::io::request::{Fetch, Fetched, Reply, is_urgent};
use crate::log::ReadError;

/// Partitions that one call reads: of more, each call is a step of its own.
const PARTS: usize = if cfg!(test) { 2 } else { 2_000 };

/// A fetch that is not answered.
#[derive(Debug)]
pub(super) struct FetchJoin {
    fetch: Fetch,
    /// One call for each owner, or several if there are many partitions, for the life of the fetch.
    owners: Vec<Asked>,
    round: Round,
}

/// An owner of some of the partitions.
#[derive(Debug)]
struct Asked {
    owner: ShardId,
    id: CallId,
    watch: Watch,
    /// Its last answer, while no read is under way and it has not woken the fetch.
    idle: Option<Idle>,
}

/// Whether an owner reads, or watches its partitions, for the fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Watch {
    Perhaps,
    No,
}

impl FetchJoin {
    pub(super) fn request(&self) -> &Fetch {
        &self.fetch
    }

    /// Bytes with which it is answered at once, as an owner is told: late, whatever there is.
    fn enough(&self, now: Now) -> u32 {
        if self.fetch.deadline <= now.instant { 0 } else { self.fetch.min_bytes.max(1) }
    }

    /// Notes whether an owner watches after this answer, and whether it need be asked again.
    fn note_answer(
        &mut self,
        id: CallId,
        indexes: &[u32],
        results: &[Result<Fetched, ReadError>],
        cx: &Context<'_>,
    ) {
        let has_others = self.owners.len() > 1;
        let Some(asked) = self.owners.iter_mut().find(|asked| asked.id == id) else { return };
        if is_enough(results, self.fetch.min_bytes.max(1)) {
            asked.watch = Watch::No;
        } else if has_others && asked.owner != cx.shard && waits(&self.fetch, cx.now) {
            let parts = indexes.iter().map(|index| &self.fetch.parts[*index as usize]);
            asked.idle = Idle::of(parts, results, cx.now.instant);
        }
    }
}

/// Whether a fetch waits for news, so that a wake which is still on its way is soon enough.
fn waits(fetch: &Fetch, now: Now) -> bool {
    fetch.min_bytes > 0 && now.instant < fetch.deadline
}

#[derive(Debug)]
enum Round {
    /// Owners are being asked.
    Reading { parts: Answers<Result<Fetched, ReadError>>, woken: Woken },
    /// Too little was there; owners watch.
    Watching,
}

/// Whether there is more to read than the round under way may find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Woken {
    Yes,
    No,
}

impl Home {
    pub(super) fn fetch(&mut self, ticket: Ticket, fetch: Fetch, cx: &mut Context<'_>) {
        if fetch.parts.is_empty() && fetch.deadline <= cx.now.instant {
            return cx.reply(ticket, Reply::Fetch(Vec::new()));
        }
        let groups = by_owner(fetch.parts.iter().map(|part| part.partition), cx);
        let mut owners = Vec::with_capacity(groups.len());
        let waits = waits(&fetch, cx.now);
        for (owner, indexes) in groups {
            for indexes in indexes.chunks(PARTS) {
                let standing = waits.then(|| self.standing.take(owner, &fetch, indexes)).flatten();
                let (id, idle) = match standing {
                    Some((id, idle)) => {
                        self.calls.reopen(id, ticket, indexes.to_vec());
                        (id, Some(idle))
                    }
                    None => (self.calls.open(ticket, indexes.to_vec(), cx), None),
                };
                owners.push(Asked { owner, id, watch: Watch::No, idle });
            }
        }
        self.deadlines.insert((fetch.deadline, ticket));
        let join = FetchJoin { fetch, owners, round: Round::Watching };
        self.joins.insert(ticket, Join::Fetch(join));
        self.start_round(ticket, cx);
    }

    fn start_round(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        let Some(Join::Fetch(join)) = self.joins.get_mut(&ticket) else { return };
        let enough = join.enough(cx.now);
        let watch = if enough > 0 { Watch::Perhaps } else { Watch::No };
        let waits = waits(&join.fetch, cx.now);
        for asked in &mut join.owners {
            asked.watch = watch;
            asked.idle.take_if(|idle| !waits || !idle.holds(cx.now.instant));
        }
        let (max_bytes, wanted) = (join.fetch.max_bytes, join.fetch.parts.clone());
        let (isolation, reader) = (join.fetch.isolation, join.fetch.reader.clone());
        join.round = match join.owners.iter().all(|asked| asked.idle.is_some()) {
            true => Round::Watching,
            false => Round::Reading { parts: Answers::new(wanted.len()), woken: Woken::No },
        };
        let Round::Reading { parts: answers, .. } = &mut join.round else { return };
        let mut own = 0;
        for &Asked { owner, id, ref idle, .. } in &join.owners {
            let Some(call) = self.calls.get(id) else { continue };
            if let Some(idle) = idle {
                let results = call.indexes.iter().zip(&idle.results);
                results.for_each(|(index, result)| answers.put(*index, result.clone()));
                continue;
            }
            let parts = call.indexes.iter().map(|index| wanted[*index as usize]).collect();
            let call = Call::Read { parts, max_bytes, enough, isolation, reader: reader.clone() };
            own += usize::from(owner == cx.shard);
            match owner == cx.shard && own > 1 {
                true => self.calls.send_later(id, call, cx),
                false => self.calls.send(owner, id, call, cx),
            }
        }
    }

    pub(super) fn join_fetch(
        &mut self,
        id: CallId,
        results: Vec<Result<Fetched, ReadError>>,
        cx: &mut Context<'_>,
    ) {
        let Some(call) = self.calls.get(id) else { return };
        let ticket = call.ticket;
        let Some(Join::Fetch(join)) = self.joins.get_mut(&ticket) else { return };
        join.note_answer(id, &call.indexes, &results, cx);
        let Round::Reading { parts, woken } = &mut join.round else { return };
        if !parts.put_all(&call.indexes, results) {
            return;
        }
        let (woken, results) = (*woken, parts.take());
        if join.fetch.deadline <= cx.now.instant || is_enough(&results, join.fetch.min_bytes) {
            let results = trim(results, &join.fetch);
            return self.answer_fetch(ticket, results, cx);
        }
        join.round = Round::Watching;
        if woken == Woken::Yes {
            self.start_round(ticket, cx);
        }
    }

    /// An owner has more to read than it has told of.
    pub(crate) fn on_wake(&mut self, id: CallId, cx: &mut Context<'_>) {
        let Some(call) = self.calls.get(id) else { return self.standing.on_wake(id) };
        let ticket = call.ticket;
        let Some(Join::Fetch(join)) = self.joins.get_mut(&ticket) else { return };
        if let Some(asked) = join.owners.iter_mut().find(|asked| asked.id == id)
            && asked.idle.take().is_some()
        {
            asked.watch = Watch::No;
        }
        match &mut join.round {
            Round::Reading { woken, .. } => *woken = Woken::Yes,
            Round::Watching => self.start_round(ticket, cx),
        }
    }

    /// A fetch whose time is up reads once more and answers with what there is.
    pub(super) fn expire_fetch(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        let Some(Join::Fetch(join)) = self.joins.get(&ticket) else { return };
        match &join.round {
            Round::Watching if join.owners.is_empty() => self.answer_fetch(ticket, Vec::new(), cx),
            Round::Watching => self.start_round(ticket, cx),
            // Its answers come in now and find the deadline passed.
            Round::Reading { .. } => {}
        }
    }

    fn answer_fetch(
        &mut self,
        ticket: Ticket,
        results: Vec<Result<Fetched, ReadError>>,
        cx: &mut Context<'_>,
    ) {
        if let Some(Join::Fetch(fetch)) = self.joins.remove(&ticket) {
            self.end_fetch(ticket, fetch, cx);
        }
        cx.reply(ticket, Reply::Fetch(results));
    }

    /// Nobody waits for a fetch any more.
    pub(super) fn cancel_fetch(
        &mut self,
        ticket: Ticket,
        mut fetch: FetchJoin,
        cx: &mut Context<'_>,
    ) {
        if let Round::Reading { .. } = fetch.round {
            fetch.owners.iter_mut().for_each(|asked| asked.watch = Watch::Perhaps);
        }
        self.end_fetch(ticket, fetch, cx);
    }

    /// Ends the calls of a fetch; owners that may watch stop it, unless their watches can stand.
    fn end_fetch(&mut self, ticket: Ticket, join: FetchJoin, cx: &mut Context<'_>) {
        self.deadlines.remove(&(join.fetch.deadline, ticket));
        for Asked { owner, id, watch, idle } in join.owners {
            if let Some((call, idle)) = self.calls.close(id).zip(idle)
                && self.standing.keep((owner, id), &join.fetch, &call.indexes, idle)
            {
                continue;
            }
            // What is taken back may follow a round after which the owner has begun to watch.
            let withdrawn = self.calls.withdraw(owner, id);
            if withdrawn || watch == Watch::Perhaps {
                cx.send(owner, Message::Cancel(id));
            }
        }
    }

    /// Watches that wait for a reader's next fetch.
    pub(crate) fn standing_watches(&self) -> usize {
        self.standing.held()
    }
}

fn is_enough(results: &[Result<Fetched, ReadError>], min_bytes: u32) -> bool {
    let bytes: u64 = results.iter().flatten().map(Fetched::len).sum();
    bytes >= u64::from(min_bytes) || results.iter().any(is_urgent)
}

/// Keeps what fits into the answer, first come, first served. The first batch comes all the same:
/// each owner lets its own first batch be larger than its partition's limit, the answer has one.
fn trim(
    mut results: Vec<Result<Fetched, ReadError>>,
    fetch: &Fetch,
) -> Vec<Result<Fetched, ReadError>> {
    let mut room = u64::from(fetch.max_bytes);
    let mut first = true;
    for (result, part) in results.iter_mut().zip(fetch.parts.iter()) {
        let Ok(fetched) = result else { continue };
        let len = fetched.len();
        if !first && len > room.min(u64::from(part.max_bytes)) {
            fetched.pieces.clear();
            fetched.aborted.clear();
        } else {
            room = room.saturating_sub(len);
            first = first && len == 0;
        }
    }
    results
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::id::{Instant, Offset, PartitionIndex, TopicId, TopicPartition};
    use crate::io::request::FetchPart;
    use crate::log::Piece;

    fn part(index: u32, max_bytes: u32) -> FetchPart {
        let partition = TopicPartition { topic: TopicId([1; 16]), index: PartitionIndex(index) };
        FetchPart {
            partition,
            offset: Offset(0),
            max_bytes,
            epoch: None,
            last_epoch: None,
            log_start: Default::default(),
        }
    }

    fn found(len: usize) -> Result<Fetched, ReadError> {
        let pieces = vec![Piece::Memory(Bytes::from(vec![0; len]))];
        let (high_watermark, log_start) = (Offset(9), Offset(0));
        let (last_stable, aborted) = (high_watermark, Vec::new());
        Ok(Fetched {
            high_watermark,
            last_stable,
            log_start,
            purged: Offset::ZERO,
            diverging: None,
            pieces,
            aborted,
            preferred_replica: None,
            is_urgent: false,
            pending_ms: None,
        })
    }

    #[test]
    fn one_batch_is_larger_than_asked_for_at_most() {
        // The answer's limit; of each partition the limit, what its owner found, and what is left.
        for (max_bytes, parts) in [
            (1000, &[(10, 100, 100), (10, 100, 0), (100, 100, 100)][..]),
            (1000, &[(10, 0, 0), (10, 100, 100), (10, 50, 0), (10, 10, 10)]),
            (150, &[(100, 100, 100), (100, 100, 0), (100, 50, 50)]),
            (0, &[(100, 100, 100), (100, 100, 0)]),
            (100, &[(0, 100, 100), (0, 100, 0), (0, 0, 0)]),
        ] {
            let fetch = Fetch {
                isolation: Default::default(),
                max_bytes,
                min_bytes: 0,
                deadline: Instant(0),
                parts: (0..).zip(parts).map(|(index, part_)| part(index, part_.0)).collect(),
                reader: Default::default(),
            };
            let results = parts.iter().map(|(_, len, _)| found(*len)).collect();
            let kept: Vec<u64> = trim(results, &fetch).iter().flatten().map(Fetched::len).collect();
            let expected: Vec<u64> = parts.iter().map(|(_, _, left)| *left).collect();
            assert_eq!(kept, expected, "{max_bytes} {parts:?}");
        }
    }
}
