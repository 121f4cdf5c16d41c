//! The one launcher of brokers: it starts a process, waits for its output, and ends it.

use std::env;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use rustix::fs::{MemfdFlags, OFlags, fcntl_setfl, memfd_create};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::addresses::free_address;
use super::client::Client;

/// What the log says of a step that took too long.
const STALL: &str = "held up its shard";

/// The beginning of the line that a node prints when it serves.
const READY: &str = "corelog ready on ";

/// Between two looks at a broker's output, or at a broker that is ending.
const POLL: Duration = Duration::from_millis(5);

/// Bytes of the end of a log that a failed test shows.
const SHOWN_BYTES: u64 = 64 << 10;

/// How to start a broker.
#[derive(Clone, Debug)]
pub struct Launch {
    program: PathBuf,
    data: PathBuf,
    log: PathBuf,
    listeners: Vec<String>,
    settings: Vec<String>,
    environment: Vec<(&'static str, PathBuf)>,
}

/// A broker that was started. Killed when dropped.
///
/// Its output goes to files, so it never waits for a test that does not read.
#[derive(Debug)]
pub struct Broker {
    child: Child,
    started: Instant,
    output: File,
    log: File,
    /// Bytes of the log that [`Broker::read_log_to`] has passed.
    passed: u64,
    /// What it printed when it was ready; empty before [`Broker::wait_ready`].
    pub line: String,
}

/// `program`, with nothing of the environment that is meant for another broker.
#[must_use]
pub fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    for (name, _) in env::vars_os() {
        if ["CORELOG_", "KAFKA_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    command
}

/// `corelog start` on these cores (`0`, `0,1`), with settings like `name=value`. It serves no HTTP
/// unless a flag asks for it, because tests that run side by side cannot share the default port.
pub fn start_command<'a>(
    program: &Path,
    data: &Path,
    listen: &str,
    cores: &str,
    settings: impl IntoIterator<Item = &'a str>,
) -> Command {
    let mut command = command(program);
    command.args(["start", "--listen", listen, "--cores", cores, "--data-dir"]).arg(data);
    command.args(settings.into_iter().flat_map(|setting| ["--set", setting]));
    command.env("CORELOG_HTTP_LISTENER", "off");
    command
}

/// A file in memory, to which several processes may append.
fn memory_file() -> io::Result<File> {
    let file = memfd_create("output", MemfdFlags::CLOEXEC)?;
    fcntl_setfl(&file, OFlags::APPEND)?;
    Ok(file.into())
}

fn bytes_from(file: &File, from: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.metadata()?.len().saturating_sub(from) as usize];
    file.read_exact_at(&mut bytes, from)?;
    Ok(bytes)
}

fn text_from(file: &File, from: u64) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&bytes_from(file, from)?).into_owned())
}

impl Launch {
    /// Of `program`, with its data and its log, which is emptied, in `dir`, at an address that
    /// stays the same.
    ///
    /// # Errors
    /// The directory cannot be made, or there is no port.
    pub fn new(program: &Path, dir: &Path) -> io::Result<Launch> {
        fs::create_dir_all(dir)?;
        let log = dir.join("broker.log");
        fs::write(&log, "")?;
        Ok(Launch {
            program: program.to_owned(),
            data: dir.join("data"),
            log,
            listeners: vec![free_address()?.to_string()],
            settings: Vec::new(),
            environment: Vec::new(),
        })
    }

    /// The same with its data elsewhere.
    #[must_use]
    pub fn data(mut self, data: PathBuf) -> Launch {
        self.data = data;
        self
    }

    /// The same with a setting, `name=value`.
    #[must_use]
    pub fn set(mut self, setting: impl Into<String>) -> Launch {
        self.settings.push(setting.into());
        self
    }

    /// The same with one more listener, `NAME://host:port`.
    #[must_use]
    pub fn listener(mut self, listener: impl Into<String>) -> Launch {
        self.listeners.push(listener.into());
        self
    }

    /// The same with a snapshot after each change of the metadata, whose log keeps the least.
    #[must_use]
    pub fn with_many_snapshots(self) -> Launch {
        self.set("metadata.log.max.record.bytes.between.snapshots=1")
            .set("metadata.max.retention.bytes=0")
    }

