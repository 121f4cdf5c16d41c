//! Asks the coordinators to describe the groups of a request, several at a time. One by one, each
//! group would cost a round trip between shards.

use std::collections::VecDeque;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::request::{GroupError, Reply, Request};
use corelog_wire::text::Str;

use crate::authorization::Access;
use crate::call::Call;
use crate::groups;
use crate::translate::ApiError;

/// Groups that are asked about together.
const ROUND: usize = 32;

/// The coordinator's answer, unless the client may not describe the group.
pub(crate) type Described = Result<Result<Reply, GroupError>, ApiError>;

/// The answers to one question about each group, in the order of the request.
pub(crate) struct Descriptions {
    question: fn(&str) -> Request,
    unasked: VecDeque<Str>,
    answered: VecDeque<(Str, Described)>,
    /// Groups of the next round.
    round: usize,
}

impl Descriptions {
    pub(crate) fn of(ids: Vec<Str>, question: fn(&str) -> Request) -> Descriptions {
        Descriptions { question, unasked: ids.into(), answered: VecDeque::new(), round: ROUND }
    }

    /// The request has to wait for memory. It drops the answers that nothing is charged for, and
    /// asks for those groups again, one at a time.
    pub(crate) fn slow_down(&mut self) {
        self.answered.drain(..).rev().for_each(|(id, _)| self.unasked.push_front(id));
        self.round = 1;
    }

    /// The next group. The caller charges for it before it takes another. Once the response may
    /// not grow, the answer tells the client to ask again.
    pub(crate) async fn take(&mut self, call: &Call, access: &Access) -> Option<(Str, Described)> {
        if self.answered.is_empty() {
            self.ask_round(call, access).await;
        }
        let (id, described) = self.answered.pop_front()?;
        let if_room = |answer| match call.may_grow() {
            true => answer,
            false => Err(GroupError::LoadInProgress),
        };
        Some((id, described.map(if_room)))
    }

    async fn ask_round(&mut self, call: &Call, access: &Access) {
        let mut pending = Vec::new();
        for id in next_round(&mut self.unasked, self.round) {
            call.broker.shard.yield_if_needed().await;
            let ask = || groups::ask(&call.broker, &id, (self.question)(&id));
            let allowed = access.require(Operation::Describe, ResourceType::Group, &id);
            let asked = allowed.map(|()| call.may_grow().then(ask));
            pending.push((id, asked));
        }
        for (id, asked) in pending {
            let described = match asked {
                Ok(Some(answer)) => Ok(answer.await),
                Ok(None) => Ok(Err(GroupError::LoadInProgress)),
                Err(denial) => Err(denial),
            };
            self.answered.push_back((id, described));
        }
    }
}

/// Takes the groups of a round. Their answers are not charged for until they are taken, so a round
/// has no group twice: it then holds at most one copy of what the coordinators hold.
fn next_round(unasked: &mut VecDeque<Str>, most: usize) -> Vec<Str> {
    let mut round = Vec::new();
    while round.len() < most && unasked.front().is_some_and(|id| !round.contains(id)) {
        round.extend(unasked.pop_front());
    }
    round
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_waits_for_memory_holds_no_answers_and_loses_no_group() {
        let ids =
            |names: &[&'static str]| Vec::from_iter(names.iter().copied().map(Str::from_static));
        let mut all = Descriptions::of(ids(&["c"]), |id| Request::Describe(id.into()));
        let answer = |id| (id, Ok(Err(GroupError::NotFound)));
        all.answered.extend(ids(&["a", "b"]).into_iter().map(answer));
        all.slow_down();
        assert!(all.answered.is_empty());
        assert_eq!(next_round(&mut all.unasked, all.round), ids(&["a"]));
        assert_eq!(all.unasked, ids(&["b", "c"]));
    }

    #[test]
    fn a_round_has_many_groups_but_none_twice() {
        let rows: [(Vec<u32>, &[usize]); 4] = [
            (Vec::new(), &[]),
            ((0..70).collect(), &[32, 32, 6]),
            (vec![1, 1, 1], &[1, 1, 1]),
            (vec![1, 2, 3, 2, 1], &[3, 2]),
        ];
        for (numbers, expected) in rows {
            let ids = Vec::from_iter(numbers.iter().map(|number| Str::from(number.to_string())));
            let mut unasked = VecDeque::from(ids.clone());
            let next = || Some(next_round(&mut unasked, ROUND)).filter(|round| !round.is_empty());
            let rounds = Vec::from_iter(std::iter::from_fn(next));
            assert_eq!(Vec::from_iter(rounds.iter().map(Vec::len)), expected);
            assert_eq!(rounds.concat(), ids);
        }
    }
}
