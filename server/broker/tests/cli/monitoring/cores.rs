//! Which core owns what, in `top`, `topic describe` and the metrics.

use serde_json::Value;

use super::watched::Watched;
use crate::broker::{BrokerProcess, Directory, first_core};
use crate::{json, printed};

#[test]
fn traffic_counts_for_the_shard_that_owns_the_partition() {
    let directory = Directory::new();
    let watched = Watched::start(&directory, &["shards.per.core=4"]);
    let core: u64 = first_core().parse().expect("a number");
    watched.ask("topic create busy --partitions 4");
    let bytes = watched.produce("busy", 2, 0.0);
    watched.ask("consume busy --partition 2 -n 1");

    let top = json(watched.watch("top --since-start -o json"));
    let shards = top["shards"].as_array().expect("an array");
    assert!(shards.iter().all(|one| one["core"] == core && one["pinned"] == false), "{top}");
    assert!(shards.iter().all(|shard| shard["partitions"] == 1), "{top}");
    let total = |shard: &Value, name: &str| {
        (shard[name].as_f64().expect(name) * top["seconds"].as_f64().expect("seconds")).round()
    };
    let owners = shards.iter().filter(|shard| total(shard, "owned_bytes_in_per_second") > 0.0);
    let [owner] = owners.collect::<Vec<_>>()[..] else { panic!("{top}") };
    assert_eq!(total(owner, "owned_bytes_in_per_second"), bytes);
    assert!(total(owner, "owned_bytes_out_per_second") >= bytes, "{top}");
    assert_eq!(owner["busiest_topics"][0], "busy");

    watched.ask(&format!("topic alter busy --config pinned.cores={core}"));
    let page = printed(watched.watch("top --since-start"));
    assert!(page.contains("busiest topics") && page.contains(" yes "), "{page}");
    watched.scrape().has(&[
        ("corelog_shard_core{shard='3'}", core as f64),
        ("corelog_shard_pinned{shard='3'}", 1.0),
        ("corelog_shard_partitions{shard='3'}", 1.0),
    ]);
}

#[test]
fn describe_shows_cores_without_an_http_listener() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    printed(broker.ask(&["topic", "create", "t"]));
    let described = json(broker.ask(&["topic", "describe", "t", "-o", "json"]));
    let core: u16 = first_core().parse().expect("a number");
    assert_eq!(
        described["partitions"][0]["cores"],
        serde_json::json!([{"broker": 1, "core": core}])
    );
    let page = printed(broker.ask(&["topic", "describe", "t"]));
    assert!(
        page.contains("latest  core\n") && page.contains(&format!("0       {core}\n")),
        "{page}"
    );
}
