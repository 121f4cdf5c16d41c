//! The registry's operations with a caller's rights, for its own routes and for the REST proxy.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use corelog_client::nonblocking::{Caller, Client};
use corelog_http_listener::{ApiError, Rights, compute};
use corelog_metadata::acl::Operation;
use corelog_metadata::metadata::changes::Change;
use corelog_schema::framing::SchemaId;
use corelog_schema::{Format, Schema};

use crate::access::{Access, CHUNK, Page};
use crate::broker::Broker;
use crate::catalog::Catalog;
use crate::changes;
use crate::decide::draft::Draft;
use crate::decide::{Decision, lookup, register};
use crate::definition::print_guid;
use crate::error::{self, Code, Result};
use crate::limits::QUOTA_TIME;
use crate::state::{Entry, State};
use crate::store::{Committed, Follower, Settings, Writer, doubt};
use crate::subject;

/// One node's schema registry.
pub struct Registry {
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) node: Client,
    pub(crate) settings: Settings,
    rights: Arc<dyn Rights>,
    broker: Arc<dyn Broker>,
    follower: Arc<Follower>,
    writer: Writer,
}

/// A version of a subject.
#[derive(Clone, Debug)]
pub struct Registered {
    /// The schema's id.
    pub id: i32,
    /// The version's number.
    pub version: i32,
    /// The parsed schema.
    pub schema: Arc<dyn Schema>,
    /// The name of a rule that a writer must run, such as the encryption of a field.
    pub writers_rule: Option<String>,
}

/// A subject that the caller has a right on, after catching up.
pub(crate) struct Opened {
    /// With an alias resolved.
    pub(crate) subject: String,
    /// Why the state may be behind.
    behind: Option<ApiError>,
}

impl Opened {
    /// Turns a 404 into a 503 if the state may be behind.
    pub(crate) fn doubt(&self, error: ApiError) -> ApiError {
        doubt(error, self.behind.as_ref())
    }
}

impl Registry {
    /// Nothing is read before the first use. `node` acts as the node itself.
    pub fn new(
        node: Client,
        rights: Arc<dyn Rights>,
        broker: Arc<dyn Broker>,
        settings: Settings,
    ) -> Arc<Registry> {
        let catalog = Arc::new(Catalog::new(settings.defaults, settings.room));
        let follower =
            Follower::new(&node, Arc::clone(&catalog), Arc::clone(&broker), settings.room);
        let writer =
            Writer::new(&node, Arc::clone(&catalog), Arc::clone(&follower), settings.clone());
        Arc::new(Registry { catalog, node, settings, rights, broker, follower, writer })
    }

    /// The schema with an id or a GUID. `subject` tells the context.
    pub async fn schema_by_id(
        &self,
        caller: &Caller,
        id: SchemaId,
        subject: Option<&str>,
    ) -> Result<Arc<dyn Schema>> {
        let subject = subject::normalize(subject.unwrap_or_default());
        self.parsed(self.confirm(self.find_id(caller, id, &subject).await).await?).await
    }

    /// A version of a subject; without a number, the latest.
    pub async fn version(
        &self,
        caller: &Caller,
        subject: &str,
        version: Option<i32>,
    ) -> Result<Registered> {
        let subject = subject::normalize(subject);
        self.registered(self.find_version(caller, &subject, version, false).await).await
    }

    /// The live version of a subject that has an id.
    pub async fn version_of(&self, caller: &Caller, subject: &str, id: i32) -> Result<Registered> {
        let opened = self.open(caller, Operation::Describe, &subject::normalize(subject)).await?;
        let entry = {
            let (state, subject) = (self.catalog.read(), &opened.subject);
            let entry = state.uses_in(subject, id).find(|entry| !entry.version.is_deleted);
            let why = || Code::NoSchema.error(format!("Schema {id} not found in '{subject}'."));
            entry.ok_or_else(|| opened.doubt(state.miss(subject, false, why())))
        };
        self.registered(entry).await
    }

    /// Registers a schema without references, unless the subject has the schema already.
    pub async fn register(
        self: &Arc<Self>,
        caller: &Caller,
        subject: &str,
        format: Format,
        text: &str,
    ) -> Result<Registered> {
        let draft = Draft { format, text: text.to_owned(), ..Draft::default() };
        self.registered(self.add(caller, &subject::normalize(subject), draft).await).await
    }

