//! A scrape in Prometheus's text format. Two tables have the broker's metrics, and
//! `docs/metrics.md` lists what they have.

mod clients;
mod family;
mod kafka;
mod own;
mod series;
#[cfg(test)]
mod tests;

use crate::collect::Scrape;

/// The media type of [`text`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The body of `/metrics`.
pub fn text(scrape: &Scrape) -> String {
    let mut text = String::new();
    own::FAMILIES.iter().chain(kafka::FAMILIES).for_each(|family| family.write(scrape, &mut text));
    clients::write(scrape, &mut text);
    text
}
