//! Asks a broker's HTTP listener.

use std::error::Error;
use std::thread::sleep;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use clap::Args;
use hyper::client::conn::http1::handshake;
use hyper::header::HOST;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::failure::Failure;
use super::output::OutputFormat;
use corelog_config::setting::Unit;
use corelog_config::{DEFAULT_HTTP_LISTENER, units};
use corelog_metrics::report::Health;
use corelog_metrics::traffic::Traffic;

const PATIENCE: Duration = Duration::from_secs(30);
const LARGEST_BODY: usize = 256 << 20;

/// What the commands that watch a broker are told.
#[derive(Debug, Args)]
pub(super) struct WatchArguments {
    /// The broker's http.listener
    #[arg(long, value_name = "HOST:PORT", env = "CORELOG_HTTP_LISTENER")]
    #[arg(default_value = DEFAULT_HTTP_LISTENER)]
    http: String,
    /// For how long traffic is measured, such as 500ms or 10s
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = interval)]
    interval: Duration,
    /// Show the traffic since the broker's start instead, at once
    #[arg(long, conflicts_with = "interval")]
    pub(super) since_start: bool,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    pub(super) output: OutputFormat,
}

fn interval(text: &str) -> Result<Duration, &'static str> {
    let ms = units::parse(text, Unit::Millis).filter(|ms| *ms >= 100);
    ms.map(|ms| Duration::from_millis(ms.unsigned_abs())).ok_or("at least 100ms, such as 5s")
}

impl WatchArguments {
    /// The JSON at a path.
    pub(super) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        let address = self.http.trim_start_matches("http://").trim_end_matches('/');
        let ask = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async { timeout(PATIENCE, get(address, path)).await? })
        };
        ask().map_err(|why| Failure::Http {
            url: format!("http://{address}{path}"),
            why: why.to_string(),
        })
    }

    /// The traffic of the next interval. `last` has the counters at the end of the one before.
    pub(super) fn measure(&self, last: &mut Option<Traffic>) -> Result<Traffic, Failure> {
        let earlier = last.take().map_or_else(|| self.get("/traffic"), Ok)?;
        if self.since_start {
            return Ok(earlier);
        }
        sleep(self.interval);
        Ok(last.insert(self.get("/traffic")?).clone().since(&earlier))
    }
}

async fn get<T: DeserializeOwned>(address: &str, path: &str) -> Result<T, Box<dyn Error>> {
    let socket = TcpStream::connect(address).await?;
    let (mut sender, connection) = handshake(TokioIo::new(socket)).await?;
    tokio::spawn(connection);
    let request = Request::get(path).header(HOST, address).body(Body::empty())?;
    let (head, body) = sender.send_request(request).await?.into_parts();
    let body = to_bytes(Body::new(body), LARGEST_BODY).await?;
    if head.status == StatusCode::OK {
        return Ok(serde_json::from_slice(&body)?);
    }
    let problem = serde_json::from_slice(&body).ok().and_then(|mut all: Health| all.problems.pop());
    Err(problem.map_or(head.status.to_string(), |problem| problem.reason).into())
}
