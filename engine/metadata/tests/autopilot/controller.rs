//! A model of the controller and of replication: elections, reassignments and copies.

use corelog_metadata::metadata::image::{LastMove, Reason};

use crate::traffic::DAY;
use crate::world::{World, ids, without};

/// The bytes that a broker copies in a round, at 100 MB/s.
const COPIED: f64 = 3e9;

/// The traffic changes, and preferred leaders are elected, once in so many rounds.
const STEP: u64 = 10;

impl World {
    pub(crate) fn stop(&mut self, node: usize) {
        if !self.nodes[node].is_up {
            return;
        }
        (self.nodes[node].is_up, self.nodes[node].since) = (false, self.round);
        self.register(node);
        for number in self.nodes[node].held.clone() {
            let part = &mut self.parts[number];
            if part.isr.len() > 1 && part.isr.contains(&node) {
                part.isr.retain(|other| *other != node);
                self.nodes[node].copying.insert(number, 0.002);
            }
            self.settle(number, false);
        }
    }

    pub(crate) fn start(&mut self, node: usize) {
        let (epoch, it) = (self.image.version() as i64, &mut self.nodes[node]);
        if it.is_up {
            return;
        }
        (it.is_up, it.since, it.epoch, it.is_dirty) = (true, self.round, epoch, true);
        self.register(node);
        for number in self.nodes[node].held.clone() {
            if self.parts[number].leader.is_none() {
                self.settle(number, false);
            }
        }
    }

    pub(crate) fn drain(&mut self, node: usize) {
        self.drained.insert(node);
        for number in self.nodes[node].held.clone() {
            if self.parts[number].leader == Some(node) {
                self.settle(number, false);
            }
        }
    }

    /// Completes a move that is ready, elects a leader, and records the result.
    fn settle(&mut self, number: usize, prefers_first: bool) {
        let mut part = self.parts[number].clone();
        let (isr, wanted) = (without(&part.isr, &part.removing), part.wanted());
        let is_ready = part.adding.iter().all(|node| isr.contains(node))
            && isr.len() >= self.min_isr(&part).min(wanted.len());
        let mut ended = Vec::new();
        if part.is_moving() && is_ready {
            part.removing.iter().for_each(|node| self.forget(*node, number));
            ended = std::mem::replace(&mut part.replicas, wanted);
            (part.isr, part.adding, part.removing) = (isr, Vec::new(), Vec::new());
        }
        let order =
            || part.leader.filter(|_| !prefers_first).into_iter().chain(part.replicas.clone());
        let able = || order().filter(|node| part.isr.contains(node) && self.nodes[*node].is_up);
        part.leader = able().find(|node| self.is_serving(*node)).or_else(|| able().next());
        self.parts[number] = part;
        self.write(number);
        ended.into_iter().for_each(|node| self.nodes[node].moved_at = self.image.version());
    }

    fn forget(&mut self, node: usize, number: usize) {
        let node = &mut self.nodes[node];
        node.held.remove(&number);
        node.copying.remove(&number);
        node.is_dirty = true;
    }

    /// Begins, retargets or cancels a move. Returns the bytes that it will copy.
    pub(crate) fn reassign(&mut self, number: usize, to: Option<&[usize]>, reason: Reason) -> f64 {
        let (mut part, round) = (self.parts[number].clone(), Some(self.round));
        let before = without(&part.replicas, &part.adding);
        let wanted = to.unwrap_or(&before);
        let is_dropped =
            |node: &usize| !wanted.contains(node) && (to.is_none() || !part.isr.contains(node));
        let dropped = Vec::from_iter(part.adding.iter().copied().filter(is_dropped));
        dropped.iter().for_each(|node| self.forget(*node, number));
        let added = without(wanted, &part.replicas);
        added.iter().for_each(|node| _ = self.nodes[*node].copying.insert(number, 1.0));
        part.isr = without(&part.isr, &dropped);
        part.removing = without(&without(&part.replicas, &dropped), wanted);
        part.adding = without(wanted, &before);
        part.replicas = [wanted, &part.removing].concat();
        let is_election = to.is_some() && !part.is_moving();
        if part.is_moving() {
            part.left.clone_from(&part.removing);
        }
        match reason {
            Reason::Operator => part.operated_at = round,
            _ if is_election => part.led_at = round,
            _ => part.copied_at = round.filter(|_| to.is_some()).or(part.copied_at),
        }
        // A repair or a relief ends an operator's placement.
        part.operated_at.take_if(|_| matches!(reason, Reason::Repair | Reason::Disk));
        part.reason = Some(reason);
        let last = LastMove { reason, at: self.now().wall, rate: None, before: ids(&before) };
        self.replay(&last.record(part.id));
        let bytes = self.bytes(&part) * added.len() as f64;
        self.parts[number] = part;
        self.settle(number, is_election);
        bytes
    }

    /// Lets a round pass.
    pub(crate) fn advance(&mut self) {
        self.round += 1;
        (0..self.nodes.len()).for_each(|node| self.copy(node));
        if !self.round.is_multiple_of(STEP) {
            return;
        }
        let mut has_changed = false;
        for (topic, _, tide) in &mut self.topics {
            let growth = if self.grows { topic.growth * STEP as f64 / DAY as f64 } else { 0.0 };
            for figure in [&mut topic.bytes, &mut topic.load, &mut topic.leader_load] {
                *figure *= 1.0 + growth;
            }
            let old = std::mem::replace(tide, topic.tide(self.round));
            has_changed |= growth > 0.0 || old != *tide;
        }
        if has_changed || self.round.is_multiple_of(10 * STEP) {
            self.nodes.iter_mut().for_each(|node| node.is_dirty = true);
        }
        for number in 0..self.parts.len() {
            let (part, first) = (&self.parts[number], self.parts[number].replicas[0]);
            if part.leader != Some(first) && part.isr.contains(&first) && self.is_serving(first) {
                self.settle(number, true);
            }
        }
    }

    /// A node copies its smallest remainders first.
    fn copy(&mut self, node: usize) {
        if self.nodes[node].copying.is_empty() || !self.nodes[node].is_up {
            return;
        }
        let copying = self.nodes[node].copying.iter();
        let led = copying.filter(|(number, _)| self.parts[**number].leader.is_some());
        let mut rests =
            Vec::from_iter(led.map(|(at, part)| (self.bytes(&self.parts[*at]) * part, *at)));
        rests.sort_by(|a, b| a.0.total_cmp(&b.0));
        let mut budget = COPIED;
        self.nodes[node].is_dirty = true;
        for (rest, number) in rests {
            if rest > budget {
                *self.nodes[node].copying.entry(number).or_default() *= 1.0 - budget / rest;
                break;
            }
            budget -= rest;
            self.nodes[node].copying.remove(&number);
            self.parts[number].isr.push(node);
            self.settle(number, false);
        }
    }
}
