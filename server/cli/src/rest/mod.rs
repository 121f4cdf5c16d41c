//! HTTP for the clients of REST APIs: a schema registry's and Kafka Connect's.
//!
//! - `endpoint`: a service's URL
//! - `transport`: requests on a kept connection to one of several nodes

mod endpoint;
mod transport;

use std::fmt::Display;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use corelog_client::ClientSettings;
use corelog_security::secret::Secret;
use corelog_security::tls::TlsClient;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

pub(super) use endpoint::Endpoint;
pub(super) use transport::{Service, Transport};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A name as a segment of a path, or as the value of a parameter. A server would resolve the
/// segments `.` and `..`.
pub(super) fn encoded(name: &str) -> impl Display {
    utf8_percent_encode(name, if matches!(name, "." | "..") { NON_ALPHANUMERIC } else { RESERVED })
}

/// The `Authorization` header for `USER:PASSWORD`.
pub(super) fn basic(user_info: &str) -> Secret {
    format!("Basic {}", BASE64_STANDARD.encode(user_info)).into()
}

/// TLS as for the brokers. A setting `ssl.*` after `prefix` overrides the one without.
pub(super) fn tls(prefix: &str) -> Result<Arc<TlsClient>, String> {
    let settings = ClientSettings::current();
    let own = settings.properties().names().filter_map(|name| name.strip_prefix(prefix));
    let own = own.filter(|name| name.starts_with("ssl.")).count();
    let loaded = match own {
        0 => settings.tls(),
        _ => TlsClient::new(&settings.properties().with_prefix(prefix)).map(Into::into),
    };
    loaded.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_segment() {
        for (name, segment) in [
            ("a.b-c_d", "a.b-c_d"),
            (".", "%2E"),
            ("..", "%2E%2E"),
            ("../a b?c#%", "..%2Fa%20b%3Fc%23%25"),
        ] {
            assert_eq!(encoded(name).to_string(), segment);
        }
    }
}
