//! A reader's place in a topic, as text: the id of an event, and the `cursor` of a page.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// Written as `0:17,1:4@TOPIC_ID`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The next offset in each partition.
    pub(crate) offsets: BTreeMap<i32, i64>,
    /// The topic in which the offsets count. A cursor that a person writes may leave it out.
    pub(crate) topic_id: Option<String>,
}

impl FromStr for Cursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Cursor, &'static str> {
        let (text, id) = text.split_once('@').map_or((text, None), |(text, id)| (text, Some(id)));
        let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if id.is_some_and(|id| id.len() != 22 || !id.bytes().all(is_digit)) {
            return Err("expected a topic id of 22 characters after the @");
        }
        let mut offsets = BTreeMap::new();
        for pair in text.split(',') {
            let pair = pair.split_once(':').and_then(|(partition, offset)| {
                Some((partition.parse::<i32>().ok()?, offset.parse::<i64>().ok()?))
            });
            let Some((partition @ 0.., offset @ 0..)) = pair else {
                return Err("expected PARTITION:OFFSET for each partition, such as 0:17,1:4");
            };
            if offsets.insert(partition, offset).is_some() {
                return Err("a partition is named twice");
            }
        }
        Ok(Cursor { offsets, topic_id: id.map(str::to_owned) })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.offsets.iter().enumerate().try_for_each(|(index, (partition, offset))| {
            write!(f, "{}{partition}:{offset}", if index == 0 { "" } else { "," })
        })?;
        self.topic_id.iter().try_for_each(|id| write!(f, "@{id}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_read_as_it_is_written() {
        for (text, expected) in [
            ("0:17,1:4", Some("0:17,1:4")),
            ("3:0,2:9223372036854775807", Some("2:9223372036854775807,3:0")),
            ("0:1@AAAAAAAAAAAAAAAAAAAA-Q", Some("0:1@AAAAAAAAAAAAAAAAAAAA-Q")),
            ("0:1@", None),
            ("", None),
            ("17", None),
            ("0:1,", None),
            ("0:-1", None),
            ("-1:0", None),
            ("0:1,0:2", None),
            ("2147483648:0", None),
        ] {
            let cursor = text.parse::<Cursor>().ok().map(|cursor| cursor.to_string());
            assert_eq!(cursor.as_deref(), expected, "{text}");
        }
    }
}
