//! Changes as the text of pages: a series of words, each `LENGTH:TEXT` or `-`, and then a space.
//!
//! The words are the format's version and the author's four. Then each change has its action, name
//! and summary, the number of its fields, and the name, old value and new value of each.

use std::fmt::Write;
use std::sync::Arc;

use crate::id::Timestamp;
use crate::metadata::changes::model::{Action, Author, Change, Entry, Field, cut};
use crate::metadata::image::{Page, StoredPage};
use crate::metadata::record::MAX_STRING;

/// Bytes of pages that are kept of one request.
pub const REQUEST_BYTES: u64 = 2 << 20;

const VERSION: &str = "1";

/// Bytes of fields after which a change continues in another entry. With the longest author, name,
/// summary and last field, an entry still fits into a page.
const FIELD_BYTES: usize = 20 << 10;

/// More than the entries of a page.
const IDS_PER_PAGE: u64 = 4096;

/// The pages of one request's changes. Those beyond about `most` bytes are only counted.
#[must_use]
pub fn paginate(author: &Author, time: Timestamp, changes: &[Change], most: u64) -> Vec<Page> {
    let Author { principal, host, client_id, api } = author;
    let mut head = String::new();
    for word in [VERSION, principal, host, client_id, api] {
        put(&mut head, Some(word));
    }
    let (mut pages, mut bytes) = (Vec::<Page>::new(), 0);
    let mut add = |kind, entry: String| {
        let has_room =
            |last: &Page| last.kind == kind && last.text.len() + entry.len() <= MAX_STRING;
        if let Some(last) = pages.last_mut().filter(|last| has_room(last)) {
            last.text.push_str(&entry);
            return entry.len() as u64;
        }
        let page = Page { kind, time, text: head.clone() + &entry };
        let bytes = page.bytes();
        pages.push(page);
        bytes
    };
    for (place, change) in changes.iter().enumerate() {
        let mut fields = &change.fields[..];
        loop {
            if bytes >= most {
                let rest = too_many(&changes[place..]);
                add(rest.kind, entry(&rest, &mut &[][..]));
                return pages;
            }
            bytes += add(change.kind, entry(change, &mut fields));
            if fields.is_empty() {
                break;
            }
        }
    }
    pages
}

fn too_many(rest: &[Change]) -> Change {
    let summary = match rest.len() {
        1 => "made 1 more change, too large to keep".to_owned(),
        count => format!("made {count} more changes, too many to keep"),
    };
    Change::new(rest[0].kind, rest[0].action, "", summary)
}

/// The words of a change with the first of `fields`, which it takes from them.
fn entry(change: &Change, fields: &mut &[Field]) -> String {
    let (mut values, mut count) = (String::new(), 0);
    while values.len() < FIELD_BYTES
        && let Some(Field { name, old, new }) = fields.split_off_first()
    {
        for word in [Some(name.as_str()), old.as_deref(), new.as_deref()] {
            put(&mut values, word);
        }
        count += 1;
    }
    let mut out = String::new();
    for word in [change.action.name(), &change.name, &change.summary, &count.to_string()] {
        put(&mut out, Some(word));
    }
    out + &values
}

fn put(out: &mut String, word: Option<&str>) {
    match word.map(cut) {
        Some(word) => write!(out, "{}:{word} ", word.len()).expect("a string takes any text"),
        None => out.push_str("- "),
    }
}

/// The id of a page's first entry.
pub(super) fn first_id(stored: &StoredPage) -> u64 {
    stored.number.saturating_mul(IDS_PER_PAGE)
}

/// The entries of a page, as far as it can be read: none in the format of a later release.
pub(super) fn read(stored: &StoredPage) -> Vec<Entry> {
    let (page, first) = (&stored.page, first_id(stored));
    let mut words = Words(&page.text);
    let Some(author) = words.author().map(Arc::new) else { return Vec::new() };
    let changes = std::iter::from_fn(|| words.change(page));
    let entry = |(change, place)| Entry {
        id: first.saturating_add(place),
        time: page.time,
        author: author.clone(),
        change,
    };
    changes.zip(0..IDS_PER_PAGE).map(entry).collect()
}

/// The rest of a page.
struct Words<'a>(&'a str);

impl Words<'_> {
    /// The outer `None` is the end, or damage.
    fn optional(&mut self) -> Option<Option<String>> {
        if let Some(rest) = self.0.strip_prefix("- ") {
            self.0 = rest;
            return Some(None);
        }
        let (length, rest) = self.0.split_once(':')?;
        let (word, rest) = rest.split_at_checked(length.parse().ok()?)?;
        self.0 = rest.strip_prefix(' ')?;
        Some(Some(word.to_owned()))
    }

    fn word(&mut self) -> Option<String> {
        self.optional()?
    }

    fn author(&mut self) -> Option<Author> {
        self.word().filter(|version| version == VERSION)?;
        let (principal, host) = (self.word()?, self.word()?);
        Some(Author { principal, host, client_id: self.word()?, api: self.word()? })
    }

    fn change(&mut self, page: &Page) -> Option<Change> {
        let (action, name, summary) = (Action::parse(&self.word()?)?, self.word()?, self.word()?);
        let count: usize = self.word()?.parse().ok()?;
        let field =
            |_| Some(Field { name: self.word()?, old: self.optional()?, new: self.optional()? });
        let fields = (0..count).map(field).collect::<Option<_>>()?;
        Some(Change { kind: page.kind, action, name, summary, fields })
    }
}
