//! Host names in `max.connections.per.ip.overrides`. They are looked up once, at the start: a shard
//! must not wait for a name server.

use std::net::ToSocketAddrs;

use super::entry::Entry;
use super::problem::Wrong;
use super::value::Raw;

/// Puts all addresses of a host in its place. A malformed item stays, and is refused later.
pub(super) fn resolve(entry: &mut Entry) -> Result<(), Wrong> {
    if entry.name == "max.connections.per.ip.overrides"
        && let Raw::Plain(text) | Raw::Quoted(text) = &mut entry.raw
    {
        *text = text.split(',').map(by_address).collect::<Result<Vec<_>, _>>()?.join(",");
    }
    Ok(())
}

fn by_address(item: &str) -> Result<String, Wrong> {
    let is_named = |(host, count): &(&str, &str)| {
        !host.is_empty() && !host.contains([':', '[']) && count.trim().parse::<u32>().is_ok()
    };
    let Some((host, count)) = item.trim().rsplit_once(':').filter(is_named) else {
        return Ok(item.to_owned());
    };
    let addresses = (host.trim(), 0).to_socket_addrs();
    let addresses = addresses.map_err(|_| Wrong::UnknownHost(host.to_owned()))?;
    Ok(Vec::from_iter(addresses.map(|address| format!("{}:{count}", address.ip()))).join(","))
}
