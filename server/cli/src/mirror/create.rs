//! `corelog mirror create`

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use corelog_config::mirror::{Mirror, State, is_secret, key};
use corelog_mirror::credentials;
use corelog_mirror::report::{Check, Checked, CopyState, Problem, Tail};
use serde::Serialize;

use super::adopt::Adoption;
use super::arguments::{Limit, Target, pattern, selection};
use super::logs::{self, Logs};
use super::stored::{self, BOOTSTRAP, CREDENTIALS, Change, Stored, refuse_sealed};
use super::view::{View, has_fault, tidy};
use super::words::{self, command, line, some};
use super::{ask, set_aside, topics};
use crate::client::Cluster;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::counted;
use crate::progress;

/// For a node to begin the sync, which may have to create the offsets topic first.
const FIRST_ROUND: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    #[command(flatten)]
    given: Given,
    /// Continue local topics whose records the source has too, as after a promotion the other way;
    /// also resumes a paused mirror
    #[arg(long)]
    adopt: bool,
    /// With --adopt: move a topic's last records that the source lacks to truncated/ in the data
    /// directories, and copy the source's in their place
    #[arg(long, requires = "adopt")]
    set_aside: bool,
    #[command(flatten)]
    target: Target,
}

// The settings on the command line. An update keeps the others.
#[derive(Debug, Default, Args)]
pub(super) struct Given {
    /// Brokers of the source, separated by commas; required for a new mirror
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) from: Option<String>,
    /// A client.properties with TLS and the login for the source; the cluster stores its content
    #[arg(long, value_name = "FILE")]
    pub(super) from_config: Option<PathBuf>,
    /// Follow the topics whose whole names match [default: all but the source's internal ones]
    #[arg(long, value_name = "REGEX", value_parser = pattern)]
    pub(super) topics: Option<String>,
    /// Leave out the topics whose whole names match; an empty value ends that
    #[arg(long, value_name = "REGEX")]
    pub(super) exclude: Option<String>,
    /// Also follow these groups, separated by commas, if the source does not list them
    #[arg(long, value_name = "GROUPS")]
    pub(super) groups: Option<String>,
    /// Have the ACLs of topics, groups and transactional ids follow too; --acls=false ends that
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true")]
    pub(super) acls: Option<bool>,
    /// Bytes per second for all nodes together, such as 50MiB, or `none`
    #[arg(long, value_name = "SIZE")]
    pub(super) limit: Option<Limit>,
}

#[derive(Serialize)]
struct Created {
    name: String,
    dry_run: bool,
    is_new: bool,
    from: String,
    source_cluster_id: String,
    state: State,
    /// The source's selected topics, each with its number of partitions.
    topics: BTreeMap<String, u32>,
    adopted: Vec<String>,
    set_aside: Vec<Tail>,
    /// Null until a round has counted them.
    groups: Option<u64>,
    acls: Option<u64>,
    has_acls: bool,
    problems: Vec<Problem>,
}

/// The mirror with the given settings, and the changes that lead there, without the credentials.
pub(super) fn plan(
    name: &str,
    given: &Given,
    stored: &Stored,
) -> Result<(Mirror, Vec<Change>), Failure> {
    selection(given.topics.as_deref())?;
    let from = given.from.as_ref().map(|all| Vec::from_iter(all.split(',').map(str::trim)));
    let known = stored.0.get(&key(name, BOOTSTRAP)).cloned().flatten();
    let from = from.map(|all| all.join(",")).filter(|from| Some(from) != known.as_ref());
    if from.is_none() && known.is_none() {
        return Err(Failure::Usage(format!("the new mirror `{name}` needs --from HOST:PORT")));
    }
    let has_login = stored.0.contains_key(&key(name, CREDENTIALS));
    if from.is_some() && has_login && given.from_config.is_none() {
        let why = "stored credentials are never sent to a new address: give --from-config again";
        return Err(Failure::Usage(why.to_owned()));
    }
    let text =
        |given: &Option<String>| given.clone().map(|it| Some(it).filter(|it| !it.is_empty()));
    let settings = [
        (BOOTSTRAP, from.map(Some)),
        ("topics", given.topics.clone().map(Some)),
        ("exclude", text(&given.exclude)),
        ("groups", text(&given.groups)),
        ("acls", given.acls.map(|acls| Some(acls.to_string()))),
        (stored::LIMIT, given.limit.map(|limit| limit.0.map(|bytes| bytes.to_string()))),
    ];
    let changes = settings.into_iter().filter_map(|(one, value)| Some((key(name, one), value?)));
    let (changes, mut after) = (Vec::from_iter(changes), stored.clone());
    after.0.extend(changes.iter().cloned());
    let mirror = after.all().remove(name).ok_or_else(|| stored::missing(name))?;
    let mirror = mirror.map_err(Failure::Usage)?;
    refuse_sealed(&mirror)?;
    Ok((mirror, changes))
}

