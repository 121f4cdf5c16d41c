//! The cookies with the id of a session, and with a login at the OpenID provider.
//!
//! A browser shares cookies among all ports of a host. The name has the port, so that the consoles
//! of several nodes on one host keep their own sessions.

use axum::http::header::{COOKIE, HOST, ORIGIN};
use axum::http::{HeaderMap, HeaderValue};
use corelog_http_listener::Scheme;

pub(crate) const SESSION: &str = "corelog-session";
pub(crate) const SIGN_ON: &str = "corelog-sign-on";

fn name(kind: &str, request: &HeaderMap) -> String {
    let port = |host: &HeaderValue| host.to_str().ok()?.rsplit_once(':')?.1.parse::<u16>().ok();
    match request.get(HOST).and_then(port) {
        Some(port) => format!("{kind}-{port}"),
        None => kind.to_owned(),
    }
}

/// The id in the request's cookie.
pub(crate) fn session_id(request: &HeaderMap) -> Option<&str> {
    get(SESSION, request)
}

/// The value of the request's cookie of this kind.
pub(crate) fn get<'a>(kind: &str, request: &'a HeaderMap) -> Option<&'a str> {
    let name = name(kind, request);
    // Another program on this host may have set a cookie that is not ASCII.
    let lines = request.get_all(COOKIE).iter().map(HeaderValue::as_bytes);
    let pairs = lines.flat_map(|line| line.split(|byte| *byte == b';'));
    let mut pairs = pairs.filter_map(|pair| str::from_utf8(pair).ok()?.trim().split_once('='));
    pairs.find(|(found, _)| *found == name).map(|(_, id)| id)
}

/// The `Set-Cookie` that stores `id` until the browser closes, or without an id removes the cookie.
pub(crate) fn set(
    kind: &str,
    request: &HeaderMap,
    scheme: Scheme,
    id: Option<&str>,
) -> HeaderValue {
    // A reverse proxy may end TLS.
    let is_https = scheme == Scheme::Https
        || request.get(ORIGIN).is_some_and(|origin| origin.as_bytes().starts_with(b"https://"));
    let secure = if is_https { "; Secure" } else { "" };
    let (name, value) = (name(kind, request), id.unwrap_or("; Max-Age=0"));
    let text = format!("{name}={value}; Path=/api; HttpOnly; SameSite=Strict{secure}");
    HeaderValue::try_from(text).expect("an id is Base64")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_port_has_its_own_cookie() {
        let jar = HeaderValue::from_bytes(b"a=\xff; corelog-session-1=one; corelog-session=bare");
        let jar = jar.expect("a header");
        for (host, expected) in
            [("a:1", Some("one")), ("[::1]:1", Some("one")), ("a:2", None), ("[::1]", Some("bare"))]
        {
            let headers = [(HOST, HeaderValue::from_static(host)), (COOKIE, jar.clone())];
            assert_eq!(session_id(&HeaderMap::from_iter(headers)), expected, "{host}");
        }
    }
}