    /// The same with a variable of its environment.
    #[must_use]
    pub fn env(mut self, name: &'static str, value: impl Into<PathBuf>) -> Launch {
        self.environment.push((name, value.into()));
        self
    }

    /// Starts a process on these cores (`0`, `0,1`). It is not ready yet.
    ///
    /// # Errors
    /// What the system says.
    pub fn start(&self, cores: &str) -> io::Result<Broker> {
        let log = OpenOptions::new().create(true).read(true).append(true).open(&self.log)?;
        let (listen, settings) = (self.listeners.join(","), self.settings.iter());
        let mut command =
            start_command(&self.program, &self.data, &listen, cores, settings.map(String::as_str));
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        Broker::spawn_with_log(command, log)
    }

    /// Starts a process on these cores and waits until it is ready.
    ///
    /// # Errors
    /// As [`Launch::start`] and [`Broker::wait_ready`].
    pub fn ready(&self, cores: &str, within: Duration) -> io::Result<(Broker, Duration)> {
        let mut broker = self.start(cores)?;
        let took = broker.wait_ready(within)?;
        Ok((broker, took))
    }
}

impl Broker {
    /// Runs a command that starts a node, with its log in memory. The node is not ready yet.
    ///
    /// # Errors
    /// What the system says.
    pub fn spawn(command: Command) -> io::Result<Broker> {
        Broker::spawn_with_log(command, memory_file()?)
    }

    fn spawn_with_log(mut command: Command, log: File) -> io::Result<Broker> {
        let (output, started) = (memory_file()?, Instant::now());
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(log.try_clone()?);
        Ok(Broker { child: command.spawn()?, started, output, log, passed: 0, line: String::new() })
    }

    /// Waits until it says that it is ready; gives the time since its start.
    ///
    /// # Errors
    /// It ended, or was not ready in time.
    pub fn wait_ready(&mut self, within: Duration) -> io::Result<Duration> {
        self.line = self.wait_printed(&[READY], within)?;
        Ok(self.started.elapsed())
    }

    /// Waits for a line of its standard output that has one of these texts, and returns it.
    ///
    /// # Errors
    /// It ended, or did not print the line in time.
    pub fn wait_printed(&self, texts: &[&str], within: Duration) -> io::Result<String> {
        Ok(self.wait_for_line(&self.output, 0, texts, within)?.0)
    }

    /// Waits for a line of its log that has this text, and returns it.
    ///
    /// # Errors
    /// It ended, or did not log the line in time.
    pub fn wait_logged(&self, text: &str, within: Duration) -> io::Result<String> {
        Ok(self.wait_for_line(&self.log, self.passed, &[text], within)?.0)
    }

    /// The same, but later waits and [`Broker::log`] begin after that line.
    ///
    /// # Errors
    /// As [`Broker::wait_logged`].
    pub fn read_log_to(&mut self, text: &str, within: Duration) -> io::Result<String> {
        let (line, end) = self.wait_for_line(&self.log, self.passed, &[text], within)?;
        self.passed = end;
        Ok(line)
    }

    /// The first whole line from a position on that has one of the texts, and the line's end.
    fn wait_for_line(
        &self,
        file: &File,
        mut at: u64,
        texts: &[&str],
        within: Duration,
    ) -> io::Result<(String, u64)> {
        let began = Instant::now();
        loop {
            // This comes first, so that a process's last lines are read.
            let has_ended = self.has_ended();
            let bytes = bytes_from(file, at)?;
            for line in bytes.split_inclusive(|byte| *byte == b'\n') {
                let Some(text) = line.strip_suffix(b"\n") else { break };
                let text = String::from_utf8_lossy(text);
                at += line.len() as u64;
                if texts.iter().any(|wanted| text.contains(wanted)) {
                    return Ok((text.into_owned(), at));
                }
            }
            if has_ended {
                return Err(io::Error::other(format!("the broker ended without saying {texts:?}")));
            }
            if began.elapsed() > within {
                let problem = format!("the broker has not said {texts:?} after {within:?}");
                return Err(io::Error::other(problem));
            }
            sleep(POLL);
        }
    }

