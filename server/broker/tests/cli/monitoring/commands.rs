//! `corelog status`, `top` and `generate`.

use regex::Regex;
use serde_json::Value;

use super::remote::metrics_with_store;
use super::watched::Watched;
use crate::broker::{Directory, corelog, run};
use crate::quorum::verify::{change_value, fill};
use crate::{json, printed, refused};

/// With a busy topic that a group lags in, and one with an error.
fn used(directory: &Directory) -> (Watched, f64) {
    let watched = Watched::start(directory, &[]);
    watched.ask("topic create busy");
    watched.ask("topic create wrong");
    let bytes = watched.produce("busy", 0, 48.0);
    watched.produce("wrong", 1, 0.0);
    watched.ask("group reset g --topic busy --to earliest");
    (watched, bytes)
}

#[test]
fn status_names_who_lags_who_is_busy_and_what_to_do() {
    let directory = Directory::new();
    let (watched, _) = used(&directory);
    let page = printed(watched.watch("status --since-start"));
    assert!(page.starts_with("healthy\n"), "{page}");
    for words in ["slowest request", "`g` is 2 d behind: it has no members", "`test` got 1 error"] {
        assert!(page.contains(words), "{words} is not in: {page}");
    }
    let found = json(watched.watch("status --since-start -o json"));
    assert_eq!(found["broker"]["lag"][0]["records"], 2);
    assert_eq!(found["activity"]["busiest_clients"][0]["name"], "test");
    assert!(printed(watched.watch("status --interval 100ms")).contains("no requests in the last"));

    let nobody = Watched { http: "127.0.0.1:1".to_owned(), ..watched };
    refused(&nobody.watch("status"), 1, &["127.0.0.1:1", "--http"]);
}

#[test]
fn top_ranks_what_has_happened_in_its_time() {
    let directory = Directory::new();
    let (watched, bytes) = used(&directory);
    for (order, first) in [("bytes", "busy"), ("errors", "wrong"), ("batch-size", "busy")] {
        let top = json(watched.watch(&format!("top --since-start --sort {order} -o json")));
        assert_eq!(top["topics"][0]["name"], first, "{order}");
        assert_eq!(top["clients"][0]["batch_bytes"], bytes as u64);
    }
    let page = printed(watched.watch("top --since-start --rows 1"));
    assert!(page.contains("\nbusy ") && !page.contains("\nwrong "), "{page}");
    let pages = printed(watched.watch("top --interval 100ms -n 2 -o json"));
    assert_eq!(pages.lines().filter(|page| page.contains("\"topics\":[]")).count(), 2, "{pages}");
}

/// The metrics of a broker with a damaged segment. A healthy broker has no series of findings.
fn metrics_with_damage() -> String {
    let directory = Directory::new();
    let Watched { broker, .. } = Watched::start(&directory, &[]);
    fill(&broker, 1);
    broker.terminate();
    let watched = Watched::start(&directory, &[]);
    change_value(&directory.0, false);
    watched.broker.ask(&["cluster", "verify"]);
    let scraped = watched.scrape();
    scraped.has(&[("corelog_findings{kind='segment_damaged',severity='fault'}", 1.0)]);
    scraped.0
}

fn metrics_with_certificates() -> String {
    let directory = Directory::new();
    let stores = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/tests/stores");
    let keystore = format!("ssl.keystore.location={stores}/v3.pem");
    let settings = ["listener.security.protocol.map=PLAINTEXT:SSL", &keystore];
    Watched::start(&directory, &settings).scrape().0
}

fn metrics_with_mirror(source: &Watched) -> String {
    let directory = Directory::new();
    let copy = Watched::start(&directory, &[]);
    copy.ask(&format!("mirror create m --from {} --topics busy", source.broker.address()));
    for _ in 0..3000 {
        let scraped = copy.scrape();
        if scraped.0.contains(r#"corelog_mirror_lag_seconds{mirror="m",topic="busy"} 0"#)
            && scraped.series("corelog_mirror_lag_records") > 0
        {
            return scraped.0;
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    panic!("the mirror does not catch up:\n{}", copy.scrape().0);
}

/// The scheduler's process and series exist only once there is a holding topic.
fn metrics_with_holding_topic() -> String {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &[]);
    watched.ask("topic create now");
    let unused = watched.scrape();
    unused.has(&[("corelog_scheduler_running", 0.0)]);
    assert_eq!(unused.series("corelog_scheduled_overdue_seconds"), 0);
    watched.ask("topic create later --partitions 1 --config delivery.target.topic=now");
    watched.produce("later", 0, 0.0);
    for _ in 0..3000 {
        let scraped = watched.scrape();
        if scraped.0.contains("corelog_scheduled_sent_records_total{topic=\"later\"} 2\n")
            && scraped.0.contains("corelog_scheduled_waiting_records{topic=\"later\"} 0\n")
        {
            scraped.has(&[
                ("corelog_scheduled_overdue_seconds{topic='later'}", 0.0),
                ("corelog_scheduler_running", 1.0),
            ]);
            return scraped.0;
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    panic!("the scheduler does not send:\n{}", watched.scrape().0);
}

#[test]
fn dashboard_and_alerts_read_only_series_that_there_are() {
    let directory = Directory::new();
    let (watched, _) = used(&directory);
    let mut scraped = watched.scrape();
    scraped.0 += &metrics_with_mirror(&watched);
    scraped.0 += &metrics_with_holding_topic();
    scraped.0 += &metrics_with_damage();
    scraped.0 += &metrics_with_store();
    scraped.0 += &metrics_with_certificates();
    let [dashboard, alerts] = ["dashboard", "alerts"].map(|what| {
        let mut command = corelog();
        command.args(["generate", what]);
        printed(run(command, b""))
    });
    assert_eq!(serde_json::from_str::<Value>(&dashboard).expect("JSON")["title"], "Corelog");
    let names = Regex::new(r"(corelog|process|kafka)_\w+").expect("a pattern");
    // The page is generated from the table, and a single node has none of these series.
    let page = include_str!("../../../../../docs/reference/metrics.md");
    let (_, of_controllers) = page.split_once("## Only on controllers").expect("the title");
    for text in [dashboard, alerts] {
        assert!(names.is_match(&text));
        for name in names.find_iter(&text).map(|found| found.as_str()) {
            let is_controllers = of_controllers.contains(&format!("| `{name}` |"));
            assert!(is_controllers || scraped.series(name) > 0 || scraped.value(name) >= 0.0);
        }
    }
}
