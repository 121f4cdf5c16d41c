//! What a redrive keeps of an original, or of its copy in a dead letter.

use corelog_core::io::dead_letters::is_letter_header;
use corelog_core::record::{Codec, Record};

/// What a record, and each header, counts besides its bytes.
const OVERHEAD: usize = 32;

/// A record without its offset and timestamp.
#[derive(Debug)]
pub(super) struct Content {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: Vec<(String, Option<Vec<u8>>)>,
    /// The compression with which the topic has taken the record.
    pub(super) codec: Codec,
}

impl Content {
    /// The copy in a letter.
    pub(super) fn of_letter(letter: &Record<'_>) -> Content {
        let mut content = Content::of(letter, Codec::None);
        content.headers.retain(|(name, _)| !is_letter_header(name.as_bytes()));
        content
    }

    pub(super) fn of(record: &Record<'_>, codec: Codec) -> Content {
        let headers = record.headers.map(|(name, value)| {
            (String::from_utf8_lossy(name).into_owned(), value.map(<[u8]>::to_vec))
        });
        let (key, value) = (record.key.map(<[u8]>::to_vec), record.value.map(<[u8]>::to_vec));
        Content { key, value, headers: headers.collect(), codec }
    }

    pub(super) fn bytes(&self) -> usize {
        let len = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers = self.headers.iter().map(|(name, value)| OVERHEAD + name.len() + len(value));
        OVERHEAD + len(&self.key) + len(&self.value) + headers.sum::<usize>()
    }
}
