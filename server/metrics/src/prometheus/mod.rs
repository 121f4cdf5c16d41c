//! A scrape in Prometheus's text format. Six tables have the metrics, and
//! `docs/reference/metrics.md` lists what they have.

mod clients;
mod controller;
#[cfg(test)]
mod controller_tests;
mod crossings;
mod family;
mod kafka;
mod own;
mod remote;
mod scheduled;
mod series;
#[cfg(test)]
mod tests;

use crate::collect::NodeScrape;
use crate::names::Names;

/// The media type of [`text`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The body of `/metrics`.
pub fn text(node: &NodeScrape, names: Names) -> String {
    let mut text = String::new();
    let tables = [
        own::FAMILIES,
        remote::FAMILIES,
        scheduled::FAMILIES,
        crossings::FAMILIES,
        kafka::FAMILIES,
        controller::FAMILIES,
    ];
    for family in tables.into_iter().flatten() {
        family.write(node, names, &mut text);
    }
    // Clients choose the labels of their series, and any of them may hold a name.
    if let (Some(scrape), Names::Shown) = (&node.broker, names) {
        clients::write(scrape, &mut text);
    }
    text
}
