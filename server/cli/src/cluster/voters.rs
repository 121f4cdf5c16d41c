//! `corelog cluster add-voter` and `remove-voter` (KIP-853). Each attempt starts from the leader's
//! description of the quorum, so repeating one is harmless.

use std::collections::VecDeque;
use std::fmt;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use corelog_client::failure::Fault;
use corelog_client::retry::is_transient;
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::add_raft_voter::{AddRaftVoterRequest, Listener};
use corelog_wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use corelog_wire::uuid::Uuid;
use serde::Serialize;

use super::nodes::{self, BULK, View, symptom};
use super::quorum::{Quorum, Replica, State, majority};
use super::{NodeArguments, ids};
use crate::client::{Connection, address};
use crate::failure::{Failure, check};
use crate::output::print;
use crate::progress;

/// For elections, and for a new voter to catch up.
const PATIENCE: Duration = Duration::from_secs(30);
const FIRST_FETCH: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT_MS: i32 = 20_000;

#[derive(Debug, Args)]
pub(crate) struct VoterArguments {
    #[command(flatten)]
    common: NodeArguments,
    /// Ask these controllers, separated by commas, in place of a broker; any one finds the leader
    #[arg(long, alias = "bootstrap-controller", value_name = "HOST:PORT")]
    controller: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// The address at which other nodes reach the node's controller listener
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint)]
    address: (String, u16),
    #[command(flatten)]
    voter: VoterArguments,
}

pub(super) fn endpoint(text: &str) -> Result<(String, u16), &'static str> {
    let parts = text.rsplit_once(':').and_then(|(host, port)| {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let port = port.parse().ok().filter(|port| *port != 0)?;
        (!host.is_empty() && !host.contains(['/', '@', ','])).then(|| (host.to_owned(), port))
    });
    parts.ok_or("not of the form HOST:PORT")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    Added,
    Replaced,
    AlreadyVoter,
    Removed,
    NotVoter,
}

#[derive(Debug, Serialize)]
pub(super) struct Changed {
    node: i32,
    change: Change,
    voters: Vec<i32>,
}

/// Brokers or controllers, through which the leader of the quorum is reached.
pub(crate) struct Route(VecDeque<String>);

impl Route {
    pub(super) fn new(addresses: Vec<String>) -> Route {
        Route(addresses.into())
    }

    fn of(arguments: &VoterArguments) -> Route {
        let addresses = arguments.controller.as_ref().unwrap_or(&arguments.common.client.bootstrap);
        Route::through(addresses)
    }

    /// Starts at `HOST:PORT[,HOST:PORT...]`.
    pub(crate) fn through(addresses: &str) -> Route {
        Route(addresses.split(',').map(|address| address.trim().to_owned()).collect())
    }

    /// Repeats a request that does not depend on the voters.
    pub(crate) fn at_leader<T>(
        &mut self,
        mut ask: impl FnMut(&mut Connection) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.attempt(|leader, _| ask(leader))
    }

    /// Repeats an attempt at the leader until it succeeds or fails for good.
    fn attempt<T>(
        &mut self,
        mut act: impl FnMut(&mut Connection, Quorum) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let deadline = Instant::now() + PATIENCE;
        // If no address has ever responded, they are wrong rather than busy.
        let mut untried = Some(self.0.len());
        loop {
            self.0.rotate_left(1);
            let opened = nodes::open(self.0.back().expect("there is an address"));
            untried = untried.filter(|_| opened.is_err()).map(|count| count - 1);
            let result = opened.map_err(Failure::from).and_then(|mut node| {
                let quorum = self.describe(&mut node)?;
                node.set_timeout(BULK)?;
                act(&mut node, quorum)
            });
            match result {
                Err(failure) if untried == Some(0) || Instant::now() > deadline => {
                    return Err(failure);
                }
                Err(failure) if is_transient(failure.cause(), true) => {
                    progress::retry(symptom(&failure));
                }
                done => return done,
            }
            thread::sleep(PAUSE);
        }
    }

