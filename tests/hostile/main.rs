//! Bytes and behaviour of bad faith, over TCP against a real broker, which must stay up, within its
//! memory, of service to others, and quiet in its log; it answers with Kafka's code or hangs up.
//!
//! `site` is the broker with everything that is watched beside each test, `answer` what may come
//! back; `wide` makes requests; the other modules are the attacks.

mod answer;
mod bystander;
mod metrics;
mod site;

mod authorized;
mod batches;
mod bombs;
mod floods;
mod frames;
mod heavy;
mod logins;
mod memory;
mod requests;
mod wide;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Parser;
use corelog_live::report::Report;
use corelog_wire::populate::Seed;

use site::{Case, ORDINARY, Site};

/// Attacks a real broker with bad bytes.
#[derive(Debug, Parser)]
struct Options {
    /// The `corelog` binary
    #[arg(long, value_name = "PATH")]
    broker: PathBuf,
    /// Where the data directory is made
    #[arg(long, value_name = "DIR", default_value = "target/hostile")]
    dir: PathBuf,
    /// Tests whose name contains it
    #[arg(long, value_name = "TEXT", default_value = "")]
    only: String,
    /// Where random choices come from [default: the time]
    #[arg(long, value_name = "S", default_value_t = seed_of_now())]
    seed: u64,
    /// Also fail on latency, on resident size and on a single stall; needs an idle machine
    #[arg(long)]
    timings: bool,
    /// Repeat the wide requests for every API and version, not for a sample; harm more requests
    #[arg(long)]
    long: bool,
}

impl Options {
    /// Whether to run one repetition of a test. Those that `--only` names need not be sampled.
    fn runs(&self, name: &str, is_sampled: bool) -> bool {
        name.contains(&self.only) && (is_sampled || self.long || !self.only.is_empty())
    }
}

fn seed_of_now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
}

fn main() -> ExitCode {
    let options = Options::parse();
    println!("seed {}", options.seed);
    let mut report = Report::default();
    let mut site = None;
    report.test("start", || {
        site = Some(Site::start(&options, "ordinary", ORDINARY)?);
        Ok(String::new())
    });
    if let Some(site) = &mut site {
        let all = [
            frames::CASES,
            requests::CASES,
            batches::CASES,
            bombs::CASES,
            heavy::CASES,
            floods::CASES,
        ];
        for Case { name, attack } in all.into_iter().flatten() {
            if name.contains(&options.only) {
                report.test(name, || site.guard(|site| attack(site, &mut Seed(options.seed))));
            }
        }
    }
    drop(site);
    logins::test(&mut report, &options);
    memory::test(&mut report, &options);
    heavy::test_wide(&mut report, &options);
    authorized::test(&mut report, &options);
    report.close()
}
