//! The routes of consumer instances.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use corelog_client::nonblocking::member::Subscription;
use corelog_client::nonblocking::{EARLIEST, LATEST};
use corelog_coordinator::group::pattern;
use corelog_http_listener::{ApiError, compute};
use corelog_metadata::metadata::name;
use serde::Deserialize;
use tokio::time::Instant;

use crate::admin::offsets::{self, Offsets, Partition};
use crate::call::{Call, Reply, choose, no_content, respond};
use crate::consumer::{Config, Consumer, Demand, Reset};
use crate::error::{self, Result, bad_request, brief};
use crate::json::{self, Loose, Object};
use crate::media::{self, Embedded, V2_FORMATS};
use crate::read::ISOLATION_LEVELS;
use crate::time::Time;
use crate::{limits, link};

/// Confluent's default of `consumer.request.timeout.ms`.
const WAIT: Duration = Duration::from_secs(1);

/// Bytes of an instance's name.
const NAME: usize = 249;

const RESETS: [(&str, Reset); 5] = [
    ("earliest", Reset::Earliest),
    ("latest", Reset::Latest),
    ("none", Reset::Refuse),
    ("smallest", Reset::Earliest),
    ("largest", Reset::Latest),
];

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Creation {
    id: Option<String>,
    name: Option<String>,
    format: Option<String>,
    #[serde(rename = "auto.offset.reset")]
    reset: Option<String>,
    #[serde(rename = "auto.commit.enable")]
    auto_commits: Option<Loose<String>>,
    #[serde(rename = "fetch.min.bytes", alias = "responseMinBytes")]
    min_bytes: Option<Loose<i32>>,
    #[serde(rename = "consumer.request.timeout.ms", alias = "requestWaitMs")]
    wait: Option<Loose<i32>>,
    #[serde(rename = "isolation.level")]
    isolation: Option<String>,
}

impl Creation {
    fn config(&self) -> Result<Config> {
        fn setting<T: Copy>(name: &str, text: &str, all: &[(&str, T)]) -> Result<T> {
            let refusal = |names| format!("`{name}` must be {names}");
            choose(text, all)
                .map_err(|names| ApiError::new(error::INVALID_CONSUMER_CONFIG, refusal(names)))
        }
        let formats = V2_FORMATS.map(|(format, name, _)| (name, format));
        let format =
            choose(self.format.as_deref().unwrap_or("binary"), &formats).map_err(|names| {
                ApiError::new(error::UNPROCESSABLE, format!("`format` must be {names}"))
            })?;
        let min_bytes = self.min_bytes.map_or(-1, |bytes| bytes.0);
        if !(-1..=10_000_000).contains(&min_bytes) {
            let message = "`fetch.min.bytes` must be from -1 to 10000000".to_owned();
            return Err(ApiError {
                status: StatusCode::UNPROCESSABLE_ENTITY,
                code: 40001,
                message,
            });
        }
        let auto_commits = self.auto_commits.as_ref().map_or("true", |text| &text.0);
        let isolation = self.isolation.as_deref().unwrap_or("read_committed");
        let wait = self.wait.map(|millis| Duration::from_millis(millis.0.try_into().unwrap_or(0)));
        Ok(Config {
            format,
            reset: setting(
                "auto.offset.reset",
                self.reset.as_deref().unwrap_or("latest"),
                &RESETS,
            )?,
            auto_commits: setting(
                "auto.commit.enable",
                auto_commits,
                &[("true", true), ("false", false)],
            )?,
            is_read_committed: setting("isolation.level", isolation, &ISOLATION_LEVELS)?,
            min_bytes: min_bytes.try_into().ok(),
            wait: wait.unwrap_or(WAIT).min(limits::READ_WAIT),
        })
    }
}

pub(crate) async fn create(call: Call) -> Reply {
    let creation = call.optional_body::<Creation>().await?.unwrap_or_default();
    let (group, config) = (call.path("group_name"), creation.config()?);
    let random = || RandomState::new().hash_one(());
    let generated = || format!("rest-consumer-{:016x}{:016x}", random(), random());
    let name = creation.id.or(creation.name).unwrap_or_else(generated);
    if matches!(&*name, "" | "." | "..") || name.len() > NAME {
        let message = format!("`name` must be a segment of a URL, of 1 to {NAME} bytes");
        return Err(ApiError::new(error::INVALID_CONSUMER_CONFIG, message));
    }
    call.proxy.consumers.create(&call.context, group, &name, config).await?;
    let (base, group) = (call.base_url(), link::segment(group));
    let uri = format!("{base}/consumers/{group}/instances/{}", link::segment(&name));
    call.ok(Object::new().with("instance_id", &name).with("base_uri", uri))
}

