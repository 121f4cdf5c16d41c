//! The values of `share.auto.offset.reset`.

/// Where a share-partition without a start offset begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the log start offset.
    Earliest,
    /// At the end of the log.
    Latest,
    /// At the first record that is at most so many milliseconds old.
    ByDuration(u64),
}

impl OffsetReset {
    /// Reads `earliest`, `latest` or `by_duration:PnDTnHnMn.nS`. A negative duration is invalid.
    #[must_use]
    pub fn parse(text: &str) -> Option<OffsetReset> {
        match text {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            _ => {
                let nanos = u128::try_from(duration(text.strip_prefix("by_duration:")?)?).ok()?;
                Some(OffsetReset::ByDuration(u64::try_from(nanos / 1_000_000).unwrap_or(u64::MAX)))
            }
        }
    }
}

const SECOND: i128 = 1_000_000_000;

/// The nanoseconds of an ISO 8601 duration, in the subset that Java's `Duration` reads.
fn duration(text: &str) -> Option<i128> {
    let text = text.to_ascii_uppercase();
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let body = text.strip_prefix(['-', '+']).unwrap_or(&text).strip_prefix('P')?;
    let (date, mut time) = body.split_once('T').unwrap_or((body, ""));
    if body.is_empty() || body.ends_with('T') {
        return None;
    }
    let mut nanos = 0;
    if !date.is_empty() {
        nanos += whole(date.strip_suffix('D')?)? * 86_400 * SECOND;
    }
    for (unit, seconds) in [('H', 3_600), ('M', 60)] {
        if let Some((count, rest)) = time.split_once(unit) {
            nanos += whole(count)? * seconds * SECOND;
            time = rest;
        }
    }
    if !time.is_empty() {
        nanos += seconds(time.strip_suffix('S')?)?;
    }
    i64::try_from(nanos / SECOND).is_ok().then_some(sign * nanos)
}

fn whole(text: &str) -> Option<i128> {
    text.parse::<i64>().ok().map(i128::from)
}

/// The nanoseconds of a number of seconds with up to nine decimals.
fn seconds(text: &str) -> Option<i128> {
    let (count, decimals) = text.split_once(['.', ',']).unwrap_or((text, ""));
    if decimals.len() > 9 || !decimals.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let fraction = whole(&format!("{decimals:0<9}"))?;
    Some(whole(count)? * SECOND + if count.starts_with('-') { -fraction } else { fraction })
}

#[cfg(test)]
mod tests {
    use super::OffsetReset::{self, ByDuration, Earliest, Latest};

    #[test]
    fn values_are_read_as_in_kafka() {
        let cases = [
            ("earliest", Some(Earliest)),
            ("latest", Some(Latest)),
            ("by_duration:PT0S", Some(ByDuration(0))),
            ("by_duration:p2d", Some(ByDuration(172_800_000))),
            ("by_duration:P1DT1H1M1.5S", Some(ByDuration(90_061_500))),
            ("by_duration:PT1H-30M", Some(ByDuration(1_800_000))),
            ("by_duration:-PT-1,25S", Some(ByDuration(1_250))),
        ];
        for (text, expected) in cases {
            assert_eq!(OffsetReset::parse(text), expected, "{text}");
        }
        for text in ["", "none", "Latest", "by_duration"] {
            assert_eq!(OffsetReset::parse(text), None, "{text}");
        }
        let huge = "P9223372036854775807D";
        for text in ["", "P", "PT", "P1DT", "P1W", "PT1M1H", "PT.5S", "PT-0.1S", "-P1D", huge] {
            assert_eq!(OffsetReset::parse(&format!("by_duration:{text}")), None, "{text}");
        }
    }
}