    /// Leaves the exit status for a later wait.
    fn has_ended(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        !matches!(waitid(WaitId::Pid(Pid::from_child(&self.child)), options), Ok(None))
    }

    /// The addresses of its listeners, once it is ready.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        let list = self.line.strip_prefix(READY).expect("the broker is ready");
        list.split(", ").take(1).flat_map(|list| list.split(','))
    }

    /// The first of them.
    #[must_use]
    pub fn address(&self) -> &str {
        self.addresses().next().expect("a node has a listener")
    }

    /// The same as a socket's address.
    #[must_use]
    pub fn socket_address(&self) -> SocketAddr {
        self.address().parse().expect("a node prints the addresses of its sockets")
    }

    /// A connection to it.
    ///
    /// # Errors
    /// What the system says.
    pub fn connect(&self, patience: Duration) -> io::Result<Client> {
        Client::connect(self.socket_address(), patience)
    }

    /// Ends it with SIGKILL.
    ///
    /// # Errors
    /// It had ended by itself, or what the system says.
    pub fn kill(mut self) -> io::Result<()> {
        self.check_alive()?;
        self.child.kill()?;
        self.child.wait().map(drop)
    }

    /// Asks it to stop (SIGTERM), and waits for that.
    ///
    /// # Errors
    /// It did not end in time, or what the system says.
    pub fn stop(mut self, within: Duration) -> io::Result<ExitStatus> {
        self.end(Signal::TERM, within)
    }

    /// Sends it a signal, and waits until it has ended.
    ///
    /// # Errors
    /// As [`Broker::stop`].
    pub fn end(&mut self, signal: Signal, within: Duration) -> io::Result<ExitStatus> {
        let asked = Instant::now();
        kill_process(Pid::from_child(&self.child), signal)?;
        while asked.elapsed() < within {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            sleep(POLL);
        }
        Err(io::Error::other(format!("the broker did not stop in {within:?}")))
    }

    /// Whether it runs.
    ///
    /// # Errors
    /// It ended.
    pub fn check_alive(&mut self) -> io::Result<()> {
        match self.child.try_wait()? {
            None => Ok(()),
            Some(status) => Err(io::Error::other(format!("the broker ended by itself: {status}"))),
        }
    }

    /// Bytes of its resident memory, without the pages of the program itself.
    ///
    /// # Errors
    /// What the system says.
    pub fn resident_bytes(&self) -> io::Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let field = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
        let kib = field.and_then(|text| text.trim().strip_suffix(" kB")?.parse::<u64>().ok());
        kib.map(|kib| kib << 10).ok_or_else(|| io::Error::other("no resident size"))
    }

    /// How many descriptors it has open.
    ///
    /// # Errors
    /// What the system says.
    pub fn descriptors(&self) -> io::Result<usize> {
        Ok(fs::read_dir(format!("/proc/{}/fd", self.child.id()))?.count())
    }

    /// Its standard output so far.
    #[must_use]
    pub fn output(&self) -> String {
        text_from(&self.output, 0).expect("a file in memory is readable")
    }

    /// Its log so far, with that of earlier runs of the same [`Launch`].
    #[must_use]
    pub fn log(&self) -> String {
        text_from(&self.log, self.passed).expect("the log is readable")
    }

    /// The lines of its log about steps that took too long.
    #[must_use]
    pub fn stalls(&self) -> Vec<String> {
        self.log().lines().filter(|line| line.contains(STALL)).map(str::to_owned).collect()
    }

    /// How many lines of its log contain `text`.
    #[must_use]
    pub fn logged(&self, text: &str) -> usize {
        self.log().lines().filter(|line| line.contains(text)).count()
    }

    /// Its process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // It may have ended, which is what is wanted.
        let _ = self.child.kill();
        let status = self.child.wait();
        if thread::panicking() {
            let len = self.log.metadata().map_or(0, |log| log.len());
            let log = text_from(&self.log, len.saturating_sub(SHOWN_BYTES)).unwrap_or_default();
            eprintln!("process {} has ended with {status:?}:\n{log}", self.pid());
        }
    }
}
