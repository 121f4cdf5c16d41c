//! Each broker's part of each topic, against its even share.
//!
//! A broker's *even share* is the topic's replicas, or its leaders, divided by the brokers and
//! rounded up. A broker that is larger than the mean, in disks or in shards, has that much more.
//! What it has beyond that is its *excess*.

use super::Resources;
use super::layout::Layout;
use super::loads::Subject;

/// The weight of a broker of the mean size. It is coarse, so that noise in the sizes adds no share.
const MEAN: u64 = 32;

#[derive(Clone, Copy, Debug, Default)]
struct Holder {
    node: usize,
    now: u32,
    /// Those that leave it by this plan, if the plan's moves may happen in any order.
    leaving: u32,
}

#[derive(Clone, Debug, Default)]
struct Topic {
    total: u64,
    /// Sorted. A topic with one partition starts without any, since no broker can exceed its share.
    holders: Vec<Holder>,
}

#[derive(Debug)]
pub(super) struct Topics {
    all: Vec<Topic>,
    weights: Vec<u64>,
    /// The weight of all brokers that share the topics.
    divisor: u64,
    subject: Subject,
}

impl Topics {
    pub(super) fn new(layout: &Layout<'_>, subject: Subject) -> Topics {
        let mut counts = vec![Holder::default(); layout.nodes.len()];
        let mut touched = Vec::new();
        let topic = |partitions: &Vec<usize>| {
            let mut total = 0;
            for &partition in partitions {
                let now = subject.of(&layout.replicas[partition]);
                let before = layout.before(partition).filter(|_| layout.is_piecemeal);
                let before = subject.of(before.unwrap_or_default());
                total += now.len() as u64;
                let leaving = before.iter().filter(|node| !now.contains(node));
                let all = now.iter().map(|node| (*node, 1, 0));
                for (node, now, leaving) in all.chain(leaving.map(|node| (*node, 0, 1))) {
                    let old = counts[node];
                    touched.extend((old.now + old.leaving == 0).then_some(node));
                    counts[node] =
                        Holder { node, now: old.now + now, leaving: old.leaving + leaving };
                }
            }
            touched.sort_unstable();
            let holders = touched.drain(..).map(|node| std::mem::take(&mut counts[node]));
            Topic { total, holders: holders.filter(|_| partitions.len() > 1).collect() }
        };
        let all = layout.topics.iter().map(topic).collect();
        let (weights, sharers) = weights(layout, subject);
        Topics { all, weights, divisor: sharers.max(1) * MEAN, subject }
    }

    /// Notes that a partition of a topic will have another number of replicas.
    pub(super) fn resize(&mut self, topic: usize, before: usize, after: usize) {
        let total = &mut self.all[topic].total;
        *total = *total + after as u64 - before as u64;
    }

    pub(super) fn count(&self, topic: usize, node: usize) -> i64 {
        self.holder(topic, node).now.into()
    }

    /// Negative below the even share.
    pub(super) fn excess(&self, topic: usize, node: usize) -> i64 {
        self.count(topic, node) - self.share(topic, node)
    }

    /// The greatest excess that a broker can come to have if it gets one more.
    pub(super) fn excess_after(&self, topic: usize, node: usize) -> i64 {
        let Holder { now, leaving, .. } = self.holder(topic, node);
        i64::from(now) + i64::from(leaving) + 1 - self.share(topic, node)
    }

    /// How far a move takes its target beyond the even share, and beyond the source's excess.
    pub(super) fn gathering(&self, layout: &Layout<'_>, partition: usize, ends: [usize; 2]) -> i64 {
        let (topic, [from, to]) = (layout.topic(partition), ends);
        match self.excess_after(topic, to) {
            ..=0 => 0,
            _ if self.may_keep(layout, partition, to) => 0,
            excess => (excess - self.excess(topic, from).max(0)).max(0),
        }
    }

    pub(super) fn add(&mut self, layout: &Layout<'_>, partition: usize, node: usize) {
        let returns = self.may_keep(layout, partition, node);
        let holder = self.holder_mut(layout.topic(partition), node);
        holder.now += 1;
        holder.leaving = holder.leaving.saturating_sub(returns.into());
    }

    pub(super) fn remove(&mut self, layout: &Layout<'_>, partition: usize, node: usize) {
        let leaves = self.may_keep(layout, partition, node);
        let holder = self.holder_mut(layout.topic(partition), node);
        holder.now = holder.now.saturating_sub(1);
        holder.leaving += u32::from(leaves);
    }

    /// Whether a broker has a partition until a move that may come late, or never.
    fn may_keep(&self, layout: &Layout<'_>, partition: usize, node: usize) -> bool {
        layout.is_piecemeal && self.subject.of(layout.initial(partition)).contains(&node)
    }

    fn share(&self, topic: usize, node: usize) -> i64 {
        (self.all[topic].total * self.weights[node]).div_ceil(self.divisor) as i64
    }

    fn holder(&self, topic: usize, node: usize) -> Holder {
        let holders = &self.all[topic].holders;
        let found = holders.binary_search_by_key(&node, |it| it.node);
        found.map(|at| holders[at]).unwrap_or_default()
    }

    fn holder_mut(&mut self, topic: usize, node: usize) -> &mut Holder {
        let holders = &mut self.all[topic].holders;
        let at = holders.binary_search_by_key(&node, |it| it.node).unwrap_or_else(|at| {
            holders.insert(at, Holder { node, ..Holder::default() });
            at
        });
        &mut holders[at]
    }
}

/// Each broker's weight, and the number of those that share the topics. A broker that is only
/// unavailable for now is among them, if it has replicas.
fn weights(layout: &Layout<'_>, subject: Subject) -> (Vec<u64>, u64) {
    let sharers =
        layout.nodes.iter().filter(|it| it.is_available || (it.is_used && !it.is_leaving));
    let by = |size: fn(&Resources) -> u64| {
        let sizes = sharers.clone().map(|it| size(&it.resources) as f64).filter(|size| *size > 0.0);
        let mean = (sizes.clone().sum::<f64>() / sizes.count().max(1) as f64).max(1.0);
        move |own: &Resources| (size(own) as f64 / mean * MEAN as f64).round() as u64
    };
    let (by_space, by_shards) = (by(|it| it.space), by(|it| it.shards));
    let weight = |own: &Resources| {
        let space = if subject == Subject::Replicas { by_space(own) } else { 0 };
        space.max(by_shards(own)).clamp(MEAN, MEAN * MEAN)
    };
    (layout.nodes.iter().map(|it| weight(&it.resources)).collect(), sharers.count() as u64)
}
