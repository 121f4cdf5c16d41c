//! Where reading begins or ends: a place, or so many offsets from one end of each partition.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::place::Place;

/// What `--from` and `--to` say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Bound {
    At(Place),
    /// `+N`
    AfterStart(u64),
    /// `-N`
    BeforeEnd(u64),
    Each(Offsets),
}

/// `PARTITION:OFFSET,...`. A partition that is not named is at its start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Offsets(pub(super) BTreeMap<i32, i64>);

impl Offsets {
    fn parse(text: &str) -> Option<Offsets> {
        let pair = |pair: &str| {
            let (partition, offset) = pair.split_once(':')?;
            let pair: (i32, i64) = (partition.parse().ok()?, offset.parse().ok()?);
            (pair.0 >= 0 && pair.1 >= 0).then_some(pair)
        };
        text.split(',').map(pair).collect::<Option<_>>().map(Offsets)
    }
}

impl fmt::Display for Offsets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<_> = self.0.iter().map(|(at, offset)| format!("{at}:{offset}")).collect();
        f.write_str(&if pairs.is_empty() { "start".to_owned() } else { pairs.join(",") })
    }
}

impl FromStr for Bound {
    type Err = String;

    fn from_str(text: &str) -> Result<Bound, String> {
        if let Some(offsets) = Offsets::parse(text) {
            return Ok(Bound::Each(offsets));
        }
        let count = |sign| text.strip_prefix(sign)?.parse().ok();
        match (count('+'), count('-')) {
            (Some(count), _) => Ok(Bound::AfterStart(count)),
            (_, Some(count)) => Ok(Bound::BeforeEnd(count)),
            _ => text
                .parse()
                .map(Bound::At)
                .map_err(|places| format!("{places}, +N, -N, PARTITION:OFFSET,...")),
        }
    }
}

impl Bound {
    pub(super) fn is_relative_to_end(&self) -> bool {
        matches!(self, Bound::At(Place::End) | Bound::BeforeEnd(_))
    }

    /// Its offset in a partition with these ends; `by_time` is what a search for its time found.
    pub(super) fn offset(&self, partition: i32, earliest: i64, latest: i64, by_time: i64) -> i64 {
        let offset = match *self {
            Bound::Each(ref offsets) => offsets.0.get(&partition).copied().unwrap_or(earliest),
            Bound::At(Place::Start) => earliest,
            Bound::At(Place::End) => latest,
            Bound::At(Place::Offset(offset)) => offset,
            Bound::At(Place::Time(_)) => return by_time,
            Bound::AfterStart(count) => earliest.saturating_add_unsigned(count),
            Bound::BeforeEnd(count) => latest.saturating_sub_unsigned(count),
        };
        offset.min(latest).max(earliest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_stay_within_the_partition() {
        for (text, offset) in [
            ("start", Some(10)),
            ("end", Some(20)),
            ("12", Some(12)),
            ("99", Some(20)),
            ("+3", Some(13)),
            ("-3", Some(17)),
            ("+18446744073709551615", Some(20)),
            ("-18446744073709551615", Some(10)),
            ("@-1h", Some(15)),
            ("0:11,3:14", Some(14)),
            ("0:11", Some(10)),
            ("3:99", Some(20)),
            ("3:-1", None),
            ("3:14,", None),
            ("-1h", None),
            ("--3", None),
        ] {
            let found = text.parse::<Bound>().ok().map(|bound| bound.offset(3, 10, 20, 15));
            assert_eq!(found, offset, "{text}");
        }
    }
}
