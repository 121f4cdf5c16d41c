//! What a shard reads from the object store, and the job that verifies the bytes.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::id::{CallId, TopicPartition};
use crate::remote::manifest::{ObjectRef, PageRef, RemoteManifest};
use crate::remote::object::{self, Index};
use crate::remote::store::Operation;
use crate::remote::{Malformed, keys, page};

/// One request for a partition.
#[derive(Clone, Debug)]
pub enum Download {
    /// Its manifest.
    Manifest,
    /// A page of that manifest.
    Page(PageRef),
    /// An object's index.
    Index(ObjectRef),
    /// These intervals of an object.
    Batches(ObjectRef, Arc<Index>, Range<usize>),
    /// All batches of an object, with the index that follows them.
    Indexed(ObjectRef),
    /// A whole object, which is verified and dropped.
    Object(ObjectRef),
}

/// The verified result of a [`Download`].
#[derive(Clone, Debug)]
pub enum Downloaded {
    /// `None` if the store has no manifest.
    Manifest(Option<Arc<RemoteManifest>>),
    /// The objects of a page.
    Page(Arc<[ObjectRef]>),
    /// An index.
    Index(Arc<Index>),
    /// The intervals before the first damaged one, at least one, and the bytes of the request.
    Batches(Range<usize>, Bytes),
    /// The same from the first interval on, with the index.
    Indexed(Arc<Index>, Range<usize>, Bytes),
    /// The object is sound.
    Object,
}

/// What a shard tells another about its remote reads.
#[derive(Clone, Copy, Debug)]
pub enum DownloadMessage {
    /// This call waits for the store, and returns its credit before its answer.
    Deferred(CallId),
    /// The sender has used so many bytes of the broker's fetch rate.
    Spent(u64),
}

impl Download {
    pub(crate) fn key(&self, partition: TopicPartition) -> String {
        match self {
            Download::Manifest => keys::manifest(partition),
            Download::Page(page) => keys::page(partition, page.name),
            Download::Index(object)
            | Download::Batches(object, ..)
            | Download::Indexed(object)
            | Download::Object(object) => keys::object(partition, object.name),
        }
    }

    pub(crate) fn operation(&self, partition: TopicPartition) -> Operation {
        let range = match self {
            Download::Index(object) => Some(object.index_range()),
            Download::Batches(_, index, span) => Some(index.range(span.clone())),
            Download::Indexed(object) => Some(0..object.index_range().end),
            Download::Object(object) => {
                return Operation::get_whole(self.key(partition), object.total_len());
            }
            Download::Manifest | Download::Page(_) => None,
        };
        Operation::get(self.key(partition), range)
    }

    /// The memory that the result takes. The tierer holds the manifests anyway.
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Download::Manifest => 0,
            Download::Page(page) => u64::from(page.objects) * size_of::<ObjectRef>() as u64,
            Download::Index(object) => 2 * u64::from(object.index_bytes),
            Download::Batches(_, index, span) => {
                let range = index.range(span.clone());
                range.end - range.start
            }
            Download::Indexed(object) => object.index_range().end,
            Download::Object(object) => object.total_len(),
        }
    }

    pub(crate) fn verify(
        &self,
        partition: TopicPartition,
        bytes: Bytes,
    ) -> Result<Downloaded, Malformed> {
        Ok(match self {
            Download::Manifest => {
                Downloaded::Manifest(Some(RemoteManifest::decode(partition, &bytes)?.into()))
            }
            Download::Page(page) => Downloaded::Page(page::decode(page, &bytes)?.into()),
            Download::Index(object) => Downloaded::Index(Index::decode(object, &bytes)?.into()),
            Download::Batches(_, index, span) => {
                Downloaded::Batches(sound(index, span.clone(), &bytes)?, bytes)
            }
            Download::Indexed(object) => {
                let parts = bytes.split_at_checked(object.bytes as usize);
                let (batches, index) = parts.ok_or(Malformed::Invalid)?;
                let index = Index::decode(object, index)?;
                let span = sound(&index, 0..index.intervals().len(), batches)?;
                Downloaded::Indexed(index.into(), span, bytes.slice_ref(batches))
            }
            Download::Object(whole) => object::verify(whole, &bytes).map(|_| Downloaded::Object)?,
        })
    }
}

/// The intervals before the first damaged one. `bytes` are those of `span`.
fn sound(index: &Index, span: Range<usize>, bytes: &[u8]) -> Result<Range<usize>, Malformed> {
    let base = index.range(span.clone()).start;
    let is_sound = |at: &usize| {
        let Range { start, end } = index.range(*at..at + 1);
        let own = bytes.get((start - base) as usize..(end - base) as usize);
        own.is_some_and(|own| index.verify(*at..at + 1, own).is_ok())
    };
    let last = span.clone().take_while(is_sound).last().ok_or(Malformed::Checksum)?;
    Ok(span.start..last + 1)
}
