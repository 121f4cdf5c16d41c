//! Creates and grows topics, and has their configs follow.

use std::collections::BTreeMap;

use corelog_metadata::mirror::{NAME, SEALED, SOURCE};
use corelog_metadata::schedule::target_in;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};

use super::configs::{self, BATCH, TOPIC};
use super::context::{Context, DEFAULT_REPLICAS};
use super::peer::{Peer, denied};
use super::plan;
use super::plan::configs::{Changes, Described, ESSENTIAL, Local, POLICY, decides_deletion};
use super::plan::schedules;
use super::plan::topics::{Writer, writer};
use super::problems::{names, quoted};
use crate::report::Problem;

/// Topics whose configs one round compares, besides new and promoted ones.
const COMPARED_MAX: usize = 1000;
/// Partitions in one request: a controller takes 10,000 records at a time, including configs.
const PARTITIONS_MAX: i64 = 2500;
const CONTROLLER_TIMEOUT_MS: i32 = 8000;

/// What the topics' sync keeps between rounds.
#[derive(Debug, Default)]
pub(super) struct Topics {
    /// Where the next round continues to compare configs.
    turn: usize,
    /// By topic, from its last comparison.
    omitted: BTreeMap<String, Vec<String>>,
    problems: BTreeMap<String, Vec<Problem>>,
    /// The holding topics that are not paused at the source, each with its target.
    pub(super) sending: BTreeMap<String, String>,
}

impl Topics {
    /// Returns whether topics were created.
    pub(super) async fn sync(&mut self, context: &Context<'_>) -> bool {
        self.omitted.retain(|topic, _| context.followed.contains(topic.as_str()));
        self.problems.retain(|topic, _| context.followed.contains(topic.as_str()));
        self.sending.retain(|topic, _| context.followed.contains(topic.as_str()));
        let created = context.tolerate("new topics", self.add(context).await);
        context.tolerate("partitions", grow(context).await);
        context.tolerate("configs", self.configure(context).await);
        for (topic, problems) in &self.problems {
            problems.iter().for_each(|problem| context.report_topic(topic, problem.clone()));
        }
        for (config, note) in omissions(&self.omitted) {
            context.report(config, note);
        }
        created.is_some_and(|count| count > 0)
    }

    async fn add(&mut self, context: &Context<'_>) -> Result<usize, Problem> {
        let (work, source) = (context.work, &context.source_cluster);
        let mut new = source.selected(&work.mirror)?;
        new.retain(|name| !work.topics.contains_key(*name) && !work.sealed.contains_key(*name));
        let mut created = 0;
        for some in new.chunks(BATCH) {
            let absent = absent(context, some).await?;
            let planned = self.compare(context, &absent).await?;
            let Some(first) = planned.keys().next() else { continue };
            let factor = replication_factor(context, first).await?;
            let mut topics = Vec::new();
            for (name, changes) in planned {
                topics.push(creatable(context, name, factor, changes));
            }
            for portion in portions(topics, |topic| topic.num_partitions) {
                created += create(context, portion).await?;
            }
        }
        Ok(created)
    }

    async fn configure(&mut self, context: &Context<'_>) -> Result<(), Problem> {
        let mut due = Vec::from_iter(context.followed.iter().copied());
        due.retain(|topic| context.promotes_schedule(topic));
        if !context.promotes() {
            let first = if self.turn < context.followed.len() { self.turn } else { 0 };
            due.extend(context.followed.iter().skip(first).take(COMPARED_MAX));
            self.turn = first + COMPARED_MAX;
        }
        for some in due.chunks(BATCH) {
            let changes = self.compare(context, some).await?;
            let amend = |topic: &str, refused: &str, later: &mut Changes| {
                if refused == POLICY {
                    local(context, topic).keep_all(later);
                }
            };
            for (topic, problem) in configs::alter(context.local, TOPIC, changes, amend).await? {
                self.problems.entry(topic.to_owned()).or_default().push(problem);
            }
        }
        Ok(())
    }

