//! Where reading begins or ends: a place, or so many offsets from one end of each partition.

use std::str::FromStr;

use crate::place::Place;

/// What `--from` and `--to` say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bound {
    At(Place),
    /// `+N`
    AfterStart(u64),
    /// `-N`
    BeforeEnd(u64),
}

impl FromStr for Bound {
    type Err = String;

    fn from_str(text: &str) -> Result<Bound, String> {
        let count = |sign| text.strip_prefix(sign)?.parse().ok();
        match (count('+'), count('-')) {
            (Some(count), _) => Ok(Bound::AfterStart(count)),
            (_, Some(count)) => Ok(Bound::BeforeEnd(count)),
            _ => text.parse().map(Bound::At).map_err(|places| format!("{places}, +N, -N")),
        }
    }
}

impl Bound {
    /// Its offset in a partition with these ends; `by_time` is what a search for its time found.
    pub(super) fn offset(self, earliest: i64, latest: i64, by_time: i64) -> i64 {
        let offset = match self {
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
            ("-1h", None),
            ("--3", None),
        ] {
            let found = text.parse::<Bound>().ok().map(|bound| bound.offset(10, 20, 15));
            assert_eq!(found, offset, "{text}");
        }
    }
}
