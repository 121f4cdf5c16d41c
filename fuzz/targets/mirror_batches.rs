//! The records of a fetch response from a mirror's source.

#![no_main]

#[path = "../../server/mirror/src/batches/tests/properties.rs"]
mod properties;

use corelog_mirror::batches::{Comparison, Malformed, Run, compare, prepare};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let mut response = input.to_vec();
    properties::renew_crcs(&mut response);
    // The seeds have the offsets 100 to 109.
    for end in [98, 101] {
        properties::checked(&response, end).ok();
    }
});