    /// The changes for those topics whose configs the source shows.
    async fn compare<'a>(
        &mut self,
        context: &Context<'_>,
        topics: &[&'a str],
    ) -> Result<BTreeMap<&'a str, Changes>, Problem> {
        let mut planned = BTreeMap::new();
        let described = configs::describe(context.source, TOPIC, topics, None).await?;
        // They matter only for a source that was a copy itself.
        let has_copy = described.values().flatten().any(|one| one.get(SOURCE).is_some());
        let defaults = match has_copy {
            true => configs::topic_defaults(context.source, None).await?,
            false => BTreeMap::new(),
        };
        for (name, found) in described {
            match found {
                Ok(mut source) => {
                    source.defaults.clone_from(&defaults);
                    let (mut changes, mut omitted) =
                        plan::configs::of_topic(&source, local(context, name));
                    let decides =
                        |one: &mut String| one.split('=').next().is_some_and(decides_deletion);
                    let refused = omitted.extract_if(.., decides).map(|config| {
                        configs::refused(&format!(
                            "{} is not valid for {}",
                            quoted(&config),
                            quoted(name)
                        ))
                    });
                    self.problems.insert(name.to_owned(), refused.collect());
                    self.omitted.insert(name.to_owned(), omitted);
                    changes.extend(self.schedule(context, name, &source));
                    planned.insert(name, changes);
                }
                Err(code) => {
                    self.problems
                        .insert(name.to_owned(), vec![undescribed(context.source, name, code)]);
                }
            }
        }
        Ok(planned)
    }

    /// The changes of a topic's scheduled delivery. Also reports what stands in a promotion's way.
    fn schedule(&mut self, context: &Context<'_>, name: &str, source: &Described) -> Changes {
        let target = target_in(&source.values);
        let is_mirrored = target.is_some_and(|target| context.work.topics.contains_key(target));
        self.sending.remove(name);
        if let Some(target) = target {
            let promotes = |topic: &str| context.promoted.contains(topic);
            if !schedules::is_paused(source) {
                self.sending.insert(name.to_owned(), target.to_owned());
                if promotes(name) || promotes(target) {
                    context.report(name, Problem::sending(name, &context.work.mirror.bootstrap));
                }
            }
            if is_mirrored && promotes(name) && !promotes(target) {
                context.report(name, schedules::before_target(name, target));
            }
            // A new topic's target may be created in this very round.
            if !is_mirrored && context.followed.contains(name) {
                let note = match context.work.sealed.contains_key(target) {
                    true => schedules::after_target(name, target),
                    false => schedules::without_target(name, target),
                };
                self.problems.entry(name.to_owned()).or_default().push(note);
            }
        }
        schedules::changes(source, local(context, name).own, is_mirrored)
    }
}

fn local<'a>(context: &'a Context<'_>, topic: &'a str) -> Local<'a> {
    static NONE: BTreeMap<String, String> = BTreeMap::new();
    let own = context.work.topics.get(topic).map_or(&NONE, |it| &it.configs);
    Local { topic, own, defaults: &context.defaults }
}

pub(super) fn undescribed(source: &Peer, topic: &str, code: ErrorCode) -> Problem {
    let topic = format!("topic {}", quoted(topic));
    match code {
        ErrorCode::TopicAuthorizationFailed => denied("DescribeConfigs", &topic),
        _ => source.refused(code, None, &format!("describe the configs of {topic}")),
    }
}

/// One note for each omitted config, with its topics.
pub(super) fn omissions(omitted: &BTreeMap<String, Vec<String>>) -> Vec<(&str, Problem)> {
    let mut by_config: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (topic, configs) in omitted {
        configs.iter().for_each(|config| by_config.entry(config).or_default().push(topic));
    }
    let notes = by_config.into_iter().map(|(config, topics)| {
        let text = format!("{} is not copied for {}", quoted(config), names(topics));
        let remedy = "if this cluster's default does not suit, use `corelog config set topic`";
        (config, Problem::note("config_omitted", text, remedy))
    });
    notes.collect()
}

pub(super) fn exists(topics: &[&str]) -> Problem {
    Problem::fault(
        "topic_exists",
        format!("selected topics already exist in this cluster: {}", names(topics)),
        "run `corelog mirror create` with --topics to leave them out or with --adopt to continue \
         them, or delete them with `corelog topic delete`",
    )
}

pub(super) fn overlap(topic: &str, mirror: &str) -> Problem {
    let text = format!("topic {} belongs to mirror {}", quoted(topic), quoted(mirror));
    Problem::fault("overlap", text, "give the mirrors --topics that do not overlap")
}

