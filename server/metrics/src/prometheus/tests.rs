//! The documentation lists what the tables have.

use std::{env, fs};

use super::family::Family;
use super::{controller, crossings, kafka, own, remote, scheduled};

/// From here on the page is made of the tables.
const FIRST_TITLE: &str = "## Corelog's names\n";

fn table(families: &[Family]) -> String {
    let rows = families.iter().map(|Family { name, alias, kind, labels, help, .. }| {
        assert!(!help.is_empty(), "{name}");
        let alias = alias.map(|alias| format!(", `{alias}`")).unwrap_or_default();
        format!("| `{name}`{alias} | {kind} | {} | {help} |\n", labels.join(", "))
    });
    format!("\n| name | type | labels | meaning |\n|---|---|---|---|\n{}", String::from_iter(rows))
}

#[test]
fn the_documentation_lists_every_metric() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/metrics.md");
    let committed = fs::read_to_string(path).expect("the page");
    let (prose, _) = committed.split_once(FIRST_TITLE).expect("the title");
    let (own, kafka) = (table(own::FAMILIES), table(kafka::FAMILIES));
    let (remote, crossings) = (table(remote::FAMILIES), table(crossings::FAMILIES));
    let page = format!("{prose}{FIRST_TITLE}{own}\n## The object store\n{remote}");
    let page = format!("{page}\n## Scheduled delivery\n{}", table(scheduled::FAMILIES));
    let page = format!("{page}\n## Between shards\n{crossings}");
    let page = format!("{page}\n## Kafka's names\n{kafka}");
    let page = format!("{page}\n## Only on controllers\n{}", table(controller::FAMILIES));
    if env::var_os("UPDATE").is_some() {
        return fs::write(path, page).expect("it is writable");
    }
    assert!(
        committed == page,
        "docs/reference/metrics.md differs from the tables: run with UPDATE=1"
    );
}
