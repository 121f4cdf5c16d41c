//! A damaged segment on a single node: the scrub reports it, and consumers lose only its batch.

use std::fs;

use crate::broker::{BrokerProcess, Directory};
use crate::{printed, text};

#[test]
fn a_flipped_bit_fails_one_batch_and_the_scrub_finds_it_unasked() {
    let directory = Directory::new();
    let broker = BrokerProcess::start_with(&directory, &["log.scrub.period.ms=0"]);
    printed(broker.ask(&["topic", "create", "t"]));
    for value in ["before\n", "victim\n", "after\n"] {
        printed(broker.feed(&["produce", "t"], value.as_bytes()));
    }
    assert!(broker.terminate().0.success());
    for topic in fs::read_dir(directory.0.join("topics")).expect("topics").flatten() {
        let path = topic.path().join("0/00000000000000000000.log");
        let mut bytes = fs::read(&path).expect("a segment");
        if let Some(at) = bytes.windows(6).position(|value| value == b"victim") {
            bytes[at] ^= 1;
            fs::write(path, bytes).expect("written");
        }
    }

    let broker = BrokerProcess::start_with(&directory, &["log.scrub.period.ms=0"]);
    printed(broker.feed(&["produce", "t"], b"later\n"));
    let consumed = broker.ask(&["consume", "t"]);
    assert_eq!(text(&consumed.stdout), "before\n");
    assert!(text(&consumed.stderr).contains("CORRUPT_MESSAGE"), "{consumed:?}");
    assert_eq!(printed(broker.ask(&["consume", "t", "--from", "2"])), "after\nlater\n");
    let status = broker.ask(&["cluster", "status"]);
    let is_shown = text(&status.stdout).contains("offsets 1 to 1 are damaged");
    assert!(is_shown && !status.status.success(), "{status:?}");
    assert!(broker.terminate().0.success());

    let mut broker = BrokerProcess::start_with(&directory, &["log.scrub.period.ms=500"]);
    let line = broker.logged_after("offsets 1 to 1 are damaged");
    for words in ["00000000000000000000.log", "`corelog topic skip-damage t --partition 0`"] {
        assert!(line.contains(words), "{line}");
    }
    assert!(broker.logged_after("the scrub has finished a pass").contains("damaged=1"));
    assert!(directory.0.join("scrub.cursor").exists());
}
