//! Compares decimal numbers by their text, so that no digit is lost.

use std::cmp::Ordering;

/// A number such as `-12.50`, `1e30` or `Infinity`.
#[derive(Clone, Copy, Debug)]
pub struct Number<'a> {
    sign: Ordering,
    /// The power of ten just above the first digit that is not zero.
    magnitude: i128,
    /// From that digit on, with the point among them.
    digits: &'a str,
}

impl<'a> Number<'a> {
    /// `None` for any other text.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Number<'a>> {
        let sign = if text.starts_with('-') { Ordering::Less } else { Ordering::Greater };
        let text = text.strip_prefix(['-', '+']).unwrap_or(text);
        if text.eq_ignore_ascii_case("infinity") || text.eq_ignore_ascii_case("inf") {
            return Some(Number { sign, magnitude: i128::MAX, digits: "" });
        }
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = || whole.bytes().chain(fraction.bytes());
        if all().next().is_none() || !all().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let exponent = i128::from(exponent.parse::<i64>().ok()?);
        let Some(zeros) = all().position(|digit| digit != b'0') else {
            return Some(Number { sign: Ordering::Equal, magnitude: 0, digits: "" });
        };
        let magnitude = whole.len() as i128 - zeros as i128 + exponent;
        Some(Number { sign, magnitude, digits: mantissa.trim_matches(['0', '.']) })
    }

    /// Whether it has no fraction.
    #[must_use]
    pub fn is_whole(self) -> bool {
        self.digits.bytes().filter(u8::is_ascii_digit).count() as i128 <= self.magnitude
    }

    /// The order of the values.
    #[must_use]
    pub fn compare(self, other: Number<'_>) -> Ordering {
        let is_digit = u8::is_ascii_digit;
        let (own, others) = (self.digits.bytes(), other.digits.bytes());
        let size = (self.magnitude.cmp(&other.magnitude))
            .then_with(|| own.filter(is_digit).cmp(others.filter(is_digit)));
        self.sign.cmp(&other.sign).then(if self.sign.is_lt() { size.reverse() } else { size })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_in_the_order_of_their_values() {
        let ascending = [
            "-Infinity",
            "-1e400",
            "-12.5 -12.50",
            "-1.05",
            "0 -0 0.00 0e9",
            "1e-400",
            "0.05 .05 5e-2",
            "0.1",
            "0.10000000000000000001",
            "10 10. +10 010.0 1E1",
            "10.01",
            "12.5 12.50 125e-1",
            "9007199254740992",
            "9007199254740993",
            "inf",
        ];
        let ranked = || {
            let rows = ascending.iter().enumerate();
            rows.flat_map(|(rank, row)| row.split(' ').map(move |text| (rank, text)))
        };
        for (rank, text) in ranked() {
            for (other_rank, other) in ranked() {
                let [one, two] = [text, other].map(|it| Number::parse(it).expect(it));
                assert_eq!(one.compare(two), rank.cmp(&other_rank), "{text} and {other}");
            }
        }
        for text in ["", "-", ".", "e5", "1e", "1.2.3", "--1", "0x1", "NaN", " 1"] {
            assert!(Number::parse(text).is_none(), "{text}");
        }
    }
}
