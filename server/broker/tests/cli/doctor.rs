//! `corelog doctor`, on a recorded host and on this one.

use std::fs;
use std::process::{Command, Output};

use serde_json::Value;

use crate::broker::{Directory, corelog, run};
use crate::recorded_host::{DIRECTORIES, RecordedHost};
use crate::{json, printed, refused, text};

fn findings(host: &RecordedHost, flags: &[&str]) -> Vec<Value> {
    let report = json(host.run(&[&["doctor", "-o", "json"], flags].concat()));
    let findings = report["findings"].as_array().expect("findings").clone();
    for finding in &findings {
        let needs_remedy = finding["severity"] != "ok" && finding["severity"] != "unknown";
        assert_eq!(finding["remedy"].is_string(), needs_remedy, "{finding}");
    }
    findings
}

#[track_caller]
fn expect(findings: &[Value], check: &str, severity: &str, words: &str) {
    let matches = |finding: &Value| {
        finding["check"] == check
            && finding["severity"] == severity
            && finding.to_string().contains(words)
    };
    assert!(findings.iter().any(matches), "no {severity} of {check} with {words}: {findings:#?}");
}

#[test]
fn every_check_reports_and_warnings_fail_on_request() {
    let host = RecordedHost::new();
    let found = findings(&host, &["--data-dir", DIRECTORIES]);
    for (check, severity, words) in [
        ("kernel", "ok", "Linux 6.1.0"),
        ("io_uring", "unknown", "running system"),
        ("file_system", "ok", "/mnt/d/log is on ext4"),
        ("write_cache", "note", "nvme1n1 has a volatile cache and FUA"),
        ("scheduler", "ok", "nvme1n1 uses none"),
        ("interrupts", "ok", "eth0 has 8 on 8 cores"),
        ("numa", "note", "NUMA balancing"),
        ("governor", "warning", "powersave in 128 frequency domains"),
        ("limits", "unknown", "running system"),
        ("cgroup", "ok", "no limit"),
    ] {
        expect(&found, check, severity, words);
    }
    let strict = host.run(&["doctor", "--data-dir", DIRECTORIES, "--fail-on", "warning"]);
    assert_eq!(strict.status.code(), Some(10));
    assert!(text(&strict.stdout).ends_with("0 errors, 1 warning\n"), "{}", text(&strict.stdout));
}

#[test]
fn unsuitable_and_shared_file_systems_are_named() {
    let host = RecordedHost::new();
    for line in [
        "50 1 0:50 / /mnt/btrfs rw,noatime - btrfs /dev/mapper/volume rw",
        "51 1 0:51 / /mnt/zfs rw,noatime - zfs tank rw",
        "52 1 0:52 / /mnt/nfs rw,noatime - nfs4 server:/export rw",
        "53 1 0:53 / /mnt/overlay rw,noatime - overlay overlay rw",
        "54 1 0:54 / /mnt/virtio rw - ext4 /dev/vda rw,nobarrier",
        "55 1 259:10 /log /var/log rw,noatime - ext4 /dev/nvme4n1 rw",
        "56 1 259:7 /var/lib/docker/volumes/v /mnt/docker rw,noatime - ext4 /dev/nvme0n1 rw",
    ] {
        host.mount(line);
    }
    host.write("proc/70/comm", "postgres");
    host.write("proc/70/fdinfo/4", "flags:\t0100002\nmnt_id:\t30");
    host.write("proc/70/mountinfo", &host.read("proc/self/mountinfo"));
    for (directories, check, severity, words) in [
        ("/mnt/btrfs", "file_system", "warning", "is on btrfs"),
        ("/mnt/btrfs", "write_cache", "note", "nvme2n1"),
        ("/mnt/zfs", "file_system", "warning", "is on zfs"),
        ("/mnt/nfs", "file_system", "warning", "is on nfs4"),
        ("/mnt/nfs", "write_cache", "unknown", "no block device"),
        ("/mnt/overlay", "file_system", "warning", "lost with the container"),
        ("/mnt/virtio", "file_system", "warning", "mount -o remount,barrier /mnt/virtio"),
        ("/mnt/virtio", "file_system", "note", "remount,noatime"),
        ("/mnt/virtio", "write_cache", "warning", "vda has a volatile cache and no FUA"),
        ("/mnt/virtio", "scheduler", "warning", "mq-deadline"),
        ("/mnt/virtio", "interrupts", "note", "pinned.cores=121"),
        ("/mnt/b", "file_system", "warning", "programs that use /var/log"),
        ("/mnt/docker", "file_system", "warning", "the host's programs"),
        ("/mnt/mirror", "file_system", "warning", "with postgres; the broker's syncfs"),
        ("/mnt/mirror", "write_cache", "note", "nvme5n1"),
        ("/mnt/a/1,/mnt/a/2", "file_system", "warning", "are on one file system"),
    ] {
        expect(&findings(&host, &["--data-dir", directories]), check, severity, words);
    }
}

