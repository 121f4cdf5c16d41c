//! Transactional producers of both protocols, which write to partitions on several brokers and
//! commit the number of the transaction as a group's offset.

use std::collections::BTreeMap;

use corelog_core::group::request::{GroupError, Reply as GroupReply, Within};
use corelog_core::id::TopicPartition;
use corelog_core::io::request::{Append, AppendError, Reply, Request, TransactionCall};
use corelog_core::metadata::name::TRANSACTION_STATE;
use corelog_core::metadata::record::BrokerId;
use corelog_core::producer::Decision;
use corelog_core::record::{BatchBuilder, Codec, Sequence, TransactionEnd};
use corelog_core::transaction::request::{
    AddRequest, EndRequest, InitRequest, Missing, Reply as Answer, Request as Question,
    TransactionError,
};
use corelog_core::transaction::state::TransactionalId;

use super::producer::{check_acknowledged, is_retriable};
use super::{Client, Context, coordinator_partition, groups};
use crate::sim::cluster::audit::transactions::{Identity, Transaction};
use crate::sim::cluster::front::{Ask, Response};
use crate::sim::cluster::plan::{COMPACTED, CONSUMER_OFFSETS, PLAIN};
use crate::sim::cluster::{Path, ensure};
use crate::sim::excuse::Excuse;
use crate::sim::world::Step;

#[derive(Debug)]
pub(super) struct Writer {
    /// The transactional id, and the name of its group.
    name: String,
    /// Whether it speaks the protocol of KIP-890.
    raises_epoch: bool,
    identity: Identity,
    sequences: BTreeMap<TopicPartition, Sequence>,
    phase: Phase,
    /// The number of the open transaction.
    number: usize,
    has_offset: bool,
    /// The last committed transaction that has an offset.
    committed_offset: Option<usize>,
    /// A request of this epoch may still arrive, so the old protocol needs a new epoch.
    has_abandoned: bool,
    /// Whether the last write or offset fetch went to the current leader of its partition.
    is_fresh: bool,
}

#[derive(Clone, Debug)]
enum Phase {
    Init,
    Idle,
    FetchOffset,
    /// The old protocol adds the partition of a write first.
    Add(Write),
    Write(Write),
    /// All writes so far are acknowledged.
    Open,
    End(TransactionEnd),
}

#[derive(Clone, Debug)]
enum Write {
    Records(Box<Append>),
    Offset,
}

impl Writer {
    pub(super) fn new(number: u32, raises_epoch: bool) -> Writer {
        Writer {
            name: format!("writer-{number}"),
            raises_epoch,
            identity: Identity::default(),
            sequences: BTreeMap::new(),
            phase: Phase::Init,
            number: 0,
            has_offset: false,
            committed_offset: None,
            has_abandoned: false,
            is_fresh: false,
        }
    }

    /// Chooses the next step when the last has succeeded.
    fn choose(&mut self, cx: &mut Context<'_>) -> Option<Phase> {
        let topic = if cx.rng.one_in(3) { COMPACTED } else { PLAIN };
        let partition = cx.any_partition(topic).or_else(|| cx.any_partition(PLAIN))?;
        let all = &mut cx.audit.transactions.all;
        let write = match (&self.phase, cx.rng.below(8)) {
            (Phase::Idle, 6..) => return Some(Phase::FetchOffset),
            (Phase::Idle, _) => {
                (self.number, self.has_offset) = (all.len(), false);
                let (identity, values) = (self.identity, Vec::new());
                all.push(Transaction {
                    identity,
                    values,
                    may_be_committed: false,
                    is_committed: false,
                });
                self.records(partition, cx)
            }
            (_, 0) => return Some(Phase::End(TransactionEnd::Aborted)),
            (_, 1..4) => {
                all[self.number].may_be_committed = true;
                return Some(Phase::End(TransactionEnd::Committed));
            }
            (_, 4..6) if !self.has_offset => Write::Offset,
            _ => self.records(partition, cx),
        };
        Some(if self.raises_epoch { Phase::Write(write) } else { Phase::Add(write) })
    }

    fn records(&mut self, partition: TopicPartition, cx: &mut Context<'_>) -> Write {
        let ((id, epoch), sequence) = (self.identity, self.sequences.entry(partition));
        let sequence = sequence.or_insert(Sequence(0));
        let builder = BatchBuilder::new(Codec::None).producer(id, epoch, *sequence).transactional();
        let (append, values) = cx.batch(partition, builder);
        *sequence = append.header.last_sequence().plus(1);
        cx.audit.transactions.all[self.number].values.extend(values);
        Write::Records(Box::new(append))
    }

    fn id(&self) -> TransactionalId {
        TransactionalId(self.name.as_str().into())
    }

    fn add(&self, write: &Write, cx: &Context<'_>) -> Option<AddRequest> {
        let partition = match write {
            Write::Records(append) => append.partition,
            Write::Offset => coordinator_partition(cx.image, CONSUMER_OFFSETS, &self.name)?,
        };
        let name = (cx.image.topic_by_id(partition.topic)?.name.clone(), partition.index.0 as i32);
        let ((producer, epoch), missing) = (self.identity, Missing::Added { raises_epoch: false });
        Some(AddRequest { id: self.id(), producer, epoch, partitions: vec![name], missing })
    }