    /// A controller that does not lead adds the other voters to the route, the leader in front.
    fn describe(&mut self, node: &mut Connection) -> Result<Quorum, Failure> {
        let failure = match Quorum::confirmed(node) {
            Err(failure) if is_transient(failure.cause(), true) => failure,
            done => return done,
        };
        if !nodes::is_broker(node) {
            let view = View::take(node)?;
            for (id, address) in view.voters {
                if view.leader == Some(id) {
                    self.0.retain(|known| *known != address);
                    self.0.push_front(address);
                } else if !self.0.contains(&address) {
                    self.0.push_back(address);
                }
            }
        }
        Err(Failure::NoQuorum(symptom(&failure)))
    }
}

pub(super) fn run_add(arguments: &AddArguments) -> Result<(), Failure> {
    let NodeArguments { node, client } = &arguments.voter.common;
    print(client.output, &add(&mut Route::of(&arguments.voter), *node, &arguments.address)?)
}

pub(super) fn add(
    route: &mut Route,
    node: i32,
    (host, port): &(String, u16),
) -> Result<Changed, Failure> {
    let mut addition = Addition { node, host, port: *port, change: Change::AlreadyVoter };
    let voters = route.attempt(|leader, quorum| addition.attempt(leader, quorum))?;
    Ok(Changed { node, change: addition.change, voters })
}

struct Addition<'a> {
    node: i32,
    host: &'a str,
    port: u16,
    /// The effect of all attempts so far, if the node turns out to be a voter.
    change: Change,
}

impl Addition<'_> {
    /// Returns the ids of the voters.
    fn attempt(&mut self, leader: &mut Connection, quorum: Quorum) -> Result<Vec<i32>, Failure> {
        let (node, address) = (self.node, address(self.host, self.port.into()));
        check_dynamic(leader)?;
        let mut voters: Vec<i32> = quorum.voters.iter().map(|voter| voter.id).collect();
        if let Some(voter) = quorum.voter(node) {
            if voter.state != State::Silent {
                return match &voter.address {
                    Some(known) if *known != address => Err(Failure::Declined(format!(
                        "node {node} is a running voter at {known}; to replace it, run `corelog \
                         cluster remove-voter {node}` first"
                    ))),
                    _ => Ok(voters),
                };
            }
            let view = view_at(&address).map_err(|failure| symptom(&failure));
            check_replaced(&quorum, voter, &address, &view, || {
                self.add(leader, &quorum, Uuid::ZERO)
            })?;
            progress::note(format_args!(
                "removing the former identity of node {node}, directory {}",
                voter.directory_id
            ));
            self.change = Change::Replaced;
            remove_identity(leader, voter)?;
        } else if nodes::open(&address).is_ok_and(|listener| nodes::is_broker(&listener)) {
            return Err(Failure::Declined(format!(
                "{address} is a broker's listener; give the address of the node's controller \
                 listener, which it has if process.roles includes controller"
            )));
        } else {
            voters.push(node);
            voters.sort_unstable();
        }
        if self.change == Change::AlreadyVoter {
            self.change = Change::Added;
        }
        progress::set(format_args!("waiting for node {node} at {address} to catch up"));
        // Corelog's leader asks the node for its directory id. Apache's needs that of its observer.
        let result = match self.add(leader, &quorum, Uuid::ZERO) {
            Err(failure) if failure.has_code(ErrorCode::InvalidRequest) => {
                let hint = format!("check that node {node} runs, and that this is its address");
                let id = await_newcomer(leader, node)?;
                self.add(
                    leader,
                    &quorum,
                    id.ok_or(Failure::Declined(format!("{failure}; {hint}")))?,
                )
            }
            result => result,
        };
        match result {
            // An earlier attempt has taken effect meanwhile.
            Err(failure) if failure.has_code(ErrorCode::DuplicateVoter) => Ok(voters),
            result => result.map(|()| voters),
        }
    }

    fn add(&self, leader: &mut Connection, quorum: &Quorum, id: Uuid) -> Result<(), Failure> {
        let name = quorum.listener.as_deref().unwrap_or("CONTROLLER").into();
        let response = leader.call(&AddRaftVoterRequest {
            timeout_ms: TIMEOUT_MS,
            voter_id: self.node,
            voter_directory_id: id,
            listeners: vec![Listener { name, host: self.host.into(), port: self.port }],
            ..Default::default()
        })?;
        let what = || format!("node {} cannot become a voter", self.node);
        check(response.error_code, response.error_message, what)
    }
}