/// The topics that this cluster lacks. The assignment may be older than a creation or a seal.
async fn absent<'a>(context: &Context<'_>, topics: &[&'a str]) -> Result<Vec<&'a str>, Problem> {
    let (local, mut absent) = (context.local, Vec::new());
    for (name, found) in configs::describe(local, TOPIC, topics, Some(&[NAME, SEALED])).await? {
        match found.as_ref().map(|found| writer(&context.work.mirror.name, found)) {
            Ok(Writer::ThisMirror | Writer::Sealed) => {}
            Ok(Writer::OtherMirror(other)) => context.report_topic(name, overlap(name, other)),
            Ok(Writer::Clients) => context.report_topic(name, exists(&[name])),
            Err(_) => absent.push(name),
        }
    }
    Ok(absent)
}

/// Only a trial creation shows the controller's default.
async fn replication_factor(context: &Context<'_>, name: &str) -> Result<i16, Problem> {
    let topics = vec![creatable(context, name, -1, Vec::new())];
    let request =
        CreateTopicsRequest { topics, timeout_ms: CONTROLLER_TIMEOUT_MS, validate_only: true };
    let response = context.local.call(None, &request).await?;
    let default = response.topics.first().map_or(1, |topic| topic.replication_factor.max(1));
    let is_set = context.settings.own.contains(DEFAULT_REPLICAS);
    // A broker that restarts just now must not cost the topic a replica for good.
    Ok(plan::topics::replication_factor(default, is_set, context.registered))
}

fn creatable(context: &Context<'_>, name: &str, factor: i16, mut all: Changes) -> CreatableTopic {
    let original = context.source_cluster.topics[name];
    all.push((NAME.to_owned(), Some(context.work.mirror.name.clone())));
    all.push((SOURCE.to_owned(), Some(context.source_cluster.origin(original.id))));
    let configs = all.into_iter().map(|(name, value)| CreatableTopicConfig {
        name: name.into(),
        value: value.map(Into::into),
    });
    CreatableTopic {
        name: name.into(),
        num_partitions: original.partitions.cast_signed(),
        replication_factor: factor,
        assignments: Vec::new(),
        configs: configs.collect(),
    }
}

/// A topic whose configs are refused is created with the essential ones. A later round tries each
/// of the others.
async fn create(context: &Context<'_>, topics: Vec<CreatableTopic>) -> Result<usize, Problem> {
    let mut request =
        CreateTopicsRequest { topics, timeout_ms: CONTROLLER_TIMEOUT_MS, validate_only: false };
    let (mut created, mut has_all_configs) = (0, true);
    while !request.topics.is_empty() {
        let mut again = Vec::new();
        for result in context.local.call(None, &request).await?.topics {
            match result.error_code {
                ErrorCode::None => created += 1,
                ErrorCode::TopicAlreadyExists => {}
                ErrorCode::InvalidConfig if has_all_configs => again.push(result.name),
                code => {
                    let action = format!("create topic {}", quoted(&result.name));
                    let problem =
                        context.local.refused(code, result.error_message.as_ref(), &action);
                    context.report_topic(&result.name, problem);
                }
            }
        }
        request.topics.retain(|topic| again.contains(&topic.name));
        for topic in &mut request.topics {
            let stays = |name: &str| ESSENTIAL.contains(&name) || matches!(name, NAME | SOURCE);
            topic.configs.retain(|config| stays(&config.name));
        }
        has_all_configs = false;
    }
    Ok(created)
}

async fn grow(context: &Context<'_>) -> Result<(), Problem> {
    let mut grown = Vec::new();
    for &name in &context.followed {
        let count = context.source_cluster.topics[name].partitions;
        if count <= context.work.topics[name].partitions {
            continue;
        }
        if context.promoted.contains(name) {
            let text = format!("topic {} has new partitions at the source", quoted(name));
            context.report(name, Problem::fault("topic_pending", text, "wait for their copies"));
        }
        let count = count.cast_signed();
        grown.push(CreatePartitionsTopic { name: name.into(), count, assignments: None });
    }
    for topics in portions(grown, |topic| topic.count) {
        let timeout_ms = CONTROLLER_TIMEOUT_MS;
        let request = CreatePartitionsRequest { topics, timeout_ms, validate_only: false };
        for result in context.local.call(None, &request).await?.results {
            let action = format!("add partitions to {}", quoted(&result.name));
            let (code, message) = (result.error_code, result.error_message.as_ref());
            if let Err(problem) = context.local.check(code, message, &action) {
                context.report_topic(&result.name, problem);
            }
        }
    }
    Ok(())
}

/// Splits topics into requests. A topic above the limit has a request of its own.
fn portions<T>(topics: Vec<T>, partitions: fn(&T) -> i32) -> Vec<Vec<T>> {
    let (mut all, mut sum) = (Vec::<Vec<T>>::new(), 0);
    for topic in topics {
        let count = i64::from(partitions(&topic));
        sum += count;
        match all.last_mut() {
            Some(last) if sum <= PARTITIONS_MAX => last.push(topic),
            _ => {
                all.push(vec![topic]);
                sum = count;
            }
        }
    }
    all
}
