//! Makes a stopped voter the only one of a new quorum, after a majority is lost for good.

use std::path::PathBuf;

use corelog_config::broker::Config;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::seed::fence_lost_nodes;
use corelog_quorum::Options;
use corelog_quorum::host::Survivor;

use crate::ownership::Home;
use crate::probe::{self, Described};
use crate::refusal::Refusal;
use crate::{controller, run_settings};

/// One voter of the old quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldVoter {
    /// Its `node.id`.
    pub node: i32,
    /// Its controller listener.
    pub address: Address,
    /// Its state.
    pub state: VoterState,
}

/// The state of a voter of the old quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterState {
    /// It is this node.
    Survivor,
    /// It runs as a voter.
    Running,
    /// It runs, and knows a leader that answers too.
    Leading,
    /// It does not answer, or has lost its quorum directory.
    Gone,
}

/// The state of a survivor whose quorum cannot come back. It holds the quorum directory's lock.
#[derive(Debug)]
pub struct Recovery {
    /// The quorum directory.
    pub path: PathBuf,
    /// The last voters that it knows.
    pub voters: Vec<OldVoter>,
    /// Its metadata.
    pub survivor: Survivor,
    /// Its settings.
    pub options: Options,
}

impl Recovery {
    /// Reads the survivor and asks the other voters. Changes nothing.
    ///
    /// # Errors
    /// The node runs, has no quorum, or its quorum can come back.
    pub fn prepare(config: &Config) -> Result<Recovery, Vec<Refusal>> {
        if config.controller.is_none() {
            Err(Refusal::new(
                "these settings and directories are not those of a cluster's controller",
                "run this on a surviving voter, with the settings that it starts with",
            ))?;
        }
        let home = Home::find(&run_settings::for_storage(config))?;
        let (path, options) = (home.quorum(), controller::options(config, home.meta.as_ref()));
        let survivor = Survivor::read(&path).map_err(Refusal::from)?;
        let listed = survivor.voters.iter().map(|one| (one.id.node, one.endpoints[0].1.clone()));
        let listed: Vec<_> = listed.collect();
        let others = listed.iter().filter(|(node, _)| *node != survivor.id.node);
        let mut answers = probe::survey(others.map(|(_, address)| address.clone()));
        answers
            .retain(|(_, it)| options.cluster_id.as_deref().is_none_or(|id| id == it.cluster_id));
        let voters = states(survivor.id.node, &listed, &answers);
        check(&voters)?;
        Ok(Recovery { path, voters, survivor, options })
    }

    /// Replaces the quorum, all or nothing.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn commit(mut self) -> Result<(), Vec<Refusal>> {
        let lost = self.voters.iter().filter(|one| one.state == VoterState::Gone);
        let lost = Vec::from_iter(lost.map(|one| BrokerId(one.node)));
        let image = &mut self.survivor.image;
        *image = fence_lost_nodes(image, &lost, &self.options.controller);
        Ok(self.survivor.recover(&self.options, controller::now()).map_err(Refusal::from)?)
    }
}

fn states(
    own: BrokerId,
    listed: &[(BrokerId, Address)],
    answers: &[(Address, Described)],
) -> Vec<OldVoter> {
    let voter = |(node, address): &(BrokerId, Address)| {
        let state = match answers.iter().find(|(from, _)| from == address) {
            _ if *node == own => VoterState::Survivor,
            Some((_, it)) if it.leader == *node => VoterState::Leading,
            Some((_, it)) if it.voters.contains(node) => VoterState::Running,
            _ => VoterState::Gone,
        };
        OldVoter { node: node.0, address: address.clone(), state }
    };
    listed.iter().map(voter).collect()
}

/// The survivor counts towards a majority, since it can be started.
fn check(voters: &[OldVoter]) -> Result<(), Refusal> {
    let left = Vec::from_iter(voters.iter().filter(|one| one.state != VoterState::Gone));
    let fact = match left.iter().find(|one| one.state == VoterState::Leading) {
        Some(leader) => format!("node {} at {} leads a quorum", leader.node, leader.address),
        None if left.len() > voters.len() / 2 => format!(
            "{} of the {} voters are left, counting this one, and that is a majority",
            left.len(),
            voters.len()
        ),
        None => return Ok(()),
    };
    Err(Refusal::new(
        fact,
        "nothing was changed, and no recovery is needed: start this node, and replace lost voters \
         with `corelog cluster add-voter`",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_that_can_come_back_is_not_replaced() {
        // The other voters: Running, Leading, Wiped but running, or Silent.
        let table = [
            ("", Some("1 of the 1")),
            ("S", None),
            ("SS", None),
            ("WW", None),
            ("RS", Some("2 of the 3")),
            ("RSSW", None),
            ("RRSS", Some("3 of the 5")),
            ("LSSS", Some("node 1 at c:1 leads")),
        ];
        for (others, refusal) in table {
            let nodes = (0..=others.len()).map(|id| BrokerId(id as i32));
            let address = |node: BrokerId| Address { host: "c".into(), port: node.0 as u16 };
            let listed = Vec::from_iter(nodes.clone().map(|node| (node, address(node))));
            let answer = |(node, state)| {
                let voters = nodes.clone().filter(|_| state != 'W').collect();
                let leader = if state == 'L' { node } else { BrokerId::NONE };
                let described = Described { cluster_id: "id".to_owned(), voters, leader };
                (state != 'S').then(|| (address(node), described))
            };
            let answers =
                Vec::from_iter(nodes.clone().skip(1).zip(others.chars()).filter_map(answer));
            let found = check(&states(BrokerId(0), &listed, &answers)).err();
            assert_eq!(found.is_some(), refusal.is_some(), "{others}: {found:?}");
            assert!(
                found.zip(refusal).is_none_or(|(it, words)| it.what.contains(words)),
                "{others}"
            );
        }
    }
}
