//! Tries a mirror's settings before they are stored. Nothing changes on either side.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_client::escape::Escaped;
use corelog_client::nonblocking::{Broker, Connector};
use corelog_config::mirror::{Mirror, State, is_of_vendor};
use corelog_metadata::mirror::{NAME, SEALED};
use corelog_metadata::schedule::target_in;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use corelog_wire::messages::metadata::MetadataRequest;

use super::adoption::Adoption;
use super::configs::{self, BATCH, TOPIC};
use super::coordinator::{Coordinator, Kind, Wanted};
use super::peer::{Peer, concurrently, denied};
use super::plan::configs::Local;
use super::plan::schedules;
use super::plan::topics::{Cluster, Writer, writer};
use super::problems::{LISTED_MAX, names, quoted, some_of};
use super::{acls, plan, topics};
use crate::assignment::Assignment;
use crate::report::{Adopts, Checked, Problem};

/// Tries the proposed settings. `stored` is the mirror before the change, if it exists.
pub async fn check(
    local: Arc<dyn Connector>,
    proposed: &Mirror,
    stored: Option<&Assignment>,
    adoption: Adopts,
) -> Result<Checked, Problem> {
    let (adopts, sets_aside) = (adoption != Adopts::Nothing, adoption == Adopts::Diverged);
    let (local, source) = (&Peer::local(local), &Peer::source(proposed)?);
    let (cluster, own) = (&source.cluster().await?, &local.cluster().await?);
    cluster.identify(&own.id, stored.and_then(|stored| stored.mirror.cluster_id.as_deref()))?;
    let each = Vec::from_iter(cluster.brokers.iter().map(|broker| reach(source, cluster, broker)));
    concurrently(each).await.into_iter().collect::<Result<(), _>>()?;

    let mut selected = cluster.selected(proposed)?;
    let mut notes = Vec::from_iter(left_out(cluster, proposed));
    if selected.is_empty() {
        notes.push(no_topics(proposed)?);
    }
    selected.retain(|name| adopts || stored.is_none_or(|it| !it.sealed.contains_key(*name)));
    notes.extend(Box::pin(rights(source, cluster, &selected)).await?);
    other_mirrors(local, cluster, proposed, &selected).await?;
    let users = acl_users(source, local, proposed, stored, &selected, adopts).await?;
    notes.extend(acls::missing_users(source, local, users).await);

    let existing = existing(local, &proposed.name, &selected).await?;
    if !adopts && !existing.is_empty() {
        return Err(topics::exists(&existing));
    }
    let adoption =
        Adoption { local, source, local_cluster: own, source_cluster: cluster, sets_aside };
    let (adoptable, mut tails) = Box::pin(adoption.verify(&existing)).await?;
    if let Some(stored) = stored.filter(|_| sets_aside) {
        tails.extend(Box::pin(adoption.of_copies(stored, &selected)).await?);
    }
    tails.sort();
    let topics = selected.iter().map(|&name| (name.to_owned(), cluster.topics[name].partitions));
    Ok(Checked {
        cluster_id: cluster.id.clone(),
        topics: topics.collect(),
        adoptable,
        tails,
        notes,
    })
}

/// An advertised address may lead nowhere from here, or to another cluster, as `localhost` does.
async fn reach(source: &Peer, cluster: &Cluster, broker: &Broker) -> Result<(), Problem> {
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    let why = match source.call(Some(broker), &request).await {
        Ok(found) if found.cluster_id.as_deref().unwrap_or("") == cluster.id => return Ok(()),
        Ok(_) => "another cluster responds there".to_owned(),
        Err(problem) if problem.kind != "unreachable" => return Err(problem),
        Err(problem) if problem.problem.contains("advertise") => return Err(problem),
        Err(problem) => problem.problem,
    };
    Err(Problem::fault(
        "unreachable",
        format!(
            "the source's broker {} advertises {}: {why}",
            broker.id,
            Escaped(broker.address())
        ),
        "use a listener whose advertised.listeners this cluster's nodes can reach",
    ))
}

