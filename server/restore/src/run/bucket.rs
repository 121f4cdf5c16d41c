//! The store's operations with retries, and the handling of damaged objects.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_remote::Malformed;
use corelog_remote::store::{
    Operation, Outage, PutMode, Response, StoreError, StoreResult, Version,
};

use super::context::Context;
use crate::error::{Error, Result};

const LISTED: usize = 1_000;

/// The bytes of an object, unless they are too many.
pub(super) type Contents = Result<Bytes, Malformed>;

#[derive(Clone, Copy)]
pub(super) struct Bucket<'a>(pub(super) &'a Context);

impl Bucket<'_> {
    /// The inner result is the answer of a working store.
    async fn perform(self, operation: Operation) -> Result<StoreResult> {
        let Context { host, node, .. } = self.0;
        let attempt = async || match host.perform(operation.clone()).await {
            Err(StoreError::Unavailable(outage, why)) => {
                let why = format!("the store {} fails: {why}", node.url);
                Err(match outage {
                    Outage::Denied => Error::Final(format!("{why}; check the brokers' keys")),
                    Outage::Inaccessible => Error::Final(format!(
                        "{why}; mount it read-write, and let the brokers' user read and write it"
                    )),
                    Outage::Unordered => {
                        Error::Final(format!("{why}; copy the objects to a bucket that does"))
                    }
                    Outage::NoBucket => Error::Final(format!("{why}; check the URL")),
                    _ => Error::Transient(why),
                })
            }
            result => Ok(result),
        };
        self.0.retry(attempt).await
    }

    /// `None` for a missing or short object.
    pub(super) async fn download(self, get: Operation) -> Result<Option<(Contents, Version)>> {
        Ok(match self.perform(get).await? {
            Ok(Response::Object(bytes, version)) => Some((Ok(bytes), version)),
            Err(StoreError::TooLong(excess, version)) => {
                Some((Err(Malformed::TooLong(excess)), version))
            }
            _ => None,
        })
    }

    /// Reads a whole object; `None` if it is missing.
    pub(super) async fn get(self, key: &str) -> Result<Option<Contents>> {
        Ok(self.download(Operation::get(key.to_owned(), None)).await?.map(|found| found.0))
    }

    /// Reads an object that must exist. `None` if the operator has accepted its `loss`.
    pub(super) async fn read<T>(
        self,
        get: Operation,
        loss: &str,
        decode: impl Fn(Bytes) -> Result<T, Malformed>,
    ) -> Result<Option<T>> {
        let Operation::Get { key, .. } = &get else { unreachable!("{get:?} is no read") };
        let mut fault = None;
        // The first download may be damaged on its way.
        for _ in 0..2 {
            match self.download(get.clone()).await?.map(|(bytes, _)| decode(bytes?)) {
                Some(Ok(decoded)) => return Ok(Some(decoded)),
                failed => fault = failed.and_then(Result::err),
            }
        }
        self.damaged(key, fault, loss).map(|()| None)
    }

    /// Fails, unless the operator accepts the loss of an object's contents.
    pub(super) fn damaged(self, key: &str, fault: Option<Malformed>, loss: &str) -> Result<()> {
        let fault = match fault {
            Some(newer @ Malformed::Newer(_)) => {
                return Err(Error::Refused(format!("the object {key} cannot be read: {newer}")));
            }
            Some(fault) => format!("the object {key} has {fault}"),
            None => format!("the object {key} is missing or truncated"),
        };
        if !self.0.order.skip_damaged {
            return Err(Error::Refused(format!(
                "{fault}; put back a sound version, or pass --skip-damaged to lose {loss}"
            )));
        }
        self.0.report.borrow_mut().lost.insert(format!("{loss}: {fault}"));
        Ok(())
    }

    /// Writes what `change` makes of an object, until `change` returns `None` or a write succeeds.
    /// A write that seems to fail may have succeeded, so `change` may see its own result. It sees
    /// no object in place of one that is too long.
    pub(super) async fn update(
        self,
        key: &str,
        change: impl Fn(Option<Bytes>) -> Result<Option<Bytes>>,
    ) -> Result<()> {
        assert!(!self.0.order.dry_run, "a dry run writes nothing");
        let attempt = async || {
            let (bytes, version) =
                self.download(Operation::get(key.to_owned(), None)).await?.unzip();
            let Some(changed) = change(bytes.and_then(Result::ok))? else { return Ok(()) };
            let mode = version.map_or(PutMode::Create, PutMode::Update);
            let put = Operation::Put { key: key.to_owned(), parts: vec![changed], mode };
            let raced = |_| Error::Transient(format!("another writer keeps changing {key}"));
            self.perform(put).await?.map(drop).map_err(raced)
        };
        self.0.retry(attempt).await
    }

    /// The keys below a folder, with their objects' lengths.
    pub(super) async fn list(self, folder: &str) -> Result<BTreeMap<String, u64>> {
        let mut all = BTreeMap::<String, u64>::new();
        loop {
            let (folder, after) = (folder.to_owned(), all.keys().next_back().cloned());
            let listed = self.perform(Operation::List { folder, after, limit: LISTED }).await?;
            let Ok(Response::Objects(some)) = listed else { return Ok(all) };
            let is_last = some.len() < LISTED;
            all.extend(some);
            if is_last {
                return Ok(all);
            }
        }
    }

    pub(super) async fn folders(self, folder: &str) -> Result<Vec<String>> {
        Ok(match self.perform(Operation::Folders(folder.to_owned())).await? {
            Ok(Response::Folders(names)) => names,
            _ => Vec::new(),
        })
    }
}
