//! Host names in `max.connections.per.ip.overrides`. They are looked up once, at the start: a shard
//! must not wait for a name server.

use std::net::ToSocketAddrs;

use super::entry::Entry;
use super::value::Raw;

/// Puts all addresses of a host in its place. What is not found stays, and is refused later.
pub(super) fn resolve(entry: &mut Entry) {
    if entry.name == "max.connections.per.ip.overrides"
        && let Raw::Plain(text) | Raw::Quoted(text) = &mut entry.raw
    {
        let items = text.split(',').map(|item| by_address(item).unwrap_or_else(|| item.to_owned()));
        *text = Vec::from_iter(items).join(",");
    }
}

fn by_address(item: &str) -> Option<String> {
    let (host, count) = item.rsplit_once(':').filter(|(host, _)| !host.contains(':'))?;
    let addresses = (host.trim(), 0).to_socket_addrs().ok()?;
    Some(Vec::from_iter(addresses.map(|address| format!("{}:{count}", address.ip()))).join(","))
}