/// A note on the vendor's topics that a mirror of all topics passes over.
fn left_out(cluster: &Cluster, proposed: &Mirror) -> Option<Problem> {
    let own = Vec::from_iter(cluster.topics.keys().filter(|name| is_of_vendor(name)));
    let text = format!("the source's internal topics are left out: {}", names(&own));
    let note = Problem::note("topics_omitted", text, "name any that you need in --topics");
    (proposed.topics.is_none() && !own.is_empty()).then_some(note)
}

/// A note for a mirror of all topics, and an error for a pattern.
fn no_topics(proposed: &Mirror) -> Result<Problem, Problem> {
    let hidden = "a source hides the topics on which the mirror's user lacks Describe, which Read \
                  includes";
    let Some(pattern) = &proposed.topics else {
        return Ok(Problem::note("no_topics", "the source shows no topic yet", hidden));
    };
    let text = format!("the source shows no topic that matches {}", quoted(pattern));
    let remedy = format!("--topics must match whole names, as 'orders|payments' does; {hidden}");
    Err(Problem::fault("no_topics", text, remedy))
}

/// Names all missing rights at once. Returns the notes on omitted configs and targets. `all` is
/// sorted.
async fn rights(source: &Peer, cluster: &Cluster, all: &[&str]) -> Result<Vec<Problem>, Problem> {
    let (mut unread, mut undescribed, mut omitted) = (Vec::new(), Vec::new(), BTreeMap::new());
    let mut notes = Vec::new();
    let each = Vec::from_iter(all.chunks(BATCH).map(|some| unreadable(source, cluster, some)));
    for found in concurrently(each).await {
        unread.extend(found?);
    }
    for some in all.chunks(BATCH) {
        for (name, found) in configs::describe(source, TOPIC, some, None).await? {
            match found {
                Ok(found) => {
                    let none = &BTreeMap::new();
                    let copy = Local { topic: name, own: none, defaults: none };
                    let (_, configs) = plan::configs::of_topic(&found, copy);
                    omitted.insert(name.to_owned(), configs);
                    let target = target_in(&found.values);
                    let absent = target.filter(|target| all.binary_search(target).is_err());
                    notes.extend(absent.map(|target| schedules::without_target(name, target)));
                }
                Err(ErrorCode::TopicAuthorizationFailed) => undescribed.push(name.to_owned()),
                Err(ErrorCode::UnknownTopicOrPartition) => {}
                Err(code) => return Err(topics::undescribed(source, name, code)),
            }
        }
    }
    let (mut groups, mut each) = (Vec::new(), Vec::new());
    for broker in &cluster.brokers {
        each.push(denied_groups(Coordinator { peer: source, broker }));
    }
    for found in concurrently(each).await {
        groups.extend(found?);
    }
    let mut missing = Vec::from_iter(acls::may_describe_cluster(source).await.err());
    for (right, kind, resources) in [
        ("Read", "topic", unread),
        ("DescribeConfigs", "topic", undescribed),
        ("Describe", "group", groups),
    ] {
        if !resources.is_empty() {
            missing.push(denied(right, &format!("{kind} {}", names(resources))));
        }
    }
    let problem = some_of(missing.iter().map(|one| &one.problem), "; ");
    match missing.pop() {
        Some(last) => Err(Problem { problem, ..last }),
        None => {
            notes.truncate(LISTED_MAX);
            notes.extend(topics::omissions(&omitted).into_iter().take(LISTED_MAX).map(|it| it.1));
            Ok(notes)
        }
    }
}

