//! Checks `Host` and `Origin`. Any web page can make a browser send requests to a loopback port,
//! also under a name that the page's owner resolves to 127.0.0.1 (DNS rebinding).

use std::net::IpAddr;

use axum::http::header::{HOST, ORIGIN};
use axum::http::{HeaderMap, HeaderName, HeaderValue};

use crate::error::ApiError;

static FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
static FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// Characters of a header that an error repeats.
const QUOTED_CHARS: usize = 200;

/// The names under which a listener may be called, and the web pages that may call it.
#[derive(Clone, Debug, Default)]
pub struct OriginPolicy {
    /// Names besides `localhost` and IP addresses. `*` is any, and `*.a.b` any name below `a.b`.
    pub hosts: Vec<String>,
    /// Origins besides the listener's own, such as `https://app.example.com`. `*` is any.
    /// `None` if no setting can allow another origin.
    pub origins: Option<Vec<String>>,
}

impl OriginPolicy {
    /// Returns the request's origin if that is another site, which needs CORS headers.
    pub(crate) fn check(&self, headers: &HeaderMap) -> Result<Option<HeaderValue>, ApiError> {
        let host = headers.get(HOST).map(|host| host.to_str().unwrap_or("?"));
        if let Some(host) = host.filter(|host| !self.allows_host(host)) {
            return Err(refusal("the host", host, "services.allowed.hosts"));
        }
        let Some(value) = headers.get(ORIGIN) else {
            // A page's images and scripts are requested without an origin.
            let is = |name, value: &str| headers.get(name).is_some_and(|found| found == value);
            return match is(&FETCH_MODE, "no-cors") && !is(&FETCH_SITE, "same-origin") {
                true => Err(ApiError::new(40301, "A page of another origin must use CORS")),
                false => Ok(None),
            };
        };
        let origin = value.to_str().unwrap_or("?");
        let authority = origin.split_once("://").map(|(_, authority)| authority);
        if authority.zip(host).is_some_and(|(one, other)| one.eq_ignore_ascii_case(other)) {
            return Ok(None);
        }
        let Some(origins) = &self.origins else {
            let why = "Only this service's own pages may send requests; a reverse proxy must pass \
                       on the Host header unchanged, with its port (nginx: proxy_set_header Host \
                       $http_host)";
            return Err(ApiError::new(40301, why));
        };
        match origins.iter().any(|one| one == "*" || one.eq_ignore_ascii_case(origin)) {
            true => Ok(Some(value.clone())),
            false => Err(refusal("the origin", origin, "services.allowed.origins")),
        }
    }

    fn allows_host(&self, authority: &str) -> bool {
        let name = match authority.strip_prefix('[') {
            Some(rest) => rest.split_once(']').map_or(rest, |(address, _)| address),
            None => authority.split_once(':').map_or(authority, |(name, _)| name),
        };
        let name = name.strip_suffix('.').unwrap_or(name);
        let mut patterns =
            self.hosts.iter().map(String::as_str).chain(["localhost", "*.localhost"]);
        name.parse::<IpAddr>().is_ok() || patterns.any(|pattern| matches(pattern, name))
    }
}

fn matches(pattern: &str, name: &str) -> bool {
    match pattern.strip_prefix('*') {
        Some(suffix) => (name.len().checked_sub(suffix.len()).and_then(|at| name.get(at..)))
            .is_some_and(|end| end.eq_ignore_ascii_case(suffix)),
        None => name.eq_ignore_ascii_case(pattern),
    }
}

fn refusal(what: &str, value: &str, setting: &str) -> ApiError {
    let value: String = value.chars().take(QUOTED_CHARS).collect();
    ApiError::new(40301, format!("Requests with {what} {value:?} are refused; add it to {setting}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_hosts_and_origins_pass() {
        let policy = OriginPolicy {
            hosts: vec!["kafka".to_owned(), "*.corp.test".to_owned()],
            origins: Some(vec!["https://app.test".to_owned()]),
        };
        let (own, cors, refused) = (Some(false), Some(true), None);
        for (lines, expected) in [
            ("", own),
            ("host=127.0.0.1:8081", own),
            ("host=[::1]:8081", own),
            ("host=LocalHost.:1", own),
            ("host=a.localhost", own),
            ("host=Kafka:8081", own),
            ("host=a.b.corp.test", own),
            ("host=othercorp.test", refused),
            ("host=localhost.other.test", refused),
            ("host=127.0.0.1.other.test:8081", refused),
            ("host=kafka:1 origin=http://kafka:1", own),
            ("host=kafka:1 origin=http://kafka:2", refused),
            ("host=kafka origin=https://app.test", cors),
            ("host=kafka origin=http://app.test", refused),
            ("host=kafka origin=null", refused),
            ("host=other.test origin=http://other.test", refused),
            ("sec-fetch-mode=no-cors sec-fetch-site=cross-site", refused),
            ("sec-fetch-mode=no-cors sec-fetch-site=same-origin", own),
            ("sec-fetch-mode=navigate sec-fetch-site=cross-site", own),
        ] {
            let pairs = lines.split(' ').filter_map(|line| line.split_once('='));
            let headers = pairs.map(|(name, value)| {
                (HeaderName::from_static(name), HeaderValue::from_static(value))
            });
            let verdict = policy.check(&headers.collect());
            assert_eq!(verdict.ok().map(|origin| origin.is_some()), expected, "{lines}");
        }
    }
}
