//! What the requests on a shard share: the shard, the settings, and a few caches.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{DirectoryIndex, Instant, Offset, TopicPartition};
use corelog_core::io::event::Health;
use corelog_core::io::request::{
    Delete, Deletion, Described, FoundOffset, Lookup, Move, Reply, Request,
};
use corelog_core::log::ReadError;
use corelog_core::metadata::command::ProducerIdBlock;
use corelog_core::metadata::{Image, Topic};
use corelog_drive::{LogRate, ShardHandle};
use corelog_security::endpoint::NodeSecurity;
use corelog_wire::text::Str;

use crate::creations::Creations;
use crate::fetch_sessions::SessionCache;
use crate::limits::LimitLog;
use crate::live_config::LiveConfig;
use crate::peer_versions::ControllerVersions;
use crate::schema_index::SchemaIndex;
use crate::share_sessions::SessionTable;
use crate::topics::{KnownTopic, TopicCache};
use corelog_config::broker::Config;
use corelog_metrics::monitor::Monitor;
use corelog_metrics::telemetry::Telemetry;

/// Partitions or offsets of one engine request, which takes less than a millisecond.
pub(crate) const AT_ONCE: usize = 1_000;

/// How often a log is asked for again that was just between two directories.
const AGAIN_IF_MOVED: usize = 8;

/// A data directory of the settings.
pub(crate) struct Directory {
    /// Absolute.
    pub(crate) path: PathBuf,
    /// Its number, if it is in use and has not failed.
    pub(crate) online: Option<DirectoryIndex>,
    /// Whether it takes no more partitions.
    pub(crate) is_cordoned: bool,
}

/// One shard's view of the broker.
pub(crate) struct Broker {
    /// The settings of the start, without dynamic configs.
    pub(crate) config: Arc<Config>,
    pub(crate) live: Rc<LiveConfig>,
    pub(crate) security: Arc<NodeSecurity>,
    pub(crate) shard: ShardHandle,
    pub(crate) topics: TopicCache,
    /// Producer ids that this shard can give to clients.
    pub(crate) producer_ids: RefCell<ProducerIdBlock>,
    pub(crate) fetch_sessions: RefCell<SessionCache>,
    /// The share sessions of all shards.
    pub(crate) share_sessions: Arc<SessionTable>,
    /// What clients have pushed of their metrics, on all shards.
    pub(crate) telemetry: Arc<Telemetry>,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) limits: LimitLog,
    pub(crate) schemas: Arc<dyn SchemaIndex>,
    /// The active controller's API versions, on all shards.
    pub(crate) controller_versions: Arc<ControllerVersions>,
    /// Whether this is the shard's view for the fetches of followers. It has memory and
    /// fetch sessions that clients cannot take.
    pub(crate) serves_followers: bool,
    pub(crate) creations: Arc<Creations>,
    pub(crate) creation_log: LogRate,
    pub(crate) forwarding_log: LogRate,
    pub(crate) bad_time_log: LogRate,
}

