//! The steps that a promotion and a failover share.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use corelog_config::mirror::{Mirror, State};
use corelog_core::id::ProducerId;
use corelog_core::mirror::Seal;
use corelog_mirror::report::Problem;
use corelog_wire::error_code::ErrorCode;

use super::arguments::{Scope, Sealing, Target};
use super::ask;
use super::logs::{self, Logs, Open, TopicLogs};
use super::outcome::{self, Outcome};
use super::overtaken;
use super::readiness::Ends;
use super::schedules;
use super::stored::{self, Stored};
use super::topics::{self, Marked, Marks};
use super::view::{View, has_fault, tidy};
use super::words::some;
use crate::client::Cluster;
use crate::failure::Failure;
use crate::progress;

/// For the leaders to apply a seal. It outlasts the session of a dead one.
const PATIENCE: Duration = Duration::from_secs(30);

/// One run of a command that seals topics.
pub(super) struct Sealer<'a> {
    pub(super) cluster: Cluster,
    pub(super) scope: Scope,
    /// From before any change: the copier of a sealed mirror ends.
    pub(super) view: View,
    pub(super) outcome: Outcome,
    target: &'a Target,
    /// False for topics whose mirror has no usable settings.
    has_settings: bool,
    has_acls: bool,
    /// The mirror's topics in the scope, with the changes of this run.
    marked: Marked,
    /// The topics that the mirror wrote before this run, also outside the scope.
    mirrored: BTreeSet<String>,
}

