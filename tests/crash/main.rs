//! Crash tests: a real broker, killed, restarted with other cores, with a full disk; whatever it
//! acknowledged must be there.
//!
//! `world` and `ledger` know what must be found; `writer`, `tail` and `admin` make the load;
//! `verify` reads everything back; `rounds`, `recycled`, `cores`, `churn`, `commits`, `full`,
//! `clock` and `directories` are the tests.

mod options;

mod batch;
mod ledger;
mod verify;
mod world;

mod admin;
mod churn;
mod clock;
mod load;
mod tail;
mod writer;

mod commits;
mod cores;
mod directories;
mod folder;
mod full;
mod mount;
mod power;
mod quiet_cuts;
mod recycled;
mod rounds;

use std::process::ExitCode;

use clap::Parser;
use corelog_live::report::Report;

use folder::Layer;
use options::{Cli, Options, Part};
use rounds::Crash;

fn main() -> ExitCode {
    let Cli { options, only } = Cli::parse();
    let wanted = |part| only.is_none_or(|only| only == part);
    if wanted(Part::Full)
        || wanted(Part::Power)
        || wanted(Part::Folder)
        || wanted(Part::Directories)
    {
        mount::make_private();
    }
    println!("seed {}", options.seed);
    let mut report = Report::default();
    if wanted(Part::Kill) {
        rounds::run(&options, Crash::Kill, &mut report);
    }
    if wanted(Part::Power) {
        recycled::run(&options, &mut report);
        rounds::run(&options, Crash::PowerCut, &mut report);
    }
    if wanted(Part::Folder) {
        quiet_cuts::run(&options, &mut report);
        rounds::run(&options, Crash::PowerCutUnder(Layer::Bindfs), &mut report);
        let fewer = Options { rounds: options.rounds.div_ceil(3), ..options.clone() };
        rounds::run(&fewer, Crash::PowerCutUnder(Layer::Overlay), &mut report);
    }
    if wanted(Part::Cores) {
        cores::run(&options, &mut report);
    }
    if wanted(Part::Groups) {
        churn::run(&options, &mut report);
        commits::run(&options, &mut report);
    }
    if wanted(Part::Full) {
        full::run(&options, &mut report);
    }
    if wanted(Part::Clock) {
        clock::run(&options, &mut report);
    }
    if wanted(Part::Directories) {
        directories::run(&options, &mut report);
    }
    report.close()
}
