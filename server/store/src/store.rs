//! The handle of a store: its threads, queues and counters.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, fs, io};

use corelog_config::broker::Config;
use corelog_config::remote::{Location, OWN_DIRECTORY};
use corelog_core::remote::keys;
use corelog_core::remote::store::{
    Excess, Operation, Outage, PutMode, Response, StoreError, StoreResult,
};
use corelog_drive::HelperCores;
use tokio::runtime::{Builder, Handle};
use tokio::task::{JoinError, spawn_blocking};

use crate::bucket::BucketStore;
use crate::directory::DirectoryStore;
use crate::drafts::create_folder;
use crate::environment::Environment;
use crate::failure::outage;
use crate::limits::{Queues, Timeout, known_bytes};

/// Uploads at a time. Each takes a connection to a bucket, and a thread for a directory.
const BUCKET_UPLOADS: usize = 32;
const DIRECTORY_UPLOADS: usize = 4;

/// A broker's object store. Clones share everything.
#[derive(Clone)]
pub struct Store {
    url: Arc<str>,
    backend: Backend,
    queues: Arc<Queues>,
    timeout: Timeout,
    runtime: Handle,
    /// A single node's default store, which the broker creates.
    own: Option<Arc<PathBuf>>,
}

#[derive(Clone)]
pub(crate) enum Backend {
    Bucket(Arc<BucketStore>),
    Directory(Arc<DirectoryStore>),
}

impl Store {
    /// Starts the threads of the configured store, if there is one. Sends no request.
    ///
    /// # Errors
    /// The process has run out of descriptors.
    pub fn start(config: &Config, cores: HelperCores) -> io::Result<Option<Store>> {
        let Some(store) = &config.remote.store else { return Ok(None) };
        let timeout = Timeout(Duration::from_millis(store.timeout_ms));
        let directory = |root: &PathBuf| {
            let shares_disk = config.data_dirs.iter().any(|data| root.starts_with(data));
            let reserve = if shares_disk { config.disk_reserve_bytes } else { 0 };
            let store = DirectoryStore::new(root.clone(), reserve, timeout);
            (format!("file://{}", root.display()), Backend::Directory(Arc::new(store)))
        };
        let mut own: Option<PathBuf> = None;
        let dedicated = config.layout().dedicated_metadata_dir.as_deref();
        let (url, backend) = match &store.location {
            Location::Own => directory(own.insert(own_directory(&config.data_dirs, dedicated))),
            Location::Directory(root) => directory(root),
            Location::Bucket(bucket) => {
                let url = format!("{}://{}/{}", bucket.cloud.scheme(), bucket.name, bucket.prefix);
                let environment = Environment::of_process(bucket.cloud);
                let store = BucketStore::new(bucket.clone(), environment, timeout);
                (url.trim_end_matches('/').to_owned(), Backend::Bucket(Arc::new(store)))
            }
        };
        let runtime = Builder::new_multi_thread()
            .worker_threads((cores.count() / 4).clamp(2, 16))
            .thread_name("corelog-store")
            .on_thread_start(move || cores.pin())
            .enable_all()
            .build()?;
        // The threads end with the process: a stop never waits for the store.
        let runtime = Box::leak(Box::new(runtime)).handle().clone();
        Ok(Some(Store { own: own.map(Arc::new), ..Store::new(&url, backend, timeout, runtime) }))
    }

    pub(crate) fn new(url: &str, backend: Backend, timeout: Timeout, runtime: Handle) -> Store {
        let queues = Arc::new(Queues::new(match backend {
            Backend::Bucket(_) => BUCKET_UPLOADS,
            Backend::Directory(_) => DIRECTORY_UPLOADS,
        }));
        Store { url: url.into(), backend, queues, timeout, runtime, own: None }
    }

    /// Where the objects are. It has no secret.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The store's threads, for tasks that mostly wait for the store.
    #[must_use]
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Performs an operation from any executor, whichever cluster owns the store.
    ///
    /// # Errors
    /// The store's answer, or the cause of an outage.
    pub async fn perform(&self, operation: Operation) -> StoreResult {
        self.runtime.spawn(self.clone().count(operation)).await.map_err(cancelled)?
    }

    /// Whether the store is known to keep replaced and deleted objects.
    pub(crate) fn is_versioned(&self) -> bool {
        matches!(&self.backend, Backend::Bucket(bucket) if bucket.is_versioned())
    }

    /// Creates a single node's default store. Call it once the data directories are recovered.
    pub(crate) fn create_own_directory(&self) {
        if let Some(Err(error)) = self.own.as_ref().map(|path| create_folder(path)) {
            tracing::warn!(%error, "cannot create {}", self.url);
        }
    }

    async fn count(self, operation: Operation) -> StoreResult {
        let name = match operation {
            Operation::Get { .. } => "get",
            Operation::Put { .. } => "put",
            Operation::List { .. } | Operation::Find(_) | Operation::Folders(_) => "list",
            Operation::Delete(_) => "delete",
        };
        let (began, bytes) = (Instant::now(), known_bytes(&operation));
        let result = self.run(operation, bytes).await;
        let moved = result.as_ref().map(|response| match response {
            Response::Object(object, _) => object.len() as u64,
            _ => bytes,
        });
        corelog_metrics::store::count(name, began.elapsed(), moved);
        result
    }

    async fn run(self, operation: Operation, bytes: u64) -> StoreResult {
        // No reader would take such an object. The length of an immutable one is known to readers.
        if let Operation::Put { key, mode: PutMode::Create | PutMode::Update(_), .. } = &operation
            && let Some(excess) = Excess::of(bytes, keys::longest(key))
        {
            return Err(outage(Outage::Full, format!("{key} would have {excess}")));
        }
        let slot = self.timeout.limit(bytes, self.queues.admit(&operation)).await?;
        match self.backend {
            Backend::Bucket(bucket) => bucket.perform(operation).await,
            Backend::Directory(directory) => {
                // A hung call keeps its slot beyond the timeout, which bounds the threads.
                let call = spawn_blocking(move || {
                    let _slot = slot;
                    directory.perform(operation)
                });
                self.timeout.limit(bytes, call).await?.map_err(cancelled)?
            }
        }
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

/// The store stays where it is when the data directories are listed in another order. It may be a
/// hung mount, so it is looked into only if several data directories have its name.
pub(crate) fn own_directory(data_dirs: &[PathBuf], dedicated: Option<&Path>) -> PathBuf {
    let has_name = |data: &Path| {
        let mut entries = fs::read_dir(data).into_iter().flatten().flatten();
        entries.any(|entry| entry.file_name() == OWN_DIRECTORY)
    };
    let is_ambiguous = data_dirs.iter().filter(|data| has_name(data.as_path())).count() > 1;
    let rank = |data: &&PathBuf| {
        let is_store = has_name(data.as_path())
            && (!is_ambiguous || data.join(OWN_DIRECTORY).join(keys::CLUSTER).exists());
        (!is_store, Some(data.as_path()) == dedicated)
    };
    data_dirs.iter().min_by_key(rank).expect("a node has a directory").join(OWN_DIRECTORY)
}

fn cancelled(error: JoinError) -> StoreError {
    outage(Outage::Unreachable, error.to_string())
}
