//! Each per-core setting has an effect that `/proc`, the files or the metrics show.

use std::fs;
use std::path::Path;

use corelog_wire::messages::metadata::MetadataRequest;
use rustix::thread::{CpuSet, sched_getaffinity};

use super::watched::Watched;
use crate::broker::{BrokerProcess, Directory, corelog};
use crate::printed;
use crate::wire::RawConnection;

/// `None` on a machine with one core.
fn two_cores() -> Option<[usize; 2]> {
    let allowed = sched_getaffinity(None).expect("cores");
    let mut cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
    Some([cores.next()?, cores.next()?])
}

/// Starts a broker with `own` at the end of its TOML file, and with these `--set` flags.
fn start(directory: &Directory, own: &str, set: &[&str]) -> Watched {
    let (root, file) = (directory.0.display(), directory.0.join("corelog.toml"));
    let common = format!(
        "data.dir = \"{root}/a\"\nhttp.listener = \"127.0.0.1:0\"\nmemory.per.core = \"128MiB\"\n\
         journal.file.bytes = \"1MiB\"\njournal.files = 2\n\
         listeners = [\"A://127.0.0.1:0\", \"B://127.0.0.1:0\"]\n\
         listener.security.protocol.map = \"A:PLAINTEXT,B:PLAINTEXT\"\n"
    );
    fs::write(&file, common + own).expect("writable");
    let mut command = corelog();
    command.args(["start", "--config"]).arg(file);
    command.args(set.iter().flat_map(|setting| ["--set", setting]));
    let mut broker = BrokerProcess::spawn(command);
    let http = broker.logged_after("metrics and health are at http://");
    Watched { broker, http }
}

/// `Cpus_allowed_list` of the thread whose name starts with `name`.
fn affinity(broker: &BrokerProcess, name: &str) -> String {
    let tasks = fs::read_dir(format!("/proc/{}/task", broker.pid())).expect("it runs").flatten();
    let mut statuses = tasks.filter_map(|task| fs::read_to_string(task.path().join("status")).ok());
    let status = statuses.find(|status| status.starts_with(&format!("Name:\t{name}")));
    let status = status.unwrap_or_else(|| panic!("no thread {name}"));
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:\t"));
    list.expect("an affinity").to_owned()
}

/// The shard that has journal files in this directory.
fn journaling_shard(directory: &Path) -> char {
    let names = fs::read_dir(directory.join("journal")).expect("journals").flatten();
    let mut shards: Vec<char> =
        names.filter_map(|entry| entry.file_name().to_str()?.chars().nth(1)).collect();
    shards.dedup();
    assert_eq!(shards.len(), 1, "{shards:?}");
    shards[0]
}

#[test]
fn a_table_sets_memory_directory_listeners_helpers_and_polling() {
    let Some([first, second]) = two_cores() else { return };
    let directory = Directory::new();
    let own = format!(
        "cores = [{first}, {second}]\n\
         [core.{first}]\ndata.dir = \"{}/b\"\nlisteners = \"B\"\nhelper.cores = [{second}]\n\
         memory = \"512MiB\"\npoll.us = 1000000\n\
         [core.{second}]\nlisteners = \"A\"\nhelper.cores = [{first}]\n",
        directory.0.display()
    );
    let watched = start(&directory, &own, &[&format!("core.{first}.memory=256MiB")]);
    let broker = &watched.broker;
    assert!(broker.line.contains(&format!("/b, cores {first},{second}, ")), "{}", broker.line);

    // Shard 0 is in the metadata directory, which only the second core serves.
    let threads = ["corelog-0-", "corelog-bulk-0", "corelog-1-", "corelog-bulk-1"];
    let expected = [second, first, first, second].map(|core| core.to_string());
    assert_eq!(threads.map(|name| affinity(broker, name)), expected);

    let addresses = broker.addresses();
    for (address, connections) in addresses.zip([3, 10]) {
        for _ in 0..connections {
            RawConnection::open(address).call(12, &MetadataRequest::default());
        }
    }
    let scraped = watched.scrape();
    scraped.has(&[
        ("corelog_connections_accepted_total{shard='0'}", 3.0),
        ("corelog_connections_accepted_total{shard='1'}", 10.0),
        ("corelog_shard_poll_seconds_total{shard='0'}", 0.0),
    ]);
    let polled = scraped.value("corelog_shard_poll_seconds_total{shard='1'}");
    let used = scraped.value("corelog_shard_cpu_seconds_total{shard='1'}");
    assert!(polled > 0.0 && polled <= used, "it has polled for {polled} of {used} s");
    let limits = |shard: u16| {
        let start = format!("corelog_memory_limit_bytes{{shard=\"{shard}\"");
        let lines = scraped.0.lines().filter(|line| line.starts_with(&start));
        Vec::from_iter(lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()))
    };
    assert!(!limits(0).is_empty());
    for (small, large) in limits(0).into_iter().zip(limits(1)) {
        assert!(large > 1.9 * small, "{small} and {large}");
    }

    watched.ask("topic create t --partitions 2");
    for partition in ["0", "1"] {
        printed(broker.feed(&["produce", "t", "--partition", partition], b"record\n"));
    }
    assert_eq!(["a", "b"].map(|name| journaling_shard(&directory.0.join(name))), ['0', '1']);
    let described = printed(broker.ask(&["config", "get", "broker", "1"]));
    assert!(described.contains(&format!("core.{first}.memory")), "{described}");
}

#[test]
fn a_batch_from_a_large_core_fits_a_small_one_or_is_refused() {
    let Some([first, second]) = two_cores() else { return };
    let directory = Directory::new();
    let own = format!(
        "cores = [{first}, {second}]\nmessage.max.bytes = \"100MiB\"\n\
         [core.{first}]\nmemory = \"1GiB\"\n[core.{second}]\nmemory = \"64MiB\"\nlisteners = []\n"
    );
    let watched = start(&directory, &own, &[]);
    watched.ask("topic create t --partitions 2");
    for partition in ["0", "1"] {
        let produce = ["produce", "t", "--partition", partition];
        printed(watched.broker.feed(&produce, &vec![b'x'; 12 << 20]));
        let consumed = watched.broker.ask(&["consume", "t", "--partition", partition, "-n", "1"]);
        assert_eq!(printed(consumed).len(), (12 << 20) + 1);
        let refusal = watched.broker.feed(&produce, &vec![b'x'; 14 << 20]);
        crate::refused(&refusal, 1, &["MESSAGE_TOO_LARGE", "the smallest core.N.memory"]);
    }
}

#[test]
fn helpers_run_outside_the_cores_of_several_shards() {
    let Some([first, second]) = two_cores() else { return };
    let directory = Directory::new();
    let own = format!("cores = [{first}]\nshards.per.core = 3\nhelper.cores = [{second}]\n");
    let Watched { broker, .. } = start(&directory, &own, &[]);
    assert!(broker.line.contains(&format!(", cores {first}, ")), "{}", broker.line);
    assert_eq!(affinity(&broker, "corelog-2-"), first.to_string());
    for helper in ["corelog-bulk-2", "corelog-files"] {
        assert_eq!(affinity(&broker, helper), second.to_string(), "{helper}");
    }
}
