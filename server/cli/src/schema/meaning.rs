//! Warns of a schema that is compatible, and yet reads other values from the stored records.

use corelog_schema::Schema;

use crate::escape::Escaped;
use crate::progress;
use crate::registry::{Registry, Version, avro};

/// Compares a draft with one version of its subject, or with the latest. Whatever fails here is
/// left to the registry's verdict.
pub(super) fn warn(registry: &mut Registry, draft: &Version, number: Option<i32>) {
    if draft.schema_type == avro()
        && let Ok(reader) = registry.parse(draft)
    {
        warn_of_parsed(registry, &*reader, &draft.subject, number);
    }
}

/// The same for a schema whose references the registry may not have yet.
pub(super) fn warn_of_parsed(
    registry: &mut Registry,
    reader: &dyn Schema,
    subject: &str,
    number: Option<i32>,
) {
    let Ok(old) = registry.version(subject, number) else { return };
    let Ok(writer) = registry.parse(&old) else { return };
    for change in reader.changed_meanings(&*writer) {
        let text = format!(
            "{change}, so this schema reads other values from the records of {old}; add a new \
             field instead"
        );
        progress::warn(Escaped(&text));
    }
}