/// The directory id of a node that may just have started, once it has found the leader.
fn await_newcomer(leader: &mut Connection, node: i32) -> Result<Option<Uuid>, Failure> {
    let deadline = Instant::now() + FIRST_FETCH;
    loop {
        let id = newcomer(&Quorum::describe(leader)?, node).map(|observer| observer.directory_id);
        if id.is_some() || Instant::now() > deadline {
            return Ok(id);
        }
        thread::sleep(PAUSE);
    }
}

fn view_at(address: &str) -> Result<View, Failure> {
    View::take(&mut nodes::open(address)?)
}

/// A single node does not serve the requests that change voters.
fn check_dynamic(leader: &Connection) -> Result<(), Failure> {
    match leader.serves(ApiKey::AddRaftVoter as i16) {
        true => Ok(()),
        false => Err(Failure::Declined(format!(
            "{} does not serve AddRaftVoter; a single node first becomes a cluster with `corelog \
             cluster grow`",
            leader.address(),
        ))),
    }
}

/// An observer with this node id that is not the voter, and fetches now.
pub(super) fn newcomer(quorum: &Quorum, node: i32) -> Option<&Replica> {
    let former = quorum.voter(node).map(|voter| voter.directory_id);
    let observers =
        quorum.observers.iter().filter(|one| one.id == node && one.state != State::Silent);
    observers
        .filter(|one| Some(one.directory_id) != former)
        .min_by_key(|one| one.last_contact_ms_ago)
}

/// A silent voter is removed only if the leader has seen its node with another identity. `add`
/// asks Corelog's leader to add the node: it checks the node id and the cluster id at the address,
/// succeeds without a change for the voter itself, and refuses another identity as a duplicate.
fn check_replaced(
    quorum: &Quorum,
    voter: &Replica,
    address: &str,
    view: &Result<View, String>,
    add: impl FnOnce() -> Result<(), Failure>,
) -> Result<(), Failure> {
    let node = voter.id;
    let evidence = match view {
        Ok(view) if view.is_corelog => match add() {
            Ok(()) => format!("the node at {address} has the quorum's log"),
            Err(failure) if failure.has_code(ErrorCode::DuplicateVoter) => return Ok(()),
            Err(failure) => return Err(failure),
        },
        _ if newcomer(quorum, node).is_some() => return Ok(()),
        Ok(_) => format!("the node at {address} does not fetch with a new directory"),
        Err(why) => why.clone(),
    };
    Err(Failure::Declined(format!(
        "node {node} is a voter already, but the leader does not hear from it, and {evidence}: \
         start it or check the network; if its address has changed, run `corelog cluster \
         remove-voter {node}` first"
    )))
}

fn remove_identity(leader: &mut Connection, voter: &Replica) -> Result<(), Failure> {
    let response = leader.call(&RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: voter.id,
        voter_directory_id: voter.directory_id,
    })?;
    match response.error_code {
        ErrorCode::VoterNotFound => Ok(()),
        code => {
            check(code, response.error_message, || format!("voter {} cannot be removed", voter.id))
        }
    }
}

pub(super) fn run_remove(arguments: &VoterArguments) -> Result<(), Failure> {
    let NodeArguments { node, client } = &arguments.common;
    let (was_voter, voters) = remove(&mut Route::of(arguments), *node)?;
    let change = if was_voter { Change::Removed } else { Change::NotVoter };
    print(client.output, &Changed { node: *node, change, voters })
}

/// Returns whether the node was a voter, and the remaining ones.
pub(super) fn remove(route: &mut Route, node: i32) -> Result<(bool, Vec<i32>), Failure> {
    let mut was_voter = false;
    let voters = route.attempt(|leader, quorum| {
        if let Some(voter) = quorum.voter(node) {
            check_removal(&quorum, node)?;
            was_voter = true;
            remove_identity(leader, voter)?;
        }
        Ok(quorum.voters.iter().map(|voter| voter.id).filter(|id| *id != node).collect())
    })?;
    Ok((was_voter, voters))
}

