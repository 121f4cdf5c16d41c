//! Checks the listeners with which a broker registers or a voter is added. Every node replays
//! them, and a Java broker stops at a record that it cannot use.

use std::collections::BTreeSet;

/// Listeners of one node.
const MAX_LISTENERS: usize = 64;

/// Bytes of a listener's name or host. A DNS name has at most 253.
const MAX_NAME_BYTES: usize = 255;

/// Checks listeners, each with its name and host. The error has the fault.
pub(super) fn check<'a>(
    listeners: impl ExactSizeIterator<Item = (&'a str, &'a str)>,
) -> Result<(), String> {
    if listeners.len() > MAX_LISTENERS {
        return Err(format!("{} listeners, and {MAX_LISTENERS} are allowed", listeners.len()));
    }
    let mut names = BTreeSet::new();
    for (name, host) in listeners {
        if name.is_empty() || !is_name(name) || !is_name(host) {
            return Err(format!(
                "a listener without a name, or whose name or host has a space, a control \
                 character or more than {MAX_NAME_BYTES} bytes"
            ));
        }
        if !names.insert(name.to_ascii_uppercase()) {
            return Err(format!("two listeners named {name}"));
        }
    }
    Ok(())
}

fn is_name(text: &str) -> bool {
    text.len() <= MAX_NAME_BYTES && !text.contains(|c: char| c.is_control() || c.is_whitespace())
}
