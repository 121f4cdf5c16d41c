//! Reads a document of the identity provider from a file or over HTTPS.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ureq::http::{Response, Uri};
use ureq::unversioned::transport::{Connector, TcpConnector};
use ureq::{Agent, Body};
use zeroize::Zeroizing;

use super::proxy::{Proxy, host, is_https, port};
use super::route::Route;
use crate::properties::{Properties, SettingError};
use crate::sasl::quoted;
use crate::sasl::settings::{MAX_DOCUMENT_BYTES, Settings, read_file};
use crate::tls::{self, TlsClient};

pub(super) const ALLOWED: &str = "sasl.oauthbearer.allowed.urls";
/// Java's default.
const MAX_REDIRECTS: usize = 20;
/// For a request with its redirects, unless `sasl.login.*.timeout.ms` add up to more.
const TIMEOUT_MS: u64 = 10_000;
/// The prefixes of the only TLS settings of a node that also apply to the identity provider.
const INHERITED: [&str; 2] = [DEFAULT_TRUSTSTORE, "ssl.crl.required"];
const DEFAULT_TRUSTSTORE: &str = "ssl.default.truststore.";

/// A checked URL. `Display` omits its query.
pub(super) enum Location {
    File(String),
    Http(Box<Endpoint>),
}

/// An `https:` or `http:` URL.
pub(super) struct Endpoint {
    url: Uri,
    /// Whether `sasl.oauthbearer.allowed.urls` has it, so that `http:` may leave this machine.
    is_listed: bool,
    route: Route,
    tls_options: Properties,
    timeout: Duration,
}

/// The parts of a request for a token.
#[derive(Clone, Copy, Default)]
pub(super) struct Grant<'a> {
    pub(super) authorization: Option<&'a str>,
    /// Without fields, the method is GET.
    pub(super) form: &'a [(&'a str, &'a str)],
}

impl Grant<'_> {
    fn has_secret(self) -> bool {
        self.authorization.is_some() || !self.form.is_empty()
    }
}

impl Location {
    /// Trusts the certificates that the login module's `ssl.*` options name, or else the default.
    pub(super) fn new(
        name: &str,
        url: &str,
        settings: &Settings,
    ) -> Result<Location, SettingError> {
        let is_listed = is_listed(name, url, &settings.properties)?;
        if let Some(path) = url.strip_prefix("file:") {
            let path = path.strip_prefix("//").unwrap_or(path);
            return Ok(Location::File(path.replace("%20", " ")));
        }
        let url = parse(url, is_listed).map_err(|fault| {
            let remedy = format!("use an https: or a file: URL, or list an http: URL in {ALLOWED}");
            SettingError::new(name, fault, remedy)
        })?;
        let timeout = |name| settings.properties.parse(name, 0_u32).map(u64::from);
        let ms = timeout("sasl.login.connect.timeout.ms")? + timeout("sasl.login.read.timeout.ms")?;
        let timeout = Duration::from_millis(ms.max(TIMEOUT_MS));
        let tls_options = tls_options(settings);
        let tls = is_https(&url).then(|| trust(settings, &tls_options)).transpose()?;
        let route = Route { proxy: Proxy::of(&settings.properties, &url)?, tls };
        Ok(Location::Http(Box::new(Endpoint { url, is_listed, route, tls_options, timeout })))
    }

    pub(super) fn is_file(&self) -> bool {
        matches!(self, Location::File(_))
    }

    pub(super) fn get(&self) -> Result<Zeroizing<String>, String> {
        match self {
            Location::File(path) => read_file(path).map_err(|error| error.to_string()),
            Location::Http(endpoint) => match endpoint.call(Grant::default())? {
                (200, body) => Ok(body),
                (status, _) => Err(bad_status(status)),
            },
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::File(path) => f.write_str(path),
            Location::Http(endpoint) => f.write_str(&without_query(&endpoint.url)),
        }
    }
}

impl Endpoint {
    /// The status and the body, after any redirects.
    pub(super) fn call(&self, mut grant: Grant) -> Result<(u16, Zeroizing<String>), String> {
        if let Some(Err(error)) = self.route.tls.as_ref().map(|tls| tls.reload(&self.tls_options)) {
            tracing::warn!("the old certificates for the identity provider stay in use: {error}");
        }
        let (mut url, start) = (self.url.clone(), Instant::now());
        for _ in 0..=MAX_REDIRECTS {
            let mut route = self.route.clone();
            route.proxy.take_if(|proxy| !proxy.serves(&url));
            let failed = |error: ureq::Error| self.explain(&error, &url, &route);
            let left = self.timeout.saturating_sub(start.elapsed());
            let mut response = send(&url, &route, grant, left).map_err(failed)?;
            let status = response.status().as_u16();
            let target = response.headers().get("location").and_then(|it| it.to_str().ok());
            let Some(target) = target.filter(|_| matches!(status, 300..=303 | 307 | 308)) else {
                let body = response.body_mut().with_config().limit(MAX_DOCUMENT_BYTES);
                return Ok((status, Zeroizing::new(body.read_to_string().map_err(failed)?)));
            };
            url = self.redirect(&url, target, grant.has_secret())?;
            if status < 307 {
                grant.form = &[];
            }
        }
        Err(format!("there are more than {MAX_REDIRECTS} redirects"))
    }

