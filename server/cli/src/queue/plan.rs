//! Compares a queue with what exists, and has the brokers check what is missing. Nothing changes.

use corelog_client::shell;
use corelog_core::group::redrive::TOPIC_CONFIG;
use corelog_core::share::settings::DEAD_LETTER_TOPIC_CONFIG;
use corelog_wire::messages::create_topics::CreateTopicsRequest;

use super::retries::Retries;
use crate::client::{Changes, Cluster, Config, Resource};
use crate::failure::Failure;
use crate::group::dead_letters::COPY_CONFIG;
use crate::group::{dead_letter_topic, other_type};
use crate::holding;
use crate::topic::create::{Created, Shape, request, validate};

/// Far longer than a job's, so that a letter is still there when somebody looks.
const LETTER_RETENTION: &str = "90d";

/// The queue that is asked for.
pub(super) struct Wanted<'a> {
    pub(super) name: &'a str,
    pub(super) shape: &'a Shape,
    pub(super) dead_letter_topic: &'a str,
    pub(super) retries: Retries,
}

pub(super) struct Plan {
    pub(super) letters: TopicPlan,
    /// The configs that the group lacks.
    pub(super) group: Changes,
    pub(super) jobs: TopicPlan,
}

pub(super) struct TopicPlan {
    /// As it is, or as it would be created.
    pub(super) topic: Created,
    /// `None` if the topic exists.
    pub(super) request: Option<CreateTopicsRequest>,
}

pub(super) fn make(cluster: &mut Cluster, wanted: &Wanted<'_>) -> Result<Plan, Failure> {
    let Wanted { name, shape, dead_letter_topic: letters, .. } = *wanted;
    let jobs = topic(cluster, name, shape)?;
    let declined = |why: &str| {
        Failure::Declined(format!("queue `{name}` is not created, and nothing has changed: {why}"))
    };
    // These come alone, since the remedies of the other conflicts would be refused or be useless.
    if let Some(target) = target(cluster, &jobs, shape)? {
        return Err(declined(&format!(
            "a holding topic cannot be a queue, since workers would get its jobs before they are \
             due; make its target the queue, with `{}`",
            shell::command("queue create", &target, "")
        )));
    }
    if let Some(why) = dead_letter_topic::name_obstacle(cluster, letters)? {
        return Err(declined(&why));
    }
    let mut conflicts = Vec::new();
    if let Some(kind) = other_type(cluster, name)? {
        conflicts.push(format!(
            "the name belongs to a {kind} group, and a queue needs it for a share group; choose \
             another name, or run `{}`",
            shell::command("group delete", name, "")
        ));
    }
    if jobs.request.is_none() {
        conflicts.extend(shape_conflicts(cluster, &jobs.topic, shape)?);
    }
    if cluster.find_topic(letters)?.is_some() {
        conflicts.extend(dead_letter_topic::obstacle(cluster, letters)?);
    }
    let (group, conflict) = group_configs(cluster, wanted)?;
    conflicts.extend(conflict);
    if !conflicts.is_empty() {
        return Err(declined(&conflicts.join("; also, ")));
    }
    if !group.set.is_empty() {
        cluster.alter_configs(&Resource::group(name), &group, true)?;
    }
    let configs = [(DEAD_LETTER_TOPIC_CONFIG, "true"), ("retention.ms", LETTER_RETENTION)];
    let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let small =
        Shape { partitions: Some(1), replication_factor: shape.replication_factor, configs };
    Ok(Plan { letters: topic(cluster, letters, &small)?, group, jobs })
}

fn topic(cluster: &mut Cluster, name: &str, shape: &Shape) -> Result<TopicPlan, Failure> {
    let request = request(name, shape)?;
    Ok(match cluster.find_topic(name)? {
        Some(found) => {
            let mut topic = Created::found(found);
            topic.existed = Some(true);
            TopicPlan { topic, request: None }
        }
        None => TopicPlan { topic: validate(cluster, &request)?, request: Some(request) },
    })
}

