//! What the first bytes of a body say about its encoding. Headers are often wrong about that.

use crate::error::ApiError;

/// So many bytes tell the encoding.
pub const SIGNATURE_BYTES: usize = 4;

/// Where the text of a body begins: after a byte order mark.
///
/// # Errors
/// 415 if the body is compressed, or is UTF-16.
pub fn text_start(body: &[u8]) -> Result<usize, ApiError> {
    let what = match body {
        [0xef, 0xbb, 0xbf, ..] => return Ok(3),
        [0x1f, 0x8b, ..] => "compressed with gzip",
        [0x78, 0x01 | 0x5e | 0x9c | 0xda, ..] => "compressed with deflate",
        [0x28, 0xb5, 0x2f, 0xfd, ..] => "compressed with zstd",
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, b'{', ..] | [b'{', 0, ..] => "UTF-16",
        _ => return Ok(0),
    };
    let why = format!("The request body is {what}; send plain UTF-8, without a Content-Encoding");
    Err(ApiError::new(415, why))
}