    /// The version of a subject that has a schema without references.
    pub async fn look_up(
        &self,
        caller: &Caller,
        subject: &str,
        format: Format,
        text: &str,
    ) -> Result<Registered> {
        let draft = Draft { format, text: text.to_owned(), ..Draft::default() };
        let subject = subject::normalize(subject);
        self.registered(self.find_schema(caller, &subject, draft, false).await).await
    }

    /// Every outcome that leaves the registry passes here: clients do not retry a 404.
    pub(crate) async fn confirm<T>(&self, outcome: Result<T>) -> Result<T> {
        match outcome {
            Ok(found) => Ok(found),
            Err(error) => Err(self.follower.confirm(error).await),
        }
    }

    async fn registered(&self, found: Result<Entry>) -> Result<Registered> {
        let entry = self.confirm(found).await?;
        let (id, version) = (entry.version.id, entry.version.number);
        let writers_rule = entry.version.definition.contract().writers_rule().map(str::to_owned);
        Ok(Registered { id, version, writers_rule, schema: self.parsed(entry).await? })
    }

    async fn parsed(&self, entry: Entry) -> Result<Arc<dyn Schema>> {
        let cached = self.catalog.cached(&self.catalog.closure(&entry)?);
        match cached {
            Some(schema) => Ok(schema),
            None => self.compute(move |catalog| catalog.stored(&entry)).await,
        }
    }

    pub(crate) fn access<'a>(&'a self, caller: &'a Caller) -> Access<'a> {
        Access { rights: &*self.rights, caller }
    }

    /// Catches up. `Ok(Some(why))` if the state is loaded but may be behind.
    pub(crate) async fn refresh(&self) -> Result<Option<ApiError>> {
        self.follower.refresh().await
    }

