//! The language of `--format`: text with `%` fields, as kcat and rpk have it.

use std::borrow::Cow;
use std::str::FromStr;

use base64::prelude::{BASE64_STANDARD, Engine};

/// For `--help` and the man pages.
pub(super) const HELP: &str = r"Formats:
  %v, %s  value       %V, %S  its length, -1 for null
  %k      key         %K      its length, -1 for null
  %h      headers, as a=1,b=2            %H  how many
  %t      topic       %p      partition  %o  offset
  %T, %d  timestamp in milliseconds; %T{iso} as 2026-01-31T12:00:00.000Z
  {hex} or {base64} behind %k, %v or %h encodes the bytes
  \n \r \t \\ \xNN %% %{ %} are those characters";

/// How a record is written as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Format(pub(super) Vec<Piece>);

/// A part of a format. No text is empty, or follows another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Piece {
    Text(Vec<u8>),
    Field(Field),
}

/// What a `%` stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    Topic,
    Partition,
    Offset,
    Timestamp,
    /// The timestamp, as RFC 3339 has it.
    Time,
    Key(Encoding),
    KeyLength,
    Value(Encoding),
    ValueLength,
    /// Only their values are encoded.
    Headers(Encoding),
    HeaderCount,
}

/// How bytes are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Plain,
    Hex,
    Base64,
}

impl FromStr for Format {
    type Err = String;

    fn from_str(mut rest: &str) -> Result<Format, String> {
        let mut pieces = Vec::new();
        while let Some(first) = take_char(&mut rest) {
            let piece = match first {
                '%' => field(&mut rest)?,
                '\\' => Piece::Text(vec![escape(&mut rest)?]),
                other => Piece::Text(other.to_string().into_bytes()),
            };
            match (pieces.last_mut(), piece) {
                (Some(Piece::Text(text)), Piece::Text(more)) => text.extend(more),
                (_, piece) => pieces.push(piece),
            }
        }
        match pieces.iter().any(|piece| matches!(piece, Piece::Field(_))) {
            true => Ok(Format(pieces)),
            false => Err("it has no field, such as %v for the value".to_owned()),
        }
    }
}

fn take_char(rest: &mut &str) -> Option<char> {
    let first = rest.chars().next()?;
    *rest = &rest[first.len_utf8()..];
    Some(first)
}

/// What follows a `%`.
fn field(rest: &mut &str) -> Result<Piece, String> {
    let letter = take_char(rest).ok_or("it ends with `%`; write `%%` for that character")?;
    if "%{}".contains(letter) {
        return Ok(Piece::Text(vec![letter as u8]));
    }
    let mut option = None;
    if let Some(inside) = rest.strip_prefix('{') {
        let (name, behind) =
            inside.split_once('}').ok_or("a `{` is not closed; write `%{` for that character")?;
        (option, *rest) = (Some(name), behind);
    }
    Ok(Piece::Field(match (letter, option) {
        ('t', None) => Field::Topic,
        ('p', None) => Field::Partition,
        ('o', None) => Field::Offset,
        ('T' | 'd', None) => Field::Timestamp,
        ('T' | 'd', Some("iso")) => Field::Time,
        ('k', _) => Field::Key(Encoding::named(option)?),
        ('K', None) => Field::KeyLength,
        ('v' | 's', _) => Field::Value(Encoding::named(option)?),
        ('V' | 'S', None) => Field::ValueLength,
        ('h', _) => Field::Headers(Encoding::named(option)?),
        ('H', None) => Field::HeaderCount,
        (_, None) => return Err(format!("there is no field `%{letter}`")),
        (_, Some(option)) => return Err(format!("there is no field `%{letter}{{{option}}}`")),
    }))
}

/// What follows a `\`.
fn escape(rest: &mut &str) -> Result<u8, &'static str> {
    let byte = match take_char(rest) {
        Some('n') => Some(b'\n'),
        Some('r') => Some(b'\r'),
        Some('t') => Some(b'\t'),
        Some('\\') => Some(b'\\'),
        Some('x') => rest.split_at_checked(2).and_then(|(digits, behind)| {
            *rest = behind;
            hex_byte(digits.as_bytes())
        }),
        _ => None,
    };
    byte.ok_or(r"a `\` begins none of \n, \r, \t, \\, \xNN")
}

fn hex_byte(digits: &[u8]) -> Option<u8> {
    let digit = |at: usize| char::from(*digits.get(at)?).to_digit(16);
    u8::try_from(digit(0)? * 16 + digit(1)?).ok()
}

impl Encoding {
    fn named(name: Option<&str>) -> Result<Encoding, String> {
        match name {
            None => Ok(Encoding::Plain),
            Some("hex") => Ok(Encoding::Hex),
            Some("base64") => Ok(Encoding::Base64),
            Some(other) => Err(format!("`{other}` is neither hex nor base64")),
        }
    }

    /// The text for these bytes.
    pub(super) fn encode(self, bytes: &[u8]) -> Cow<'_, [u8]> {
        let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
        match self {
            Encoding::Plain => bytes.into(),
            Encoding::Hex => bytes.iter().flat_map(|b| [digit(b >> 4), digit(b & 15)]).collect(),
            Encoding::Base64 => BASE64_STANDARD.encode(bytes).into_bytes().into(),
        }
    }

    /// The bytes of this text.
    ///
    /// # Errors
    /// The name of the encoding, if the text is not in it.
    pub(super) fn decode(self, text: &[u8]) -> Result<Cow<'_, [u8]>, &'static str> {
        match self {
            Encoding::Plain => Ok(text.into()),
            Encoding::Hex => text.chunks(2).map(|digits| hex_byte(digits).ok_or("hex")).collect(),
            Encoding::Base64 => BASE64_STANDARD.decode(text).map(Cow::from).map_err(|_| "base64"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_are_named() {
        for (format, words) in [
            ("", "no field"),
            ("100%%", "no field"),
            ("%v%", "ends with `%`"),
            ("%\u{fc}", "no field `%\u{fc}`"),
            ("%o{hex}", "no field `%o{hex}`"),
            ("%v{iso}", "neither hex nor base64"),
            ("%v{hex", "not closed"),
            (r"%v\", "begins none of"),
            (r"%v\x1", "begins none of"),
            ("%v\\x1\u{fc}", "begins none of"),
        ] {
            let error = format.parse::<Format>().expect_err(format);
            assert!(error.contains(words), "{format}: {error}");
        }
    }

    #[test]
    fn all_bytes_come_back_from_every_encoding() {
        let bytes: Vec<u8> = (0..=255).collect();
        for encoding in [Encoding::Plain, Encoding::Hex, Encoding::Base64] {
            assert_eq!(encoding.decode(&encoding.encode(&bytes)).as_deref(), Ok(&bytes[..]));
        }
    }
}
