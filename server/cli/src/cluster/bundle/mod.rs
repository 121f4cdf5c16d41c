//! `corelog cluster bundle`: what a bug report needs of all nodes, in one archive.
//!
//! ```text
//! members (who is there) -> collect (threads) -> contents (ask, redact) -> archive, index
//! ```

mod archive;
mod collect;
mod contents;
mod destination;
mod index;
mod members;
mod redact;

use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::Args;

use crate::client::ClientArguments;
use crate::embedded;
use crate::failure::Failure;
use crate::output::{self, counted};
use crate::progress;
use archive::Archive;
use collect::{Collection, Event};
use index::{Index, Summary};

const LONGEST_TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(Debug, Args)]
pub(crate) struct BundleArguments {
    /// The .tar.gz to create, or - for standard output [default: corelog-bundle-TIME.tar.gz]
    file: Option<PathBuf>,
    /// Ask these controllers, separated by commas, in place of a broker; finds only the quorum's
    /// nodes
    #[arg(long, alias = "bootstrap-controller", value_name = "HOST:PORT")]
    controller: Option<String>,
    /// After this time, write what has arrived
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = timeout)]
    timeout: Duration,
    #[command(flatten)]
    client: ClientArguments,
}

fn timeout(text: &str) -> Result<Duration, &'static str> {
    let time = humantime::parse_duration(text).ok();
    let allowed = Duration::from_secs(1)..=LONGEST_TIMEOUT;
    time.filter(|time| allowed.contains(time)).ok_or("give a time from 1s to 1h, such as 90s")
}

pub(super) fn run(arguments: &BundleArguments) -> Result<(), Failure> {
    let created = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    let name = format!("corelog-bundle-{}", created.replace(['-', ':'], ""));
    let file = arguments.file.clone().unwrap_or_else(|| format!("{name}.tar.gz").into());
    if file == Path::new("-") {
        return stream(arguments, &name, created);
    }
    if embedded::current().is_some() {
        return Err(Failure::Usage("the console writes no file; give `-`".to_owned()));
    }
    destination::check(&file)?;
    // Nothing is on the disk until all is there, so an interruption leaves nothing behind.
    let mut bytes = Vec::new();
    let index = write(arguments, &name, created, &mut bytes)?;
    destination::create(&file, &bytes)?;
    let file = file.display().to_string();
    output::print(arguments.client.output, &Summary { file, bytes: bytes.len(), index })
}

fn stream(arguments: &BundleArguments, name: &str, created: String) -> Result<(), Failure> {
    if embedded::current().is_none() && io::stdout().is_terminal() {
        let why = "standard output is a terminal; redirect it, or name a file";
        return Err(Failure::Usage(why.to_owned()));
    }
    let mut out = output::stream();
    let index = write(arguments, name, created, &mut out)?;
    out.flush()?;
    if let missing @ 1.. = index.missing() {
        let files = counted(missing, "file");
        output::print_warning(format_args!("the bundle lacks {files}; its index.json says why"));
    }
    Ok(())
}

/// Writes each file as it arrives, and the index last.
fn write(
    arguments: &BundleArguments,
    name: &str,
    created: String,
    out: impl Write,
) -> Result<Index, Failure> {
    let BundleArguments { controller, timeout, client, .. } = arguments;
    let addresses = controller.as_ref().unwrap_or(&client.bootstrap);
    progress::set(format_args!("asking {addresses} for the nodes"));
    let mut collection = Collection::start(addresses, *timeout).inspect_err(|failure| {
        if controller.is_none() && matches!(failure, Failure::Client(_)) {
            progress::note("if no broker responds, ask the controllers with --controller");
        }
    })?;
    let (mut archive, mut index) = (Archive::new(name, out), Index::new(created));
    for event in &mut collection {
        match event {
            Event::Expected(paths) => index.expect(paths),
            Event::Members(members) => index.set_members(&members),
            Event::File(path, Err(why)) => index.miss(path, &why),
            Event::File(path, Ok(content)) => {
                archive.add(&path, &content)?;
                index.add(path, &content);
            }
        }
        progress::set(format_args!("waiting for {}", counted(index.awaited(), "file")));
    }
    let waited = humantime::format_duration(*timeout);
    index.close(&format!(
        "it has not arrived within {waited}; `corelog cluster status` shows whether a node is \
         stalled; if it is only slow, raise --timeout"
    ));
    archive.add(index::FILE, &contents::json(&index))?;
    archive.finish()?;
    Ok(index)
}
