//! `corelog tune` and the profiles. `apply` and `undo` run only on a copy of a recorded host.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;

use crate::broker::{BrokerProcess, Directory, corelog, first_core, run};
use crate::recorded_host::{DIRECTORIES, RecordedHost};
use crate::{json, printed, refused};

const GOVERNOR: &str = "sys/devices/system/cpu/cpufreq/policy8/scaling_governor";
const SCHEDULER: &str = "sys/block/nvme3n1/queue/scheduler";
const AFFINITY: &str = "proc/irq/134/smp_affinity_list";
const BALANCING: &str = "proc/sys/kernel/numa_balancing";
const UNDO_LOG: &str = "var/lib/corelog-tune/undo.json";
const APPLY: [&str; 6] = ["tune", "apply", "--data-dir", DIRECTORIES, "--cores", "8-127"];

/// The settings that the loader reads from a file.
fn loaded(file: &Path) -> BTreeMap<String, String> {
    let mut check = corelog();
    check.args(["config", "check", "--strict", "-o", "json"]).arg(file);
    let report = json(run(check, b""));
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let settings = report["settings"].as_array().expect("settings").iter();
    settings.map(|setting| (text(&setting["name"]), text(&setting["value"]))).collect()
}

fn tuned(host: &RecordedHost, file: &str, flags: &[&str]) -> BTreeMap<String, String> {
    printed(host.run(&[&["tune", "--no-measure", "--force", "--write", file], flags].concat()));
    loaded(&host.path(file))
}

/// `first,first+2,...,last`
fn every_other(first: u16, last: u16) -> String {
    Vec::from_iter((first..=last).step_by(2).map(|core| core.to_string())).join(",")
}

#[test]
fn each_disk_gets_physical_cores_and_memory_of_its_node() {
    let host = RecordedHost::new();
    let settings = tuned(&host, "tuned.toml", &["--data-dir", DIRECTORIES]);
    assert_eq!(settings["cores"], format!("{},{}", every_other(8, 62), every_other(66, 126)));
    for (first, last, directory, mib) in [
        (8, 34, "/mnt/a/log", 4416_u64),
        (36, 62, "/mnt/b/log", 4416),
        (66, 96, "/mnt/c/log", 4224),
        (98, 126, "/mnt/d/log", 4224),
    ] {
        let of = |key| &settings[&format!("core.{}.{key}", every_other(first, last))];
        assert_eq!(of("data.dir"), directory);
        assert_eq!(of("helper.cores"), &every_other(first + 1, last + 1));
        assert_eq!(of("memory"), &(mib << 20).to_string());
    }
    let text = host.read("tuned.toml").replace("\n# ", " ");
    for reason in ["eth0 on node 0 has 8 interrupts", "Cores 0-7 of node 0", "on the same node"] {
        assert!(text.contains(reason), "{reason}: {text}");
    }
    let applied = json(host.run(&["tune", "apply", "--config", "tuned.toml", "-o", "json"]));
    assert_eq!(host.read(AFFINITY), "1", "{applied}");
}

#[test]
fn the_cores_follow_the_profile_the_affinity_and_the_cgroup() {
    let host = RecordedHost::new();
    let cores = |flags: &[&str]| tuned(&host, "tuned.toml", flags).remove("cores");
    for (directories, profile, expected) in [
        (DIRECTORIES, "throughput", "8-63,66-127".to_owned()),
        ("/mnt/c", "throughput", "8-63,66-127".to_owned()),
        ("/mnt/c", "latency", every_other(66, 126)),
        ("/mnt/volume", "small", "66,68".to_owned()),
        ("/mnt/mirror", "small", "66,68".to_owned()),
    ] {
        assert_eq!(cores(&["--data-dir", directories, "--profile", profile]), Some(expected));
    }
    host.write("proc/self/status", "Cpus_allowed_list:\t4-7");
    assert_eq!(cores(&["--data-dir", "/mnt/c"]).as_deref(), Some("4-7"));
    host.write("sys/fs/cgroup/corelog/memory.max", "2147483648");
    let limited = tuned(&host, "tuned.toml", &["--data-dir", "/mnt/a"]);
    assert_eq!(limited["core.4-7.memory"], (256 << 20).to_string());
    host.write("proc/self/status", "Cpus_allowed_list:\t4");
    assert_eq!(cores(&["--data-dir", DIRECTORIES]).as_deref(), Some("4"));
    host.write("proc/self/status", "Cpus_allowed_list:\t0-127");
    host.write("sys/fs/cgroup/corelog/cpu.max", "400000 100000");
    assert_eq!(cores(&["--data-dir", "/mnt/a"]), None);
}