    /// Runs a job that parses schemas, in as many slices as the job wants.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        job: impl Fn(&Catalog) -> Result<T> + Send + Sync + 'static,
    ) -> Result<T> {
        let job = Arc::new(job);
        loop {
            let (job, catalog) = (Arc::clone(&job), Arc::clone(&self.catalog));
            match compute(move || job(&catalog)).await? {
                Err(error) if Code::Again.is(&error) => {}
                outcome => return outcome,
            }
        }
    }

    /// Commits a decision. Once begun, the change ends and is recorded even if its caller has left.
    /// `describe` gets the state that the decision was made in.
    pub(crate) async fn change<T: Send + 'static>(
        self: &Arc<Self>,
        caller: &Caller,
        decide: impl Fn(&Catalog) -> Result<Decision<T>> + Send + Sync + 'static,
        describe: impl Fn(&State, &T) -> Change + Send + Sync + 'static,
    ) -> Result<T> {
        let described = Arc::new(Mutex::new(None));
        let latest = Arc::clone(&described);
        let decide = move |catalog: &Catalog| {
            let decision = decide(catalog)?;
            let mut latest = latest.lock().unwrap_or_else(PoisonError::into_inner);
            // The later decisions of a divisible change cover only its rest.
            let is_rest = decision.is_divisible && latest.is_some();
            if !is_rest && !decision.records.is_empty() {
                *latest = Some(describe(&catalog.read(), &decision.response));
            }
            Ok(decision)
        };
        let turn = self.turn(caller).await?;
        let (registry, caller) = (Arc::clone(self), caller.clone());
        let task = corelog_http_listener::spawn_ahead(async move {
            let Committed { response, has_written, bytes } =
                registry.writer.write(Arc::clone(&caller.principal), decide).await;
            registry.broker.charge(&caller, bytes).await;
            drop(turn);
            let change = described.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(mut change) = change.filter(|_| has_written) {
                change.summary += if response.is_ok() { "" } else { " (outcome unknown)" };
                registry.rights.record_change(&caller, change);
            }
            response
        });
        task.await.map_err(|error| Code::Store.error(format!("The change failed: {error}")))?
    }

    /// The writer's turn, at a moment when the caller is within its quota.
    async fn turn(&self, caller: &Caller) -> Result<impl Send + use<>> {
        let started = Instant::now();
        loop {
            let turn = self.writer.turn().await?;
            let debt = self.broker.charge(caller, 0).await;
            if debt.is_zero() {
                return Ok(turn);
            }
            drop(turn);
            if started.elapsed() + debt > QUOTA_TIME {
                return Code::Throttled.refuse(format!(
                    "{} has exceeded its quota producer_byte_rate. Try again in {} s.",
                    caller.principal,
                    debt.as_secs() + 1
                ));
            }
            tokio::time::sleep(debt).await;
        }
    }

    /// The right is checked first, so that a denial says nothing about what exists.
    pub(crate) async fn open(
        &self,
        caller: &Caller,
        operation: Operation,
        subject: &str,
    ) -> Result<Opened> {
        self.access(caller).require(operation, subject).await?;
        let behind = self.refresh().await?;
        let target = self.catalog.read().alias(subject);
        if let Some(target) = &target {
            self.access(caller).require(operation, target).await?;
        }
        Ok(Opened { subject: target.unwrap_or_else(|| subject.to_owned()), behind })
    }

    pub(crate) async fn check_references(
        &self,
        caller: &Caller,
        subject: &str,
        draft: &Draft,
    ) -> Result<()> {
        for reference in &draft.references {
            let target = subject::within(subject::context(subject), &reference.subject);
            self.access(caller).require(Operation::Describe, &target).await?;
        }
        Ok(())
    }

    /// The visible subjects of the same name in other contexts. Confluent's registry looks there
    /// for a subject without a context.
    async fn namesakes(&self, caller: &Caller, subject: &str) -> Result<Vec<String>> {
        let names = self.catalog.read().namesakes(subject);
        self.access(caller).visible(names, String::as_str, Page::ALL).await
    }

    pub(crate) async fn find_version(
        &self,
        caller: &Caller,
        subject: &str,
        number: Option<i32>,
        with_deleted: bool,
    ) -> Result<Entry> {
        let opened = self.open(caller, Operation::Describe, subject).await?;
        let find = |name: &String| self.catalog.read().version(name, number, with_deleted);
        if let Some(entry) = find(&opened.subject) {
            return Ok(entry);
        }
        self.namesakes(caller, &opened.subject).await?.iter().find_map(find).ok_or_else(|| {
            let missing = error::no_version(number);
            opened.doubt(self.catalog.read().miss(&opened.subject, with_deleted, missing))
        })
    }

    pub(crate) async fn find_schema(
        &self,
        caller: &Caller,
        subject: &str,
        draft: Draft,
        with_deleted: bool,
    ) -> Result<Entry> {
        let opened = self.open(caller, Operation::Describe, subject).await?;
        let draft = Arc::new(draft);
        let search = async |name: String| {
            self.check_references(caller, &name, &draft).await?;
            let draft = Arc::clone(&draft);
            self.compute(move |catalog| lookup::look_up(catalog, &name, &draft, with_deleted)).await
        };
        let missing = match search(opened.subject.clone()).await {
            Ok(Some(entry)) => return Ok(entry),
            Ok(None) => error::no_match(),
            Err(error) if error.code == error::no_match().code => error,
            Err(error) => return Err(error),
        };
        for name in self.namesakes(caller, &opened.subject).await? {
            // In another context the references may not exist.
            match search(name).await {
                Ok(Some(entry)) => return Ok(entry),
                Err(error) if error.status.is_server_error() => return Err(error),
                Ok(None) | Err(_) => {}
            }
        }
        let missing = self.catalog.read().miss(&opened.subject, with_deleted, missing);
        Err(opened.doubt(missing))
    }

    pub(crate) async fn add(
        self: &Arc<Self>,
        caller: &Caller,
        subject: &str,
        draft: Draft,
    ) -> Result<Entry> {
        subject::check(subject)?;
        let subject = self.open(caller, Operation::Write, subject).await?.subject;
        subject::check(&subject)?;
        self.check_references(caller, &subject, &draft).await?;
        let (name, draft) = (Arc::<str>::from(subject.as_str()), Arc::new(draft));
        let known = self.compute({
            let (name, draft) = (Arc::clone(&name), Arc::clone(&draft));
            move |catalog| register::existing(catalog, &name, &draft)
        });
        if let Some(entry) = known.await? {
            return Ok(entry);
        }
        // An import takes an id from all subjects, and `force` does what the level NONE does.
        for (is_needed, scope) in [(draft.id.is_some(), ""), (draft.force, subject.as_str())] {
            if is_needed {
                self.access(caller).require(Operation::AlterConfigs, scope).await?;
            }
        }
        // A long check must not hold up other changes. The draft remembers what has passed.
        if self.catalog.read().effective_config(&subject).level().is_transitive() {
            let (name, draft) = (Arc::clone(&name), Arc::clone(&draft));
            match self.compute(move |all| register::register(all, &name, &draft).map(drop)).await {
                Err(error) if error.status.is_server_error() => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        let decide = move |catalog: &Catalog| register::register(catalog, &name, &draft);
        self.change(caller, decide, changes::registered).await
    }

    /// A version with this schema that the caller may see, preferably of `subject`. A known id is
    /// served from memory.
    pub(crate) async fn find_id(
        &self,
        caller: &Caller,
        id: SchemaId,
        subject: &str,
    ) -> Result<Entry> {
        if let Ok(entry) = self.visible_use(caller, id, subject).await? {
            return Ok(entry);
        }
        let behind = self.refresh().await?;
        let hidden = match self.visible_use(caller, id, subject).await? {
            Ok(entry) => return Ok(entry),
            Err(hidden) => hidden,
        };
        let name = match id {
            SchemaId::Id(id) => id.to_string(),
            SchemaId::Guid(guid) => print_guid(guid),
        };
        if let Some(subject) = &hidden {
            // Only the audit log learns the subject.
            self.access(caller).require(Operation::Describe, subject).await.ok();
        }
        // Ids are consecutive, so whoever sees a subject can tell which ids exist. A GUID would
        // confirm a guess at a schema's text.
        let is_told = hidden.is_some() && matches!(id, SchemaId::Id(_));
        if is_told || !self.sees_anything(caller).await? {
            return Code::Denied.refuse(format!(
                "{} may describe no subject of schema {name}. Grant Describe on the topic of such \
                 a subject: corelog acl add --principal NAME --operation describe --topic TOPIC",
                caller.principal
            ));
        }
        Err(doubt(Code::NoSchema.error(format!("Schema {name} not found")), behind.as_ref()))
    }

    /// Without a visible version with this schema, the subject of a hidden one, if any.
    async fn visible_use(
        &self,
        caller: &Caller,
        id: SchemaId,
        subject: &str,
    ) -> Result<std::result::Result<Entry, Option<Arc<str>>>> {
        let first = versions_with(&self.catalog.read(), id, subject, 1).pop();
        let Some(first) = first else { return Ok(Err(None)) };
        if self.access(caller).sees(&first.subject).await? {
            return Ok(Ok(first));
        }
        let all = versions_with(&self.catalog.read(), id, subject, usize::MAX);
        let found = self.access(caller).visible(all, subject_of, Page::FIRST).await?.pop();
        Ok(found.ok_or(Some(first.subject)))
    }

    /// Whether the caller sees the cluster or any subject, or no subject exists.
    async fn sees_anything(&self, caller: &Caller) -> Result<bool> {
        let is_empty = self.catalog.read().subjects_from(":*:").next().is_none();
        Ok(is_empty || self.access(caller).sees("").await? || self.sees_any(caller, ":*:").await?)
    }

    /// Whether the caller sees a subject with this prefix.
    pub(crate) async fn sees_any(&self, caller: &Caller, prefix: &str) -> Result<bool> {
        let (mut last, mut count) = (None::<Arc<str>>, 8);
        loop {
            let names = {
                let state = self.catalog.read();
                let subjects = state.subjects_after(prefix, last.as_deref()).take(count);
                Vec::from_iter(subjects.map(|(name, _)| Arc::clone(name)))
            };
            let Some(end) = names.last().cloned() else { return Ok(false) };
            if !self.access(caller).visible(names, |name| name, Page::ALL).await?.is_empty() {
                return Ok(true);
            }
            (last, count) = (Some(end), CHUNK.min(count * 8));
        }
    }
}

pub(crate) fn subject_of(entry: &Entry) -> &str {
    &entry.subject
}

/// Up to `count` versions with one schema, those of `subject` first.
fn versions_with(state: &State, id: SchemaId, subject: &str, count: usize) -> Vec<Entry> {
    let id = match id {
        SchemaId::Id(id) => id,
        SchemaId::Guid(guid) => {
            let uses = state.all_ids(guid).flat_map(|(context, id)| state.uses(context, id));
            return uses.filter(|at| at.version.definition.guid == guid).take(count).collect();
        }
    };
    let alias = state.alias(subject);
    let subject = alias.as_deref().unwrap_or(subject);
    let own = state.uses_in(subject, id).next().or_else(|| {
        let others = if subject.is_empty() { Vec::new() } else { state.namesakes(subject) };
        others.iter().find_map(|name| state.uses_in(name, id).next())
    });
    let context = subject::context(own.as_ref().map_or(subject, subject_of));
    let others = state.uses(context, id);
    own.into_iter().chain(others).take(count).collect()
}
