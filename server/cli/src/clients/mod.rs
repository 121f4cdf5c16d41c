//! `corelog client list`: who uses the cluster, for what, and with which harmful habits.

mod client;
mod habits;
mod page;
mod window;

use std::net::IpAddr;

use clap::{Args, Subcommand, ValueEnum};
use corelog_wire::messages::clients::ClientQuery;
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use corelog_wire::messages::list_groups::ListGroupsRequest;

use crate::client::{ClientArguments, connect};
use crate::cluster::each_broker;
use crate::failure::{Failure, check};
use crate::output::print;
use crate::{acl, clock};
use page::{Page, Selection};

/// Clients that each broker lists at least. One that is spread over many brokers may be among the
/// busiest of the cluster, but of none of them.
const LEAST_CLIENTS: u32 = 2_000;

#[derive(Debug, Subcommand)]
pub(super) enum ClientCommand {
    /// List the clients of the last 15 minutes on all brokers, also those that have disconnected.
    ///
    /// A client is a principal, a client id, an address and a library. Rates cover up to a minute.
    /// Errors, throttling and habits cover the last five to ten minutes.
    List(ListArguments),
}

#[derive(Debug, Args)]
pub(super) struct ListArguments {
    /// Only those that write to or read this topic, with their bytes and records in it
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Only those that act in this group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Only those of this user, or TYPE:NAME
    #[arg(long, value_name = "NAME", value_parser = acl::principal)]
    principal: Option<String>,
    /// Only those with this client id
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Only those from this IP address
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// Only those with a harmful habit
    #[arg(long)]
    habits: bool,
    /// Also followers, mirrors and the nodes' other connections
    #[arg(long)]
    nodes: bool,
    /// What comes first
    #[arg(long, value_enum, default_value_t = Order::Load)]
    sort: Order,
    /// How many clients to show
    #[arg(long, value_name = "N", default_value_t = 100)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    rows: u32,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Order {
    /// Harmful habits, and then the most work for the brokers
    Load,
    /// Most bytes, in and out
    Bytes,
    /// Most requests
    Requests,
    /// Most new connections
    Connections,
    /// Most errors
    Errors,
    /// Longest throttled
    Throttled,
}

pub(super) fn run(ClientCommand::List(arguments): &ClientCommand) -> Result<(), Failure> {
    let ListArguments { topic, group, habits, sort, rows, client, .. } = arguments;
    let mut node = each_broker::open_about(&client.bootstrap, topic.as_deref())?;
    let request = DescribeLogDirsRequest { clients: Some(arguments.query()), ..Default::default() };
    let answers = each_broker::ask(&mut node, request, "list of clients", |all| all.clients)?;
    let selection = Selection {
        has_topic: topic.is_some(),
        group: group.as_deref(),
        needs_habit: *habits,
        order: *sort,
        rows: *rows as usize,
    };
    let page = Page::new(answers, &selection, clock::now().0);
    // A deleted group still has its former clients, and a failed check proves nothing.
    if let Some(name) = group
        && page.is_surely_empty()
        && matches!(has_group(&client.bootstrap, name), Ok(false))
    {
        return Err(Failure::NoGroup(name.clone()));
    }
    print(client.output, &page)
}

/// Asks for the list, which has groups of all types. A search for the group's coordinator would
/// create the topic of offsets.
fn has_group(bootstrap: &str, name: &str) -> Result<bool, Failure> {
    let found = connect(bootstrap)?.ask_all(|cluster, node| {
        let response = cluster.broker(node)?.call(&ListGroupsRequest::default())?;
        check(response.error_code, None, || format!("groups of broker {node}"))?;
        Ok(response.groups.iter().any(|group| *group.group_id == *name))
    })?;
    Ok(found.contains(&true))
}

impl ListArguments {
    fn query(&self) -> ClientQuery {
        // A broker can only choose the busiest, and does not know what the others have seen.
        let needs_all = self.group.is_some() || self.habits || self.sort != Order::Load;
        let most = if needs_all { u32::MAX } else { self.rows.max(LEAST_CLIENTS) };
        ClientQuery {
            max_clients: i32::try_from(most).unwrap_or(i32::MAX),
            include_nodes: self.nodes,
            principal: self.principal.as_deref().map(Into::into),
            client_id: self.client_id.as_deref().map(Into::into),
            address: self.address.map(|address| address.to_string().into()),
            topic: self.topic.as_deref().map(Into::into),
        }
    }
}