/// The target that the jobs' topic has or would get, as far as the user may see its configs.
fn target(
    cluster: &mut Cluster,
    jobs: &TopicPlan,
    shape: &Shape,
) -> Result<Option<String>, Failure> {
    let configs = match jobs.request {
        None => cluster.configs(&Resource::topic(&jobs.topic.name)).unwrap_or_default(),
        Some(_) => Vec::new(),
    };
    let wanted = Changes::new(&shape.configs, &[])?;
    Ok(holding::target_after(holding::target(&configs), &wanted).map(str::to_owned))
}

/// Where an existing topic differs from the flags that were given.
fn shape_conflicts(
    cluster: &mut Cluster,
    found: &Created,
    shape: &Shape,
) -> Result<Vec<String>, Failure> {
    let (name, mut conflicts) = (found.name.as_str(), Vec::new());
    let replicas = |count: Option<i16>| count.map(i32::from);
    for (flag, is, wanted) in [
        ("--partitions", found.partitions, shape.partitions),
        (
            "--replication-factor",
            replicas(found.replication_factor),
            replicas(shape.replication_factor),
        ),
    ] {
        if let Some((is, wanted)) = is.zip(wanted).filter(|(is, wanted)| is != wanted) {
            conflicts.push(format!(
                "topic `{name}` exists with {flag} {is}, not {wanted}; leave out that flag"
            ));
        }
    }
    if !shape.configs.is_empty() {
        let configs = cluster.configs(&Resource::topic(name))?;
        let wanted = Changes::new(&shape.configs, &[])?;
        let pairs = wanted.set.iter().map(|one| (one.name.as_str(), one.value.as_str()));
        conflicts.extend(conflict("topic", name, &configs, pairs));
    }
    Ok(conflicts)
}

/// The configs that the group lacks, and the conflict with those that it has.
fn group_configs(
    cluster: &mut Cluster,
    wanted: &Wanted<'_>,
) -> Result<(Changes, Option<String>), Failure> {
    let configs = cluster.configs(&Resource::group(wanted.name))?;
    let is_set = |name: &str| configs.iter().any(|one| one.name == name && one.is_own());
    let mut all = vec![
        ("share.auto.offset.reset", "earliest".to_owned()),
        ("share.isolation.level", "read_committed".to_owned()),
        (TOPIC_CONFIG, wanted.dead_letter_topic.to_owned()),
    ];
    all.extend(wanted.retries.configs());
    // Copies are the default. Setting this config would also make a redrive trust them.
    let copies = [(COPY_CONFIG, "true")];
    let pairs = all.iter().map(|(name, value)| (*name, value.as_str())).chain(copies);
    let conflict = conflict("group", wanted.name, &configs, pairs.filter(|pair| is_set(pair.0)));
    let missing = all.into_iter().filter(|pair| !is_set(pair.0));
    let missing = Vec::from_iter(missing.map(|(name, value)| (name.to_owned(), value)));
    Ok((Changes::new(&missing, &[])?, conflict))
}

/// The wanted configs that a topic or a group does not have, with the remedy.
fn conflict<'a>(
    kind: &str,
    resource: &str,
    configs: &[Config],
    wanted: impl Iterator<Item = (&'a str, &'a str)>,
) -> Option<String> {
    let (mut found, mut changes) = (Vec::new(), Vec::new());
    for (name, value) in wanted {
        let is = configs.iter().find(|one| one.name == name).and_then(Config::text).unwrap_or("");
        if !is_same(is, value) {
            found.push(format!("{name}={is}"));
            changes.push(shell::word(&format!("{name}={value}")));
        }
    }
    let command = shell::command(&format!("config set {kind}"), resource, &changes.join(" "));
    (!found.is_empty()).then(|| {
        format!("{kind} `{resource}` has {}; to change that, run `{command}`", found.join(" and "))
    })
}

/// Brokers drop the spaces of a list, and read a switch in any case.
fn is_same(is: &str, wanted: &str) -> bool {
    let (is, wanted) = (is.replace(' ', ""), wanted.replace(' ', ""));
    let is_switch = ["true", "false"].iter().any(|switch| is.eq_ignore_ascii_case(switch));
    is == wanted || (is_switch && is.eq_ignore_ascii_case(&wanted))
}
