//! The kernel's notation for a set of cores, such as `0-3,8`.

use std::ops::RangeInclusive;

/// The cores of a list in ascending order; `None` if it is malformed.
#[must_use]
pub fn parse(list: &str) -> Option<Vec<u16>> {
    let mut cores = Vec::new();
    for range in list.trim().split(',').filter(|range| !range.is_empty()) {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        cores.extend(first.parse::<u16>().ok()?..=last.parse().ok()?);
    }
    cores.sort_unstable();
    cores.dedup();
    Some(cores)
}

/// The runs of consecutive cores, in the order given.
#[must_use]
pub fn ranges(cores: &[u16]) -> Vec<RangeInclusive<u16>> {
    let runs = cores.chunk_by(|one, next| one.checked_add(1) == Some(*next));
    runs.map(|run| run[0]..=run[run.len() - 1]).collect()
}

/// The list of these cores, in the order given.
#[must_use]
pub fn format(cores: &[u16]) -> String {
    let words = ranges(cores).into_iter().map(|range| match range.into_inner() {
        (first, last) if first == last => first.to_string(),
        (first, last) => format!("{first}-{last}"),
    });
    words.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_read_and_written() {
        for (list, cores) in [("", &[][..]), ("3", &[3]), ("0-2,5,7-8", &[0, 1, 2, 5, 7, 8])] {
            assert_eq!(parse(list).as_deref(), Some(cores));
            assert_eq!(format(cores), list);
        }
        for malformed in ["(null)", "1-", "-1", "70000"] {
            assert_eq!(parse(malformed), None, "{malformed}");
        }
    }
}
