//! What a filter compares a field with: a text, a number or a time.

use std::cmp::Ordering;

use corelog_schema::number::Number;
use toml::value::{Datetime, Offset};

use crate::place::{self, Place};

const NANOS: i128 = 1_000_000_000;

/// Nanoseconds since 1970 or, without a date, since midnight. A time without a zone counts as UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Time {
    nanos: i128,
    has_date: bool,
}

impl Time {
    pub(super) fn parse(text: &str) -> Option<Time> {
        let Datetime { date, time, offset } = text.parse().ok()?;
        let east = if let Some(Offset::Custom { minutes }) = offset { minutes } else { 0 };
        let mut nanos = (i128::from(date.map_or(0, place::days)) * 24 * 60 - i128::from(east)) * 60;
        nanos *= NANOS;
        if let Some(time) = time {
            let minutes = i128::from(time.hour) * 60 + i128::from(time.minute);
            nanos += (minutes * 60 + i128::from(time.second.unwrap_or(0))) * NANOS;
            nanos += i128::from(time.nanosecond.unwrap_or(0));
        }
        Some(Time { nanos, has_date: date.is_some() })
    }
}

/// The right side of `<`, `<=`, `>` or `>=`, or the value of that of `=`.
#[derive(Clone, Debug)]
pub(super) enum Operand {
    Number(String),
    Time(Time),
}

impl Operand {
    pub(super) fn parse(text: &str) -> Option<Operand> {
        if Number::parse(text).is_some() {
            return Some(Operand::Number(text.to_owned()));
        }
        let of_place = || match text.parse() {
            Ok(Place::Time(ms)) => Some(Time { nanos: i128::from(ms) * 1_000_000, has_date: true }),
            _ => None,
        };
        Time::parse(text).or_else(of_place).map(Operand::Time)
    }

    /// Where a field stands to this operand. `None` if the field is of another kind.
    pub(super) fn order_of(&self, field: &str) -> Option<Ordering> {
        match self {
            Operand::Number(own) => Some(Number::parse(field)?.compare(Number::parse(own)?)),
            Operand::Time(own) => {
                let time = Time::parse(field).filter(|time| time.has_date == own.has_date)?;
                Some(time.nanos.cmp(&own.nanos))
            }
        }
    }

    /// Why a field cannot be compared with this operand, and what to write instead.
    pub(super) fn advice(&self, field: &str) -> &'static str {
        match self {
            Operand::Number(_) if Time::parse(field).is_some() => {
                "is a time, not a number; write a time in that form, or @MILLISECONDS"
            }
            Operand::Number(_) => "is not a number",
            Operand::Time(_) if Number::parse(field).is_some() => {
                "is a number, not a time; write a number in the field's unit"
            }
            Operand::Time(_) => "is not such a time",
        }
    }
}