    fn write(&mut self, write: &Write, cx: &Context<'_>) -> Option<(BrokerId, Ask)> {
        let ((producer, epoch), raises_epoch) = (self.identity, self.raises_epoch);
        let Write::Records(append) = write else {
            let within = Within { id: self.id().0, producer, epoch, raises_epoch, guard: None };
            let commit = groups::commit(&self.name, self.number as i64, Some(within));
            let (broker, call, _) = groups::ask(&self.name, commit, cx)?;
            return Some((broker, Ask::Core(Request::Group(Box::new(call)))));
        };
        let decided = Decision { raises_epoch, ..Decision::default() };
        let append = Append { transaction: Some(self.id()), decided, ..Append::clone(append) };
        let leader = cx.leader(append.partition)?;
        self.is_fresh = cx.is_current(leader, append.partition);
        Some((leader, Ask::Core(Request::Produce(vec![append]))))
    }

    /// The coordinator has answered an `Init` or an `End`.
    fn on_identity(&mut self, identity: Identity, cx: &mut Context<'_>) -> bool {
        let has_committed = matches!(self.phase, Phase::End(TransactionEnd::Committed));
        if has_committed {
            cx.audit.transactions.all[self.number].is_committed = true;
            cx.counters.count(Path::Transaction);
            if self.has_offset {
                self.committed_offset = Some(self.number);
            }
        }
        if std::mem::replace(&mut self.identity, identity) != identity {
            self.sequences.clear();
            self.has_abandoned = false;
        }
        self.phase = if self.has_abandoned { Phase::Init } else { Phase::Idle };
        has_committed
    }

    /// K13: the group's offset is that of the last committed transaction.
    fn check_offset(&self, found: i64, cx: &mut Context<'_>) -> Step<()> {
        let (found, all) = (usize::try_from(found).ok(), &cx.audit.transactions);
        let is_exposed = |at: usize| all.is_exposed(all.all[at].identity);
        let is_right = found >= self.committed_offset
            || Excuse::DeposedLeader.covers(!self.is_fresh)
            || self.committed_offset.is_some_and(is_exposed)
            || cx.audit.has_lost_transactions();
        ensure!(is_right, "K13: {self:?} reads offset {found:?}");
        let transactions = &mut cx.audit.transactions;
        found.into_iter().for_each(|number| transactions.all[number].is_committed = true);
        Ok(())
    }

    /// Gives up a transaction whose last write has an unknown result.
    fn abort(&mut self) {
        self.phase =
            if self.raises_epoch { Phase::End(TransactionEnd::Aborted) } else { Phase::Init };
    }
}

impl Client for Writer {
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)> {
        if matches!(self.phase, Phase::Idle | Phase::Open) {
            self.phase = self.choose(cx)?;
        }
        let (id, (producer, epoch), raises_epoch) = (self.id(), self.identity, self.raises_epoch);
        let request = match &self.phase {
            Phase::Init => Question::Init(InitRequest { id, timeout_ms: 3_000, had: None }),
            Phase::Add(write) => Question::Add(self.add(write, cx)?),
            Phase::End(end) => {
                Question::End(EndRequest { id, producer, epoch, end: *end, raises_epoch })
            }
            Phase::Write(write) => return self.write(&write.clone(), cx),
            Phase::FetchOffset => {
                let (broker, call, is_fresh) =
                    groups::ask(&self.name, groups::fetch(&self.name), cx)?;
                self.is_fresh = is_fresh;
                return Some((broker, Ask::Core(Request::Group(Box::new(call)))));
            }
            Phase::Idle | Phase::Open => unreachable!("a step was chosen"),
        };
        let (broker, partition) = cx.coordinator(TRANSACTION_STATE, &self.name)?;
        let call = TransactionCall { partition, image: Default::default(), request };
        Some((broker, Ask::Core(Request::Transaction(Box::new(call)))))
    }

    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool> {
        use TransactionError::{Concurrent, LoadInProgress, NotAvailable, NotCoordinator};
        let Some(Response::Core(reply)) = response else {
            self.has_abandoned = true;
            if matches!(self.phase, Phase::Write(_)) && cx.rng.one_in(4) {
                self.abort();
            }
            return Ok(false);
        };
        match (self.phase.clone(), reply) {
            (_, Reply::Transaction(Ok(Answer::Producer(Ok(identity))))) => {
                return Ok(self.on_identity(identity, cx));
            }
            (Phase::Add(write), Reply::Transaction(Ok(Answer::Added(Ok(_))))) => {
                self.phase = Phase::Write(write);
            }
            (
                _,
                Reply::Transaction(
                    Err(error) | Ok(Answer::Producer(Err(error)) | Answer::Added(Err(error))),
                ),
            ) => {
                if !matches!(error, NotCoordinator | LoadInProgress | NotAvailable | Concurrent) {
                    self.phase = Phase::Init;
                }
            }
            (Phase::Write(Write::Records(append)), Reply::Produce(results)) => match &results[0] {
                Ok(appended) => {
                    check_acknowledged(&append, appended, cx)?;
                    self.phase = Phase::Open;
                }
                Err(error) if is_retriable(error) => {}
                Err(error) => {
                    let is_lost = self.is_fresh && matches!(error, AppendError::OutOfOrder { .. });
                    ensure!(
                        !is_lost || cx.audit.has_lost_transactions(),
                        "K1: {error:?} for {self:?}"
                    );
                    self.abort();
                }
            },
            (Phase::FetchOffset, reply) => {
                if let Reply::Group(Ok(GroupReply::Fetch(Ok(topics)))) = reply
                    && let Some(found) = groups::fetched(&topics)
                {
                    self.check_offset(found, cx)?;
                }
                self.phase = Phase::Idle;
            }
            (_, Reply::Group(Ok(GroupReply::Commit(Ok(all))))) if all == [Ok(())] => {
                (self.phase, self.has_offset) = (Phase::Open, true);
            }
            (_, Reply::Group(Err(GroupError::NotCoordinator | GroupError::LoadInProgress))) => {}
            _ => self.abort(),
        }
        Ok(false)
    }
}
