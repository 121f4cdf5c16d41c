//! The ranges of `--letters` and of the report.

use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

/// Consecutive offsets of the dead-letter topic, as `PARTITION:FIRST[-LAST]`.
#[derive(Clone, Copy, Debug)]
pub(super) struct LetterRange {
    pub(super) partition: i32,
    pub(super) first: i64,
    pub(super) last: i64,
}

impl FromStr for LetterRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<LetterRange, &'static str> {
        let parse = || {
            let (partition, offsets) = text.split_once(':')?;
            let (first, last) = offsets.split_once('-').unwrap_or((offsets, offsets));
            let (first, last) = (first.parse().ok()?, last.parse().ok()?);
            (first <= last).then_some(LetterRange {
                partition: partition.parse().ok()?,
                first,
                last,
            })
        };
        parse().ok_or("expected PARTITION:OFFSET or PARTITION:FIRST-LAST, such as 0:17-20")
    }
}

impl fmt::Display for LetterRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.partition, self.first)?;
        if self.first < self.last { write!(f, "-{}", self.last) } else { Ok(()) }
    }
}

impl Serialize for LetterRange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
