//! Spreads a topic's new replicas over *places*: a broker's directories, or a directory's shards.
//!
//! Places are *even* if their leaders, their followers and their replicas each differ by at most
//! one. [`spread`] keeps each topic even, and all topics together if each comes in one call.
//!
//! No rule can do the latter for topics that come in parts. Of many topics with one replica on
//! either of two places, just those on the first may grow, and must then all grow on the second.

/// A number of replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Those that are their partition's preferred leader.
    pub leaders: u64,
    /// The others.
    pub followers: u64,
}

impl Tally {
    /// The count of one role.
    pub fn of(&mut self, is_leader: bool) -> &mut u64 {
        if is_leader { &mut self.leaders } else { &mut self.followers }
    }

    fn replicas(self) -> u64 {
        self.leaders + self.followers
    }

    /// The lowest is the best for one more replica, and keeps even places even.
    fn rank(self, is_leader: bool) -> (u64, u64) {
        match is_leader {
            true => (self.leaders, self.replicas()),
            false => (self.replicas(), self.followers),
        }
    }

    /// How many more leaders, replicas and followers it has, which is their order of importance.
    fn excess(self, other: Tally) -> [i64; 3] {
        let [leaders, followers] = [
            self.leaders as i64 - other.leaders as i64,
            self.followers as i64 - other.followers as i64,
        ];
        [leaders, leaders + followers, followers]
    }
}

impl std::iter::Sum for Tally {
    fn sum<I: Iterator<Item = Tally>>(all: I) -> Tally {
        all.fold(Tally::default(), |sum, one| Tally {
            leaders: sum.leaders + one.leaders,
            followers: sum.followers + one.followers,
        })
    }
}

/// The replicas that a directory or a shard has.
#[derive(Clone, Copy, Debug, Default)]
pub struct Place {
    /// Those of the topic.
    pub topic: Tally,
    /// Those of all topics.
    pub total: Tally,
}

/// The index of a place for each new replica of a topic. A replica is given by whether it is a
/// preferred leader, and by the place from which on it prefers equal ones. Leaders should be first.
///
/// # Panics
/// If there is a replica but no place.
pub fn spread(places: &[Place], new: impl Iterator<Item = (bool, usize)>) -> Vec<usize> {
    let mut after = places.to_vec();
    let choose = |(is_leader, first): (bool, usize)| {
        let rank =
            |at: &usize| (after[*at].topic.rank(is_leader), after[*at].total.rank(is_leader));
        let at = (first..places.len()).chain(0..first).min_by_key(rank).expect("there is a place");
        *after[at].topic.of(is_leader) += 1;
        *after[at].total.of(is_leader) += 1;
        at
    };
    let chosen = Vec::from_iter(new.map(choose));
    let takers = trade(places, &after);
    chosen.into_iter().map(|at| takers[at]).collect()
}

/// For each place, the one that takes the new replicas that were chosen for it.
///
/// Two places that had the same of the topic trade their new replicas if the one with more of all
/// topics would also get more. That leaves the topic as even as it is. It lowers the sum of the
/// squares of the totals, for the first of the three counts that it changes, so the trades end.
///
/// If the totals were even and the topic is new, two places can differ by two only in a count in
/// which one both had more and gets more. In no other count can it then have had more and get
/// less, or the reverse, since the counts are two numbers and their sum. So those two still trade.
fn trade(before: &[Place], after: &[Place]) -> Vec<usize> {
    let all = 0..before.len();
    let mut takers = Vec::from_iter(all.clone());
    let mut is_settled = false;
    while !std::mem::replace(&mut is_settled, true) {
        for one in all.clone().filter(|at| after[*at].topic != before[*at].topic) {
            for other in all.clone().filter(|at| before[*at].topic == before[one].topic) {
                let had = before[takers[one]].total.excess(before[takers[other]].total);
                let gets = after[one].topic.excess(after[other].topic);
                if [0, 1, 2].map(|count| had[count] * gets[count]) > [0; 3] {
                    takers.swap(one, other);
                    is_settled = false;
                }
            }
        }
    }
    takers
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;

    use super::*;

    fn is_even(all: &[Tally]) -> bool {
        all.iter().flat_map(|one| all.iter().flat_map(|other| one.excess(*other))).all(|by| by <= 1)
    }

    /// Every way in which so many places can be even, apart from what they all have.
    fn even_tallies(places: u32) -> impl Iterator<Item = Vec<Tally>> {
        let of_kinds = move |kinds: [(u64, u64); 3]| {
            let kinds = kinds.map(|(leaders, followers)| Tally { leaders, followers });
            let digits = move |code| (0..places).map(move |at| code / 3usize.pow(at) % 3);
            (0..3usize.pow(places)).map(move |code| digits(code).map(|at| kinds[at]).collect())
        };
        [[(0, 0), (1, 0), (0, 1)], [(1, 1), (1, 0), (0, 1)]].into_iter().flat_map(of_kinds)
    }

    /// This is the step of an induction, so it holds for any number of topics.
    #[test]
    fn any_new_topic_is_even_and_leaves_any_even_places_even() {
        for totals in (1..=5).flat_map(even_tallies) {
            let place = |total: &Tally| Place { topic: Tally::default(), total: *total };
            let (places, sizes) = (Vec::from_iter(totals.iter().map(place)), 0..totals.len() + 2);
            for (leaders, followers) in
                sizes.clone().flat_map(|l| sizes.clone().map(move |f| (l, f)))
            {
                let roles = repeat_n(true, leaders).chain(repeat_n(false, followers));
                let chosen = spread(&places, roles.clone().map(|is_leader| (is_leader, 0)));
                let (mut topic, mut sums) = (vec![Tally::default(); totals.len()], totals.clone());
                for (is_leader, at) in roles.zip(chosen) {
                    *topic[at].of(is_leader) += 1;
                    *sums[at].of(is_leader) += 1;
                }
                assert!(is_even(&topic) && is_even(&sums), "{topic:?} on {totals:?}");
            }
        }
    }
}