/// A broker authorizes a fetch before it looks for the log, so any broker and offset will do.
async fn unreadable(
    source: &Peer,
    cluster: &Cluster,
    topics: &[&str],
) -> Result<Vec<String>, Problem> {
    let mut request = FetchRequest { is_probe: true, ..Default::default() };
    let mut wanted = Wanted::default();
    for &name in topics {
        let topic_id = cluster.topics[name].id;
        let partitions = vec![FetchPartition { fetch_offset: i64::MAX, ..Default::default() }];
        request.topics.push(FetchTopic { topic: name.into(), topic_id, partitions });
        wanted.add(name, topic_id);
    }
    let mut denied = Vec::new();
    for topic in source.call(None, &request).await?.responses {
        if topic.partitions.iter().any(|it| it.error_code == ErrorCode::TopicAuthorizationFailed) {
            denied.extend(wanted.find(&topic.topic, topic.topic_id).map(str::to_owned));
        }
    }
    Ok(denied)
}

/// Tries one batch of a broker's groups. The rounds report the others, and a failed list.
async fn denied_groups(at: Coordinator<'_>) -> Result<Vec<String>, Problem> {
    let listed = at.groups().await.unwrap_or_default();
    let ids = Vec::from_iter(listed.into_iter().take(BATCH).map(|group| group.group_id));
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let mut found = at.offsets(Kind::Group, &ids, &Wanted::default(), false).await?;
    found.retain(|_, found| matches!(found, Err(ErrorCode::GroupAuthorizationFailed)));
    Ok(found.into_keys().map(String::from).collect())
}

async fn other_mirrors(
    local: &Peer,
    cluster: &Cluster,
    proposed: &Mirror,
    selected: &[&str],
) -> Result<(), Problem> {
    let configs = configs::of_broker(local, "", None).await?;
    let mirrors = Mirror::all(&configs.values).into_values().flatten();
    for other in mirrors.filter(|it| it.name != proposed.name && it.state != State::Sealed) {
        if other.has_acls && proposed.has_acls {
            let text = format!("this cluster's ACLs already follow mirror {}", quoted(&other.name));
            return Err(Problem::fault("acl_conflict", text, "give --acls to one mirror only"));
        }
        if other.cluster_id.as_ref() == Some(&cluster.id) {
            let taken = BTreeSet::from_iter(cluster.selected(&other)?);
            if let Some(topic) = selected.iter().find(|name| taken.contains(**name)) {
                return Err(topics::overlap(topic, &other.name));
            }
        }
    }
    Ok(())
}

/// Refuses a mirror that would delete the operator's ACLs. Returns the users of the source's ACLs.
async fn acl_users(
    source: &Peer,
    local: &Peer,
    proposed: &Mirror,
    stored: Option<&Assignment>,
    selected: &[&str],
    adopts: bool,
) -> Result<BTreeSet<String>, Problem> {
    if !proposed.has_acls {
        return Ok(BTreeSet::new());
    }
    let (originals, copies) = acls::both(source, local).await?;
    let scope = acls::scope(local, stored, selected).await?;
    let surplus = plan::acls::compare(&originals, &copies, &scope).surplus;
    // An adoption has the ACLs of further topics follow.
    let is_unchanged = !adopts && stored.is_some_and(|it| it.mirror.has_acls);
    if is_unchanged || surplus.is_empty() {
        return Ok(plan::acls::users(&originals));
    }
    Err(Problem::fault(
        "acl_conflict",
        format!("--acls would delete local ACLs that the source lacks: {}", some_of(surplus, ", ")),
        "add them at the source, remove them with `corelog acl remove`, or leave out --acls",
    ))
}

/// The selected topics that clients write here.
async fn existing<'a>(
    local: &Peer,
    mirror: &str,
    selected: &[&'a str],
) -> Result<Vec<&'a str>, Problem> {
    let mut existing = Vec::new();
    for some in selected.chunks(BATCH) {
        for (name, found) in configs::describe(local, TOPIC, some, Some(&[NAME, SEALED])).await? {
            match found.as_ref().map(|found| writer(mirror, found)) {
                Ok(Writer::ThisMirror) | Err(_) => {}
                Ok(Writer::OtherMirror(other)) => return Err(topics::overlap(name, other)),
                Ok(Writer::Sealed | Writer::Clients) => existing.push(name),
            }
        }
    }
    Ok(existing)
}
