//! Operations on a bucket of S3, GCS or Azure.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

use bytes::Bytes;
use corelog_config::remote::{Bucket, Cloud};
use corelog_core::remote::store::{
    Excess, Operation, Outage, PutMode, Response, StoreError, StoreResult, Version,
};
use futures_util::{StreamExt, stream};
use object_store::path::Path;
use object_store::{GetOptions, GetResult, PutPayload, PutResult, UpdateVersion};
use tokio::sync::OnceCell;

use crate::clients::Clients;
use crate::environment::Environment;
use crate::failure::{lacks_checksum, of_bucket, outage};
use crate::limits::Timeout;
use crate::read_back::{ReadBack, differs};

/// A response that announces more gets its memory only as its bytes arrive.
const RESERVED_BYTES: u64 = 64 << 20;

/// A prefix in a bucket.
pub(crate) struct BucketStore {
    bucket: Bucket,
    environment: Environment,
    timeout: Timeout,
    /// Built at the first use, and again after a failure: a missing file may appear.
    clients: OnceCell<Clients>,
    traits: Traits,
}

/// What responses have shown of a bucket.
#[derive(Default)]
struct Traits {
    /// It takes an ETag in a condition only without the quotes, like Ceph.
    needs_bare_tags: AtomicBool,
    needs_checksums: AtomicBool,
    is_versioned: AtomicBool,
}

impl BucketStore {
    pub(crate) fn new(bucket: Bucket, environment: Environment, timeout: Timeout) -> BucketStore {
        BucketStore {
            bucket,
            environment,
            timeout,
            clients: OnceCell::new(),
            traits: Traits::default(),
        }
    }

    /// Whether a write has shown that replaced objects stay. The responses of GCS do not tell.
    pub(crate) fn is_versioned(&self) -> bool {
        self.traits.is_versioned.load(Relaxed)
    }

    pub(crate) async fn perform(&self, operation: Operation) -> StoreResult {
        let result = match operation {
            Operation::Get { key, range, most } => self.get(&key, range, most).await,
            Operation::Put { key, parts, mode } => self.put(&key, &parts, mode).await,
            Operation::List { folder, after, limit } => {
                self.list(&folder, after, |found| found.len() >= limit).await.map(Response::Objects)
            }
            Operation::Find(keys) => self.find(&keys).await,
            Operation::Folders(folder) => self.folders(&folder).await,
            Operation::Delete(keys) => self.delete(&keys).await,
        };
        result.map_err(|error| match error {
            StoreError::Unavailable(kind, why) => outage(kind, self.environment.redact(&why)),
            other => other,
        })
    }

    async fn clients(&self) -> Result<&Clients, StoreError> {
        let build = || std::future::ready(Clients::new(&self.bucket, &self.environment));
        self.clients.get_or_try_init(build).await
    }

    fn path(&self, key: &str) -> Result<Path, StoreError> {
        Path::parse(format!("{}{key}", self.bucket.prefix)).map_err(|it| of_bucket(it.into()))
    }

    async fn open(&self, key: &str, range: Option<Range<u64>>) -> Result<GetResult, StoreError> {
        let (client, path) = (&self.clients().await?.general, self.path(key)?);
        let options = GetOptions { range: range.map(Into::into), ..GetOptions::default() };
        self.timeout.limit(0, client.get_opts(&path, options)).await?.map_err(of_bucket)
    }

    /// Passes each piece of a response to `take`.
    async fn receive(
        &self,
        response: GetResult,
        mut take: impl FnMut(&[u8]) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let bytes = response.range.end - response.range.start;
        let mut pieces = response.into_stream();
        let all = async move {
            while let Some(piece) = pieces.next().await {
                take(&piece.map_err(of_bucket)?)?;
            }
            Ok::<(), StoreError>(())
        };
        self.timeout.limit(bytes, all).await?
    }

    async fn get(&self, key: &str, range: Option<Range<u64>>, most: u64) -> StoreResult {
        let response = self.open(key, range.clone()).await?;
        if range.as_ref().is_some_and(|range| *range != response.range) {
            return Err(StoreError::TooShort);
        }
        let (meta, length) = (&response.meta, response.range.end - response.range.start);
        let version = Version { tag: meta.e_tag.clone(), generation: meta.version.clone() };
        if let (None, Some(excess)) = (range, Excess::of(length, most)) {
            return Err(StoreError::TooLong(excess, version));
        }
        let wrong = || outage(Outage::Unreachable, "a response differs from its stated length");
        let mut bytes = Vec::with_capacity(length.min(RESERVED_BYTES) as usize);
        let take = |piece: &[u8]| {
            bytes.extend_from_slice(piece);
            if bytes.len() as u64 > length { Err(wrong()) } else { Ok(()) }
        };
        self.receive(response, take).await?;
        if bytes.len() as u64 != length {
            return Err(wrong());
        }
        Ok(Response::Object(bytes.into(), version))
    }

    async fn put(&self, key: &str, parts: &[Bytes], mode: PutMode) -> StoreResult {
        let payload = PutPayload::from_iter(parts.iter().cloned());
        let bytes = payload.content_length() as u64;
        let written = match &mode {
            PutMode::Immutable => self.send(key, &payload, object_store::PutMode::Overwrite).await,
            PutMode::Create => self.send(key, &payload, object_store::PutMode::Create).await,
            PutMode::Update(version) => self.update(key, &payload, version).await,
        }?;
        if self.bucket.cloud != Cloud::Google {
            let has_version = written.version.as_ref().is_some_and(|id| id != "null");
            self.traits.is_versioned.store(has_version, Relaxed);
        }
        if mode == PutMode::Immutable {
            let began = Instant::now();
            let result = self.read_back(key, parts).await;
            let moved = result.as_ref().map(|()| bytes);
            corelog_metrics::store::count("read_back", began.elapsed(), moved);
            result?;
        }
        Ok(Response::Written(Version { tag: written.e_tag, generation: written.version }))
    }

