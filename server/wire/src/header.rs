//! Headers, and whole frames: header and body together.
//!
//! The version of the header depends on that of the body, which is in the first eight bytes of
//! every request. In flexible versions the header ends with tagged fields, with two exceptions: the
//! client id is never compact, and the response header of `ApiVersions` never has tagged fields, so
//! that a client can read it before it knows the broker's versions.

use std::fmt;

use bytes::Bytes;

use crate::api::{ApiKey, Request, Response, Served};
use crate::error::{DecodeError, EncodeError, Malformed};
use crate::reader::Reader;
use crate::text::Str;
use crate::writer::{Frame, Writer};

/// Tagged fields of a request header. Kafka defines none, and millions would stall a shard.
const MAX_TAGS: u32 = 64;

/// The header of a request in a served version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHeader {
    /// The requested API.
    pub api: ApiKey,
    /// The version of request and response.
    pub version: i16,
    /// Chosen by the client, and repeated in the response.
    pub correlation_id: i32,
    /// The client's `client.id`, or empty.
    pub client_id: Str,
}

/// Why a request header is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderError {
    /// Kafka has no API with this key.
    UnknownApi(i16),
    /// An API or version that is not served. Kafka closes the connection, except for `ApiVersions`,
    /// which it answers in version 0 with `UNSUPPORTED_VERSION`.
    NotServed {
        /// The requested API.
        api: ApiKey,
        /// The requested version.
        version: i16,
        /// For the response.
        correlation_id: i32,
    },
    /// The bytes are not a header.
    Malformed(DecodeError),
}

impl fmt::Display for HeaderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownApi(key) => write!(f, "there is no API {key}"),
            Self::NotServed { api, version, .. } => write!(f, "{api} {version} is not served"),
            Self::Malformed(error) => write!(f, "request header: {error}"),
        }
    }
}

impl std::error::Error for HeaderError {}

impl From<DecodeError> for HeaderError {
    fn from(error: DecodeError) -> Self {
        HeaderError::Malformed(error)
    }
}

impl RequestHeader {
    /// Reads the header and leaves the reader at the body.
    ///
    /// # Errors
    /// The header is malformed, or the API or version is not served.
    pub fn decode(reader: &mut Reader) -> Result<RequestHeader, HeaderError> {
        Self::read(reader, ApiKey::served)
    }

    /// As [`decode`](Self::decode), on a controller listener.
    ///
    /// # Errors
    /// The header is malformed, or controllers do not serve the API or version.
    pub fn decode_for_controller(reader: &mut Reader) -> Result<RequestHeader, HeaderError> {
        Self::read(reader, ApiKey::served_by_controller)
    }

    fn read(
        reader: &mut Reader,
        versions: impl FnOnce(ApiKey) -> Option<Served>,
    ) -> Result<RequestHeader, HeaderError> {
        let key = i16::from_be_bytes(reader.take()?);
        let version = i16::from_be_bytes(reader.take()?);
        let correlation_id = i32::from_be_bytes(reader.take()?);
        let api = ApiKey::from_i16(key).ok_or(HeaderError::UnknownApi(key))?;
        let served = versions(api)
            .filter(|served| served.contains(version))
            .ok_or(HeaderError::NotServed { api, version, correlation_id })?;
        let client_id = match reader.short_len()? {
            Some(len) => reader.text(len)?,
            None => Str::new(),
        };
        if version >= served.first_flexible {
            let mut tags = 0;
            reader.tagged(|_, _| {
                tags += 1;
                if tags > MAX_TAGS { Err(Malformed::TagCount(MAX_TAGS).into()) } else { Ok(false) }
            })?;
        }
        Ok(RequestHeader { api, version, correlation_id, client_id })
    }
}

/// Encodes a request as clients send it. Without a client id it has a null one.
///
/// # Errors
/// The version is not served, or cannot carry the body.
pub fn encode_request<R: Request>(
    version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
    body: &R,
) -> Result<Frame, EncodeError> {
    let mut writer = Writer::new();
    writer.put(&(R::API as i16).to_be_bytes());
    writer.put(&version.to_be_bytes());
    writer.put(&correlation_id.to_be_bytes());
    writer.put_short_len(client_id.map(str::len));
    writer.put_text(client_id.unwrap_or_default());
    if version >= R::SERVED.first_flexible {
        writer.put_uvarint(0);
    }
    body.encode(&mut writer, version);
    writer.finish()
}

/// Encodes the response to a request of that version and correlation id.
///
/// # Errors
/// The version is not served, or cannot carry the body.
pub fn encode_response<R: Response>(
    version: i16,
    correlation_id: i32,
    body: &R,
) -> Result<Frame, EncodeError> {
    let mut writer = Writer::new();
    writer.put(&correlation_id.to_be_bytes());
    if response_header_is_flexible(R::API, R::SERVED, version) {
        writer.put_uvarint(0);
    }
    body.encode(&mut writer, version);
    writer.finish()
}

/// The correlation id that a response (without size prefix) begins with.
#[must_use]
pub fn correlation_id(frame: &[u8]) -> Option<i32> {
    frame.first_chunk().map(|&id| i32::from_be_bytes(id))
}

/// Reads a response (without size prefix) to a request of that version, with its correlation id.
///
/// # Errors
/// The version is not served, or the bytes are not such a response.
pub fn decode_response<R: Response>(frame: Bytes, version: i16) -> Result<(i32, R), DecodeError> {
    read_response(Reader::new(frame), version)
}

/// As [`decode_response`], within the reader's memory for arrays.
///
/// # Errors
/// As [`decode_response`].
pub fn read_response<R: Response>(
    mut reader: Reader,
    version: i16,
) -> Result<(i32, R), DecodeError> {
    let correlation_id = i32::from_be_bytes(reader.take()?);
    if response_header_is_flexible(R::API, R::SERVED, version) {
        reader.tagged(|_, _| Ok(false))?;
    }
    Ok((correlation_id, R::decode(&mut reader, version)?))
}

fn response_header_is_flexible(api: ApiKey, served: Served, version: i16) -> bool {
    version >= served.first_flexible && api != ApiKey::ApiVersions
}
