//! Hosts without io_uring or O_DIRECT: what the broker chooses, and where it says so.

use std::fs;
use std::process::Command;

use rustix::fs::OFlags;

use super::watched::Watched;
use crate::broker::{BrokerProcess, Directory, corelog, run, start_command};
use crate::daemon::SECCOMP;
use crate::large_hosts::{check_records, produce, wrapped};
use crate::{printed, refused};

/// The sizes of batches that go through the journal, and directly to their segment.
const BATCHES: [(i32, usize); 2] = [(0, 40 << 10), (1, 200 << 10)];

/// Appends a batch to each partition, and checks those of the `earlier` rounds too.
fn serve(broker: &BrokerProcess, earlier: i64) {
    if earlier == 0 {
        printed(broker.ask(&["topic", "create", "t", "--partitions", "2"]));
    }
    for (partition, bytes) in BATCHES {
        produce(broker, "t", partition..partition + 1, bytes);
        check_records(broker, partition..partition + 1, earlier + 1, bytes);
    }
}

fn doctor(wrapper: &[&str], directory: &Directory, variable: (&str, &str)) -> String {
    let mut doctor = corelog();
    doctor.args(["doctor", "-o", "json", "--data-dir"]).arg(&directory.0).envs([variable]);
    printed(run(wrapped(wrapper, doctor), b""))
}

#[test]
fn the_backend_is_chosen_and_named_and_keeps_the_records_of_the_other() {
    let rows: [(&[&str], _, _, _); 8] = [
        (&[], "auto", "io_uring", ""),
        (&[SECCOMP], "auto", "epoll", "io_uring is forbidden"),
        // An old kernel, which lacks epoll_pwait2 and cachestat too.
        (&[SECCOMP, "425:38", "441:38", "451:38"], "auto", "epoll", "has no io_uring"),
        (&[SECCOMP, "426:1", "441:1"], "auto", "epoll", "io_uring_enter is denied"),
        (&[SECCOMP, "427:1"], "auto", "epoll", "io_uring_register is denied"),
        (&["prlimit", "--memlock=65536"], "auto", "epoll", "RLIMIT_MEMLOCK"),
        (&[], "epoll", "epoll", ""),
        (&[], "io_uring", "io_uring", ""),
    ];
    let directory = Directory::new();
    for (round, (wrapper, setting, backend, reason)) in (0..).zip(rows) {
        let variable = ("CORELOG_IO_BACKEND", setting);
        let report = doctor(wrapper, &directory, variable);
        let named = format!("the I/O backend is {backend}");
        assert!(report.contains(&named) && report.contains(reason), "{report}");

        let mut start = start_command(&directory, "127.0.0.1:0");
        start.args(["--set", "http.listener=127.0.0.1:0"]).envs([variable]);
        let mut broker = BrokerProcess::spawn(wrapped(wrapper, start));
        let http = broker.logged_after("are at http://");
        let logged = broker.logged_after("the I/O backend is ");
        assert!(logged.starts_with(backend) && logged.contains(reason), "{logged}");
        serve(&broker, round);
        let has_ring = open_files(&broker).iter().any(|(path, _)| path.contains("[io_uring]"));
        assert_eq!(has_ring, backend == "io_uring");
        let series = format!("corelog_io_backend_info{{backend='{backend}'}}");
        Watched { broker, http }.scrape().has(&[(&series, 1.0)]);
    }
}

/// The path and the flags of each descriptor.
fn open_files(broker: &BrokerProcess) -> Vec<(String, u32)> {
    let all = fs::read_dir(format!("/proc/{}/fd", broker.pid())).expect("it runs").flatten();
    let describe = |fd: fs::DirEntry| {
        let info = format!("/proc/{}/fdinfo/{}", broker.pid(), fd.file_name().display());
        let info = fs::read_to_string(info).ok()?;
        let flags = info.lines().find_map(|line| line.strip_prefix("flags:"))?;
        let path = fs::read_link(fd.path()).ok()?.display().to_string();
        Some((path, u32::from_str_radix(flags.trim(), 8).ok()?))
    };
    all.filter_map(describe).collect()
}

#[test]
fn journal_writes_are_synchronous_with_and_without_o_direct() {
    const O_DSYNC: u32 = 0o10_000;
    let directory = Directory::new();
    let rows = [("never", "io_uring"), ("preferred", "epoll"), ("never", "epoll")];
    for (round, (direct, backend)) in (0..).zip(rows) {
        let settings = [&*format!("io.direct={direct}"), &*format!("io.backend={backend}")];
        let broker = BrokerProcess::start_with(&directory, &settings);
        serve(&broker, round);
        let files = open_files(&broker);
        let is_direct = files.iter().any(|(_, flags)| flags & OFlags::DIRECT.bits() != 0);
        assert_eq!(is_direct, direct != "never", "{files:?}");
        let mut journals = files.iter().filter(|(path, _)| path.ends_with(".journal"));
        assert!(journals.any(|(_, flags)| flags & O_DSYNC != 0), "{files:?}");
    }
}

#[test]
fn a_file_system_without_o_direct_needs_consent() {
    const WARNING: &str = "is written through the page cache";
    let directory = Directory::new();
    let (image, data) = (directory.0.join("image"), Directory(directory.0.join("data")));
    fs::create_dir(&data.0).expect("a mount point");
    fs::File::create(&image).and_then(|file| file.set_len(4 << 30)).expect("a sparse file");
    // The mount and its loop device end with the process.
    let script = r#"mount -o loop,data=journal,noinit_itable "$0/image" "$0/data" && exec "$@""#;
    let mount = ["unshare", "--mount", "sh", "-c", script, directory.0.to_str().expect("UTF-8")];
    let succeeds = |command: &mut Command| command.output().is_ok_and(|it| it.status.success());
    if !succeeds(Command::new("mkfs.ext4").arg(&image))
        || !succeeds(&mut wrapped(&mount, Command::new("true")))
    {
        return eprintln!("skipped: needs root, mkfs.ext4 and a loop device");
    }
    let start = || wrapped(&mount, start_command(&data, "127.0.0.1:0"));
    refused(&run(start(), b""), 1, &["O_DIRECT", "io.direct=preferred"]);
    assert!(doctor(&mount, &data, ("CORELOG_IO_DIRECT", "preferred")).contains(WARNING));
    for (round, consent) in (0..).zip(["--dev", "--set=io.direct=preferred"]) {
        let mut start = start();
        start.args([consent, "--set=http.listener=off"]);
        start.args(["--set=schema.registry.listener=off", "--set=rest.listener=off"]);
        start.arg("--set=console.listener=off");
        let broker = BrokerProcess::spawn(start);
        serve(&broker, round);
        let (status, log) = broker.terminate();
        assert!(status.success() && log.contains(WARNING), "{log}");
    }
}
