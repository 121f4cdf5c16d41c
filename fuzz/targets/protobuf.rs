//! Protobuf: schemas and records, in the layout of `corelog_fuzz::schemas`.

#![no_main]

use corelog_schema::Format;

libfuzzer_sys::fuzz_target!(|input: &[u8]| corelog_fuzz::schemas::exercise(
    Format::Protobuf,
    input
));