#[test]
fn given_settings_and_comments_are_kept_and_a_second_run_changes_nothing() {
    let host = RecordedHost::new();
    for (file, given) in [
        ("given.toml", "# Ours.\npoll.us = 7\n\n[memory]\nper.core = \"1GiB\""),
        ("given.properties", "# Ours.\npoll.us=7\nmemory.per.core=1GiB"),
    ] {
        host.write(file, given);
        let flags = ["--config", file, "--profile", "latency"];
        let settings = tuned(&host, file, &[&flags[..], &["--data-dir", "/mnt/a,/mnt/c"]].concat());
        assert_eq!((&*settings["poll.us"], &*settings["memory.per.core"]), ("7", "1073741824"));
        assert_eq!(settings[&format!("core.{}.data.dir", every_other(8, 62))], "/mnt/a");
        assert!(!settings.keys().any(|name| name.ends_with(".memory")), "{settings:?}");
        let first = host.read(file);
        assert!(first.contains(given), "{first}");
        assert_eq!(host.read(&format!("{file}.bak")), given);
        tuned(&host, file, &flags);
        assert_eq!(host.read(file), first);
    }
    host.write("own.toml", "cores = \"0-3\"\n[core.1]\nmemory = \"1GiB\"");
    let given = loaded(&host.path("own.toml"));
    assert_eq!(tuned(&host, "own.toml", &["--config", "own.toml"]), given);
}

#[test]
fn no_file_is_replaced_without_force() {
    let host = RecordedHost::new();
    let given = "data.dir = \"/mnt/a\"";
    host.write("given.toml", given);
    host.write("open.toml", "\n# BEGIN corelog tune. Its next run replaces this block.\nx = 1");
    for (flags, words) in [
        (&["--write", "given.toml"][..], "given.toml exists"),
        (&["--write", "given.toml", "--force"], "given.toml:1: this setting would be lost"),
        (&["--write", "given.toml", "--force", "--cores", "0"], "add --config given.toml"),
        (&["--write", "new.properties"], "no .properties file"),
        (&["--write", "nowhere/new.toml"], "cannot be written"),
        (&["--config", "given.toml", "--data-dir", "/mnt/b"], "already set (given.toml:1)"),
        (&["--cores", "120-129"], "lists 128-129, but this host has only 0-127"),
        (&["--config", "open.toml"], "open.toml:2: this block has no"),
    ] {
        refused(&host.run(&[&["tune", "--no-measure"], flags].concat()), 1, &[words]);
    }
    assert_eq!(host.read("given.toml"), given);
    let path = host.path("given.toml");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).expect("ours");
    tuned(&host, "given.toml", &["--config", "given.toml"]);
    let mode = |file| fs::metadata(host.path(file)).expect("a file").permissions().mode();
    assert_eq!(mode("given.toml") & 0o777, 0o640);
    tuned(&host, "copy.toml", &["--config", "given.toml"]);
    assert_eq!(mode("copy.toml") & 0o007, 0);
}

#[test]
fn no_disk_of_this_machine_is_measured_for_another_host() {
    let report = json(RecordedHost::new().run(&["tune", "-o", "json"]));
    assert_eq!(report["directories"][0].get("measured"), Some(&Value::Null), "{report}");
}

#[test]
fn a_broker_serves_with_the_file_for_this_host() {
    let (directory, other) = (Directory::new(), Directory::new());
    let file = other.0.join("tuned.toml");
    let mut tune = corelog();
    tune.args(["tune", "--profile", "small", "-o", "json", "--data-dir"]).arg(&directory.0);
    tune.arg("--write").arg(&file);
    let report = json(run(tune, b""));
    let measured = report["directories"][0]["measured"].as_object().expect("a measurement");
    assert!(measured.values().all(|figure| figure.as_u64() > Some(0)), "{measured:?}");
    assert_eq!(fs::read_dir(&directory.0).expect("it exists").count(), 0);
    let mut start = corelog();
    start.args(["start", "--listen", "127.0.0.1:0", "--config"]).arg(&file);
    serves(&BrokerProcess::spawn(start));
}

fn serves(broker: &BrokerProcess) {
    printed(broker.ask(&["topic", "create", "t"]));
    printed(broker.feed(&["produce", "t"], b"one\n"));
    assert_eq!(printed(broker.ask(&["consume", "t"])), "one\n");
}

#[test]
fn every_profile_loads_and_the_small_one_serves() {
    let tuning = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tuning");
    let host = RecordedHost::new();
    for profile in ["latency", "throughput", "small"] {
        let own = loaded(&tuning.join(format!("{profile}.toml")));
        let all = tuned(&host, "tuned.toml", &["--profile", profile]);
        assert!(!own.is_empty() && own.iter().all(|(name, value)| all[name] == *value), "{all:?}");
    }
    let directory = Directory::new();
    let mut start = corelog();
    start.args(["start", "--listen", "127.0.0.1:0", "--cores", &first_core(), "--config"]);
    start.arg(tuning.join("small.toml")).arg("--data-dir").arg(&directory.0);
    serves(&BrokerProcess::spawn(start));
}

