//! Figures and lists as the lines write them.

use crate::metadata::image::Reason;
use crate::metadata::record::BrokerId;

/// A longer list of brokers ends with the number of the others.
const NAMED: usize = 8;

pub(in crate::autopilot) fn bytes(bytes: u64) -> String {
    let power = bytes.max(1).ilog2() / 10;
    let unit = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"][power as usize];
    match power {
        0 => format!("{bytes} {unit}"),
        _ => format!("{:.1} {unit}", bytes as f64 / (1_u64 << (10 * power)) as f64),
    }
}

pub(super) fn duration(ms: u64) -> String {
    match ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

/// A number with its noun.
pub(super) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

pub(super) fn brokers(ids: &[BrokerId]) -> String {
    let mut named = Vec::from_iter(ids.iter().take(NAMED).map(|id| id.0.to_string()));
    named.extend((ids.len() > NAMED).then(|| format!("{} more", ids.len() - NAMED)));
    match &named[..] {
        [] => "no broker".to_owned(),
        [only] => format!("broker {only}"),
        [others @ .., last] => format!("brokers {} and {last}", others.join(", ")),
    }
}

/// The members of `all` that are not in `excluded`.
pub(super) fn without(all: &[BrokerId], excluded: &[BrokerId]) -> Vec<BrokerId> {
    all.iter().copied().filter(|id| !excluded.contains(id)).collect()
}

/// The brokers that a move leaves and joins.
pub(super) fn route(before: &[BrokerId], after: &[BrokerId]) -> String {
    format!("from {} to {}", brokers(&without(before, after)), brokers(&without(after, before)))
}

/// The figures that justify a move, with a word on its topic if the plan `gathers` that.
pub(super) fn justified(figures: String, gathers: bool) -> String {
    figures + if gathers { "; no move that keeps the topic evenly spread suffices" } else { "" }
}

pub(super) fn purpose(reason: Reason) -> &'static str {
    match reason {
        Reason::Operator => "for an operator",
        Reason::Repair => "to replace an absent broker",
        Reason::Disk => "to relieve a filling disk",
        Reason::Rack => "to spread it over more racks",
        Reason::Load => "to even out the load",
        Reason::Bytes => "to even out bytes and counts",
    }
}
