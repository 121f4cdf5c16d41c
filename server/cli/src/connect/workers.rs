//! The workers of one Connect cluster: their URLs, their login, and requests with retries.

use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use corelog_client::{ClientSettings, SecurityFlags};
use corelog_config::connect_clusters;
use corelog_security::properties::Properties;
use corelog_security::secret::Secret;
use corelog_security::tls::TlsClient;
use hyper::{Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::secrets::Secrets;
use crate::failure::Failure;
use crate::output::OutputFormat;
use crate::rest::{self, Endpoint, Service, Transport};
use crate::{embedded, progress};

const URL_VARIABLE: &str = "CORELOG_CONNECT_URL";
const DEFAULT_URL: &str = "http://127.0.0.1:8083";
const CLUSTERS: &str = "console.connect.clusters";
const CLUSTERS_VARIABLE: &str = "CORELOG_CONSOLE_CONNECT_CLUSTERS";
const USER_INFO: &str = "connect.basic.auth.user.info";
const NO_API: &str = "is this a Connect worker, and has it started?";

const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Longer than a worker waits for its leader.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(100);
/// The pauses before the repeats of a request during a start or a rebalance.
const PAUSES_MS: [u64; 8] = [100, 400, 1000, 2000, 4000, 7500, 7500, 7500];

#[derive(Debug, Args)]
pub(crate) struct WorkerArguments {
    /// The REST API of one or more workers, separated by commas [default: CORELOG_CONNECT_URL,
    /// else http://127.0.0.1:8083]
    #[arg(long, value_name = "URL")]
    workers: Option<String>,
    /// The workers with this name in console.connect.clusters, from the file of --command-config
    /// or from CORELOG_CONSOLE_CONNECT_CLUSTERS
    #[arg(long, value_name = "NAME", conflicts_with = "workers")]
    cluster: Option<String>,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    pub(super) output: OutputFormat,
    // Installed for the whole process before the command runs.
    #[command(flatten)]
    _security: SecurityFlags,
}

impl WorkerArguments {
    /// `change` says what is changed. The console then asks for more rights, and audits it.
    pub(super) fn open(&self, change: Option<&str>) -> Result<Workers, Failure> {
        let invocation = embedded::current();
        let urls = match (&invocation, &self.cluster) {
            (Some(invocation), Some(name)) => {
                invocation.services.connect_urls(name, change).map_err(Failure::Console)?
            }
            (Some(_), None) => {
                return Err(Failure::Usage(format!("use --cluster with a name in {CLUSTERS}")));
            }
            (None, _) => self.urls_at_terminal().map_err(Failure::Usage)?,
        };
        let endpoints = Endpoint::list(&urls);
        let endpoints = endpoints.map_err(|why| Failure::Usage(format!("a worker's {why}")))?;
        let (count, service) = (endpoints.len(), Worker { is_console: invocation.is_some() });
        let transport = Transport::new(service, endpoints).map_err(Failure::Declined)?;
        Ok(Workers { transport, count, started: None, secrets: Secrets::default() })
    }

    fn urls_at_terminal(&self) -> Result<String, String> {
        let variable = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
        match (&self.workers, &self.cluster) {
            (Some(urls), _) if urls.contains('@') => Err(format!(
                "a password in --workers shows in the process list; put the URL into \
                 {URL_VARIABLE}, or {USER_INFO} into the file of --command-config"
            )),
            (Some(urls), _) => Ok(urls.clone()),
            (None, Some(name)) => {
                let in_file = ClientSettings::current().properties().text(CLUSTERS);
                let clusters = in_file.map(str::to_owned).or_else(|| variable(CLUSTERS_VARIABLE));
                urls_of(&clusters.unwrap_or_default(), name)
            }
            (None, None) => Ok(variable(URL_VARIABLE).unwrap_or_else(|| DEFAULT_URL.to_owned())),
        }
    }
}

fn urls_of(clusters: &str, name: &str) -> Result<String, String> {
    let places = format!("{CLUSTERS_VARIABLE}, or {CLUSTERS} in the file of --command-config");
    let clusters = connect_clusters(clusters)
        .ok_or_else(|| format!("{places}: expected NAME=URL[|URL],... with each name once"))?;
    let urls = clusters.iter().find(|cluster| cluster.0 == name).map(|cluster| cluster.1.join(","));
    urls.ok_or_else(|| {
        format!(
            "there is no Connect cluster `{name}`; add {name}=URL to {places}, or use --workers"
        )
    })
}

/// The login to the brokers never goes to a worker. In the console no setting of the process does.
struct Worker {
    is_console: bool,
}

impl Service for Worker {
    const NOUN: &str = "worker";
    const REMEDY: &str = "does a Connect worker run at this URL?";
    const CONTENT_TYPE: &str = "application/json";
    const ACCEPT: &str = "application/json";
    const LARGEST_BODY: usize = 32 << 20;

    fn response_timeout(method: &Method) -> Duration {
        if method == Method::GET { READ_TIMEOUT } else { CHANGE_TIMEOUT }
    }

    fn tls(&self) -> Result<Arc<TlsClient>, String> {
        if !self.is_console {
            return rest::tls("connect.");
        }
        TlsClient::new(&Properties::default()).map(Arc::new).map_err(|error| error.to_string())
    }

    fn authorization(&self, endpoint: &Endpoint, is_private: bool) -> Result<Secret, String> {
        if let Some(info) = &endpoint.user_info {
            return Ok(rest::basic(info.expose()));
        }
        if self.is_console {
            return Err(format!(
                "the worker requires a login; add USER:PASSWORD@ to its URL in {CLUSTERS}"
            ));
        }
        match ClientSettings::current().properties().text(USER_INFO) {
            Some(info) if !info.contains(':') => {
                Err(format!("{USER_INFO} is not like USER:PASSWORD"))
            }
            Some(info) if is_private => Ok(rest::basic(info)),
            Some(_) => Err(format!(
                "the worker has no TLS, so {USER_INFO} was not sent; use https://, or put \
                 USER:PASSWORD@ into the URL in {URL_VARIABLE}"
            )),
            None => Err(format!(
                "the worker requires a login, and never gets that of the brokers; set {USER_INFO} \
                 in the file of --command-config, or USER:PASSWORD@ in the URL in {URL_VARIABLE}"
            )),
        }
    }
}

pub(super) struct Workers {
    transport: Transport<Worker>,
    count: usize,
    /// The URL of the latest worker that has served a request.
    started: Option<String>,
    /// Hidden in the workers' errors.
    pub(super) secrets: Secrets,
}

#[derive(Deserialize)]
struct Refusal {
    message: Option<String>,
    error_code: Option<u32>,
}

/// `None` in place of a refusal with one of these statuses.
pub(super) fn unless<T>(
    statuses: &[u16],
    result: Result<T, Failure>,
) -> Result<Option<T>, Failure> {
    match result {
        Err(Failure::Connect { status: Some(status), .. }) if statuses.contains(&status) => {
            Ok(None)
        }
        other => other.map(Some),
    }
}

/// For a route that workers have had since this `version` of Kafka.
pub(super) fn since<T>(version: &str, mut result: Result<T, Failure>) -> Result<T, Failure> {
    if let Err(Failure::Connect { status: Some(404 | 405), why }) = &mut result {
        *why = format!("{why}; this command needs workers of Kafka {version} or later");
    }
    result
}

impl Workers {
    /// Of the worker in use, without credentials.
    pub(super) fn url(&self) -> String {
        self.transport.endpoint().to_string()
    }

    pub(super) fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, Failure> {
        self.call(&Method::GET, path, None)
    }

    pub(super) fn call<T: DeserializeOwned>(
        &mut self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, Failure> {
        let body = Bytes::from(body.map(Value::to_string).unwrap_or_default());
        let (status, body) = self.send(method, path, &body)?;
        if !status.is_success() {
            let why = self.refusal(status, path, &body);
            return Err(Failure::Connect { status: Some(status.as_u16()), why });
        }
        // The parser's message would quote values.
        serde_json::from_slice(if body.is_empty() { &b"null"[..] } else { &body }).map_err(|_| {
            self.failure(&format!("unexpected response to {path}; is this a Connect worker?"))
        })
    }

    /// Goes on to the next worker if one fails or still starts, and waits out a rebalance.
    fn send(
        &mut self,
        method: &Method,
        path: &str,
        body: &Bytes,
    ) -> Result<(StatusCode, Bytes), Failure> {
        let (mut pauses, mut untried) = (PAUSES_MS.into_iter(), self.count - 1);
        loop {
            self.transport.reach().map_err(|why| match self.count {
                1 => self.failure(&why),
                count => self.failure(&format!("none of {count} workers answers: {why}")),
            })?;
            let (status, response) = match self.transport.send(method, path, body) {
                Ok(response) => response,
                Err(why) if untried == 0 => return Err(self.failure(&why)),
                Err(_) => {
                    untried -= 1;
                    self.transport.fail_over();
                    continue;
                }
            };
            if status.is_success() {
                self.started = Some(self.url());
            }
            let is_starting = self.is_starting(status, &response);
            let is_repeated = is_starting || is_transient(status, &response);
            let pause = match pauses.next().filter(|_| is_repeated && !embedded::is_cancelled()) {
                Some(pause) => pause,
                None if is_starting => return Err(self.failure(&format!("{status}; {NO_API}"))),
                None => return Ok((status, response)),
            };
            progress::set(format_args!("waiting for the workers ({status})"));
            sleep(Duration::from_millis(pause));
            if status != StatusCode::CONFLICT {
                self.transport.fail_over();
            }
        }
    }

    /// A worker opens its port long before it has routes. Its own 404 has an `error_code`.
    fn is_starting(&self, status: StatusCode, body: &[u8]) -> bool {
        status == StatusCode::NOT_FOUND
            && self.started != Some(self.url())
            && !serde_json::from_slice(body).is_ok_and(|it: Refusal| it.error_code.is_some())
    }

    fn refusal(&self, status: StatusCode, path: &str, body: &[u8]) -> String {
        let message = serde_json::from_slice(body).ok().and_then(|it: Refusal| it.message);
        let remedy = match message {
            Some(message) => return format!("{} ({status})", self.secrets.hide(&message)),
            None if status.is_redirection() => "redirects are not followed; use the final URL",
            None if status == StatusCode::BAD_REQUEST && path.contains('%') => {
                "a worker cannot address the names `.` and `..`, or one with `/`, `\\` or `%`"
            }
            None => NO_API,
        };
        format!("{}: {status}; {remedy}", self.url())
    }

    fn failure(&self, why: &str) -> Failure {
        Failure::Connect { status: None, why: format!("{}: {why}", self.url()) }
    }
}

/// Connect has 409 for a rebalance and for a name that is taken, and 500 for a leader that is gone.
fn is_transient(status: StatusCode, body: &[u8]) -> bool {
    let says = |words: &str| String::from_utf8_lossy(body).contains(words);
    match status.as_u16() {
        409 => !says("already exists"),
        429 | 502..=504 => true,
        500 => says("Error trying to forward REST request"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_found_by_its_whole_name() {
        let clusters = "ab=http://u:p=w@a|http://b, a = http://c";
        for (name, urls) in
            [("ab", Some("http://u:p=w@a,http://b")), ("a", Some("http://c")), ("b", None)]
        {
            assert_eq!(urls_of(clusters, name).ok().as_deref(), urls, "{name}");
        }
    }

    #[test]
    fn the_console_sends_only_the_login_in_the_url() {
        let console = Worker { is_console: true };
        let login = |url| console.authorization(&Endpoint::list(url).expect(url)[0], true);
        assert_eq!(login("http://a:b@w"), Ok("Basic YTpi".into()));
        assert!(login("https://w").is_err_and(|why| why.contains(CLUSTERS)));
    }
}