impl<'a> Sealer<'a> {
    /// Finds the topics, and checks the right to change each of them.
    pub(super) fn open(arguments: &'a Sealing) -> Result<Sealer<'a>, Failure> {
        let (scope, target) = (arguments.scope()?, &arguments.target);
        let (mut cluster, name) = (target.common.connect()?, &target.name);
        let mirror = Stored::read(&mut cluster)?.mirror(name);
        let bare = Mirror { name: name.clone(), ..Mirror::default() };
        let reports = ask::status(&mut cluster, Some(name), ask::BRIEF)?;
        let view = View::new(mirror.as_ref().unwrap_or(&bare), &reports);
        let needed = view.mirrored().map(|one| one.topic.as_str()).filter(|one| scope.has(one));
        let mut marked = topics::read(&mut cluster, &Vec::from_iter(needed))?;
        let mirrored = marked.iter().filter(|(_, marks)| marks.is_written_by(name));
        let mirrored = BTreeSet::from_iter(mirrored.map(|(topic, _)| topic.clone()));
        marked.retain(|topic, marks| {
            scope.has(topic) && (marks.is_written_by(name) || marks.is_sealed_by(name))
        });
        let (mut planned, mut sealed_before) = (Marked::new(), Vec::new());
        for (topic, marks) in &marked {
            if marks.is_written_by(name) {
                planned.insert(topic.clone(), marks.after_seal(name, None));
            } else {
                sealed_before.push(topic.clone());
            }
        }
        let has_settings = mirror.is_ok();
        let has_acls = mirror.as_ref().is_ok_and(|mirror| mirror.has_acls);
        if planned.is_empty() {
            mirror?;
        }
        if marked.is_empty() && !scope.is_whole() {
            let all = some("topic", view.mirrored().map(|one| &one.topic));
            let why = format!("--topics matches no whole name; mirror `{name}` has {all}");
            return Err(Failure::Declined(why));
        }
        topics::write(&mut cluster, &planned, true)?;
        let (name, dry_run, is_whole) = (name.clone(), target.dry_run, scope.is_whole());
        let outcome = Outcome { name, dry_run, is_whole, sealed_before, ..Outcome::default() };
        Ok(Sealer {
            cluster,
            scope,
            view,
            outcome,
            target,
            has_settings,
            has_acls,
            marked,
            mirrored,
        })
    }

    /// The topics that are left to seal.
    pub(super) fn unsealed(&self) -> Vec<String> {
        let left = self.marked.iter().filter(|(_, marks)| marks.mirror.is_some());
        left.map(|(topic, _)| topic.clone()).collect()
    }

    /// The ends that earlier promotions have recorded.
    pub(super) fn recorded_ends(&self) -> Ends {
        let all = self.marked.iter();
        all.filter_map(|(topic, marks)| Some((topic.clone(), marks.recorded_ends()?))).collect()
    }

    /// The sealed topics that may have got records here already, sorted: those of earlier runs, and
    /// those that a scheduler writes since this one.
    pub(super) fn in_use(&self) -> Vec<String> {
        let resumed = self.marked.iter().filter(|(_, marks)| marks.pauses == Some(false));
        let written = resumed.flat_map(|(topic, marks)| marks.target.iter().chain([topic]));
        BTreeSet::from_iter(written.chain(&self.outcome.sealed_before))
            .into_iter()
            .cloned()
            .collect()
    }

    /// Reports what earlier runs have noted of the topics that they failed over.
    pub(super) fn recall_losses(&mut self) {
        let (failed_over, mut unknown) = (Seal::FailedOver.value(&self.target.name), Vec::new());
        for (topic, marks) in &self.marked {
            let has_failed_over =
                marks.mirror.is_none() && marks.sealed.as_ref() == Some(&failed_over);
            if has_failed_over && !self.outcome.recall(topic, marks.losses.as_deref()) {
                unknown.push(topic);
            }
        }
        if !unknown.is_empty() {
            let problem = format!("the loss of {} is not recorded", some("topic", unknown));
            let remedy = "see the output of the run that failed over, or compare with the source";
            self.outcome.problems.push(Problem::note("loss_unknown", problem, remedy));
        }
    }

    pub(super) fn promote(&mut self, ends: &Ends) -> Result<(), Failure> {
        let names = Vec::from_iter(ends.keys().map(String::as_str));
        let mut marked = topics::read(&mut self.cluster, &names)?;
        let name = &self.target.name;
        self.marked = refreshed(&self.marked, &marked, name);
        let sealed = self.marked.iter().filter(|(_, marks)| marks.is_sealed_by(name));
        self.outcome.sealed_before = sealed.map(|(topic, _)| topic.clone()).collect();
        marked.retain(|topic, marks| ends.contains_key(topic) && marks.is_written_by(name));
        for (topic, marks) in &mut marked {
            *marks = marks.after_seal(name, ends.get(topic));
        }
        self.outcome.promoted.extend(marked.keys().cloned());
        self.write(marked)
    }

    /// Seals topics as they are, and notes what they may lack.
    pub(super) fn fail_over(&mut self, names: &[String]) -> Result<(), Failure> {
        assert!(names.is_sorted(), "the names come from a map");
        let has = |topic: &str| names.binary_search_by(|name| name.as_str().cmp(topic)).is_ok();
        let logs = logs::read(&mut self.cluster, |topic, _| has(topic))?;
        let losses = outcome::losses(&self.view, &logs, names);
        let aborted = Vec::from_iter(logs.into_values().flat_map(|log| log.open));
        let mut recorded = outcome::record(&losses, &aborted);
        self.outcome.losses.extend(losses);
        self.outcome.aborted_transactions.extend(aborted);
        let mut marked = Marked::new();
        for topic in names {
            let sealed = self.marked[topic].after_seal(&self.target.name, None);
            marked.insert(topic.clone(), Marks { losses: recorded.remove(topic), ..sealed });
        }
        match self.write(marked.clone()) {
            // A site may be lost while this cluster's controller has yet to be upgraded.
            Err(Failure::Refused { code: ErrorCode::InvalidConfig, .. }) => {
                marked.values_mut().for_each(|marks| marks.losses = None);
                self.write(marked)?;
            }
            result => result?,
        }
        self.outcome.failed_over.extend_from_slice(names);
        Ok(())
    }

    fn write(&mut self, mut marked: Marked) -> Result<(), Failure> {
        if !self.scope.is_whole() && std::mem::take(&mut self.has_acls) {
            let problem = "an ACL that also covers a mirrored topic still follows the source";
            let remedy = "before you revoke such a right there, grant it here on the sealed \
                          topics alone, with `corelog acl add`";
            self.outcome.problems.push(Problem::note("acl_shared", problem, remedy));
        }
        progress::set(format_args!("sealing {}", some("topic", marked.keys())));
        let notes = schedules::decide(&mut marked, &self.mirrored);
        topics::write(&mut self.cluster, &marked, self.target.dry_run)?;
        self.outcome.problems.extend(notes);
        self.marked.extend(marked);
        Ok(())
    }

    /// Has a whole mirror leave its source alone.
    pub(super) fn stop_mirror(&mut self) -> Result<(), Failure> {
        if !self.scope.is_whole() || !self.has_settings {
            return Ok(());
        }
        let change = stored::state(&self.target.name, State::Sealed);
        stored::write(&mut self.cluster, &[change], self.target.dry_run)
    }

    /// Waits until the live leaders accept writes, and have reported the ends of the topics in
    /// `needed`. For a whole mirror, the topics that a last round has created fail over.
    pub(super) fn settle(&mut self, needed: &Ends) -> Result<Logs, Failure> {
        let name = self.target.name.as_str();
        let is_whole = self.scope.is_whole();
        if is_whole {
            ask::await_rest(&mut self.cluster, name)?;
        }
        let began = Instant::now();
        loop {
            let logs = logs::read(&mut self.cluster, |topic, marks| {
                self.marked.contains_key(topic) || is_whole && marks.is_written_by(name)
            })?;
            for (topic, log) in &logs {
                self.marked.entry(topic.clone()).or_insert_with(|| log.marks[0].clone());
            }
            let late = self.unsealed();
            if is_whole && !late.is_empty() {
                self.fail_over(&late)?;
                continue;
            }
            let aborted = &self.outcome.aborted_transactions;
            let closed = self.marked.keys().filter(|topic| {
                logs.get(*topic).map_or(logs.is_empty(), |log| !is_writable(log, aborted))
            });
            let closed = Vec::from_iter(closed);
            let lacks_ends =
                |topic: &String| logs.get(topic).is_some_and(|log| log.ends.contains(&None));
            if closed.is_empty() && !needed.keys().any(lacks_ends) || began.elapsed() > PATIENCE {
                self.outcome.problems.extend(unwritable(&closed, &logs));
                return Ok(logs);
            }
            progress::set("waiting for the leaders to accept writes");
            ask::pause()?;
        }
    }

    /// Once the topics are sealed, so that the mirror writes none of their offsets afterwards.
    pub(super) fn raise_offsets(&mut self) -> Result<(), Failure> {
        self.outcome.problems.extend(overtaken::raise(&mut self.cluster, &self.marked)?);
        Ok(())
    }

    pub(super) fn print(mut self) -> Result<ExitCode, Failure> {
        tidy(&mut self.outcome.problems);
        outcome::worst_first(&mut self.outcome.losses);
        let is_good = self.target.dry_run || !has_fault(&self.outcome.problems);
        self.target.common.print(&self.outcome, is_good)
    }
}

/// The current marks of the known topics. While a promotion waits, others may seal or delete some.
pub(super) fn refreshed(known: &Marked, current: &Marked, mirror: &str) -> Marked {
    let own = current.iter().filter(|(topic, marks)| {
        known.contains_key(*topic) && (marks.is_written_by(mirror) || marks.is_sealed_by(mirror))
    });
    own.map(|(topic, marks)| (topic.clone(), marks.clone())).collect()
}

/// Whether all brokers have applied the seal, and have aborted the copied transactions.
pub(super) fn is_writable(log: &TopicLogs, aborted: &[Open]) -> bool {
    let is_copied = |open: &Open| match open.producer_id {
        Some(id) => ProducerId(id).is_mirrored(),
        None => aborted.contains(open),
    };
    log.marks.iter().all(|marks| marks.mirror.is_none()) && !log.open.iter().any(is_copied)
}

fn unwritable(closed: &[&String], logs: &Logs) -> Vec<Problem> {
    let (mut problems, mut leaderless) = (Vec::new(), Vec::new());
    if !closed.is_empty() {
        let problem = format!("writes may still be refused in {}", some("topic", closed));
        let remedy = "see `corelog cluster status`, and run the command again";
        problems.push(Problem::fault("not_writable", problem, remedy));
    }
    for (topic, log) in logs {
        let unknown = log.ends.iter().enumerate().filter(|(_, end)| end.is_none());
        leaderless.extend(unknown.map(|(index, _)| format!("{topic}-{index}")));
    }
    if !leaderless.is_empty() {
        let problem = format!("no leader responds for {}", some("partition", leaderless));
        let remedy = "the next leader aborts open transactions, and accepts writes";
        problems.push(Problem::note("no_leader", problem, remedy));
    }
    problems
}