pub(super) fn run(arguments: &CreateArguments) -> Result<ExitCode, Failure> {
    let CreateArguments { given, adopt, target, .. } = arguments;
    let (mut cluster, name) = (target.common.connect()?, &target.name);
    let stored = Stored::read(&mut cluster)?;
    let (mut mirror, mut changes) = plan(name, given, &stored)?;
    if let Some(file) = &given.from_config {
        let login = credentials::inline(file, &mirror.bootstrap).map_err(Failure::Usage)?;
        let all = Mirror { credentials: Some(login), ..mirror.clone() }.changes();
        changes.extend(all.into_iter().filter(|(one, _)| is_secret(one)));
    }
    let (mut checked, adoption) = check(&mut cluster, &mirror, &changes, arguments)?;
    let is_new = !stored.has(name);
    if is_new {
        refuse_used_name(&mut cluster, name, &checked)?;
    }
    let id = Some(checked.cluster_id.clone()).filter(|id| !id.is_empty());
    changes.push((key(name, "cluster.id"), id));
    let adopts_now = !checked.adoptable.is_empty() && !target.dry_run;
    let sets_aside = arguments.set_aside && !target.dry_run;
    if adopts_now || sets_aside {
        changes.push(stored::state(name, State::Paused));
    }
    stored::write(&mut cluster, &changes, target.dry_run)?;
    if adopts_now && let Err(failure) = adoption.run(&mut cluster) {
        if let Err(why) = stored::write(&mut cluster, &undo(name, &stored, &changes), false) {
            progress::warn(format_args!("mirror `{name}` stays paused: {why}"));
        }
        return Err(failure);
    }
    if sets_aside {
        checked.tails = set_aside::run(&mut cluster, name, &checked.tails).inspect_err(|_| {
            progress::warn(format_args!(
                "mirror `{name}` stays paused until this command succeeds"
            ));
        })?;
    }
    if *adopt {
        mirror.state = State::Active;
    }
    let mut created = Created::new(&mirror, checked, is_new, target.dry_run);
    if !target.dry_run && mirror.state == State::Active {
        if *adopt {
            stored::write(&mut cluster, &[stored::state(name, State::Active)], false)?;
        }
        let view = first_round(&mut cluster, &mirror, &created.topics)?;
        (created.groups, created.acls) = (view.groups, view.acls);
        created.problems.retain(|own| view.problems.iter().all(|one| one.kind != own.kind));
        created.problems.extend(view.problems);
    }
    tidy(&mut created.problems);
    target.common.print(&created, !has_fault(&created.problems))
}

/// Takes the changes back. An update keeps its address and login: the former login cannot be read.
pub(super) fn undo(name: &str, before: &Stored, changes: &[Change]) -> Vec<Change> {
    let (is_new, address) = (!before.has(name), key(name, BOOTSTRAP));
    let undone = changes.iter().filter(|(one, _)| is_new || (*one != address && !is_secret(one)));
    undone.map(|(one, _)| (one.clone(), before.0.get(one).cloned().flatten())).collect()
}

fn check(
    cluster: &mut Cluster,
    mirror: &Mirror,
    changes: &[Change],
    arguments: &CreateArguments,
) -> Result<(Checked, Adoption), Failure> {
    let (adopts, sets_aside) = (arguments.adopt, arguments.set_aside);
    progress::set(format_args!("a broker is checking the source at {}", mirror.bootstrap));
    let selected = mirror.selection().map_err(Failure::Usage)?;
    let before = match adopts {
        true => logs::read(cluster, |topic, marks| selected.has(topic) && marks.mirror.is_none())?,
        false => Logs::new(),
    };
    let check =
        Check { mirror: mirror.name.clone(), changes: changes.to_vec(), adopts, sets_aside };
    let checked = ask::check(cluster, check)?.map_err(|why| Failure::Declined(line(&why)))?;
    set_aside::check(cluster, &checked.tails)?;
    let adoption = Adoption::new(&mirror.name, &checked.adoptable, before)?;
    Ok((checked, adoption))
}