#[test]
fn two_cores_get_only_the_small_profile() {
    let host = RecordedHost::new();
    host.write("proc/self/status", "Cpus_allowed_list:\t4-5");
    let defaults = tuned(&host, "tuned.toml", &[]);
    for (profile, is_left_out) in [("latency", true), ("throughput", true), ("small", false)] {
        let settings = tuned(&host, "tuned.toml", &["--profile", profile]);
        assert_eq!(settings == defaults, is_left_out, "{settings:?}");
        let reason = format!("Profile {profile} is left out");
        assert_eq!(host.read("tuned.toml").contains(&reason), is_left_out, "{profile}");
    }
}

fn untuned_host() -> RecordedHost {
    let host = RecordedHost::new();
    host.write(SCHEDULER, "[kyber] none");
    host
}

fn values(host: &RecordedHost) -> [String; 4] {
    [GOVERNOR, SCHEDULER, AFFINITY, BALANCING].map(|file| host.read(file))
}

#[test]
fn only_apply_changes_settings_and_undo_restores_them() {
    let host = untuned_host();
    let before = values(&host);
    printed(host.run(&["doctor", "--data-dir", DIRECTORIES]));
    printed(host.run(&["tune", "--no-measure", "--data-dir", DIRECTORIES]));
    assert_eq!(printed(host.run(&["tune", "undo"])), "nothing to change\n");
    let planned = printed(host.run(&[&APPLY[..], &["--dry-run"]].concat()));
    assert!(planned.contains("kyber -> none"), "{planned}");
    assert_eq!(values(&host), before);
    assert!(!host.path("var").exists());

    assert!(printed(host.run(&APPLY)).contains("survives a reboot"));
    assert_eq!(values(&host), ["performance", "none", "1", "0"]);
    assert_eq!(printed(host.run(&APPLY)), "nothing to change\n");
    printed(host.run(&["tune", "undo", "--dry-run"]));
    assert_eq!(values(&host), ["performance", "none", "1", "0"]);
    printed(host.run(&["tune", "undo"]));
    assert_eq!(values(&host), ["powersave", "kyber", "0-63", "1"]);
    assert!(!host.path(UNDO_LOG).exists());
}

#[test]
fn undo_restores_the_first_values_after_interrupted_and_different_runs() {
    let host = untuned_host();
    printed(host.run(&APPLY));
    // As if the run had been killed before these writes.
    host.write(GOVERNOR, "powersave");
    host.write(BALANCING, "1");
    printed(host.run(&["tune", "apply", "--data-dir", DIRECTORIES, "--cores", "0-55"]));
    assert_eq!(values(&host), ["performance", "none", "57", "0"]);
    host.write(SCHEDULER, "[bfq] none");
    fs::remove_file(host.path(BALANCING)).expect("a file");
    fs::create_dir(host.path(BALANCING)).expect("a directory, which cannot be written");
    refused(&host.run(&["tune", "undo"]), 1, &["1 setting could not be written"]);
    fs::remove_dir(host.path(BALANCING)).expect("a directory");
    host.write(BALANCING, "0");
    printed(host.run(&["tune", "undo"]));
    assert_eq!(values(&host), ["powersave", "[bfq] none", "0-63", "1"]);
}

#[test]
fn a_reboot_voids_the_previous_values() {
    let host = untuned_host();
    let reboot = |id| host.write("proc/sys/kernel/random/boot_id", id);
    printed(host.run(&APPLY));
    reboot("second");
    assert!(printed(host.run(&["tune", "undo"])).contains("a reboot since"));
    assert_eq!(values(&host), ["performance", "none", "1", "0"]);

    host.write(GOVERNOR, "powersave");
    printed(host.run(&APPLY));
    reboot("third");
    host.write(SCHEDULER, "[bfq] none");
    printed(host.run(&APPLY));
    printed(host.run(&["tune", "undo"]));
    assert_eq!(values(&host), ["performance", "bfq", "1", "0"]);
}

#[test]
fn nothing_changes_unless_the_previous_values_are_stored() {
    let host = untuned_host();
    let before = values(&host);
    let foreign = r#"{"entries": [{"file": "/sys/../given", "previous": "", "applied": []}]}"#;
    for log in ["{", foreign] {
        host.write(UNDO_LOG, log);
        refused(&host.run(&APPLY), 1, &["undo.json is damaged"]);
        refused(&host.run(&["tune", "undo"]), 1, &["undo.json is damaged"]);
    }
    let lock = fs::File::open(host.path("var/lib/corelog-tune/lock")).expect("a run created it");
    lock.lock().expect("free");
    refused(&host.run(&APPLY), 1, &["another `corelog tune`"]);
    fs::remove_dir_all(host.path("var")).expect("a directory");
    host.write("var", "a file");
    refused(&host.run(&APPLY), 1, &["cannot be written"]);
    assert_eq!(values(&host), before);
}
