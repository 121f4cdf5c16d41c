//! Chooses the proxy for a URL by the rules of Java's system properties, and opens tunnels.

use std::io::{self, Read, Write};
use std::net::Ipv6Addr;

use ureq::http::Uri;

use crate::properties::{Properties, SettingError};
use crate::sasl::quoted;

const EXEMPT: &str = "sasl.oauthbearer.non.proxy.hosts";
/// Exempt too, unless that setting is empty.
const LOCAL: &str = "localhost|127.*|[::1]|0.0.0.0|[::0]";
/// The longest response to CONNECT.
const MAX_HEAD_BYTES: usize = 64 << 10;

/// The proxy for the URLs of one scheme. It resolves their host names.
#[derive(Clone, Debug)]
pub(super) struct Proxy {
    /// Has a host and a port.
    pub(super) address: Uri,
    pub(super) is_socks: bool,
    /// Patterns of hosts in lower case, separated by `|`.
    exempt: String,
}

impl Proxy {
    /// The scheme's own proxy, or else that of both schemes, or else the SOCKS proxy.
    pub(super) fn of(properties: &Properties, url: &Uri) -> Result<Option<Proxy>, SettingError> {
        let (own, default_port) = if is_https(url) { ("https.", 443_u16) } else { ("http.", 80) };
        let name = |kind: &str, part: &str| format!("sasl.oauthbearer.{kind}proxy.{part}");
        let with_host = |kind: &'static str| Some((kind, properties.text(&name(kind, "host"))?));
        let Some((kind, host)) = [own, "", "socks."].into_iter().find_map(with_host) else {
            return Ok(None);
        };
        let port = |kind: &str, default: u16| properties.parse(&name(kind, "port"), default);
        let is_socks = kind == "socks.";
        let port = port(kind, if is_socks { 1080 } else { port(own, port("", default_port)?)? })?;
        let host = host.parse::<Ipv6Addr>().map_or_else(|_| host.into(), |ip| format!("[{ip}]"));
        let address = format!("http://{host}:{port}").parse::<Uri>().ok();
        let address = address.filter(|address| address.host() == Some(host.as_str()));
        let address = address.ok_or_else(|| {
            let remedy = "write the proxy's host without a scheme, a user or a port";
            SettingError::new(name(kind, "host"), "this is not a host name", remedy)
        })?;
        let exempt = match properties.get(EXEMPT) {
            Some("") => String::new(),
            listed => format!("{}|{LOCAL}", listed.unwrap_or_default().to_ascii_lowercase()),
        };
        Ok(Some(Proxy { address, is_socks, exempt }))
    }

    /// Whether a request for this URL passes the proxy.
    pub(super) fn serves(&self, url: &Uri) -> bool {
        let host = url.host().unwrap_or_default().to_ascii_lowercase();
        !self.exempt.split('|').any(|pattern| {
            let text = pattern.trim_matches('*');
            match (pattern.starts_with('*'), pattern.ends_with('*')) {
                (true, true) => host.contains(text),
                (true, false) => host.ends_with(text),
                (false, true) => host.starts_with(text),
                (false, false) => host == text,
            }
        })
    }

    /// Turns a connection to the proxy into one to the host of `url`.
    pub(super) fn tunnel(&self, socket: &mut (impl Read + Write), url: &Uri) -> io::Result<()> {
        if self.is_socks { socks(socket, url) } else { connect(socket, url) }
    }
}

pub(super) fn is_https(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

/// An IPv6 address has no brackets.
pub(super) fn host(url: &Uri) -> &str {
    url.host().unwrap_or_default().trim_matches(['[', ']'])
}

pub(super) fn port(url: &Uri) -> u16 {
    url.port_u16().unwrap_or(if is_https(url) { 443 } else { 80 })
}

fn take<const N: usize>(socket: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    socket.read_exact(&mut bytes).map(|()| bytes)
}

/// RFC 9110, 9.3.6.
fn connect(socket: &mut (impl Read + Write), url: &Uri) -> io::Result<()> {
    let target = format!("{}:{}", url.host().unwrap_or_default(), port(url));
    socket.write_all(format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n\r\n").as_bytes())?;
    let mut head: Vec<u8> = Vec::new();
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        if head.len() == MAX_HEAD_BYTES {
            return Err(io::Error::other("the response to CONNECT is larger than 64 KiB"));
        }
        head.extend(take::<1>(socket)?);
    }
    let head = String::from_utf8_lossy(&head);
    let status = head.lines().next().unwrap_or_default();
    match status.split(' ').nth(1) {
        Some("200") => Ok(()),
        _ => Err(io::Error::other(format!("the response to CONNECT is {}", quoted(status)))),
    }
}

/// RFC 1928, without authentication.
fn socks(socket: &mut (impl Read + Write), url: &Uri) -> io::Result<()> {
    socket.write_all(&[5, 1, 0])?;
    if take::<2>(socket)? != [5, 0] {
        return Err(io::Error::other("the proxy does not offer SOCKS 5 without a password"));
    }
    let host = host(url).as_bytes();
    let length = u8::try_from(host.len()).map_err(|_| io::Error::other("the host is too long"))?;
    socket.write_all(&[&[5, 1, 0, 3, length][..], host, &port(url).to_be_bytes()[..]].concat())?;
    let address_bytes = match take::<4>(socket)? {
        [5, 0, _, 1] => 4,
        [5, 0, _, 3] => take::<1>(socket)?[0],
        [5, 0, _, 4] => 16,
        [_, code, ..] => return Err(io::Error::other(format!("the SOCKS reply is {code}"))),
    };
    socket.read_exact(&mut vec![0; usize::from(address_bytes) + 2])
}
