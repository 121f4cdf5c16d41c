//! Splits PEM text into blocks. A block may be on one line, as in a properties file, which the
//! libraries' readers refuse.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use super::source::Source;
use crate::properties::SettingError;

pub(super) const BEGIN: &str = "-----BEGIN ";

pub(super) struct Block {
    /// Such as `CERTIFICATE`.
    pub(super) label: String,
    pub(super) der: Zeroizing<Vec<u8>>,
}

/// Text around the blocks is ignored. A block without its end is an error: the file is cut off.
pub(super) fn blocks(source: &Source) -> Result<Vec<Block>, SettingError> {
    let text = Zeroizing::new(String::from_utf8_lossy(&source.bytes).into_owned());
    let block = |(index, rest): (usize, &str)| {
        let damaged = |how: &str| {
            let fault = format!("has a PEM block (number {}) that {how}", index + 1);
            source.error(fault, "copy it again, from its BEGIN line to its END line")
        };
        let (label, rest) = rest.split_once("-----").ok_or_else(|| damaged("is cut off"))?;
        let end = format!("-----END {label}-----");
        let (body, _) = rest.split_once(&end).ok_or_else(|| damaged("has no END line"))?;
        if body.contains("Proc-Type:") {
            let remedy = "convert it with `openssl pkcs8 -topk8`";
            return Err(source.error("has a key in OpenSSL's traditional encryption", remedy));
        }
        // Line ends are often written as `\n` in environment variables.
        let mut body = Zeroizing::new(body.replace("\\n", "").replace("\\r", ""));
        body.retain(|c| !c.is_whitespace() && c != '\\');
        let der = STANDARD.decode(body.as_bytes()).map_err(|_| damaged("is not valid Base64"))?;
        Ok(Block { label: label.to_owned(), der: der.into() })
    };
    text.split(BEGIN).skip(1).enumerate().map(block).collect()
}
