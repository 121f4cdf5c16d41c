//! Lends the broker's key buffer to the shards that compact, and tells them, and the shards that
//! move partitions, with how many others they share the disk and the rates. It runs on shard 0.
//!
//! Requests are granted in order. A later one overtakes the first in the queue only if it cannot
//! delay it, so no shard starves, and small compactions run beside a large one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::cleaner::OffsetMap;
use crate::id::{DirectoryIndex, Instant, ShardId};
use crate::io::loan::{BufferUsage, Concurrency, FromLender, Grant, LoanRequest, ToLender};

/// A compaction without an estimate of its keys gets this fraction of the buffer. Most logs have
/// few keys, however many records they have.
const FIRST_LOAN_DIVISOR: u64 = 128;

/// Milliseconds between two rounds of updates, at least: a round may reach every shard.
const UPDATE_MS: u64 = 100;

/// Messages to send.
pub(super) type Outbox = Vec<(ShardId, FromLender)>;

/// A request, numbered in the order of arrival.
#[derive(Clone, Copy, Debug)]
struct Borrower {
    number: u64,
    shard: ShardId,
    directory: DirectoryIndex,
    request: LoanRequest,
}

#[derive(Clone, Copy, Debug)]
struct Loan {
    borrower: Borrower,
    key_bytes: u64,
    /// As last sent to the borrower.
    concurrency: Concurrency,
}

/// The key buffer and its loans.
#[derive(Debug)]
pub(super) struct Lender {
    buffer_bytes: u64,
    is_resized: bool,
    requests: u64,
    queue: VecDeque<Borrower>,
    /// In the order of their grants.
    loans: Vec<Loan>,
    movers: BTreeSet<ShardId>,
    /// Whether a shard has started or ended its moves since the last update.
    have_movers_changed: bool,
    update_at: Option<Instant>,
}

impl Lender {
    pub(super) fn new(buffer_bytes: u64) -> Lender {
        Lender {
            buffer_bytes: buffer_bytes.max(OffsetMap::bytes_for(0)),
            is_resized: false,
            requests: 0,
            queue: VecDeque::new(),
            loans: Vec::new(),
            movers: BTreeSet::new(),
            have_movers_changed: false,
            update_at: None,
        }
    }

    pub(super) fn has_movers(&self) -> bool {
        !self.movers.is_empty()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.update_at
    }

    pub(super) fn usage(&self) -> BufferUsage {
        let (buffer_bytes, waiting) = (self.buffer_bytes, self.queue.len());
        BufferUsage { buffer_bytes, lent_bytes: self.lent_bytes(), waiting }
    }

    fn lent_bytes(&self) -> u64 {
        self.loans.iter().map(|loan| loan.key_bytes).sum()
    }

    /// Takes effect at the end of the turn.
    pub(super) fn resize(&mut self, buffer_bytes: u64) {
        let buffer_bytes = buffer_bytes.max(OffsetMap::bytes_for(0));
        self.is_resized |= self.buffer_bytes != buffer_bytes;
        self.buffer_bytes = buffer_bytes;
    }

    pub(super) fn on_message(
        &mut self,
        (shard, directory): (ShardId, DirectoryIndex),
        message: ToLender,
        now: Instant,
    ) -> Outbox {
        let mut outbox = Outbox::new();
        match message {
            ToLender::Borrow(request) => {
                let mut all = self.queue.iter().chain(self.loans.iter().map(|one| &one.borrower));
                assert!(all.all(|other| other.shard != shard), "{shard:?} borrows twice");
                self.requests += 1;
                self.queue.push_back(Borrower { number: self.requests, shard, directory, request });
            }
            ToLender::Shrink(key_bytes) => {
                let at = self.loan_of(shard);
                assert!(key_bytes <= self.loans[at].key_bytes, "the loan of {shard:?} grows");
                self.loans[at].key_bytes = key_bytes;
            }
            ToLender::Return => {
                let at = self.loan_of(shard);
                self.loans.remove(at);
            }
            ToLender::MovesStarted => {
                self.have_movers_changed |= self.movers.insert(shard);
                outbox.push((shard, FromLender::Movers(self.movers.len() as u16)));
            }
            ToLender::MovesEnded => self.have_movers_changed |= self.movers.remove(&shard),
        }
        self.grant(&mut outbox);
        self.schedule_update(now);
        outbox
    }

    /// Applies a new size of the buffer, and sends the updates that are due.
    pub(super) fn end_of_turn(&mut self, now: Instant) -> Outbox {
        let mut outbox = Outbox::new();
        if std::mem::take(&mut self.is_resized) {
            self.recall_excess(&mut outbox);
            self.grant(&mut outbox);
            self.schedule_update(now);
        }
        if self.update_at.take_if(|at| *at <= now).is_some() {
            self.update(&mut outbox);
        }
        outbox
    }

    fn loan_of(&self, shard: ShardId) -> usize {
        let found = self.loans.iter().position(|loan| loan.borrower.shard == shard);
        found.expect("only a borrower shrinks or returns a loan")
    }

