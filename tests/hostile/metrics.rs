//! The peak of a broker's heap and its stalls, read from its metrics.

use std::io;
use std::net::SocketAddr;

use corelog_live::metrics::scrape;

const GAUGE: &str = "corelog_heap_peak_bytes";
const STALLS: &str = "corelog_shard_stalls_total{";

/// The most bytes that were allocated at one time since the start. A release build has no count.
pub(crate) fn heap_peak_bytes(http: SocketAddr) -> io::Result<Option<u64>> {
    let page = scrape(http)?;
    if !page.contains(&format!("# TYPE {GAUGE} ")) {
        return Err(io::Error::other(format!("the metrics lack {GAUGE}")));
    }
    let sample = page.lines().find_map(|line| line.strip_prefix(GAUGE));
    sample.map(|value| value.trim().parse().map_err(io::Error::other)).transpose()
}

/// The stalls of all shards since the start, also those that were not logged.
pub(crate) fn stalls(http: SocketAddr) -> io::Result<usize> {
    let page = scrape(http)?;
    if !page.contains(STALLS) {
        return Err(io::Error::other(format!("the metrics lack {STALLS}")));
    }
    let samples = page.lines().filter_map(|line| line.strip_prefix(STALLS)?.rsplit(' ').next());
    samples.map(|value| value.parse::<usize>().map_err(io::Error::other)).sum()
}