impl Broker {
    /// This shard's metadata image.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.shard.image()
    }

    /// The settings with the dynamic configs over them.
    pub(crate) fn live_config(&self) -> Arc<Config> {
        self.live.get(&self.shard).clone()
    }

    /// Whether an unfinished restore closes topics and groups to clients.
    pub(crate) fn is_restoring(&self) -> bool {
        self.live.is_restoring(&self.shard)
    }

    /// A topic with its parsed settings.
    pub(crate) fn known_topic(&self, topic: &Arc<Topic>) -> Rc<KnownTopic> {
        self.topics.get(&self.live.get(&self.shard), topic, || self.image().topic_count())
    }

    /// Whether the controllers are other processes.
    pub(crate) fn is_clustered(&self) -> bool {
        self.config.cluster.is_some()
    }

    /// Whether other brokers connect to the listener of this name.
    pub(crate) fn is_inter_broker(&self, listener: &str) -> bool {
        self.config.cluster.as_ref().is_some_and(|all| *all.inter_broker_listener == *listener)
    }

    /// This broker's `node.id`.
    pub(crate) fn id(&self) -> i32 {
        self.config.node_id
    }

    /// The cluster's id as Kafka prints it.
    pub(crate) fn cluster_id(&self) -> Str {
        Str::from(self.shard.identity().cluster_id.clone())
    }

    /// Looks up offsets; a result for each.
    pub(crate) async fn look_up(
        &self,
        lookups: Vec<Lookup>,
    ) -> Vec<Result<FoundOffset, ReadError>> {
        let offline = Err(ReadError::Offline);
        self.ask_in_portions(lookups, offline, Request::Lookup, |reply| match reply {
            Reply::Lookup(found) => Some(found),
            _ => None,
        })
        .await
    }

    /// Deletes records; for each partition, where it starts then. `None` where that was not durable
    /// in time.
    pub(crate) async fn delete(
        &self,
        deletions: Vec<Deletion>,
        deadline: Instant,
    ) -> Vec<Option<Result<Offset, ReadError>>> {
        let request = |parts| Request::Delete(Delete { parts, deadline });
        let offline = Some(Err(ReadError::Offline));
        self.ask_in_portions(deletions, offline, request, |reply| match reply {
            Reply::Delete(starts) => Some(starts),
            _ => None,
        })
        .await
    }

    /// Begins to move partitions to other directories; a result for each.
    pub(crate) async fn begin_moves(&self, moves: Vec<Move>) -> Vec<Result<(), ReadError>> {
        self.ask_in_portions(moves, Err(ReadError::Offline), Request::Move, |reply| match reply {
            Reply::Move(noted) => Some(noted),
            _ => None,
        })
        .await
    }

    /// Every directory of the settings, in their order.
    pub(crate) async fn directories(&self) -> Vec<Directory> {
        let health = match self.shard.submit(Request::Directories).await {
            Reply::Directories(health) => health,
            _ => Vec::new(),
        };
        let (config, in_use) = (self.live_config(), &self.shard.identity().directories);
        let directory = |path: &PathBuf| {
            let index = in_use.iter().position(|one| one.path == *path);
            let index = index.filter(|index| health.get(*index) == Some(&Health::Online));
            Directory {
                path: path.clone(),
                online: index.map(|at| DirectoryIndex(at as u16)),
                is_cordoned: config.cordoned_dirs.contains(path),
            }
        };
        self.config.data_dirs.iter().map(directory).collect()
    }

    /// Describes logs; a result for each.
    pub(crate) async fn describe(
        &self,
        partitions: &[TopicPartition],
    ) -> Vec<Result<Described, ReadError>> {
        let mut logs = Vec::with_capacity(partitions.len());
        for some in partitions.chunks(AT_ONCE) {
            let mut places: Vec<usize> = (logs.len()..logs.len() + some.len()).collect();
            logs.extend(self.describe_once(some.to_vec()).await);
            for _ in 0..AGAIN_IF_MOVED {
                places.retain(|place| matches!(logs[*place], Err(ReadError::Moved)));
                if places.is_empty() {
                    break;
                }
                let moved = places.iter().map(|place| partitions[*place]).collect();
                for (place, log) in places.iter().zip(self.describe_once(moved).await) {
                    logs[*place] = log;
                }
            }
        }
        logs
    }

    async fn describe_once(
        &self,
        partitions: Vec<TopicPartition>,
    ) -> Vec<Result<Described, ReadError>> {
        let offline = Err(ReadError::Offline);
        self.ask_in_portions(partitions, offline, Request::Describe, |reply| match reply {
            Reply::Describe(described) => Some(described),
            _ => None,
        })
        .await
    }

    /// Asks the engine about a thousand partitions at a time. What it does not answer is `offline`.
    async fn ask_in_portions<Q, A: Clone>(
        &self,
        questions: Vec<Q>,
        offline: A,
        request: impl Fn(Vec<Q>) -> Request,
        answers: fn(Reply) -> Option<Vec<A>>,
    ) -> Vec<A> {
        let mut results = Vec::with_capacity(questions.len());
        let mut rest = questions.into_iter();
        loop {
            let next: Vec<_> = rest.by_ref().take(AT_ONCE).collect();
            if next.is_empty() {
                return results;
            }
            let count = next.len();
            let answered = answers(self.shard.submit(request(next)).await);
            results.extend(answered.unwrap_or_else(|| vec![offline.clone(); count]));
        }
    }
}