    fn schedule_update(&mut self, now: Instant) {
        if !self.loans.is_empty() || !self.movers.is_empty() {
            self.update_at.get_or_insert(now.plus_ms(UPDATE_MS));
        }
    }

    /// Keeps the oldest loans that fit the buffer.
    fn recall_excess(&self, outbox: &mut Outbox) {
        let mut room = self.buffer_bytes;
        for loan in &self.loans {
            match room.checked_sub(loan.key_bytes) {
                Some(rest) => room = rest,
                None => outbox.push((loan.borrower.shard, FromLender::Recall)),
            }
        }
    }

    fn size(&self, request: &LoanRequest) -> Grant {
        let largest = OffsetMap::bytes_within(self.buffer_bytes);
        let first = OffsetMap::bytes_within(self.buffer_bytes / FIRST_LOAN_DIVISOR);
        let wanted = OffsetMap::bytes_for(request.expected_keys).max(first);
        let key_bytes = wanted.min(OffsetMap::bytes_for(request.max_keys)).min(largest);
        Grant { key_bytes, is_largest: key_bytes == largest }
    }

    fn grant(&mut self, outbox: &mut Outbox) {
        let mut at = 0;
        while let Some(&borrower) = self.queue.get(at) {
            let grant = self.size(&borrower.request);
            let is_in_turn = at == 0 || self.may_overtake(&borrower, grant.key_bytes);
            if !is_in_turn || !self.has_room(&borrower, grant.key_bytes) {
                at += 1;
                continue;
            }
            self.queue.remove(at);
            let concurrency = Concurrency {
                compactions: self.loans.len() as u16 + 1,
                earlier_copy_bytes: self
                    .loans_in(borrower.directory)
                    .fold(0, |sum: u64, loan| sum.saturating_add(loan.borrower.request.copy_bytes)),
            };
            self.loans.push(Loan { borrower, key_bytes: grant.key_bytes, concurrency });
            outbox.push((borrower.shard, FromLender::Grant(grant, concurrency)));
        }
    }

    fn loans_in(&self, directory: DirectoryIndex) -> impl Iterator<Item = &Loan> {
        self.loans.iter().filter(move |loan| loan.borrower.directory == directory)
    }

    fn has_room(&self, borrower: &Borrower, key_bytes: u64) -> bool {
        let is_idle = || self.loans_in(borrower.directory).next().is_none();
        self.lent_bytes() + key_bytes <= self.buffer_bytes
            && (!borrower.request.needs_idle_directory || is_idle())
    }

    /// Whether the first request of the queue could start beside this one and all other later ones.
    fn may_overtake(&self, borrower: &Borrower, key_bytes: u64) -> bool {
        let first = &self.queue[0];
        let later = self.loans.iter().filter(|loan| loan.borrower.number > first.number);
        let later_bytes: u64 = later.map(|loan| loan.key_bytes).sum();
        let occupies = first.request.needs_idle_directory && first.directory == borrower.directory;
        self.size(&first.request).key_bytes + later_bytes + key_bytes <= self.buffer_bytes
            && !occupies
    }

