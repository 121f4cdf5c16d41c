//! Makes a stopped voter the only one of a new quorum, after a majority is lost for good.

use std::path::PathBuf;

use corelog_config::broker::Config;
use corelog_core::id::LeaderEpoch;
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::foundation::fence_lost_nodes;
use corelog_quorum::Options;
use corelog_quorum::host::{QuorumError, Survivor};

use crate::ownership::Home;
use crate::probe::{self, Described};
use crate::refusal::Refusal;
use crate::{controller, remedy, run_settings};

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
    /// Reads the survivor and asks the other voters. Changes no metadata.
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
        let survivor = Survivor::read_or(&path, || broker_copy(config, &home).map_err(Refusals));
        let survivor = survivor.map_err(|Refusals(all)| all)?;
        let listener = &options.endpoints[0].0;
        let known = survivor.voters.iter().map(|it| (it.id.node, it.address_on(listener).clone()));
        let (listed, bootstrap) = match survivor.voters.is_empty() {
            true => (options.voters.clone(), &options.bootstrap[..]),
            false => (known.collect(), &[][..]),
        };
        let others = listed.iter().filter(|(node, _)| *node != survivor.id.node);
        let others = others.map(|(_, address)| address).chain(bootstrap);
        let mut answers = probe::survey(others.cloned(), config)?;
        answers
            .retain(|(_, it)| options.cluster_id.as_deref().is_none_or(|id| id == it.cluster_id));
        let voters = states(survivor.id.node, &listed, &answers);
        match survivor.voters.is_empty() {
            true => check_last_copy(&answers)?,
            false => check(&voters, survivor.is_joint)?,
        }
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

struct Refusals(Vec<Refusal>);

impl From<QuorumError> for Refusals {
    fn from(error: QuorumError) -> Refusals {
        Refusals(vec![error.into()])
    }
}

/// The metadata of this node's broker, if it has any.
fn broker_copy(config: &Config, home: &Home) -> Result<Option<(Image, LeaderEpoch)>, Vec<Refusal>> {
    if home.meta.is_none() || !config.controller.as_ref().is_some_and(|own| own.has_broker) {
        return Ok(None);
    }
    let copy = corelog_drive::metadata_copy(&run_settings::of(config)?);
    let copy = copy.map_err(|error| remedy::of_run(&error, true))?;
    Ok(Some(copy).filter(|(image, _)| image.version() > 0))
}

/// A broker's copy is the last resort.
fn check_last_copy(answers: &[(Address, Described)]) -> Result<(), Refusal> {
    match answers.iter().find(|(_, it)| !it.voters.is_empty()) {
        None => Ok(()),
        Some((address, _)) => Err(Refusal::new(
            format!(
                "this node has lost its quorum directory, and the controller at {address} has one"
            ),
            "nothing was changed: start this node and run the command that it logs, or recover \
             from that controller if its quorum has no majority",
        )),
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
            // After a restart it lists the voters of its snapshot, which may lack itself.
            Some((_, it)) if !it.voters.is_empty() => VoterState::Running,
            _ => VoterState::Gone,
        };
        OldVoter { node: node.0, address: address.clone(), state }
    };
    listed.iter().map(voter).collect()
}

/// The survivor counts towards a majority, since it can be started. During a change of the voters,
/// those that are left must also be a majority of one voter more.
fn check(voters: &[OldVoter], is_joint: bool) -> Result<(), Refusal> {
    let left = Vec::from_iter(voters.iter().filter(|one| one.state != VoterState::Gone));
    let count = voters.len() + usize::from(is_joint);
    let fact = match left.iter().find(|one| one.state == VoterState::Leading) {
        Some(leader) => format!("node {} at {} leads a quorum", leader.node, leader.address),
        None if left.len() > count / 2 => format!(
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
        // The other voters: Running, Leading, running from an Old snapshot, Wiped, or Silent.
        let table = [
            ("", Some("1 of the 1")),
            ("S", None),
            ("SS", None),
            ("WW", None),
            ("RS", Some("2 of the 3")),
            ("OS", Some("2 of the 3")),
            ("R", Some("2 of the 2")),
            ("RR", Some("3 of the 3")),
            ("RSSW", None),
            ("RRSS", Some("3 of the 5")),
            ("LSSS", Some("node 1 at c:1 leads")),
        ];
        for (others, refusal) in table {
            let nodes = (0..=others.len()).map(|id| BrokerId(id as i32));
            let address = |node: BrokerId| Address { host: "c".into(), port: node.0 as u16 };
            let listed = Vec::from_iter(nodes.clone().map(|node| (node, address(node))));
            let answer = |(node, state): (BrokerId, char)| {
                let is_known = |one: &BrokerId| state != 'W' && (state != 'O' || *one != node);
                let voters = nodes.clone().filter(is_known).collect();
                let leader = if state == 'L' { node } else { BrokerId::NONE };
                let described = Described { cluster_id: "id".to_owned(), voters, leader };
                (state != 'S').then(|| (address(node), described))
            };
            let answers =
                Vec::from_iter(nodes.clone().skip(1).zip(others.chars()).filter_map(answer));
            let voters = states(BrokerId(0), &listed, &answers);
            let survives_a_change = matches!(others, "R" | "RR" | "LSSS");
            assert_eq!(check(&voters, true).is_err(), survives_a_change, "{others}");
            let found = check(&voters, false).err();
            assert_eq!(found.is_some(), refusal.is_some(), "{others}: {found:?}");
            assert!(
                found.zip(refusal).is_none_or(|(it, words)| it.what.contains(words)),
                "{others}"
            );
        }
    }
}