    /// Tries the bare ETag only once the store has refused a condition that holds. A sound store
    /// might ignore a bare one.
    async fn update(
        &self,
        key: &str,
        payload: &PutPayload,
        Version { tag, generation }: &Version,
    ) -> Result<PutResult, StoreError> {
        let over = |e_tag| {
            object_store::PutMode::Update(UpdateVersion { e_tag, version: generation.clone() })
        };
        let bare = tag.as_ref().map(|tag| tag.trim_matches('"').to_owned());
        if !self.traits.needs_bare_tags.load(Relaxed) {
            let result = self.send(key, payload, over(tag.clone())).await;
            let is_suspect = self.bucket.cloud == Cloud::S3
                && bare != *tag
                && matches!(result, Err(StoreError::Conflict));
            if !is_suspect || !self.open(key, None).await.is_ok_and(|now| now.meta.e_tag == *tag) {
                return result;
            }
        }
        let written = self.send(key, payload, over(bare)).await?;
        self.traits.needs_bare_tags.store(true, Relaxed);
        Ok(written)
    }

    /// Adds a checksum once the bucket has asked for one: hashing each upload is costly.
    async fn send(
        &self,
        key: &str,
        payload: &PutPayload,
        condition: object_store::PutMode,
    ) -> Result<PutResult, StoreError> {
        let (clients, path) = (self.clients().await?, self.path(key)?);
        let is_upload = condition == object_store::PutMode::Overwrite;
        let usual = if is_upload { &clients.uploads } else { &clients.general };
        let mut is_checksummed = self.traits.needs_checksums.load(Relaxed);
        loop {
            let client = clients.checksummed.as_ref().filter(|_| is_checksummed).unwrap_or(usual);
            let put = client.put_opts(&path, payload.clone(), condition.clone().into());
            match self.timeout.limit(payload.content_length() as u64, put).await? {
                Err(error) if !is_checksummed && lacks_checksum(&error) => is_checksummed = true,
                Err(error) => {
                    return Err(match of_bucket(error) {
                        StoreError::NotFound => StoreError::Conflict,
                        other => other,
                    });
                }
                Ok(written) => {
                    self.traits.needs_checksums.fetch_or(is_checksummed, Relaxed);
                    return Ok(written);
                }
            }
        }
    }

    async fn read_back(&self, key: &str, parts: &[Bytes]) -> Result<(), StoreError> {
        let response = match self.open(key, None).await {
            Err(StoreError::NotFound) => return Err(differs()),
            other => other?,
        };
        let mut expected = ReadBack::of(parts);
        self.receive(response, |piece: &[u8]| expected.compare(piece)).await?;
        expected.finish()
    }

    /// One listing costs less than a request for each key.
    async fn find(&self, keys: &[String]) -> StoreResult {
        let (first, last) = keys.first().zip(keys.last()).expect("some object is sought");
        let (folder, mut before) = (first.rsplit_once('/').map_or("", |it| it.0), first.clone());
        before.pop();
        let is_over = |found: &[(String, u64)]| found.last().is_some_and(|(key, _)| key >= last);
        let mut found = self.list(folder, Some(before), is_over).await?;
        found.retain(|(key, _)| keys.binary_search(key).is_ok());
        Ok(Response::Objects(found))
    }

    async fn list(
        &self,
        folder: &str,
        after: Option<String>,
        is_over: impl Fn(&[(String, u64)]) -> bool,
    ) -> Result<Vec<(String, u64)>, StoreError> {
        let (client, path) = (&self.clients().await?.general, self.path(folder)?);
        let mut all = match &after {
            Some(key) => client.list_with_offset(Some(&path), &self.path(key)?),
            None => client.list(Some(&path)),
        };
        let mut found: Vec<(String, u64)> = Vec::new();
        let mut last: Option<usize> = None;
        while !is_over(&found) {
            let Some(object) = self.timeout.limit(0, all.next()).await? else { break };
            let object = object.map_err(of_bucket)?;
            let key = object.location.as_ref().strip_prefix(self.bucket.prefix.as_str());
            if let Some(key) = key.filter(|_| key > after.as_deref()) {
                // Other tools store a folder as an empty object, whose key loses its slash here.
                if object.size > 0
                    && last.replace(found.len()).is_some_and(|at| *found[at].0 >= *key)
                {
                    let why = "the store does not list its keys in order";
                    return Err(outage(Outage::Unordered, why));
                }
                found.push((key.to_owned(), object.size));
            }
        }
        Ok(found)
    }

    async fn folders(&self, folder: &str) -> StoreResult {
        let (client, path) = (&self.clients().await?.general, self.path(folder)?);
        let listed = self.timeout.limit(0, client.list_with_delimiter(Some(&path))).await?;
        let folders = listed.map_err(of_bucket)?.common_prefixes;
        let names = folders.iter().filter_map(Path::filename);
        Ok(Response::Folders(names.map(str::to_owned).collect()))
    }

    async fn delete(&self, keys: &[String]) -> StoreResult {
        let mut paths: Vec<object_store::Result<Path>> = Vec::new();
        for key in keys {
            paths.push(Ok(self.path(key)?));
        }
        let mut results = self.clients().await?.general.delete_stream(stream::iter(paths).boxed());
        while let Some(result) = self.timeout.limit(0, results.next()).await? {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => match of_bucket(error) {
                    StoreError::NotFound => {}
                    error => return Err(error),
                },
            }
        }
        Ok(Response::Deleted)
    }
}
