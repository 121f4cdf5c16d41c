//! The operations of an object store. Keys are relative to the URL's prefix.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

pub use crate::frame::Excess;
use crate::keys;

/// One request. Requests are in no order with each other. Each gets one result, within a timeout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Reads an object, or exactly this range of it; answered [`Response::Object`].
    Get {
        /// The object.
        key: String,
        /// Its bytes.
        range: Option<Range<u64>>,
        /// Without a range, a longer object is not read: see [`StoreError::TooLong`].
        most: u64,
    },
    /// Writes an object atomically; answered [`Response::Written`].
    Put {
        /// The object.
        key: String,
        /// Its consecutive bytes.
        parts: Vec<Bytes>,
        /// What must hold.
        mode: PutMode,
    },
    /// Lists the objects below a folder, at any depth, by key; answered [`Response::Objects`].
    List {
        /// Without a slash at its end.
        folder: String,
        /// Only greater keys are listed. After the last key of a page, the result may lack objects
        /// that were written while this or an overlapping listing ran.
        after: Option<String>,
        /// A shorter result is the last.
        limit: usize,
    },
    /// Lists those of these objects that exist; answered [`Response::Objects`]. The keys ascend,
    /// and are neighbours in one folder.
    Find(Vec<String>),
    /// Lists the names of the folders in a folder; answered [`Response::Folders`].
    Folders(String),
    /// Deletes at most 1,000 objects; answered [`Response::Deleted`]. A missing one is no error.
    Delete(Vec<String>),
}

impl Operation {
    /// Reads a range, or a whole object that is no [longer](keys::longest) than its kind can be.
    #[must_use]
    pub fn get(key: String, range: Option<Range<u64>>) -> Operation {
        Operation::Get { most: keys::longest(&key), key, range }
    }

    /// Reads a whole object whose length is known.
    #[must_use]
    pub fn get_whole(key: String, bytes: u64) -> Operation {
        Operation::Get { key, range: None, most: bytes }
    }
}

/// How an object is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PutMode {
    /// The key never has other bytes. The write succeeds only once it has been read back.
    Immutable,
    /// Only if the key has no object.
    Create,
    /// Only over this version. Some stores also create a missing object.
    Update(Version),
}

/// The store's name for one content of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// The ETag.
    pub tag: Option<String>,
    /// GCS conditions on this instead.
    pub generation: Option<String>,
}

/// The result of an operation that has succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The requested bytes.
    Object(Bytes, Version),
    /// The object is durable.
    Written(Version),
    /// Whole keys, with their objects' lengths.
    Objects(Vec<(String, u64)>),
    /// Names, without their folder.
    Folders(Vec<String>),
    /// The objects are gone.
    Deleted,
}

/// Why an operation has failed. A failed write may have taken effect, or may still do so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreError {
    /// The store has no such object.
    NotFound,
    /// The object ends before the requested range does.
    TooShort,
    /// The object is longer than the request allows, and so damaged. A conditional write can
    /// replace this version.
    TooLong(Excess, Version),
    /// The condition of a write does not hold.
    Conflict,
    /// Any other cause, with a text for the operator that has no secret.
    Unavailable(Outage, Arc<str>),
}

/// The kinds of [`StoreError::Unavailable`], each with its own remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outage {
    /// This node has no store.
    NotConfigured,
    /// This node has not verified that the store is sound and belongs to its cluster.
    Unverified,
    /// No connection, or an error of the server.
    Unreachable,
    /// No result in time, or a request to slow down.
    Slow,
    /// Wrong keys, or a missing right.
    Denied,
    /// The service that hands out keys refuses, or does not respond.
    NoCredentials,
    /// A directory is mounted read-only, or closed to the broker's user.
    Inaccessible,
    /// The store refuses a request for a reason of its own, which the text has.
    Rejected,
    /// The store does not list keys in order.
    Unordered,
    /// The bucket or the directory does not exist.
    NoBucket,
    /// No space, or an exceeded quota.
    Full,
    /// A write was read back with other bytes.
    Corrupt,
}

/// The result of an [`Operation`].
pub type StoreResult = Result<Response, StoreError>;
