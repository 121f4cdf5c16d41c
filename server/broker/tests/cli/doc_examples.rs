//! Runs the `corelog` examples of docs/reference in order, with a broker per page.
//!
//! An example is a line of an `sh` or unlabelled code block that calls `corelog`, except
//! `corelog start`. It must succeed as printed. The broker is stopped before the first `dump`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::broker::{BrokerProcess, Directory, run};
use crate::text;

fn pages() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let docs = fs::read_dir(root.join("docs/reference")).expect("docs/reference");
    let docs = docs.map(|entry| entry.expect("an entry").path());
    docs.filter(|path| path.extension().is_some_and(|extension| extension == "md")).collect()
}

fn examples(page: &str) -> Vec<String> {
    let page = page.replace("\\\n", "");
    let blocks = page.split("```").skip(1).step_by(2);
    let shell = blocks.filter_map(|block| block.strip_prefix("sh\n").or(block.strip_prefix('\n')));
    let is_example = |line: &&str| {
        let command = line.split(" # ").next().unwrap_or_default();
        command.contains("corelog ") && !command.contains("corelog start")
    };
    shell.flat_map(str::lines).filter(is_example).map(str::to_owned).collect()
}

/// A shell in a home directory of its own, whose `corelog` talks to the test's broker.
struct Shell<'a> {
    home: &'a Path,
    bootstrap: String,
    http: String,
}

impl Shell<'_> {
    fn command(&self, line: &str) -> Command {
        let binaries = Path::new(env!("CARGO_BIN_EXE_corelog")).parent().expect("a directory");
        let path = format!("{}:{}", binaries.display(), std::env::var("PATH").expect("PATH"));
        let mut command = Command::new("bash");
        command.args(["-o", "pipefail", "-c", line]).current_dir(self.home).env_clear();
        command.env("PATH", path).env("HOME", self.home);
        command.env("CORELOG_BOOTSTRAP", &self.bootstrap).env("CORELOG_HTTP_LISTENER", &self.http);
        command
    }

    /// Returns standard error if the example fails.
    fn run(&self, line: &str) -> Result<(), String> {
        assert!(
            !line.contains("--bootstrap") && !line.contains("--http"),
            "another broker: {line}"
        );
        if line.contains("--follow") {
            return self.follow(line);
        }
        let output = run(self.command(line), b"");
        if output.status.success() { Ok(()) } else { Err(text(&output.stderr).to_owned()) }
    }

    /// An example that never ends succeeds by printing a line.
    fn follow(&self, line: &str) -> Result<(), String> {
        let mut command = self.command(&format!("exec {line}"));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("bash starts");
        let first = BufReader::new(child.stdout.take().expect("piped")).lines().next();
        child.kill().expect("our own child");
        let output = child.wait_with_output().expect("its output");
        first.map(drop).ok_or_else(|| text(&output.stderr).to_owned())
    }
}

fn failures(page: &Path, examples: &[String]) -> Vec<String> {
    let home = Directory::new();
    let data = Directory(home.0.join("corelog-data"));
    let mut broker = BrokerProcess::start_with(&data, &["http.listener=127.0.0.1:0"]);
    let http = broker.logged_after("metrics and health are at http://");
    let shell = Shell { home: &home.0, bootstrap: broker.address().to_owned(), http };
    let (mut broker, mut failures) = (Some(broker), Vec::new());
    for line in examples {
        if let Some(broker) = broker.take_if(|_| line.contains(" dump ")) {
            broker.terminate();
        }
        if let Err(error) = shell.run(line) {
            failures.push(format!("{}: {line}\n{error}", page.display()));
        }
    }
    failures
}

#[test]
fn the_examples_of_the_docs_work_as_printed() {
    let (mut failed, mut tested) = (Vec::new(), Vec::new());
    for page in pages() {
        let examples = examples(&fs::read_to_string(&page).expect("UTF-8"));
        if !examples.is_empty() {
            failed.extend(failures(&page, &examples));
            tested.push(page);
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
    assert!(tested.iter().any(|page| page.ends_with("cli.md")), "no example found in cli.md");
}