#[test]
fn the_kernel_and_cgroups_are_checked() {
    let host = RecordedHost::new();
    host.write("proc/self/cgroup", "0::/corelog.service");
    for (file, text) in [
        ("proc/sys/kernel/osrelease", "5.15.0-91-generic"),
        ("proc/irq/133/smp_affinity_list", "70"),
        ("proc/9/comm", "irqbalance"),
        ("sys/block/nvme0n1/queue/write_cache", "write through"),
        ("sys/fs/cgroup/corelog.service/cpu.max", "250000 100000"),
        ("sys/fs/cgroup/corelog.service/memory.max", "1073741824"),
        ("sys/fs/cgroup/corelog.service/pids.max", "100"),
        ("sys/fs/cgroup/corelog.service/io.max", "259:7 rbps=max wbps=1000 riops=max wiops=max"),
        ("given.toml", "cores = \"0-7\"\nmemory.per.core = \"1GiB\"\ndata.dir = \"/mnt/c\""),
    ] {
        host.write(file, text);
    }
    let found = findings(&host, &["--config", "given.toml"]);
    for (check, words) in [
        ("kernel", "older than 6.1"),
        ("interrupts", "cores 70, on another NUMA node"),
        ("interrupts", "systemctl disable --now irqbalance"),
        ("numa", "nvme0n1 is on NUMA node 1"),
        ("cgroup", "quota is 2.5 cores"),
        ("cgroup", "systemctl set-property corelog.service MemoryMax=16384M"),
        ("cgroup", "systemctl set-property corelog.service TasksMax=infinity"),
        ("cgroup", "I/O to nvme0n1 is throttled"),
    ] {
        expect(&found, check, "warning", words);
    }
    expect(&found, "write_cache", "ok", "no volatile cache");
}

#[test]
fn pasted_commands_resolve_their_findings() {
    let host = RecordedHost::new();
    host.write("sys/block/nvme1c1n1/queue/scheduler", "none [mq-deadline]");
    host.write("proc/sys/net/core/somaxconn", "128");
    let root = fs::canonicalize(&host.0.0).expect("it exists").display().to_string();
    let writes = || -> Vec<String> {
        let found = findings(&host, &["--data-dir", "/mnt/d", "--cores", "8-127"]);
        let commands = found.iter().filter_map(|finding| finding["command"].as_str());
        commands.filter(|command| command.contains("| tee ")).map(str::to_owned).collect()
    };
    let commands = writes();
    assert_eq!(commands.len(), 5, "{commands:#?}");
    for command in commands {
        let (_, file) = command.split_once("| tee ").expect("a file");
        assert!(file.trim_start_matches('\'').starts_with(&root), "outside the copy: {command}");
        printed(run(Command::new("sh"), command.as_bytes()));
    }
    assert_eq!(writes(), [""; 0]);
}

#[test]
fn remedies_fit_the_source_of_the_settings_and_the_role() {
    let host = RecordedHost::new();
    host.mount("54 1 0:54 / /mnt/virtio rw,noatime - ext4 /dev/vda rw");
    let directory = "log.dirs=/mnt/virtio";
    host.write("broker.properties", directory);
    let found = findings(&host, &["--config", "broker.properties"]);
    expect(&found, "write_cache", "warning", "corelog tune --config broker.properties |");
    let controller = "process.roles=controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
                      listeners=CONTROLLER://127.0.0.1:9093\n\
                      controller.quorum.voters=1@127.0.0.1:9093";
    host.write("controller.properties", &format!("{directory}\n{controller}"));
    let found = Value::from(findings(&host, &["--config", "controller.properties"])).to_string();
    for words in ["corelog tune", "pinned.cores", "shards run"] {
        assert!(!found.contains(words), "{words}: {found}");
    }
}

#[test]
fn the_installed_configuration_is_named_if_none_is_given() {
    let (host, file) = (RecordedHost::new(), "etc/corelog/corelog.toml");
    let is_named = |words: &[&str]| text(&host.run(words).stderr).contains(file);
    assert!(!is_named(&["doctor"]));
    host.write(file, "data.dir = \"/mnt/a\"");
    for command in [&["doctor"][..], &["tune"], &["tune", "apply", "--dry-run"]] {
        assert!(is_named(command), "{command:?}");
    }
    assert!(!is_named(&["doctor", "--config", file]));
}

#[test]
fn missing_files_are_unknown_and_bad_input_is_refused() {
    let host = RecordedHost(Directory::new());
    refused(&host.run(&["doctor"]), 2, &["neither sys/ nor proc/"]);
    fs::create_dir(host.path("sys")).expect("a directory");
    for finding in findings(&host, &[]) {
        assert!(finding["severity"] == "unknown" || finding["check"] == "numa", "{finding}");
    }
    refused(&host.run(&["doctor", "--config", "none.toml"]), 2, &["none.toml: cannot be read"]);
}

#[test]
fn this_host_passes_and_keeps_no_trace() {
    let directory = Directory::new();
    let mut doctor = corelog();
    doctor.args(["doctor", "-o", "json", "--data-dir"]).arg(directory.0.join("new"));
    let report = json(run(doctor, b""));
    expect(
        report["findings"].as_array().expect("findings"),
        "io_uring",
        "ok",
        "backend is io_uring",
    );
    assert_eq!(fs::read_dir(&directory.0).expect("it exists").count(), 0);
}

#[test]
fn an_error_is_the_refusal_of_a_start() {
    let directory = Directory::new();
    for (setup, flags, check) in
        [("ulimit -n 100", "", "limits"), ("true", "--cores 1023", "settings")]
    {
        let with = |command: &str| -> Output {
            let mut shell = Command::new("sh");
            let line = format!("{setup}; exec \"$0\" {command} {flags} --data-dir \"$1\"");
            shell.env_clear().args(["-c", &line, env!("CARGO_BIN_EXE_corelog")]).arg(&directory.0);
            run(shell, b"")
        };
        let doctor = with("doctor -o json");
        assert_eq!(doctor.status.code(), Some(10), "{}", text(&doctor.stderr));
        let report: Value = serde_json::from_slice(&doctor.stdout).expect("JSON");
        let mut findings = report["findings"].as_array().expect("findings").iter();
        let error = findings.find(|finding| finding["severity"] == "error").expect("an error");
        assert_eq!(error["check"], check);
        let start = with("start --listen 127.0.0.1:0");
        for part in ["message", "remedy"] {
            let words = error[part].as_str().expect(part);
            assert!(text(&start.stderr).contains(words), "{words}: {}", text(&start.stderr));
        }
    }
}
