//! Says why a filter has found its field in none of the records.

use corelog_core::record::Record;

use super::filter::{Filter, Sight};

impl Sight {
    fn cause(self) -> Option<String> {
        Some(match self {
            Sight::Nothing | Sight::Found => return None,
            Sight::Null(part) => format!("their {part}s are null"),
            Sight::NoJson(part) => format!("their {part}s are no JSON objects or arrays"),
            Sight::NoHeader => "none has that header; check its spelling and case".to_owned(),
            Sight::NoMember => "their JSON lacks that path; check its spelling and case".to_owned(),
            Sight::Encoded(part) => {
                format!("{part}s with a schema id were not decoded, which takes --decode {part}")
            }
            Sight::Object => "that path leads to an object; name one of its members".to_owned(),
        })
    }
}

/// The filters that have yet to find their field.
pub(super) struct Unseen(Vec<(Filter, Sight)>);

impl Unseen {
    pub(super) fn new(filters: &[Filter]) -> Unseen {
        Unseen(filters.iter().map(|filter| (filter.clone(), Sight::Nothing)).collect())
    }

    pub(super) fn look_at(&mut self, record: &Record<'_>) {
        self.0.retain_mut(|(filter, sight)| {
            *sight = filter.sight(record).max(*sight);
            *sight != Sight::Found
        });
    }

    /// A warning for each filter that has looked in vain, once.
    pub(super) fn take_warnings(&mut self) -> Vec<String> {
        let mut warnings = Vec::new();
        self.0.retain(|(filter, sight)| {
            let Some(cause) = sight.cause() else { return true };
            let text = &filter.text;
            warnings.push(format!(
                "the filter `{text}` has found its field in none of the records read: {cause}"
            ));
            false
        });
        warnings
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::record::NewRecord;

    use super::*;
    use crate::consume::fixture::with_record;

    #[test]
    fn a_field_that_no_record_has_is_reported_with_the_cause() {
        let (json, avro) = (&br#"{"a":null,"b":{"c":1}}"#[..], &b"\0\0\0\0\x01\x02x"[..]);
        for (text, values, cause) in [
            ("value.a=1", &[&b"text"[..], json][..], None),
            ("value.a=1", &[], None),
            ("key=1", &[json], None),
            ("value~x", &[avro], None),
            ("value.A=1", &[&b"text"[..], json], Some("lacks that path")),
            ("value.A!=1", &[json], Some("lacks that path")),
            ("value.b>0", &[json], Some("an object")),
            ("value.a=1", &[avro], Some("--decode value")),
            ("value=x", &[avro], Some("--decode value")),
            ("value.a", &[&b"text"[..]], Some("no JSON")),
            ("key.a=1", &[json], Some("keys are null")),
            ("header.a=1", &[json], Some("that header")),
        ] {
            let mut unseen = Unseen::new(&[text.parse().expect(text)]);
            for &value in values {
                let record = NewRecord { value: Some(value), ..Default::default() };
                with_record(0, record, |record| unseen.look_at(record));
            }
            let warnings = unseen.take_warnings();
            assert_eq!(warnings.len(), usize::from(cause.is_some()), "{text}: {warnings:?}");
            assert!(cause.is_none_or(|it| warnings[0].contains(it)), "{text}: {warnings:?}");
            assert!(unseen.take_warnings().is_empty(), "{text}");
        }
    }
}
