//! Several data directories: partitions that move between them, and a directory that is gone.

mod failures;
mod moves;
mod site;

use std::fs;

use corelog_live::report::{Outcome, Report};

use crate::options::Options;
use site::Site;

type Test = fn(&mut Site) -> Outcome;

const TESTS: [(&str, Test); 8] = [
    ("any-order-and-more-than-cores", moves::any_order),
    ("there-and-back", moves::there_and_back),
    ("moves-cancelled", moves::cancelled),
    ("moves-killed", moves::killed),
    ("missing-at-a-start", failures::missing),
    ("given-up", failures::given_up),
    ("refused", failures::refused),
    ("fails-while-running", failures::while_running),
];

/// Runs the tests. The directory of one that fails is left as evidence.
pub(crate) fn run(options: &Options, report: &mut Report) {
    for (name, test) in TESTS {
        report.test(&format!("directories/{name}"), || {
            let dir = options.dir.join(format!("directories-{name}"));
            let _ = fs::remove_dir_all(&dir);
            let words = test(&mut Site::new(options, &dir)?)?;
            Ok(fs::remove_dir_all(dir).map(|()| words)?)
        });
    }
}
