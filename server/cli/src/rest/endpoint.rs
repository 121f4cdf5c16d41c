//! The URL of a service.

use std::fmt;
use std::net::IpAddr;

use corelog_security::secret::Secret;
use hyper::Uri;
use percent_encoding::percent_decode_str;

/// `Display` leaves out the credentials.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub(crate) is_https: bool,
    /// Without the brackets of an IPv6 address.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The host and the port as they were written.
    pub(crate) authority: String,
    /// What precedes each route, without a slash at the end.
    pub(crate) path: String,
    /// `USER:PASSWORD`
    pub(crate) user_info: Option<Secret>,
}

impl Endpoint {
    /// URLs separated by commas. The error continues a sentence such as "the registry's". It quotes
    /// nothing, since a URL may have a password.
    pub(crate) fn list(urls: &str) -> Result<Vec<Endpoint>, String> {
        let parsed = urls.split(',').map(|url| Endpoint::parse(url.trim()));
        parsed
            .collect::<Option<_>>()
            .ok_or_else(|| "URL is not like http://HOST:PORT or https://HOST:PORT/PATH".to_owned())
    }

    fn parse(url: &str) -> Option<Endpoint> {
        let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
        let is_https = scheme.eq_ignore_ascii_case("https");
        if !(is_https || scheme.eq_ignore_ascii_case("http")) || rest.contains(['?', '#']) {
            return None;
        }
        let uri: Uri = format!("http://{rest}").parse().ok()?;
        let written = uri.authority()?.as_str();
        let (user_info, authority) = match written.rsplit_once('@') {
            Some((info, rest)) => (Some(percent_decode_str(info).decode_utf8().ok()?), rest),
            None => (None, written),
        };
        let host = uri.host().filter(|host| !host.is_empty())?;
        let port = match authority.strip_prefix(host)? {
            "" if is_https => 443,
            "" => 80,
            port => port.strip_prefix(':')?.parse().ok()?,
        };
        Some(Endpoint {
            is_https,
            host: host.trim_matches(['[', ']']).to_owned(),
            port,
            authority: authority.to_owned(),
            path: uri.path().trim_end_matches('/').to_owned(),
            user_info: user_info.map(|info| Secret::from(&*info)),
        })
    }

    /// Whether one of the addresses `HOST:PORT[,HOST:PORT...]` has this host.
    pub(crate) fn is_host_of(&self, addresses: &str) -> bool {
        addresses.split(',').any(|address| {
            let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
            let host = host.trim().trim_matches(['[', ']']);
            host.eq_ignore_ascii_case(&self.host) || (is_loopback(host) && is_loopback(&self.host))
        })
    }
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority, self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_have_defaults_and_print_no_password() {
        for (url, printed, host, port, user_info) in [
            ("r:8081", "http://r:8081", "r", 8081, None),
            ("HTTPS://r/apis/v7/", "https://r/apis/v7", "r", 443, None),
            ("http://[::1]:1/", "http://[::1]:1", "::1", 1, None),
            ("http://a:p%40w@r", "http://r", "r", 80, Some("a:p@w")),
        ] {
            let parsed = Endpoint::parse(url).expect(url);
            let info = parsed.user_info.as_ref().map(Secret::expose);
            assert_eq!(parsed.to_string(), printed);
            assert_eq!((parsed.host.as_str(), parsed.port, info), (host, port, user_info));
        }
        for url in ["", "ftp://r", "http://", "r:99999", "r:x", "http://r/?a", "r:1,", "a b"] {
            assert!(Endpoint::list(url).is_err(), "{url}");
        }
    }
}
