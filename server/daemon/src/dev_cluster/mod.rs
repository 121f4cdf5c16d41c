//! `corelog start --dev --nodes N`: runs the nodes of a cluster as child processes.

mod plan;

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::mpsc::{self, Sender};
use std::time::{Duration, Instant};
use std::{env, thread};

use corelog_config::load::{Loaded, Sources};
use corelog_config::notice::Notice;
use corelog_drive::Stop;
use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal};

use crate::cores::comma_separated;
use crate::dev_security::{DevSecurity, announce_console, write_private};
use crate::refusal::{FAILED, MISCONFIGURED, Refusal, refuse};
use crate::remedy::shell_word;
use crate::run_settings;
use crate::{logging, signals};
use plan::Node;

/// The pause between two looks at the children.
const POLL: Duration = Duration::from_millis(20);
/// The time after which a node that was asked to stop is killed.
const STOP_PATIENCE: Duration = Duration::from_secs(20);

/// Has this process get SIGTERM when its parent ends.
pub fn stop_with_parent() {
    set_parent_process_death_signal(Some(Signal::TERM)).expect("SIGTERM is a valid signal");
}

/// Runs `count` nodes until a signal stops them. `base` is the single node of `sources`.
pub fn start_dev_cluster(
    sources: &Sources,
    base: &Loaded,
    count: u16,
    dev: Option<DevSecurity>,
) -> ExitCode {
    let _flush = logging::start(&base.config);
    // Each node reports the settings that it ignores.
    let warnings = base.notices.iter().filter(|notice| !notice.why.starts_with("ignored: "));
    for line in Notice::lines(&Vec::from_iter(warnings.cloned())) {
        tracing::warn!("{line}");
    }
    let planned = run_settings::of(&base.config).and_then(|settings| {
        let cores: Vec<usize> = settings.per_core.into_keys().collect();
        Ok((plan::nodes(sources, &base.config, &cores, count)?, cores))
    });
    let (nodes, cores) = match planned {
        Ok(planned) => planned,
        Err(refusals) => return refuse(&refusals, MISCONFIGURED),
    };
    let (stop, binary) = (Stop::new(), env::current_exe().unwrap_or_else(|_| "corelog".into()));
    if let Err(refusal) = check_stopped(&nodes).and_then(|()| signals::watch(stop.clone(), None)) {
        return refuse(&[refusal], FAILED);
    }
    let mut cluster = Cluster { binary, nodes, dev, children: Vec::new() };
    let ended = cluster.run(&cores, &stop);
    cluster.stop();
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(refusal) => refuse(&[refusal], FAILED),
    }
}

fn check_stopped(nodes: &[Node]) -> Result<(), Refusal> {
    match nodes.iter().find_map(|node| Some((node, holder(&node.directory)?))) {
        None => Ok(()),
        Some((node, pid)) => Err(Refusal::new(
            format!("{} is in use by process {}", node.directory.display(), pid.as_raw_pid()),
            "stop that cluster, or choose another directory with --data-dir",
        )),
    }
}

/// The process that runs in a data directory, even if this process has not started it.
fn holder(directory: &Path) -> Option<Pid> {
    let lock = fs::canonicalize(directory.join("lock")).ok()?;
    let pid: i32 = fs::read_to_string(&lock).ok()?.trim().parse().ok()?;
    // The file outlives its process, whose id may have been reused.
    let mut open = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
    open.any(|fd| fs::read_link(fd.path()).is_ok_and(|path| path == lock))
        .then(|| Pid::from_raw(pid))?
}

struct Cluster {
    binary: PathBuf,
    nodes: Vec<Node>,
    /// Present under `--secure`.
    dev: Option<DevSecurity>,
    /// Those that run, with the indexes of their nodes.
    children: Vec<(usize, Child)>,
}

impl Cluster {
    fn run(&mut self, cores: &[usize], stop: &Stop) -> Result<(), Refusal> {
        let (sender, lines) = mpsc::channel();
        for (index, node) in self.nodes.iter().enumerate() {
            let child = self.spawn(node, sender.clone()).map_err(|error| {
                let fact = format!("node {} cannot be started: {error}", node.id);
                Refusal::new(fact, format!("check that {} is writable", node.file().display()))
            })?;
            self.children.push((index, child));
        }
        let mut ready = 0;
        while !stop.is_requested() {
            if ready == self.nodes.len() {
                thread::park_timeout(5 * POLL);
            } else if let Ok(line) = lines.recv_timeout(POLL) {
                ready += 1;
                if ready == self.nodes.len() {
                    if let Some(dev) = &self.dev {
                        let addresses = self.nodes.iter().map(|node| node.address.to_string());
                        dev.add_admin(cluster_id(&line), &Vec::from_iter(addresses), stop);
                    }
                    // The cluster runs whether or not anybody reads this.
                    let _ = self.announce(&line, cores, &mut io::stdout().lock());
                }
            }
            for (index, status) in self.reap() {
                let node = &self.nodes[index];
                if ready < self.nodes.len() {
                    return Err(failed_start(node));
                }
                let restart = self.restart_command(node);
                tracing::warn!("node {} has ended ({status}); restart it with: {restart}", node.id);
            }
        }
        Ok(())
    }

