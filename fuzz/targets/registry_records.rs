//! The records of `_schemas`, one a line, with a tab between key and value.

#![no_main]

use corelog_registry::index::{Index, SchemaId};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let (mut index, mut keys) = (Index::new(), Vec::new());
    for (offset, line) in (0..).zip(input.split(|byte| *byte == b'\n')) {
        let mut parts = line.splitn(2, |byte| *byte == b'\t');
        let key = parts.next();
        index.apply(offset, key, parts.next());
        keys.push(key);
    }
    let ids = || (0..20).map(SchemaId::Id);
    for id in ids() {
        // An alias may hide the subject, so only the search itself is tested.
        index.subjects(id).for_each(|subject| _ = index.contains(&subject, id));
    }
    for key in keys {
        index.apply(i64::MAX, key, None);
    }
    assert!(ids().all(|id| index.subjects(id).next().is_none()), "a tombstone deletes its key");
});
