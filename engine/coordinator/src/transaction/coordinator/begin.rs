//! How a producer begins: it gets an identity that fences whoever had the id before.

use crate::id::{Now, ProducerId};
use crate::limits::Limit;
use crate::transaction::coordinator::{Then, TransactionCoordinator, Turn};
use crate::transaction::request::{Asker, InitRequest, Reply, Request, TransactionError};
use crate::transaction::state::{Stage, Transaction};

impl TransactionCoordinator {
    pub(super) fn init(
        &mut self,
        now: Now,
        asker: Asker,
        init: &InitRequest,
        turn: &mut Turn,
    ) -> Result<Option<Reply>, TransactionError> {
        if !(1..=self.settings.max_timeout_ms).contains(&init.timeout_ms) {
            return Err(TransactionError::InvalidTimeout);
        }
        let request = || Request::Init(init.clone());
        let had = init.had.map(|(_, epoch)| epoch);
        let next = match self.held.get(&init.id).map(|held| &held.transaction) {
            None if self.charged >= self.memory_share() => {
                turn.output.limits.push(Limit::TransactionalIds(self.memory_share()));
                return Err(TransactionError::NotAvailable);
            }
            None => {
                let Some(id) = self.take_id(asker, request(), turn) else { return Ok(None) };
                Transaction::new(id, init.timeout_ms, now.wall)
            }
            Some(known) if !init.had.is_none_or(|had| known.knows(had)) => {
                return Err(TransactionError::ProducerFenced);
            }
            Some(known) => {
                let known = known.clone();
                match known.stage {
                    Stage::Ending(_) => return self.wait(&init.id, asker, request()),
                    Stage::Ongoing => {
                        let next = match known.is_exhausted() {
                            true => self.take_id(asker, request(), turn),
                            false => None,
                        };
                        if known.is_exhausted() && next.is_none() {
                            return Ok(None);
                        }
                        self.abort(&init.id, next, now, turn);
                        return self.wait(&init.id, asker, request());
                    }
                    Stage::Empty | Stage::Ended(_) => {}
                }
                let rotates = known.is_exhausted() && had.is_none_or(|had| had == known.epoch);
                let rotates = rotates || (had.is_none() && self.stale.may_have(known.producer));
                let id = rotates.then(|| self.take_id(asker, request(), turn)).flatten();
                if rotates && id.is_none() {
                    return Ok(None);
                }
                known.initialized(init.timeout_ms, had, id, now.wall)?
            }
        };
        let reply = Reply::Producer(Ok((next.producer, next.epoch)));
        self.change(&init.id, Some(next), turn);
        turn.then.push(Then::Answer(asker, request(), reply));
        Ok(None)
    }

    /// A producer id that nobody has had. Without one, the request waits.
    pub(super) fn take_id(
        &mut self,
        asker: Asker,
        request: Request,
        turn: &mut Turn,
    ) -> Option<ProducerId> {
        let id = self.next_id(turn);
        if id.is_none() {
            self.without_id.push((asker, request));
        }
        id
    }

    pub(super) fn next_id(&mut self, turn: &mut Turn) -> Option<ProducerId> {
        let id = self.ids.take();
        if self.ids.left() < self.few_ids && !self.awaits_ids {
            self.awaits_ids = true;
            turn.output.wants_ids = true;
        }
        id
    }
}
