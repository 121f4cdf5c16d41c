//! TLS records: finds their ends in received bytes, and fills them with the pieces of a message.

use std::io::IoSlice;

use rustls::unbuffered::{EncryptError, WriteTraffic};

/// Bytes of plaintext in a full record.
pub(super) const FRAGMENT_BYTES: usize = 16 << 10;

const HEADER_BYTES: usize = 5;

/// Bytes of the largest record on the wire.
pub(super) const MAX_RECORD_BYTES: usize = HEADER_BYTES + FRAGMENT_BYTES + 2048;

/// Bytes that AES-GCM adds to a record in TLS 1.2. Other ciphers, and TLS 1.3, add fewer.
const OVERHEAD_BYTES: usize = HEADER_BYTES + 8 + 16;

/// Bytes to receive for so much plaintext in full records; at least any one record. The plaintext
/// of a further record would be copied twice.
pub(super) fn wire_bytes(plaintext: usize) -> usize {
    (plaintext + plaintext.div_ceil(FRAGMENT_BYTES) * OVERHEAD_BYTES).max(MAX_RECORD_BYTES)
}

/// Bytes of the first complete records, at most `most` of them. Bytes that are no record count
/// whole, so that rustls refuses them at once.
pub(super) fn complete(bytes: &[u8], most: usize) -> usize {
    let mut end = 0;
    for _ in 0..most {
        let Some(&[kind, _, _, high, low]) = bytes[end..].first_chunk() else { break };
        let len = HEADER_BYTES + usize::from(u16::from_be_bytes([high, low]));
        if !(20..=24).contains(&kind) || len > MAX_RECORD_BYTES {
            return bytes.len();
        }
        if end + len > bytes.len() {
            break;
        }
        end += len;
    }
    end
}

/// Encrypts the first `len` bytes of the pieces into `out`, and returns the bytes written. Records
/// are full but for the last: those that span pieces are gathered in `partial`.
pub(super) fn seal<Side>(
    traffic: &mut WriteTraffic<'_, Side>,
    pieces: &[IoSlice<'_>],
    len: usize,
    partial: &mut Vec<u8>,
    out: &mut [u8],
) -> Result<usize, EncryptError> {
    let (mut left, mut written) = (len, 0);
    partial.clear();
    for piece in pieces {
        let mut piece = &piece[..piece.len().min(left)];
        left -= piece.len();
        if !partial.is_empty() {
            let (head, tail) = piece.split_at(piece.len().min(FRAGMENT_BYTES - partial.len()));
            partial.extend_from_slice(head);
            piece = tail;
            if partial.len() == FRAGMENT_BYTES || left == 0 {
                written += traffic.encrypt(partial, &mut out[written..])?;
                partial.clear();
            }
        }
        let kept = if left == 0 { 0 } else { piece.len() % FRAGMENT_BYTES };
        let (whole, tail) = piece.split_at(piece.len() - kept);
        if !whole.is_empty() {
            written += traffic.encrypt(whole, &mut out[written..])?;
        }
        partial.extend_from_slice(tail);
    }
    Ok(written)
}
