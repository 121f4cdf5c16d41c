//! A broker of one test, on a free port and with a directory of its own.

use std::fs;
use std::io::Write;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use corelog_live::process::{self, Broker};
use rustix::process::Signal;
use rustix::thread::{CpuSet, sched_getaffinity};

use crate::waits::PATIENCE;

const PROGRAM: &str = env!("CARGO_BIN_EXE_corelog");

/// Little memory and disk.
pub(crate) const SMALL: [&str; 3] =
    ["memory.per.core=128MiB", "journal.file.bytes=8MiB", "journal.files=2"];

/// A directory on a disk (temporary directories are in memory on some machines), removed at the
/// end of the test.
pub(crate) struct Directory(pub(crate) PathBuf);

impl Directory {
    pub(crate) fn new() -> Directory {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("cli-{}-{number}", std::process::id());
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        // A killed test may have had the same process id.
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).expect("the target directory is writable");
        Directory(path)
    }

    /// A list of two data directories within it, for a broker with two shards.
    pub(crate) fn two(&self) -> Directory {
        Directory(format!("{0}/a,{0}/b", self.0.display()).into())
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The binary, with nothing of the environment that is meant for another broker.
pub(crate) fn corelog() -> Command {
    process::command(Path::new(PROGRAM))
}

pub(crate) fn first_core() -> String {
    let allowed = sched_getaffinity(None).expect("cores");
    (0..CpuSet::MAX_CPU).find(|core| allowed.is_set(*core)).expect("a core").to_string()
}

/// `corelog start` on one core, with little memory and disk.
pub(crate) fn start_command(directory: &Directory, listen: &str) -> Command {
    let settings = SMALL.into_iter().chain(["group.initial.rebalance.delay.ms=0"]);
    let mut command =
        process::start_command(Path::new(PROGRAM), &directory.0, listen, &first_core(), settings);
    // It is for clients, and no setting that a broker does not know.
    command.env("CORELOG_BOOTSTRAP", "127.0.0.1:1");
    command
}

/// Runs a command to its end, with this input.
pub(crate) fn run(mut command: Command, input: &[u8]) -> Output {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    // A command that fails early closes its input.
    let _ = child.stdin.take().expect("piped").write_all(input);
    child.wait_with_output().expect("its output")
}

/// A broker whose failures are those of the test, and the client commands against it.
pub(crate) struct BrokerProcess(Broker);

impl BrokerProcess {
    pub(crate) fn start(directory: &Directory) -> BrokerProcess {
        BrokerProcess::start_with(directory, &[])
    }

    /// With these settings, each `name=value`.
    pub(crate) fn start_with(directory: &Directory, settings: &[&str]) -> BrokerProcess {
        BrokerProcess::start_on(directory, "127.0.0.1:0", settings)
    }

    /// The same on other listeners than one on a free port.
    pub(crate) fn start_on(
        directory: &Directory,
        listen: &str,
        settings: &[&str],
    ) -> BrokerProcess {
        let mut command = start_command(directory, listen);
        command.args(settings.iter().flat_map(|setting| ["--set", setting]));
        BrokerProcess::spawn(command)
    }

    /// On these cores, with no other settings than these.
    pub(crate) fn start_on_cores(
        directory: &Directory,
        cores: &str,
        settings: &[&str],
    ) -> BrokerProcess {
        let (program, settings) = (Path::new(PROGRAM), settings.iter().copied());
        let command = process::start_command(program, &directory.0, "127.0.0.1:0", cores, settings);
        BrokerProcess::spawn(command)
    }

    /// Runs a `corelog start` command, and waits until the broker is ready.
    #[track_caller]
    pub(crate) fn spawn(command: Command) -> BrokerProcess {
        BrokerProcess::launch(command).ready()
    }

    /// Runs a `corelog start` command that need not become ready.
    pub(crate) fn launch(command: Command) -> BrokerProcess {
        BrokerProcess(Broker::spawn(command).expect("the binary starts"))
    }

    #[track_caller]
    pub(crate) fn ready(mut self) -> BrokerProcess {
        self.wait_ready(PATIENCE).expect("it becomes ready");
        self
    }

    /// Waits for a log line with these words, and returns it.
    #[track_caller]
    pub(crate) fn logs(&self, words: &str) -> String {
        self.wait_logged(words, PATIENCE).expect("the line is logged")
    }

    /// Waits for a log line with these words; the rest of it. The log up to there is gone then.
    #[track_caller]
    pub(crate) fn logged_after(&mut self, words: &str) -> String {
        let line = self.read_log_to(words, PATIENCE).expect("the line is logged");
        line.split_once(words).expect(words).1.to_owned()
    }

    /// A client command against this broker.
    pub(crate) fn ask(&self, arguments: &[&str]) -> Output {
        self.feed(arguments, b"")
    }

    /// The same with standard input.
    pub(crate) fn feed(&self, arguments: &[&str], input: &[u8]) -> Output {
        let mut command = corelog();
        command.args(arguments).args(["--bootstrap", self.address()]);
        run(command, input)
    }

    /// Asks it to end, and waits for that; its exit code and log.
    pub(crate) fn terminate(mut self) -> (ExitStatus, String) {
        (self.end(Signal::TERM, PATIENCE).expect("it ends"), self.log())
    }

    /// Asks it to end, which must succeed.
    #[track_caller]
    pub(crate) fn stop(&mut self) {
        assert!(self.end(Signal::TERM, PATIENCE).expect("it ends").success());
    }
}

impl Deref for BrokerProcess {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.0
    }
}

impl DerefMut for BrokerProcess {
    fn deref_mut(&mut self) -> &mut Broker {
        &mut self.0
    }
}
