//! Decides who gets how much of something that users share, and in which order.
//!
//! A user may hold two thirds of what the others leave, so some is left for the next user. Users
//! who wait take turns, however many claims each has queued.

use std::collections::VecDeque;

/// A wish for an amount. `waiter` is returned when the amount is granted.
pub(crate) struct Claim<W> {
    pub(crate) ticket: u64,
    pub(crate) amount: usize,
    pub(crate) waiter: W,
}

struct Account<U, W> {
    user: U,
    held: usize,
    claims: VecDeque<Claim<W>>,
}

impl<U, W> Account<U, W> {
    fn may_take(&self, amount: usize, free: usize) -> bool {
        let left = free + self.held;
        self.held + amount <= left - (left + 1) / 3
    }
}

pub(crate) struct Shares<U, W> {
    free: usize,
    /// The users who hold or claim something, in the order of their turns.
    accounts: Vec<Account<U, W>>,
}

impl<U: Clone + Eq, W> Shares<U, W> {
    pub(crate) fn new(capacity: usize) -> Shares<U, W> {
        Shares { free: capacity, accounts: Vec::new() }
    }

    /// Queues a claim behind the user's other claims, or ahead of those.
    pub(crate) fn claim(&mut self, user: &U, claim: Claim<W>, is_ahead: bool) {
        let at = self.position(user).unwrap_or_else(|| {
            self.accounts.push(Account { user: user.clone(), held: 0, claims: VecDeque::new() });
            self.accounts.len() - 1
        });
        match is_ahead {
            true => self.accounts[at].claims.push_front(claim),
            false => self.accounts[at].claims.push_back(claim),
        }
    }

    /// Withdraws a claim, or returns its amount if the claim was granted.
    pub(crate) fn end(&mut self, user: &U, ticket: u64, amount: usize) {
        let at = self.position(user).expect("a claim ends once");
        let mut account = self.accounts.remove(at);
        let place = match account.claims.iter().position(|claim| claim.ticket == ticket) {
            Some(waiting) => {
                account.claims.remove(waiting);
                at
            }
            None => {
                account.held -= amount;
                self.free += amount;
                self.accounts.len()
            }
        };
        if account.held > 0 || !account.claims.is_empty() {
            self.accounts.insert(place, account);
        }
    }

    /// Grants the next claim, if one fits. Call it after each change, until it returns `None`.
    pub(crate) fn grant(&mut self) -> Option<W> {
        let at = self.accounts.iter().position(|account| {
            account.claims.front().is_some_and(|claim| account.may_take(claim.amount, self.free))
        })?;
        let claim = self.accounts[at].claims.pop_front()?;
        self.accounts[at].held += claim.amount;
        self.free -= claim.amount;
        self.accounts[at..].rotate_left(1);
        Some(claim.waiter)
    }

    fn position(&self, user: &U) -> Option<usize> {
        self.accounts.iter().position(|account| account.user == *user)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a5` claims 5 for the user a, `A5` does so ahead of a's other claims, and `-2` ends the
    /// claim of step 2. Returns the steps whose claims were granted, in that order.
    fn granted(capacity: usize, script: &str) -> Vec<usize> {
        let (mut shares, mut granted, mut open) = (Shares::new(capacity), Vec::new(), Vec::new());
        for (step, word) in script.split(' ').enumerate() {
            let (letter, number) = (word.as_bytes()[0], word[1..].parse::<usize>().expect(word));
            let (user, ticket) = (letter.to_ascii_lowercase(), step as u64);
            open.push((letter != b'-').then_some((user, ticket, number)));
            if letter == b'-' {
                let (user, ticket, amount) = open[number].take().expect(word);
                shares.end(&user, ticket, amount);
            } else {
                shares.claim(&user, Claim { ticket, amount: number, waiter: step }, user != letter);
            }
            granted.extend(std::iter::from_fn(|| shares.grant()));
        }
        for (user, ticket, amount) in open.into_iter().flatten() {
            shares.end(&user, ticket, amount);
        }
        assert_eq!((shares.free, shares.accounts.len()), (capacity, 0), "{script}");
        granted
    }

    #[test]
    fn a_user_leaves_room_and_users_take_turns() {
        for (what, capacity, script, expected) in [
            ("one of two threads stays free", 2, "a1 a1 b1", &[0, 2][..]),
            ("and one of four", 4, "a1 a1 a1 a1 b1 c1", &[0, 1, 2, 4]),
            ("two thirds of the rest", 90, "a60 a1 b20 b1 c7 c1", &[0, 2, 4]),
            ("a newcomer passes a backlog", 1, "a1 a1 a1 b1 -0 -3", &[0, 3, 1]),
            ("newcomers starve no backlog", 1, "a1 a1 b1 -0 c1 -2 -1", &[0, 2, 1, 4]),
            ("a large claim holds up only its user", 90, "a50 a50 a1 b1 -1", &[0, 3, 2]),
            ("a withdrawal costs no turn", 1, "a1 b1 b1 c1 -1 -0", &[0, 2]),
            ("ahead of its own user only", 1, "a1 a1 b1 A1 -0 -2 -3", &[0, 2, 3, 1]),
            ("a share shrinks for a second user", 4, "a1 a1 a1 a1 b1 b1 -0 -1", &[0, 1, 2, 4, 5]),
        ] {
            assert_eq!(granted(capacity, script), expected, "{what}");
        }
    }
}