    /// In a process group of its own, so that Ctrl-C does not signal it a second time.
    fn spawn(&self, node: &Node, ready: Sender<String>) -> io::Result<Child> {
        fs::create_dir_all(&node.directory)?;
        write_private(&node.file(), &node.text)?;
        let log = File::options().create(true).append(true).open(node.log())?;
        let mut command = Command::new(&self.binary);
        command.args(["start", "--stop-with-parent", "--config"]).arg(node.file());
        for (name, _) in env::vars_os() {
            if ["CORELOG_", "KAFKA_"].iter().any(|it| name.to_string_lossy().starts_with(it)) {
                command.env_remove(name);
            }
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log).process_group(0);
        let mut child = command.spawn()?;
        let out = BufReader::new(child.stdout.take().expect("it is piped"));
        thread::spawn(move || out.lines().map_while(Result::ok).next().map(|it| ready.send(it)));
        Ok(child)
    }

    /// The first line has the form of a node's `ready` line.
    fn announce(&self, ready: &str, cores: &[usize], out: &mut impl Write) -> io::Result<()> {
        let all = |of: fn(&Node) -> String| Vec::from_iter(self.nodes.iter().map(of)).join(",");
        writeln!(
            out,
            "corelog ready on {}, data in {}, cores {}, cluster {}",
            all(|node| node.address.to_string()),
            all(|node| node.directory.display().to_string()),
            comma_separated(cores),
            cluster_id(ready)
        )?;
        for (index, child) in &self.children {
            let node @ Node { id, address, .. } = &self.nodes[*index];
            let http = node.http.map(|http| format!(", metrics {http}")).unwrap_or_default();
            let services = node.services.iter().map(|(one, at)| format!(", {} {at}", one.name));
            let http = http + &String::from_iter(services);
            let (pid, log) = (child.id(), node.log());
            writeln!(out, "node {id}: {address}, pid {pid}{http}, log {}", log.display())?;
        }
        if let Some(dev) = &self.dev {
            dev.announce(&self.nodes[0].address.to_string(), out)?;
        }
        let restart = self.restart_command(&self.nodes[0]);
        writeln!(out, "Kill a node, and the others go on. Restart node 1 with: {restart}")?;
        writeln!(out, "Ctrl-C stops all nodes.")?;
        if let Some(url) = self.nodes.iter().find_map(|node| node.console_url.as_ref()) {
            announce_console(url, self.dev.as_ref(), out)?;
        }
        out.flush()
    }

    fn restart_command(&self, node: &Node) -> String {
        let word = |path: &Path| shell_word(&path.to_string_lossy());
        format!("{} start --config {}", word(&self.binary), word(&node.file()))
    }

    /// Removes the children that have ended, and returns how they did.
    fn reap(&mut self) -> Vec<(usize, String)> {
        let mut ended = Vec::new();
        self.children.retain_mut(|(index, child)| match child.try_wait() {
            Ok(Some(status)) => {
                ended.push((*index, status.to_string()));
                false
            }
            _ => true,
        });
        ended
    }

    /// The children that run, and the nodes that were restarted by hand.
    fn processes(&mut self) -> Vec<Pid> {
        self.reap();
        let of_node = |(index, node): (usize, &Node)| {
            let child = self.children.iter().find(|(own, _)| *own == index);
            child.map(|(_, child)| Pid::from_child(child)).or_else(|| holder(&node.directory))
        };
        self.nodes.iter().enumerate().filter_map(of_node).collect()
    }

    fn stop(&mut self) {
        for pid in self.processes() {
            // It may have ended meanwhile, or be paused.
            let _ = kill_process(pid, Signal::TERM).and_then(|()| kill_process(pid, Signal::CONT));
        }
        let started = Instant::now();
        while !self.processes().is_empty() && started.elapsed() < STOP_PATIENCE {
            thread::sleep(POLL);
        }
        for pid in self.processes() {
            tracing::warn!("killing process {}, which has not stopped", pid.as_raw_pid());
            let _ = kill_process(pid, Signal::KILL);
        }
        tracing::info!("stopped");
    }
}

/// The last word of a node's `ready` line.
fn cluster_id(ready: &str) -> &str {
    ready.rsplit(' ').next().unwrap_or_default()
}

fn failed_start(node: &Node) -> Refusal {
    let log = fs::read_to_string(node.log()).unwrap_or_default();
    let last = log.lines().next_back().unwrap_or("its log is empty");
    let remedy = format!("the others are stopped; see {}", node.log().display());
    Refusal::new(format!("node {} has not started: {last}", node.id), remedy)
}
