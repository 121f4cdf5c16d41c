//! From a key or value in JSON to its bytes.

use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use corelog_http_listener::ApiError;
use corelog_schema::framing;

use super::schema::Chosen;
use crate::error::{TOO_LARGE, bad_request, brief};
use crate::json;
use crate::limits;
use crate::media::Embedded;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

const ENCODED: usize = 2 * limits::RECORDS_BODY;

/// The bytes of all records of a request, so that a record costs no allocation.
#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) bytes: Vec<u8>,
    deadline: Instant,
}

impl Output {
    pub(crate) fn new(capacity: usize) -> Output {
        Output { bytes: Vec::with_capacity(capacity), deadline: Instant::now() + limits::ENCODING }
    }
}

/// How keys or values are encoded.
#[derive(Clone, Debug)]
pub(crate) enum Encoder {
    Binary,
    Json,
    String,
    Schema(Arc<Chosen>),
}

impl Encoder {
    /// The encoder of a format that has no schema.
    pub(crate) fn plain(format: Embedded) -> Option<Encoder> {
        match format {
            Embedded::Binary => Some(Encoder::Binary),
            Embedded::Json => Some(Encoder::Json),
            Embedded::String => Some(Encoder::String),
            Embedded::Avro | Embedded::JsonSchema | Embedded::Protobuf => None,
        }
    }

    pub(crate) fn format(&self) -> Embedded {
        match self {
            Encoder::Binary => Embedded::Binary,
            Encoder::Json => Embedded::Json,
            Encoder::String => Embedded::String,
            Encoder::Schema(chosen) => chosen.schema.format().into(),
        }
    }

    pub(crate) fn chosen(&self) -> Option<&Chosen> {
        if let Encoder::Schema(chosen) = self { Some(chosen) } else { None }
    }

    /// Appends the bytes of a valid JSON value, and returns their place. `what` names the value.
    pub(crate) fn encode(
        &self,
        data: &str,
        out: &mut Output,
        what: impl Display,
    ) -> Result<Range<usize>, ApiError> {
        // Defaults of a schema can make a short record long, or slow.
        if self.chosen().is_some() && (out.bytes.len() > ENCODED || Instant::now() > out.deadline) {
            let message = format!(
                "encoding the records takes more than {} MiB or {} s; send fewer at a time",
                ENCODED >> 20,
                limits::ENCODING.as_secs()
            );
            return Err(limits::exceeded(TOO_LARGE, message));
        }
        let start = out.bytes.len();
        match self.append(data, &mut out.bytes) {
            Ok(()) => Ok(start..out.bytes.len()),
            Err(why) => {
                out.bytes.truncate(start);
                Err(bad_request(format!("{what} {why}")))
            }
        }
    }

    fn append(&self, data: &str, out: &mut Vec<u8>) -> Result<(), String> {
        match self {
            Encoder::Json => json::compact(data.as_bytes(), out),
            Encoder::String => {
                out.extend_from_slice(json::string(data).ok_or("is not a string")?.as_bytes());
            }
            Encoder::Binary => {
                let text = json::string(data).ok_or("is not a base64 string")?;
                let decoded = BASE64.decode_vec(text.as_bytes(), out);
                decoded.map_err(|why| format!("is not valid base64: {why}"))?;
            }
            Encoder::Schema(chosen) => {
                out.extend_from_slice(&framing::prefix(chosen.id));
                let encoded = chosen.schema.encode(data, chosen.message.as_deref(), out);
                encoded.map_err(|why| {
                    format!("does not match schema {}: {}", chosen.id, brief(why))
                })?;
            }
        }
        Ok(())
    }
}
