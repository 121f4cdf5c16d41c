//! The page's files, which are part of the binary.

use std::hash::{DefaultHasher, Hasher};
use std::io::Write;
use std::sync::{LazyLock, OnceLock};

use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_NONE_MATCH, VARY,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use flate2::Compression;
use flate2::write::GzEncoder;

/// The path, the media type and the contents of each file; see `build.rs`.
static FILES: &[(&str, &str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/assets.rs"));

/// For each file. A file is compressed at its first request.
static PREPARED: LazyLock<Vec<OnceLock<Prepared>>> =
    LazyLock::new(|| FILES.iter().map(|_| OnceLock::new()).collect());

struct Prepared {
    /// A strong tag would have to differ between the encodings.
    weak_tag: String,
    gzipped: Vec<u8>,
}

impl Prepared {
    fn new(contents: &[u8]) -> Prepared {
        let mut hasher = DefaultHasher::new();
        hasher.write(contents);
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        let gzipped = encoder.write_all(contents).and_then(|()| encoder.finish());
        Prepared {
            weak_tag: format!("W/\"{:016x}\"", hasher.finish()),
            gzipped: gzipped.expect("a vector takes any bytes"),
        }
    }
}

/// The file at `path` below `web`. A browser must revalidate its copy, since an upgrade changes the
/// files and keeps their names.
pub(crate) fn respond(path: &str, request: &HeaderMap) -> Option<Response> {
    let index = FILES.iter().position(|(known, ..)| *known == path)?;
    let (_, media_type, contents) = FILES[index];
    let Prepared { weak_tag, gzipped } = PREPARED[index].get_or_init(|| Prepared::new(contents));
    let headers = [
        (ETAG, weak_tag.as_str()),
        (CONTENT_TYPE, media_type),
        (CACHE_CONTROL, "no-cache"),
        (VARY, "Accept-Encoding"),
    ];
    Some(if items(request, IF_NONE_MATCH).any(|tag| tag == weak_tag) {
        (StatusCode::NOT_MODIFIED, headers).into_response()
    } else if items(request, ACCEPT_ENCODING).any(is_gzip) {
        (headers, [(CONTENT_ENCODING, "gzip")], gzipped.as_slice()).into_response()
    } else {
        (headers, contents).into_response()
    })
}

fn items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let list = headers.get(name).map(HeaderValue::to_str).and_then(Result::ok);
    list.unwrap_or_default().split(',').map(str::trim)
}

fn is_gzip(offer: &str) -> bool {
    let (name, weight) = offer.split_once(';').unwrap_or((offer, ""));
    let weight = weight.trim().strip_prefix("q=").and_then(|weight| weight.parse::<f32>().ok());
    name.trim().eq_ignore_ascii_case("gzip") && weight.is_none_or(|weight| weight > 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_files_of_the_page_are_embedded() {
        let paths = Vec::from_iter(FILES.iter().map(|(path, ..)| *path));
        assert!(paths.contains(&"index.html"), "{paths:?}");
        for ending in [".ts", ".json", ".config.js"] {
            assert!(!paths.iter().any(|path| path.ends_with(ending)), "{paths:?}");
        }
    }

    #[test]
    fn gzip_needs_a_weight_above_zero() {
        let offers = ["gzip", "GZIP; q=0.5", "gzip;q=0", "br", ""];
        assert_eq!(offers.map(is_gzip), [true, true, false, false, false]);
    }
}