    /// As in Java, a redirect keeps its scheme, and a secret goes to no other host or port.
    pub(super) fn redirect(&self, from: &Uri, to: &str, has_secret: bool) -> Result<Uri, String> {
        let to = parse(&resolve(from, to), self.is_listed || is_https(from));
        let to = to.map_err(|fault| format!("a redirect is not followed: {fault}"))?;
        let is_same = host(&to).eq_ignore_ascii_case(host(from)) && port(&to) == port(from);
        let fault = match to.scheme() == from.scheme() {
            false => "changes the scheme",
            true if has_secret && !is_same => "would take the client secret to another server",
            true => return Ok(to),
        };
        let to = quoted(&without_query(&to));
        Err(format!("the redirect to {to} {fault}; configure that URL if you trust it"))
    }

    fn explain(&self, error: &ureq::Error, url: &Uri, route: &Route) -> String {
        let mut why = match error {
            ureq::Error::BodyExceedsLimit(_) => "the response is larger than 4 MiB".to_owned(),
            ureq::Error::Io(cause) => {
                let of_tls = cause.get_ref().and_then(|it| it.downcast_ref::<rustls::Error>());
                of_tls.map_or_else(|| cause.to_string(), tls::explain)
            }
            _ => error.to_string(),
        };
        if let Some(proxy) = route.proxy.as_ref().and_then(|proxy| proxy.address.authority()) {
            why = format!("through the proxy {proxy}: {why}");
        }
        if *url != self.url {
            why = format!("after a redirect to {}: {why}", quoted(&without_query(url)));
        }
        why
    }
}

/// Whether `sasl.oauthbearer.allowed.urls` has the URL. It must, unless it is empty.
pub(super) fn is_listed(name: &str, url: &str, of: &Properties) -> Result<bool, SettingError> {
    let allowed = of.list(ALLOWED);
    if !allowed.contains(&url) && !allowed.is_empty() {
        let remedy = format!("add it there, or to -Dorg.apache.kafka.{ALLOWED} in KAFKA_OPTS");
        return Err(SettingError::new(name, format!("the URL is not in {ALLOWED}"), remedy));
    }
    Ok(!allowed.is_empty())
}

fn send(
    url: &Uri,
    route: &Route,
    grant: Grant,
    timeout: Duration,
) -> Result<Response<Body>, ureq::Error> {
    let config = Agent::config_builder()
        .timeout_global(Some(timeout))
        .http_status_as_error(false)
        .max_redirects(0)
        .max_idle_connections(0)
        .proxy(None)
        .user_agent("corelog")
        .accept(if grant.has_secret() { "application/json" } else { "*/*" })
        .build();
    let connector = ().chain(TcpConnector::default()).chain(route.clone());
    let agent = Agent::with_parts(config, connector, route.clone());
    match (grant.authorization, grant.form) {
        (None, []) => agent.get(url).call(),
        (None, form) => agent.post(url).send_form(form.iter().copied()),
        (Some(secret), []) => agent.get(url).header("Authorization", secret).call(),
        (Some(secret), form) => {
            agent.post(url).header("Authorization", secret).send_form(form.iter().copied())
        }
    }
}

pub(super) fn parse(url: &str, allows_http: bool) -> Result<Uri, &'static str> {
    let url: Uri = url.parse().map_err(|_| "this is not a URL")?;
    if url.authority().is_some_and(|authority| authority.as_str().contains('@')) {
        return Err("the URL contains a user name");
    }
    let is_loopback = host(&url).eq_ignore_ascii_case("localhost")
        || host(&url).parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    match url.scheme_str() {
        Some("http") if !is_loopback && !allows_http => {
            Err("http: to another machine lets the network read and replace keys and tokens")
        }
        Some("http" | "https") => Ok(url),
        _ => Err("the URL's scheme is not supported"),
    }
}

/// The URL that a reference means at `base` (RFC 3986, 5.2).
fn resolve(base: &Uri, reference: &str) -> String {
    let (path, query) = reference.split_at(reference.find(['?', '#']).unwrap_or(reference.len()));
    let scheme = base.scheme_str().expect("a checked URL has a scheme");
    if path.split('/').next().is_some_and(|first| first.contains(':')) {
        return reference.to_owned();
    } else if path.starts_with("//") {
        return format!("{scheme}:{reference}");
    }
    let mut merged = if path.starts_with('/') { "/" } else { base.path() }.to_owned();
    let cut_last = |path: &mut String| path.truncate(path.rfind('/').map_or(0, |at| at + 1));
    for segment in path.trim_start_matches('/').split_inclusive('/') {
        cut_last(&mut merged);
        match segment.trim_end_matches('/') {
            ".." if merged != "/" => {
                merged.pop();
                cut_last(&mut merged);
            }
            "." | ".." => {}
            _ => merged += segment,
        }
    }
    format!("{scheme}://{}{merged}{query}", base.authority().expect("a checked URL has a host"))
}

fn without_query(url: &Uri) -> String {
    url.to_string().split('?').next().unwrap_or_default().to_owned()
}

pub(super) fn bad_status(status: u16) -> String {
    format!("the HTTP status is {status}")
}

fn tls_options(settings: &Settings) -> Properties {
    let (mut options, node) = (Properties::default(), &settings.properties);
    for name in node.names().filter(|name| INHERITED.iter().any(|it| name.starts_with(it))) {
        options.set(name, node.get(name).unwrap_or_default());
    }
    for (name, value) in settings.module().into_iter().flat_map(|module| module.prefixed("ssl.")) {
        options.set(format!("ssl.{name}"), value.clone());
    }
    options
}

fn trust(settings: &Settings, options: &Properties) -> Result<Arc<TlsClient>, SettingError> {
    TlsClient::new(options).map(Arc::new).map_err(|error| {
        if error.setting.starts_with(DEFAULT_TRUSTSTORE) {
            return error;
        }
        let fault = format!("the login module's option {}: {}", error.setting, error.fault);
        SettingError::new(&settings.source, fault, error.remedy)
    })
}
