//! The end-of-block rules of the LZ4 block format, which Kafka's reader enforces and `lz4_flex`
//! does not.
//!
//! ```text
//! sequence  token u8 | [more literal length] | literals | offset u16 | [more match length]
//! ```
//!
//! A token has the literal length in its high four bits and the match length in its low four. The
//! last sequence ends after its literals.

/// Literals that must follow the last match.
const LAST_LITERALS: usize = 5;
/// The last match starts at least this far before the end of the reader's buffer.
const MATCH_LIMIT: usize = 12;
const MIN_MATCH: usize = 4;

/// Whether a block that decompresses without error has a match too close to its end. `spare` is
/// the frame's block size less the block's decompressed length.
pub(super) fn ends_too_early(block: &[u8], spare: usize) -> bool {
    // Most blocks need no parsing: no byte near their end can be the token of so few literals.
    let enough = LAST_LITERALS.max((MATCH_LIMIT - MIN_MATCH).saturating_sub(spare));
    let mut tail = block.iter().rev().take(enough).enumerate();
    tail.any(|(literals, token)| usize::from(token >> 4) == literals)
        && last_match(block).is_some_and(|(matched, literals)| {
            literals < LAST_LITERALS || matched + literals + spare < MATCH_LIMIT
        })
}

/// The lengths of the last match and of the literals after it; `None` without a match.
fn last_match(mut rest: &[u8]) -> Option<(usize, usize)> {
    let mut matched = None;
    loop {
        let token = *rest.split_off_first()?;
        let literals = length(token >> 4, &mut rest)?;
        if literals >= rest.len() {
            return Some((matched?, literals));
        }
        rest = rest.get(literals + size_of::<u16>()..)?;
        matched = Some(MIN_MATCH + length(token & 0xf, &mut rest)?);
    }
}

fn length(nibble: u8, rest: &mut &[u8]) -> Option<usize> {
    let (mut len, mut continues) = (usize::from(nibble), nibble == 0xf);
    while continues {
        let byte = *rest.split_off_first()?;
        len += usize::from(byte);
        continues = byte == u8::MAX;
    }
    Some(len)
}
