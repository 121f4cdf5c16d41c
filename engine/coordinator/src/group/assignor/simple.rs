//! The assignor of share groups. Every partition gets the same number of members, the fewest that
//! leave no member idle, and members keep their partitions as far as the balance allows.

use std::collections::{BTreeMap, VecDeque};

use crate::group::assignor::Reader;
use crate::group::partitions::Partitions;
use crate::id::TopicId;

/// The assignor's name (`group.share.assignors`).
pub(crate) const NAME: &str = "simple";

/// The partitions of each reader, in the readers' order. `partitions` are the assignable ones of
/// the subscribed topics.
pub(crate) fn assign(readers: &[Reader<'_>], partitions: &Partitions) -> Vec<Partitions> {
    let mut given = vec![Partitions::default(); readers.len()];
    let mut totals = vec![0; readers.len()];
    let mut pools = pools(readers, partitions);
    // Each partition's pool, and its place in that pool.
    let places = pools.iter().enumerate().flat_map(|(at, pool)| {
        pool.partitions.iter().enumerate().map(move |(place, one)| (*one, (at, place)))
    });
    let places: BTreeMap<(TopicId, i32), (usize, usize)> = places.collect();
    for (member, reader) in readers.iter().enumerate() {
        for &(at, place) in reader.before.iter().filter_map(|one| places.get(&one)) {
            let members = &mut pools[at].members;
            if let Ok(found) = members.binary_search_by_key(&member, |(member, _)| *member) {
                members[found].1.push(place);
            }
        }
    }
    for Pool { mut members, partitions } in pools {
        // What cannot be divided evenly goes to the members that have least.
        members.sort_by_key(|(member, _)| totals[*member]);
        let (members, before): (Vec<usize>, Vec<Vec<usize>>) = members.into_iter().unzip();
        for (member, places) in members.into_iter().zip(spread(&before, partitions.len())) {
            totals[member] += places.len();
            for (topic, index) in places.into_iter().map(|place| partitions[place]) {
                given[member].insert(topic, index);
            }
        }
    }
    given
}

/// Topics with the same subscribers, which are balanced together.
struct Pool {
    /// The subscribers, each with the places of the partitions that it had before.
    members: Vec<(usize, Vec<usize>)>,
    partitions: Vec<(TopicId, i32)>,
}

/// The pools that have members and partitions.
fn pools(readers: &[Reader<'_>], partitions: &Partitions) -> Vec<Pool> {
    let mut pools: BTreeMap<Vec<usize>, Vec<(TopicId, i32)>> = BTreeMap::new();
    if readers.windows(2).all(|pair| pair[0].topics == pair[1].topics) {
        pools.insert((0..readers.len()).collect(), partitions.iter().collect());
    } else {
        let mut subscribers: BTreeMap<TopicId, Vec<usize>> = BTreeMap::new();
        for (member, reader) in readers.iter().enumerate() {
            reader.topics.iter().for_each(|id| subscribers.entry(*id).or_default().push(member));
        }
        for (topic, members) in subscribers {
            let pool = pools.entry(members).or_default();
            pool.extend(partitions.of(topic).map(|index| (topic, index)));
        }
    }
    pools.retain(|members, partitions| !members.is_empty() && !partitions.is_empty());
    let pool = |(members, partitions): (Vec<usize>, _)| Pool {
        members: members.into_iter().map(|member| (member, Vec::new())).collect(),
        partitions,
    };
    pools.into_iter().map(pool).collect()
}

/// Spreads partitions, numbered below `count`, over members that had these before.
fn spread(before: &[Vec<usize>], count: usize) -> Vec<Vec<usize>> {
    let sharing = before.len().div_ceil(count);
    let (least, mut extra) = (sharing * count / before.len(), sharing * count % before.len());
    let mut vacancies = vec![sharing; count];
    let mut given: Vec<Vec<usize>> = vec![Vec::new(); before.len()];
    for (own, before) in given.iter_mut().zip(before) {
        for &partition in before {
            let is_extra = own.len() == least && extra > 0;
            if vacancies[partition] > 0 && (own.len() < least || is_extra) {
                extra -= usize::from(is_extra);
                vacancies[partition] -= 1;
                own.push(partition);
            }
        }
    }
    // Round by round, so that a member's partitions differ. Where members share, `least` is 1.
    let rounds = (0..sharing).flat_map(|round| (0..count).map(move |partition| (round, partition)));
    let mut vacant = rounds.filter(|(round, partition)| vacancies[*partition] > *round);
    for own in &mut given {
        let missing = least.saturating_sub(own.len());
        own.extend(vacant.by_ref().take(missing).map(|(_, partition)| partition));
    }
    let mut open: VecDeque<usize> =
        (0..given.len()).filter(|member| given[*member].len() == least).collect();
    for (_, partition) in vacant {
        let lacks = |member: &usize| sharing == 1 || !given[*member].contains(&partition);
        let member = open.iter().position(lacks).and_then(|at| open.remove(at));
        given[member.expect("more members are open than share a partition")].push(partition);
    }
    given
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn any_change_of_size_ends_balanced_and_then_nothing_moves() {
        let sizes = || (1..=9).flat_map(|members| (1..=9).map(move |count| (members, count)));
        for ((were, had), (members, count)) in sizes().flat_map(|a| sizes().map(move |b| (a, b))) {
            let mut before = spread(&vec![Vec::new(); were], had);
            before.resize(members, Vec::new());
            before.iter_mut().for_each(|own| own.retain(|partition| *partition < count));
            let given = spread(&before, count);
            let case = format!("{before:?} to {given:?}");
            for partition in 0..count {
                let sharing = given.iter().filter(|own| own.contains(&partition)).count();
                assert_eq!(sharing, members.div_ceil(count), "{case}");
            }
            let sizes: BTreeSet<usize> = given.iter().map(Vec::len).collect();
            let (least, most) = (sizes.first().unwrap(), sizes.last().unwrap());
            assert!(*least > 0 && most - least <= 1, "{case}");
            assert_eq!(spread(&given, count), given, "{case}");
        }
    }

    #[test]
    fn members_with_different_subscriptions_keep_their_partitions_in_each_pool() {
        let (a, b, c) = (TopicId([1; 16]), TopicId([2; 16]), TopicId([3; 16]));
        let set = |all: &[(TopicId, i32)]| all.iter().copied().collect::<Partitions>();
        let partitions = set(&[(a, 0), (a, 1), (b, 0), (b, 1)]);
        // The topics, and the partitions before and after. Topic `c` has no assignable partition.
        let members = [
            (vec![a], set(&[(a, 1), (b, 0)]), set(&[(a, 1)])),
            (vec![a, b], set(&[(b, 1)]), set(&[(a, 0), (b, 1)])),
            (vec![b, c], set(&[]), set(&[(b, 0)])),
            (vec![c], set(&[(c, 0)]), set(&[])),
        ];
        let member = "m".into();
        let readers = Vec::from_iter(members.iter().map(|(topics, before, _)| {
            let topics = BTreeSet::from_iter(topics.iter().copied()).into();
            Reader { member: &member, instance: None, topics, before }
        }));
        let after = Vec::from_iter(members.iter().map(|(.., after)| after.clone()));
        assert_eq!(assign(&readers, &partitions), after);
    }

    #[test]
    fn a_new_member_takes_only_its_part() {
        let given = spread(&[vec![0, 1, 2], vec![3, 4, 5], vec![]], 6);
        assert_eq!(given, [[0, 1], [3, 4], [2, 5]]);
    }
}
