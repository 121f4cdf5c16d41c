//! Which slabs have been lent to the kernel.
//!
//! A socket that was lent some bytes reads them from the slab's own pages, at any later time, and
//! never says when it is done. So a lent slab is marked, and its pool gives it new pages before it
//! is written again. Only pooled slabs are lent, because the heap would reuse its memory unasked.
//!
//! The marks are found by address, since a response's bytes no longer know their slab.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use crate::POOLED_BYTES;

/// Fewer bytes are copied faster than they are lent.
const WORTH_LENDING: usize = 64 << 10;

/// Fewer bytes do not pay for the new pages of a slab that nobody else was lent.
const WORTH_NEW_PAGES: usize = 256 << 10;

/// Slabs of one table, which covers 64 GiB of addresses.
const TABLE_SLABS: usize = 1 << 16;

/// In the order of their first use. The slabs of further addresses are never lent.
static TABLES: [OnceLock<Table>; 64] = [const { OnceLock::new() }; 64];

struct Table {
    number: usize,
    marks: Box<[AtomicU8]>,
}

/// What is at an address. A mark changes only while its slab is borrowed or owned, and handing the
/// slab on synchronises.
#[derive(Clone, Copy)]
pub(crate) enum Mark {
    Other,
    Pooled,
    Lent,
}

fn find<'a>(address: usize, mut tables: impl Iterator<Item = &'a Table>) -> Option<&'a AtomicU8> {
    let slab = address / POOLED_BYTES;
    let table = tables.find(|table| table.number == slab / TABLE_SLABS)?;
    Some(&table.marks[slab % TABLE_SLABS])
}

fn get(address: usize) -> u8 {
    let mark = find(address, TABLES.iter().map_while(OnceLock::get));
    mark.map_or(Mark::Other as u8, |mark| mark.load(Relaxed))
}

pub(crate) fn set(address: usize, mark: Mark) {
    let new = || Table {
        number: address / POOLED_BYTES / TABLE_SLABS,
        marks: (0..TABLE_SLABS).map(|_| AtomicU8::new(Mark::Other as u8)).collect(),
    };
    if let Some(found) = find(address, TABLES.iter().map(|table| table.get_or_init(new))) {
        found.store(mark as u8, Relaxed);
    }
}

pub(crate) fn is_lent(address: usize) -> bool {
    get(address) == Mark::Lent as u8
}

/// Whether these bytes can be lent, and are enough to gain from it.
#[must_use]
pub fn is_worth_lending(bytes: &[u8]) -> bool {
    let address = bytes.as_ptr().addr();
    bytes.len() >= WORTH_LENDING
        && (is_lent(address) || bytes.len() >= WORTH_NEW_PAGES && get(address) != Mark::Other as u8)
}

/// Ensures that these bytes never change in their present pages. Returns `false` if it cannot,
/// because they are in no pooled slab.
#[must_use]
pub fn mark_lent(bytes: &[u8]) -> bool {
    let address = bytes.as_ptr().addr();
    // An empty slice keeps no slab alive.
    let is_pooled = !bytes.is_empty() && get(address) != Mark::Other as u8;
    if is_pooled && !is_lent(address) {
        set(address, Mark::Lent);
    }
    is_pooled
}
