//! Parses a request's command, starts the command on a thread, and ends it when its user is gone.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use corelog_http_listener::{ApiError, LogGate, Stage, Tenant, reserve};
use corelog_security::clock::now_ms;
use tokio::runtime::Handle;
use tokio::time::sleep;

use crate::commands::{Command, Effect, Exit, Invocation};
use crate::console::{Console, random_id};
use crate::limits::{ARGS_BYTES, READING_TIME, refusal};
use crate::output::Form;
use crate::run::{Reader, Run};
use crate::services::CallerServices;
use crate::slots::Lane;
use crate::user::{Presence, User};

/// A parsed command with its words.
pub(crate) struct Prepared {
    pub(crate) args: Vec<String>,
    pub(crate) command: Box<dyn Command>,
}

impl Prepared {
    /// Parses a JSON array of words.
    pub(crate) fn parse(console: &Console, words: &str) -> Result<Prepared, ApiError> {
        if words.len() > ARGS_BYTES {
            let why = format!("The args are longer than {ARGS_BYTES} bytes; send fewer at a time");
            return Err(refusal(413, why));
        }
        let args: Vec<String> = serde_json::from_str(words).map_err(|error| {
            ApiError::new(400, format!("The args must be a JSON array of strings: {error}"))
        })?;
        let command = console.commands.prepare(&args).map_err(|why| ApiError::new(400, why))?;
        Ok(Prepared { args, command })
    }
}

/// Runs a parser on a thread of the pool: a large body or a filter would hold up other requests.
pub(crate) async fn on_thread<T: Send + 'static>(
    console: &Arc<Console>,
    user: &User,
    parse: impl FnOnce(&Console) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let (name, own) = (Tenant::of(&user.caller).name(), console.clone());
    console.pool.run(Lane::Parsing, &name, move || parse(&own)).await?
}

/// Starts a command, and returns the source of its response.
pub(crate) async fn start(
    console: Arc<Console>,
    user: User,
    Prepared { args, command }: Prepared,
    input: Bytes,
    form: Form,
) -> Result<Reader, ApiError> {
    let (effect, caller) = (command.effect(), user.caller.clone());
    if effect == Effect::Changes && console.settings.is_read_only {
        let why = "This console is read-only (console.read.only); use the command line";
        return Err(refusal(40301, why.to_owned()));
    }
    if command.is_archive() && form != Form::Raw {
        return Err(ApiError::new(400, "This command prints an archive; use GET /api/export"));
    }
    let reservation = reserve(input.len()).await?;
    let slot = console.pool.slot(Lane::Running(effect), &Tenant::of(&caller).name()).await?;
    let dialer = console.dialers.dialer(&caller);
    let run = Run::new(effect, form, dialer.clone());
    let job = (effect == Effect::Changes).then(random_id);
    if let Some(id) = &job {
        run.announce_job(id);
        console.jobs().start(
            id.clone(),
            caller.principal.clone(),
            &args,
            now_ms().unsigned_abs(),
            run.clone(),
        );
    }
    let ending = Ending { console: console.clone(), run: run.clone(), job };
    let runtime = Handle::current();
    let services =
        Arc::new(CallerServices { console: console.clone(), caller, run: run.clone(), runtime });
    let (invocation, own) =
        (Invocation { dialer, terminal: run.clone(), input, services }, ending.clone());
    let spawned = slot.spawn(move || {
        own.report(command.run(invocation));
        drop(reservation);
    });
    if let Err(error) = spawned {
        ending.report(Exit::stopped(&error.message));
        return Err(error);
    }
    tokio::spawn(watch(console, user, run.clone(), effect, form));
    Ok(Reader::new(run))
}

/// Those who wait for a command's exit.
#[derive(Clone)]
struct Ending {
    console: Arc<Console>,
    run: Arc<Run>,
    job: Option<String>,
}

impl Ending {
    /// The job ends first, so that a page that has seen the exit finds no running job.
    fn report(self, exit: Exit) {
        let (exit, progress) = (self.run.explain(exit), self.run.last_progress());
        if let Some(id) = &self.job {
            self.console.jobs().end(id, self.run.for_job(&exit), progress, Instant::now());
        }
        self.run.finish(exit);
    }
}

/// Cancels a command that outlasts its login or its time. A change outlasts its session, but not
/// its credentials. An export keeps its session from becoming idle.
async fn watch(console: Arc<Console>, user: User, run: Arc<Run>, effect: Effect, form: Form) {
    static LOG: LogGate = LogGate::new();
    let presence = match (effect, form) {
        (Effect::Changes, _) => None,
        (_, Form::Raw) => Some(Presence::Active),
        (_, Form::Lines) => Some(Presence::Passive),
    };
    let is_view = matches!((effect, form), (Effect::ReadsRecords, Form::Lines));
    let why = tokio::select! {
        () = run.finished() => return,
        why = user.gone(&console, presence) => why,
        () = Stage::Stopping.reached(), if is_view => {
            "The node is stopping; try again, or use another node"
        }
        () = sleep(READING_TIME), if effect == Effect::Reads => {
            "The command has taken too long for the console; use the command line"
        }
    };
    run.cancel(why);
    if LOG.opens() {
        let principal = &*user.caller.principal;
        tracing::info!(principal, why, "cancelled a command of the console");
    }
}
