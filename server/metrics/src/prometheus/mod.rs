//! A scrape in Prometheus's text format. Three tables have the metrics, and
//! `docs/reference/metrics.md` lists what they have.

mod clients;
mod controller;
#[cfg(test)]
mod controller_tests;
mod family;
mod kafka;
mod own;
mod series;
#[cfg(test)]
mod tests;

use crate::collect::NodeScrape;

/// The media type of [`text`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The body of `/metrics`.
pub fn text(node: &NodeScrape) -> String {
    let mut text = String::new();
    for family in own::FAMILIES.iter().chain(kafka::FAMILIES).chain(controller::FAMILIES) {
        family.write(node, &mut text);
    }
    if let Some(scrape) = &node.broker {
        clients::write(scrape, &mut text);
    }
    text
}
