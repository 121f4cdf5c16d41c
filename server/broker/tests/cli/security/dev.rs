//! `corelog start --dev --secure`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use crate::broker::{BrokerProcess, Directory, corelog, run, start_command};
use crate::printed;
use crate::waits::PATIENCE;

/// A node, or the parent of a cluster's nodes.
struct Running {
    process: BrokerProcess,
    /// Its output up to the last command that it suggests.
    lines: Vec<String>,
}

impl Running {
    fn start(directory: &Directory, listen: &str, more: &[&str]) -> Running {
        let mut command = start_command(directory, listen);
        command.args(["--dev", "--secure", "--set", "http.listener=off"]).args(more);
        command.args(["--set=schema.registry.listener=off", "--set=rest.listener=off"]);
        command.arg("--set=console.listener=off");
        let process = BrokerProcess::spawn(command);
        let last = process.wait_printed(&["  kcat ", "start again"], PATIENCE).expect("a banner");
        let output = process.output();
        let lines = output.lines().take_while(|line| *line != last).map(str::to_owned);
        Running { lines: lines.collect(), process }
    }

    /// Runs the printed `corelog` command, with other words in place of `topic list`.
    fn ask(&self, words: &str) -> String {
        let line = self.lines.iter().find(|line| line.contains(" topic list "));
        let line = line.unwrap_or_else(|| panic!("no command in {:?}", self.lines));
        let mut shell = Command::new("sh");
        shell.args(["-c", &line.replace("topic list", words)]);
        printed(run(shell, b""))
    }

    /// Whether `admin` logs in with this password, by each mechanism.
    fn logins(&self, directory: &Directory, password: &str) -> [bool; 3] {
        ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"].map(|mechanism| {
            let mut list = corelog();
            list.args(["topic", "list", "--bootstrap", self.process.address()]);
            list.args(["--sasl-user", "admin", "--sasl-mechanism", mechanism, "--tls-ca"]);
            list.arg(directory.0.join("security/ca.pem")).env("CORELOG_SASL_PASSWORD", password);
            run(list, b"").status.success()
        })
    }

    fn stop(mut self) {
        self.process.stop();
    }
}

#[test]
fn a_directory_with_data_is_secured_and_its_files_are_reused() {
    let directory = Directory::new();
    let open = BrokerProcess::start(&directory);
    printed(open.ask(&["topic", "create", "earlier"]));
    open.terminate();

    let files = directory.0.join("security");
    let read =
        || ["client.properties", "ca.pem"].map(|name| fs::read(files.join(name)).expect(name));
    let running = Running::start(&directory, "127.0.0.1:0", &[]);
    assert!(running.ask("topic list").contains("earlier"));
    let mut stranger = corelog();
    stranger.args(["topic", "list", "--bootstrap", running.process.address()]);
    assert!(!run(stranger, b"").status.success());
    let paths = fs::read_dir(&files).expect("made").map(|entry| entry.expect("an entry").path());
    for path in paths.chain([files.clone()]) {
        let mode = fs::metadata(&path).expect("it exists").permissions().mode();
        assert_eq!(mode & 0o077, 0, "{}", path.display());
    }
    let password = fs::read_to_string(files.join("password")).expect("a password");
    assert!(password.trim().len() > 20 && !running.lines.concat().contains(password.trim()));
    let before = read();
    running.stop();

    let running = Running::start(&directory, "127.0.0.1:0", &[]);
    assert!(running.ask("topic list").contains("earlier"));
    assert!(read() == before);
    running.stop();
}

#[test]
fn the_first_password_ends_with_a_change_or_a_removal_also_after_a_restart() {
    let directory = Directory::new();
    let start = || Running::start(&directory, "127.0.0.1:0", &[]);
    let (file, changed) = (directory.0.join("security/password"), directory.0.join("changed"));
    let password = || fs::read_to_string(&file).expect("a password").trim().to_owned();
    fs::write(&changed, "second").expect("writable");
    let change = format!("user add admin --password-file {}", changed.display());
    let mut running = start();
    for (words, is_second_valid) in [(&change[..], true), ("user remove admin", false)] {
        assert_eq!(running.logins(&directory, &password()), [true, true, false]);
        running.ask(words);
        assert_eq!(running.logins(&directory, &password()), [false; 3], "{words}");
        running.stop();
        running = start();
        assert_eq!(running.logins(&directory, &password()), [false; 3], "{words}");
        let banner = running.lines.join("\n");
        assert!(banner.contains("has been changed") && !banner.contains("client.prop"), "{banner}");
        assert_eq!(running.logins(&directory, "second")[0], is_second_valid, "{words}");
        running.stop();
        // The way back in.
        fs::remove_file(&file).expect("writable");
        running = start();
    }
    running.stop();
}

#[test]
fn three_nodes_replicate_with_no_secret_in_their_arguments_or_settings() {
    let host = corelog_live::addresses::free_host().expect("an address");
    let (directory, listen) = (Directory::new(), format!("{host}:22090"));
    let running = Running::start(&directory, &listen, &["--nodes", "3"]);
    assert!(running.ask("topic create t").contains("replication factor 3"));
    let password = fs::read_to_string(directory.0.join("security/password")).expect("a password");
    let pids = running.lines.iter().filter_map(|line| line.split_once("pid ")?.1.split(',').next());
    let mut paths = Vec::from_iter(pids.map(|pid| Path::new("/proc").join(pid).join("cmdline")));
    assert_eq!(paths.len(), 3, "{:?}", running.lines);
    paths.extend(["node-1.properties", "node-1.log"].map(|name| directory.0.join(name)));
    let own = fs::read_to_string(directory.0.join("security/node-password")).expect("a password");
    for path in paths {
        let text = fs::read_to_string(path).expect("readable");
        assert!(!text.contains(password.trim()) && !text.contains(own.trim()));
    }
    running.stop();
}
