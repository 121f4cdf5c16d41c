//! An error response in Confluent's form.

use std::fmt;

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};

/// `{"error_code": code, "message": message}` under an HTTP status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    /// The status of the response.
    pub status: StatusCode,
    /// Confluent's code, such as 40401, or the status itself.
    pub code: u32,
    /// What is wrong, and what to do.
    pub message: String,
}

impl ApiError {
    /// An error whose status is the first three digits of `code`, or 500 if those are no error.
    pub fn new(code: u32, message: impl Into<String>) -> ApiError {
        let digits = code / 10_u32.pow(code.max(100).ilog10() - 2);
        let status = u16::try_from(digits).ok().filter(|status| (400..600).contains(status));
        let status = status.and_then(|status| StatusCode::from_u16(status).ok());
        let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        ApiError { status, code, message: message.into() }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ApiError {}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = serde_json::json!({"error_code": self.code, "message": self.message});
        let json = HeaderValue::from_static("application/json");
        (self.status, [(CONTENT_TYPE, json)], body.to_string()).into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_is_the_start_of_the_code() {
        for (code, status) in [(415, 415), (40401, 404), (422_003, 422), (0, 500), (20001, 500)] {
            assert_eq!(ApiError::new(code, "").status, status, "{code}");
        }
    }
}
