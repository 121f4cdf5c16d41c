//! The `WWW-Authenticate` headers of a refused login.

use axum::http::HeaderValue;
use axum::http::header::WWW_AUTHENTICATE;
use axum::response::Response;

/// Names the schemes of login that a listener accepts.
pub fn add_challenges(mut response: Response, bearer: bool) -> Response {
    let schemes = [r#"Basic realm="corelog", charset="UTF-8""#, r#"Bearer realm="corelog""#];
    for scheme in schemes.into_iter().take(if bearer { 2 } else { 1 }) {
        response.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(scheme));
    }
    response
}