/// The voters that remain need a healthy majority.
pub(super) fn check_removal(quorum: &Quorum, node: i32) -> Result<(), Failure> {
    let others: Vec<_> = quorum.voters.iter().filter(|voter| voter.id != node).collect();
    let unhealthy = ids(others.iter().filter(|voter| !voter.is_healthy()).map(|voter| voter.id));
    let why = if others.is_empty() {
        "it is the only one; add another first".to_owned()
    } else if quorum.healthy_without(node) < majority(others.len()) {
        format!("the others would have no majority; first start or remove voter {unhealthy}")
    } else {
        return Ok(());
    };
    Err(Failure::Declined(format!("voter {node} cannot be removed: {why}")))
}

impl fmt::Display for Changed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let change = match self.change {
            Change::Added => "is a voter now",
            Change::Replaced => "is a voter again, in place of its former identity",
            Change::AlreadyVoter => "is a voter already",
            Change::Removed => "is no longer a voter",
            Change::NotVoter => "is not a voter",
        };
        write!(
            f,
            "node {} {change}; the voters are {}",
            self.node,
            ids(self.voters.iter().copied())
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::survey::Survey;

    #[test]
    fn an_address_has_a_host_and_a_port() {
        for (text, expected) in [
            ("a.example:9093", Some(("a.example", 9093))),
            ("[::1]:1", Some(("::1", 1))),
            ("a", None),
            (":1", None),
            ("a:0", None),
            ("CONTROLLER://a:1", None),
            ("1@a:1", None),
        ] {
            let expected = expected.map(|(host, port)| (host.to_owned(), port));
            assert_eq!(endpoint(text).ok(), expected, "{text}");
        }
    }

    #[test]
    fn a_voter_is_replaced_only_if_its_node_has_another_identity() {
        use ErrorCode::{DuplicateVoter, InconsistentClusterId, InvalidRequest};
        let view = |is_corelog| Ok(View { is_corelog, ..View::default() });
        // The node's view, the leader's response to an addition, the directory id of an observer
        // with the node's id, and the verdict.
        for (view, code, observer, is_replaced) in [
            (view(true), DuplicateVoter, None, true),
            (view(true), ErrorCode::None, None, false),
            (view(true), ErrorCode::None, Some(7), false),
            (view(true), InvalidRequest, Some(7), false),
            (view(true), InconsistentClusterId, None, false),
            (view(false), InvalidRequest, Some(7), true),
            (view(false), DuplicateVoter, None, false),
            (Err(String::new()), InvalidRequest, None, false),
            (Err(String::new()), InvalidRequest, Some(0), false),
            (Err(String::new()), InvalidRequest, Some(7), true),
        ] {
            let mut quorum = Survey::healthy().quorum_mut().clone();
            let fetching =
                |id| Replica { id: 3, directory_id: Uuid([id; 16]), ..Replica::default() };
            quorum.observers.extend(observer.map(fetching));
            let add = || check(code, None, String::new);
            let found = check_replaced(&quorum, &quorum.voters[2], "c3:1", &view, add);
            assert_eq!(found.is_ok(), is_replaced, "{view:?} {code:?} {observer:?}");
        }
    }

    #[test]
    fn a_removal_leaves_a_healthy_majority() {
        for (voters, silent, node, is_allowed) in
            [(3, 0, 1, true), (3, 3, 3, true), (3, 3, 2, false), (2, 0, 2, true), (1, 0, 1, false)]
        {
            let mut quorum = Survey::healthy().quorum_mut().clone();
            quorum.voters.truncate(voters);
            for voter in quorum.voters.iter_mut().filter(|voter| voter.id == silent) {
                voter.state = State::Silent;
            }
            assert_eq!(
                check_removal(&quorum, node).is_ok(),
                is_allowed,
                "{voters} {silent} {node}"
            );
        }
    }
}
