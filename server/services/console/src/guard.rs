//! Keeps the pages of other sites from using, framing or reading the console.
//!
//! The listener has refused every foreign `Origin`. A browser sends none with a link or a form's
//! GET, so this file also checks `Sec-Fetch-Site` and `Referer`. Without TLS a browser may send
//! neither; therefore a GET changes nothing, and a body must be JSON, which no form can send.

use axum::extract::Request;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HOST, REFERER};
use axum::http::{HeaderMap, HeaderValue};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use corelog_http_listener::{ApiError, LogGate};

const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
];

/// Refuses other sites' requests to the API, and adds the security headers to every response.
pub(crate) async fn protect(request: Request, next: Next) -> Response {
    let is_refused = request.uri().path().starts_with("/api/") && is_foreign(request.headers());
    let mut response = match is_refused {
        true => refusal().into_response(),
        false => next.run(request).await,
    };
    let headers = response.headers_mut();
    for (name, value) in HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

fn refusal() -> ApiError {
    static LOG: LogGate = LogGate::new();
    if LOG.opens() {
        tracing::warn!("denied a request that another site's page has sent to the console");
    }
    let why = "The console takes requests only from its own pages; a reverse proxy must pass on \
               the Host header unchanged, with its port (nginx: proxy_set_header Host $http_host)";
    ApiError::new(40301, why)
}

fn is_foreign(headers: &HeaderMap) -> bool {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    if let Some(site) = text("sec-fetch-site") {
        return !["same-origin", "none"].contains(&site);
    }
    text(REFERER.as_str()).is_some_and(|page| {
        let pair = page.split('/').nth(2).zip(text(HOST.as_str()));
        !pair.is_some_and(|(authority, host)| authority.eq_ignore_ascii_case(host))
    })
}

/// Refuses a body that is not declared as JSON.
pub(crate) fn require_json(headers: &HeaderMap) -> Result<(), ApiError> {
    let given = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    match given.is_some_and(|name| name.trim().eq_ignore_ascii_case("application/json")) {
        true => Ok(()),
        false => Err(ApiError::new(415, "Send the body with Content-Type: application/json")),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderName;

    use super::*;

    #[test]
    fn a_request_of_another_page_is_foreign() {
        for (lines, expected) in [
            ("host=a:1", false),
            ("sec-fetch-site=same-origin", false),
            ("sec-fetch-site=none", false),
            ("sec-fetch-site=same-site", true),
            ("sec-fetch-site=cross-site", true),
            ("host=a:1 referer=http://A:1/topics", false),
            ("host=a:1 referer=http://a:2/", true),
            ("host=a:1 referer=http://b/a:1", true),
            ("host=a:1 referer=", true),
        ] {
            let pairs = lines.split(' ').filter_map(|line| line.split_once('='));
            let headers = pairs.map(|(name, value)| {
                (HeaderName::from_static(name), HeaderValue::from_static(value))
            });
            assert_eq!(is_foreign(&headers.collect()), expected, "{lines}");
        }
    }
}