/// A new mirror would take the seals of a deleted one for its own, and so would pass over those
/// topics and all ACLs.
fn refuse_used_name(cluster: &mut Cluster, name: &str, checked: &Checked) -> Result<(), Failure> {
    let mut marked = topics::read(cluster, &[])?;
    marked
        .retain(|topic, marks| marks.is_sealed_by(name) && !checked.adoptable.contains_key(topic));
    if marked.is_empty() {
        return Ok(());
    }
    Err(Failure::Declined(format!(
        "an earlier mirror `{name}` has sealed {}; choose another name, or select and --adopt them",
        some("topic", marked.keys())
    )))
}

/// The mirror after a round, when its copiers have begun.
fn first_round(
    cluster: &mut Cluster,
    mirror: &Mirror,
    topics: &BTreeMap<String, u32>,
) -> Result<View, Failure> {
    progress::set(format_args!("syncing {}", counted(topics.len(), "topic")));
    let (began, name) = (Instant::now(), &mirror.name);
    while let Err(why) = ask::round(cluster, name, Vec::new(), ask::LONG)? {
        if began.elapsed() > FIRST_ROUND {
            let why = format!("mirror `{name}` is stored, and goes on trying: {}", line(&why));
            return Err(Failure::Declined(why));
        }
        progress::retry(&why.problem);
        ask::pause()?;
    }
    let reports = ask::status_when(cluster, name, |reports| {
        let view = View::new(mirror, reports);
        let has_begun = view.partitions().all(|(_, one)| one.state == CopyState::Copying);
        has_begun && view.is_healthy && view.topics.len() >= topics.len()
    })?;
    Ok(View::new(mirror, &reports))
}

impl Created {
    fn new(mirror: &Mirror, checked: Checked, is_new: bool, dry_run: bool) -> Created {
        Created {
            name: mirror.name.clone(),
            dry_run,
            is_new,
            from: mirror.bootstrap.clone(),
            source_cluster_id: checked.cluster_id,
            state: mirror.state,
            topics: checked.topics,
            adopted: checked.adoptable.into_keys().collect(),
            set_aside: checked.tails,
            groups: None,
            acls: None,
            has_acls: mirror.has_acls,
            problems: checked.notes,
        }
    }
}

impl fmt::Display for Created {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match (self.dry_run, self.is_new) {
            (true, true) => "would create",
            (true, false) => "would update",
            (false, true) => "created",
            (false, false) => "updated",
        };
        let (name, from, id) = (&self.name, Escaped(&self.from), Escaped(&self.source_cluster_id));
        write!(f, "{verb} mirror `{name}` from {from}, cluster {id}")?;
        let partitions = self.topics.values().map(|count| *count as usize).sum();
        let (topics, partitions) = (self.topics.keys(), counted(partitions, "partition"));
        write!(f, "\nselected: {} with {partitions}", some("topic", topics))?;
        if !self.adopted.is_empty() {
            write!(f, "\nadopted: {}", some("topic", &self.adopted))?;
        }
        for Tail { topic, partition, from, end } in &self.set_aside {
            let verb = if self.dry_run { "would set" } else { "set" };
            let (topic, last) = (Escaped(topic), end - 1);
            write!(
                f,
                "\n{verb} aside in truncated/: offsets {from} to {last} of {topic}-{partition}"
            )?;
        }
        let acls = if self.has_acls { "and so do ACLs" } else { "but ACLs only with --acls" };
        write!(f, "\nnew topics, partitions, configs and group offsets follow, {acls}")?;
        if self.state == State::Paused {
            write!(f, "\nthe mirror is paused until {}", command("resume", name))?;
        } else if !self.dry_run {
            let (promote, status) = (command("promote", name), command("status", name));
            write!(f, "\nthe topics are read-only until {promote}; {status} shows the lag")?;
        }
        words::problems(f, &self.problems)
    }
}
