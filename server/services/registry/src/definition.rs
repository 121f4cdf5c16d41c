//! What a schema id stands for: a text with its references, metadata and rules.

use corelog_schema::Format;
use corelog_schema::skim::record_names;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::contract::Contract;
use crate::limits::SUBJECT_BYTES;

/// The record name of a schema whose own text does not tell its name.
pub(crate) const UNKNOWN_NAME: &str = "\0";

/// Bytes of a schema's other record names that the broker's index keeps.
const OTHER_NAMES_BYTES: usize = 4096;

/// The MD5 of a definition, as Confluent computes it.
pub(crate) type Guid = [u8; 16];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
pub(crate) struct Reference {
    pub(crate) name: String,
    /// Without a context, the subject lies in the context of the referring schema.
    pub(crate) subject: String,
    /// In a request, -1 is the latest.
    pub(crate) version: i32,
}

/// An unparsed schema. Versions with the same id share one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Definition {
    pub(crate) format: Format,
    pub(crate) text: Box<str>,
    /// The least bytes that the whole text takes in a record, with its escapes.
    pub(crate) text_bytes: usize,
    pub(crate) references: Box<[Reference]>,
    contract: Option<Box<Contract>>,
    pub(crate) guid: Guid,
    /// The other fields of another registry's record, if ours would differ from them.
    pub(crate) foreign: Option<Box<Map<String, Value>>>,
}

impl Definition {
    pub(crate) fn new(
        format: Format,
        text: &str,
        references: &[Reference],
        contract: Contract,
    ) -> Definition {
        let mut md5 = Md5::new_with_prefix(text);
        for reference in references {
            md5.update(&reference.name);
            md5.update(&reference.subject);
            md5.update(reference.version.to_be_bytes());
        }
        contract.digest(&mut md5);
        let escapes = text.bytes().filter(|byte| matches!(*byte, b'"' | b'\\' | 0..=31)).count();
        Definition {
            format,
            text: text.into(),
            text_bytes: text.len() + escapes,
            references: references.into(),
            contract: (contract != *Contract::NONE).then(|| Box::new(contract)),
            guid: md5.finalize().into(),
            foreign: None,
        }
    }

    /// Only the GUID, and in place of the text the record name: the one that `subject` ends with,
    /// or else the first, or else [`UNKNOWN_NAME`]. Other messages follow, each after a space.
    pub(crate) fn hollow(&self, subject: &str) -> Definition {
        let (mut best, mut others) = (String::new(), String::new());
        let is_known = record_names(self.format, &self.text, &mut |name| {
            let is_end = subject
                .strip_suffix(name)
                .is_some_and(|rest| rest.is_empty() || rest.ends_with('-'));
            let mut other = name.to_owned();
            if is_end || (best.is_empty() && name.len() <= SUBJECT_BYTES) {
                std::mem::swap(&mut best, &mut other);
            }
            if !other.is_empty() && others.len() + other.len() < OTHER_NAMES_BYTES {
                others.extend([" ", other.as_str()]);
            }
        });
        let is_named = is_known && !best.is_empty();
        self.reduced_to(if is_named { best + others.as_str() } else { UNKNOWN_NAME.to_owned() })
    }

    /// The record names of a [hollow](Self::hollow) definition. A JSON title may have spaces.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.text.splitn(if self.format == Format::Protobuf { usize::MAX } else { 1 }, ' ')
    }

    /// Only what tells whether two versions would share their definition.
    pub(crate) fn digested(&self) -> Definition {
        let foreign = serde_json::to_vec(&self.foreign).expect("JSON serializes");
        self.reduced_to(print_guid(Md5::digest(foreign).into()))
    }

    fn reduced_to(&self, text: String) -> Definition {
        let text = text.into_boxed_str();
        Definition { text, references: Box::default(), contract: None, foreign: None, ..*self }
    }

    pub(crate) fn contract(&self) -> &Contract {
        self.contract.as_deref().unwrap_or(Contract::NONE)
    }

    /// The same references, metadata and rules with another text.
    pub(crate) fn with_text(&self, text: &str) -> Definition {
        Definition::new(self.format, text, &self.references, self.contract().clone())
    }

    /// Equal GUIDs are not enough: a GUID leaves out the format, and MD5 has collisions.
    pub(crate) fn is_same(&self, other: &Definition) -> bool {
        self.format == other.format
            && self.text == other.text
            && self.references == other.references
            && self.contract == other.contract
    }
}

impl AsRef<str> for Definition {
    fn as_ref(&self) -> &str {
        &self.text
    }
}

/// Prints a GUID as a UUID.
pub(crate) fn print_guid(guid: Guid) -> String {
    let mut text = format!("{:032x}", u128::from_be_bytes(guid));
    for at in [20, 16, 12, 8] {
        text.insert(at, '-');
    }
    text
}

/// The hyphens are optional.
pub(crate) fn parse_guid(text: &str) -> Option<Guid> {
    let digits = text.replace('-', "");
    let is_hex = digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    u128::from_str_radix(&digits, 16).ok().filter(|_| is_hex).map(u128::to_be_bytes)
}