async fn find(call: &Call) -> Result<Arc<Consumer>> {
    call.proxy.consumers.get(&call.context, call.path("group_name"), call.path("instance")).await
}

pub(crate) async fn delete(call: Call) -> Reply {
    let (group, name) = (call.path("group_name"), call.path("instance"));
    call.proxy.consumers.delete(&call.context, group, name).await?;
    Ok(no_content())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Wish {
    topics: Option<BTreeSet<String>>,
    topic_pattern: Option<String>,
}

pub(crate) async fn subscribe(call: Call) -> Reply {
    let (consumer, wish) = (find(&call).await?, call.body::<Wish>().await?);
    let subscription = match (wish.topics, wish.topic_pattern) {
        (Some(_), Some(_)) => {
            let message = "give `topics` or `topic_pattern`, not both";
            return Err(ApiError::new(error::ILLEGAL_STATE, message));
        }
        (None, None) => {
            return Err(ApiError::new(error::UNPROCESSABLE, "give `topics` or `topic_pattern`"));
        }
        (Some(topics), None) if topics.is_empty() => {
            consumer.instance.close(false).await;
            return Ok(no_content());
        }
        (Some(topics), None) => {
            check_count(topics.len())?;
            Subscription::Topics(topics.iter().map(|name| topic(name)).collect::<Result<_>>()?)
        }
        (None, Some(text)) => {
            let compiled = compute(move || match text.len() > pattern::MAX_PATTERN {
                true => Err(format!("it has more than {} bytes", pattern::MAX_PATTERN)),
                false => pattern::compile(&text),
            });
            let regex = compiled.await?.map_err(|why| {
                let message = format!("`topic_pattern` is not valid: {}", brief(why));
                ApiError::new(error::UNPROCESSABLE, message)
            })?;
            Subscription::Matching(Arc::new(move |name: &str| regex.is_match(name)))
        }
    };
    consumer.instance.subscribe(subscription).await?;
    Ok(no_content())
}

pub(crate) async fn subscription(call: Call) -> Reply {
    let topics = find(&call).await?.instance.topics();
    call.ok(Object::new().with("topics", Vec::from_iter(topics.iter().map(|name| &**name))))
}

pub(crate) async fn unsubscribe(call: Call) -> Reply {
    find(&call).await?.instance.close(false).await;
    Ok(no_content())
}

fn topic(text: &str) -> Result<Arc<str>> {
    name::check(text).map_err(|fault| bad_request(fault.to_string()))?;
    Ok(text.into())
}

fn check_count(count: usize) -> Result<()> {
    if count > limits::ASSIGNED {
        let message =
            format!("an instance takes at most {} topics or partitions", limits::ASSIGNED);
        return Err(limits::exceeded(error::UNPROCESSABLE, message));
    }
    Ok(())
}

fn partition(name: &str, Loose(index): Loose<i32>) -> Result<Partition> {
    match index {
        0.. => Ok((topic(name)?, index)),
        _ => Err(bad_request(format!("there is no partition {index}"))),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Named {
    topic: String,
    partition: Loose<i32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Partitions {
    partitions: Vec<Named>,
}

impl Partitions {
    fn checked(self) -> Result<BTreeSet<Partition>> {
        check_count(self.partitions.len())?;
        self.partitions.iter().map(|one| partition(&one.topic, one.partition)).collect()
    }
}

fn describe((topic, index): &Partition) -> Object {
    Object::new().with("topic", &**topic).with("partition", index)
}

pub(crate) async fn assign(call: Call) -> Reply {
    let (consumer, partitions) = (find(&call).await?, call.body::<Partitions>().await?);
    consumer.instance.assign(partitions.checked()?).await?;
    Ok(no_content())
}

pub(crate) async fn assignment(call: Call) -> Reply {
    let partitions = find(&call).await?.instance.partitions();
    call.ok(Object::new().with_json("partitions", &json::array(partitions.iter().map(describe))?))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Offset {
    topic: String,
    partition: Loose<i32>,
    offset: Loose<i64>,
    metadata: Option<String>,
}

impl Offset {
    /// The partition, and the offset plus `step`.
    fn checked(&self, step: i64) -> Result<(Partition, i64)> {
        let Loose(given) = self.offset;
        let offset = given.checked_add(step).filter(|offset| *offset >= 0);
        let offset = offset.ok_or_else(|| bad_request(format!("{given} is not an offset")))?;
        Ok((partition(&self.topic, self.partition)?, offset))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Commit {
    offsets: Option<Vec<Offset>>,
}

/// An offset in the body is that of the last record that was processed.
pub(crate) async fn commit(call: Call) -> Reply {
    let (consumer, body) = (find(&call).await?, call.optional_body::<Commit>().await?);
    let next = |given: Offset| {
        let (partition, offset) = given.checked(1)?;
        Ok((partition, (offset, given.metadata.unwrap_or_default().into())))
    };
    let given = body.and_then(|body| body.offsets);
    let given = given.map(|all| all.into_iter().map(next).collect::<Result<Offsets>>());
    consumer.instance.commit(call.client(), given.transpose()?).await?;
    call.reply(StatusCode::OK, b"[]".to_vec())
}

pub(crate) async fn committed(call: Call) -> Reply {
    let (consumer, body) = (find(&call).await?, call.optional_body::<Partitions>().await?);
    let message = "name the partitions in the body of this GET request";
    let partitions = body.ok_or_else(|| ApiError::new(error::PARTITION_NOT_FOUND, message))?;
    let (group, partitions) = (&consumer.instance.group, partitions.checked()?);
    let found = offsets::committed(call.client(), group, &partitions).await?;
    let found = found.iter().map(|(partition, (offset, text))| {
        describe(partition).with("offset", offset).with("metadata", &**text)
    });
    call.ok(Object::new().with_json("offsets", &json::array(found)?))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Moment {
    topic: String,
    partition: Loose<i32>,
    timestamp: Loose<Time>,
    /// Kafka's consumer drops this text, too.
    #[serde(rename = "metadata")]
    _metadata: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Seek {
    offsets: Option<Vec<Offset>>,
    timestamps: Option<Vec<Moment>>,
}

pub(crate) async fn seek(call: Call) -> Reply {
    let (consumer, seek) = (find(&call).await?, call.body::<Seek>().await?);
    let offsets = seek.offsets.iter().flatten().map(|offset| offset.checked(0));
    let offsets = offsets.collect::<Result<_>>()?;
    let mut times = BTreeMap::<i64, BTreeSet<Partition>>::new();
    for moment in seek.timestamps.iter().flatten() {
        let Loose(Time(time)) = moment.timestamp;
        times.entry(time).or_default().insert(partition(&moment.topic, moment.partition)?);
    }
    consumer.instance.seek(call.client(), offsets, times).await?;
    Ok(no_content())
}

pub(crate) async fn seek_to_beginning(call: Call) -> Reply {
    seek_to(&call, EARLIEST).await
}

pub(crate) async fn seek_to_end(call: Call) -> Reply {
    seek_to(&call, LATEST).await
}

/// As in Kafka's consumer, no partition means every partition.
async fn seek_to(call: &Call, time: i64) -> Reply {
    let (consumer, body) = (find(call).await?, call.body::<Partitions>().await?);
    let mut partitions = body.checked()?;
    if partitions.is_empty() {
        partitions = consumer.instance.partitions();
    }
    consumer.instance.seek(call.client(), BTreeMap::new(), [(time, partitions)].into()).await?;
    Ok(no_content())
}

pub(crate) async fn records(call: Call) -> Reply {
    if call.method() == Method::HEAD {
        return Err(ApiError::new(405, "HEAD would consume records without showing them; use GET"));
    }
    let consumer = find(&call).await?;
    let config = consumer.instance.config;
    let media_type = negotiate(&call, config.format)?;
    let positive = |name| Ok(call.query::<i64>(name)?.filter(|n| *n > 0).map(i64::unsigned_abs));
    let (timeout, max_bytes): (Result<_>, Result<_>) = (positive("timeout"), positive("max_bytes"));
    let timeout = timeout?.map_or(config.wait, Duration::from_millis).min(limits::READ_WAIT);
    let now = Instant::now();
    let demand = Demand {
        max_bytes: max_bytes?.and_then(|bytes| bytes.try_into().ok()).unwrap_or(usize::MAX),
        soon: now + timeout.min(config.wait),
        deadline: now + timeout,
        names_messages: call.flag("message_names")?.unwrap_or(false),
    };
    Ok(respond(StatusCode::OK, media_type, consumer.read(&call.context, demand).await?))
}

/// The media type of an instance's records, if the request accepts them.
fn negotiate(call: &Call, format: Embedded) -> Result<&'static str> {
    let (own, mut is_open) = (format.media_type(), call.accepted().next().is_none());
    let mut general = None;
    for accepted in call.accepted().map(str::to_ascii_lowercase) {
        match accepted.as_str() {
            one if one == own => return Ok(own),
            "*/*" | "application/*" => is_open = true,
            media::V2 if format == Embedded::Binary => general = Some(media::V2),
            media::JSON => general = general.or(Some(media::JSON)),
            _ => {}
        }
    }
    let message = || format!("the instance has another format; send `Accept: {own}`");
    is_open
        .then_some(own)
        .or(general)
        .ok_or_else(|| ApiError::new(error::FORMAT_MISMATCH, message()))
}
