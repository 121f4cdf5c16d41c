//! The changes that run or have ended recently. A change goes on without its request, and its user
//! finds it here.

use std::sync::Arc;
use std::time::Instant;

use crate::commands::Exit;
use crate::limits::{
    ENDED_JOB_TIME, ENDED_JOBS, ENDED_JOBS_PER_USER, JOB_WORD_BYTES, JOB_WORDS, shortened,
};

/// Parts of the names of settings whose values a job does not remember.
const SECRET_NAMES: [&str; 7] =
    ["password", "secret", "jaas", "credential", "keystore.key", "certificate", "connect.clusters"];

/// `R` is the running command.
pub(crate) struct Job<R> {
    pub(crate) id: String,
    principal: Arc<str>,
    /// The command's words, shortened and without secrets.
    pub(crate) args: Vec<String>,
    /// Milliseconds since 1970.
    pub(crate) started_ms: u64,
    pub(crate) state: State<R>,
}

pub(crate) enum State<R> {
    Running(R),
    Ended { exit: Exit, progress: String, at: Instant },
}

/// In the order of their start.
pub(crate) struct Jobs<R>(Vec<Job<R>>);

impl<R> Jobs<R> {
    pub(crate) fn new() -> Jobs<R> {
        Jobs(Vec::new())
    }

    pub(crate) fn start(
        &mut self,
        id: String,
        principal: Arc<str>,
        args: &[String],
        started_ms: u64,
        run: R,
    ) {
        let more = (args.len() > JOB_WORDS).then(|| "…".to_owned());
        let args = args.iter().take(JOB_WORDS).map(|word| remembered(word)).chain(more).collect();
        self.0.push(Job { id, principal, args, started_ms, state: State::Running(run) });
    }

    pub(crate) fn end(&mut self, id: &str, exit: Exit, progress: String, now: Instant) {
        let job = self.0.iter_mut().find(|job| job.id == id).expect("a running job is kept");
        job.state = State::Ended { exit, progress, at: now };
        let principal = job.principal.clone();
        self.keep_ended(ENDED_JOBS_PER_USER, |job| job.principal == principal);
        self.keep_ended(ENDED_JOBS, |_| true);
    }

    /// Forgets the job that has ended first, if more than `limit` of the chosen jobs have ended.
    fn keep_ended(&mut self, limit: usize, is_chosen: impl Fn(&Job<R>) -> bool) {
        let ended = self.0.iter().enumerate().filter_map(|(index, job)| match job.state {
            State::Ended { at, .. } if is_chosen(job) => Some((at, index)),
            _ => None,
        });
        let ended = Vec::from_iter(ended);
        if let Some((_, index)) = ended.iter().min().filter(|_| ended.len() > limit) {
            self.0.remove(*index);
        }
    }

    /// The user's jobs, the newest first.
    pub(crate) fn of(&self, principal: &str, now: Instant) -> impl Iterator<Item = &Job<R>> {
        let is_old = move |job: &Job<R>| match job.state {
            State::Running(_) => false,
            State::Ended { at, .. } => now - at >= ENDED_JOB_TIME,
        };
        self.0.iter().rev().filter(move |job| *job.principal == *principal && !is_old(job))
    }
}

/// Without logins all visitors are one user, and see each other's jobs.
fn remembered(word: &str) -> String {
    let lower = word.to_ascii_lowercase();
    let name = SECRET_NAMES.iter().filter_map(|name| lower.find(name)).min();
    match name.and_then(|at| Some(at + word[at..].find('=')?)) {
        Some(end) => format!("{}=(hidden)", shortened(&word[..end], JOB_WORD_BYTES)),
        None => shortened(word, JOB_WORD_BYTES),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn ended_jobs_are_bounded_and_running_jobs_stay() {
        let (mut jobs, start) = (Jobs::new(), Instant::now());
        jobs.start("long".to_owned(), "a".into(), &[], 0, ());
        let run = |jobs: &mut Jobs<()>, user: &str, number: usize| {
            let (id, at) = (format!("{user}.{number}"), Duration::from_millis(number as u64));
            jobs.start(id.clone(), user.into(), &[], 0, ());
            jobs.end(&id, Exit { code: 0, error: None }, String::new(), start + at);
        };
        let ids = |jobs: &Jobs<()>, user, now| {
            Vec::from_iter(jobs.of(user, now).map(|job| job.id.clone())).join(" ")
        };
        run(&mut jobs, "b", 0);
        (1..=ENDED_JOBS_PER_USER + 1).for_each(|number| run(&mut jobs, "a", number));
        let listed = ids(&jobs, "a", start);
        assert!(listed.starts_with("a.21 ") && listed.ends_with(" a.2 long"), "{listed}");
        assert_eq!(ids(&jobs, "b", start), "b.0");
        assert_eq!(ids(&jobs, "a", start + 2 * ENDED_JOB_TIME), "long");
        (100..100 + ENDED_JOBS).for_each(|number| run(&mut jobs, &number.to_string(), number));
        assert_eq!((jobs.0.len(), ids(&jobs, "a", start)), (ENDED_JOBS + 1, "long".to_owned()));
    }

    #[test]
    fn a_job_remembers_no_secret() {
        for (word, expected) in [
            ("retention.ms=1", "retention.ms=1"),
            ("secrets", "secrets"),
            ("--set=a.ssl.key.PASSWORD=x=y", "--set=a.ssl.key.PASSWORD=(hidden)"),
            ("sasl.jaas.config=a password=x", "sasl.jaas.config=(hidden)"),
        ] {
            assert_eq!(remembered(word), expected);
        }
        assert_eq!(remembered(&"ä".repeat(JOB_WORD_BYTES)), "ä".repeat(JOB_WORD_BYTES / 2) + "…");
    }
}