    fn update(&mut self, outbox: &mut Outbox) {
        let compactions = self.loans.len() as u16;
        let mut copy_bytes: BTreeMap<DirectoryIndex, u64> = BTreeMap::new();
        for loan in &mut self.loans {
            let earlier = copy_bytes.entry(loan.borrower.directory).or_default();
            let concurrency = Concurrency { compactions, earlier_copy_bytes: *earlier };
            *earlier = earlier.saturating_add(loan.borrower.request.copy_bytes);
            if std::mem::replace(&mut loan.concurrency, concurrency) != concurrency {
                outbox.push((loan.borrower.shard, FromLender::Update(concurrency)));
            }
        }
        if std::mem::take(&mut self.have_movers_changed) {
            let movers = FromLender::Movers(self.movers.len() as u16);
            outbox.extend(self.movers.iter().map(|shard| (*shard, movers)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUFFER: u64 = 128 << 20;
    /// The largest table in [`BUFFER`].
    const LARGEST: u64 = 100 << 20;
    const MANY: u64 = u64::MAX;

    fn request(keys: u64) -> LoanRequest {
        let (expected_keys, max_keys) = (keys, keys);
        LoanRequest { expected_keys, max_keys, copy_bytes: 10, needs_idle_directory: false }
    }

    /// Even shards are in one directory, odd ones in another.
    fn send(lender: &mut Lender, shard: u16, message: ToLender) -> Outbox {
        lender.on_message((ShardId(shard), DirectoryIndex(shard % 2)), message, Instant(0))
    }

    fn granted(lender: &mut Lender, shard: u16, message: ToLender) -> Vec<u16> {
        let outbox = send(lender, shard, message);
        let grants = outbox.iter().filter(|(_, one)| matches!(one, FromLender::Grant(..)));
        grants.map(|(to, _)| to.0).collect()
    }

    #[test]
    fn a_loan_is_sized_by_need() {
        for (expected_keys, max_keys, key_bytes, is_largest) in [
            (0, 5, 200, false),
            (0, MANY, 800 << 10, false),
            (500_000, MANY, 25 << 20, false),
            (MANY, 500_000, 25 << 20, false),
            (MANY, MANY, LARGEST, true),
        ] {
            let request = LoanRequest { expected_keys, max_keys, ..request(0) };
            assert_eq!(Lender::new(BUFFER).size(&request), Grant { key_bytes, is_largest });
        }
    }

    #[test]
    fn a_request_overtakes_only_if_it_delays_no_earlier_one() {
        let borrow = |keys| ToLender::Borrow(request(keys));
        let alone = ToLender::Borrow(LoanRequest { needs_idle_directory: true, ..request(5) });
        let rows: [&[(u16, ToLender, &[u16])]; 3] = [
            &[
                (0, borrow(MANY), &[0]),
                (1, borrow(MANY), &[]),
                (2, borrow(500_000), &[2]),
                (3, borrow(500_000), &[]),
                (0, ToLender::Return, &[1]),
                (1, ToLender::Shrink(200), &[3]),
            ],
            // The buffer has room for the third, but then not for the second.
            &[
                (0, borrow(1_000_000), &[0]),
                (1, borrow(MANY), &[]),
                (2, borrow(1_000_000), &[]),
                (0, ToLender::Return, &[1]),
                (1, ToLender::Return, &[2]),
            ],
            &[
                (0, borrow(5), &[0]),
                (2, alone, &[]),
                (4, borrow(5), &[]),
                (1, borrow(5), &[1]),
                (0, ToLender::Return, &[2, 4]),
            ],
        ];
        for steps in rows {
            let mut lender = Lender::new(BUFFER);
            for &(shard, message, expected) in steps {
                assert_eq!(granted(&mut lender, shard, message), expected, "{shard}: {message:?}");
            }
        }
    }

    #[test]
    fn no_shard_starves_and_the_loans_fit_the_buffer() {
        for shards in [64, 128] {
            let keys = |shard: u16| [5, 30_000, 500_000, 1_000_000, MANY][usize::from(shard % 5)];
            let borrow = |shard| ToLender::Borrow(request(keys(shard)));
            let (mut lender, mut running) = (Lender::new(BUFFER), VecDeque::new());
            (0..shards)
                .for_each(|shard| running.extend(granted(&mut lender, shard, borrow(shard))));
            let mut served = BTreeSet::new();
            // Every shard asks again at once.
            for _ in 0..shards * shards {
                let shard = running.pop_front().expect("a compaction runs");
                served.insert(shard);
                running.extend(granted(&mut lender, shard, ToLender::Return));
                running.extend(granted(&mut lender, shard, borrow(shard)));
                assert!(lender.usage().lent_bytes <= BUFFER);
                if served.len() == usize::from(shards) {
                    break;
                }
            }
            assert_eq!(served.len(), usize::from(shards));
        }
    }

    #[test]
    fn a_resized_buffer_recalls_or_grants_loans() {
        let mut lender = Lender::new(BUFFER);
        for (shard, keys) in [(0, MANY), (1, 5), (2, MANY)] {
            send(&mut lender, shard, ToLender::Borrow(request(keys)));
        }
        lender.resize(1 << 20);
        assert_eq!(lender.end_of_turn(Instant(0)), [(ShardId(0), FromLender::Recall)]);
        assert_eq!(granted(&mut lender, 0, ToLender::Return), [2]);
        assert_eq!(lender.usage().lent_bytes, (800 << 10) + 200);
        assert!(send(&mut lender, 0, ToLender::Borrow(request(MANY))).is_empty());
        lender.resize(BUFFER);
        let outbox = lender.end_of_turn(Instant(0));
        assert!(matches!(outbox[..], [(ShardId(0), FromLender::Grant(..))]), "{outbox:?}");
    }

    #[test]
    fn shards_learn_who_shares_their_disk_and_their_rate() {
        let mut lender = Lender::new(BUFFER);
        for shard in [0, 1, 2, 4] {
            send(&mut lender, shard, ToLender::Borrow(request(5)));
            send(&mut lender, shard, ToLender::MovesStarted);
        }
        send(&mut lender, 0, ToLender::Return);
        for shard in [0, 1, 2] {
            send(&mut lender, shard, ToLender::MovesEnded);
        }
        assert!(lender.end_of_turn(Instant(0)).is_empty());
        let update = |earlier_copy_bytes| {
            FromLender::Update(Concurrency { compactions: 3, earlier_copy_bytes })
        };
        let expected =
            [(1, update(0)), (2, update(0)), (4, update(10)), (4, FromLender::Movers(1))];
        let outbox = lender.end_of_turn(Instant(0).plus_ms(UPDATE_MS));
        assert_eq!(outbox, expected.map(|(shard, message)| (ShardId(shard), message)));
        assert_eq!(lender.next_deadline(), None);
    }
}
