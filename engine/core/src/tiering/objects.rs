//! Reads of a partition's manifest, pages and producer states.

use std::sync::Arc;

use crate::id::Offset;
use crate::io::notice::remote::Stall;
use crate::remote::history::{Change, HistoryPage};
use crate::remote::keys::{self, Key};
use crate::remote::manifest::{Located, ObjectRef, PageRef, RemoteLog, RemoteManifest};
use crate::remote::object::EndState;
use crate::remote::page;
use crate::remote::store::{Operation, Response, StoreError, Version};
use crate::tiered;
use crate::tiering::pool::Receiver;
use crate::tiering::visit::{Halt, Step, Visit, failure, malformed};

/// Reads this cluster's manifest, and passes it to the remote reader.
pub(super) fn read_manifest(
    receiver: &mut Receiver,
    v: &mut Visit<'_, '_>,
) -> Step<Option<(Arc<RemoteManifest>, Version)>> {
    let key = keys::manifest(v.partition);
    let get = || Operation::get(key.clone(), None);
    let (bytes, version) = match v.request(receiver, get)? {
        Ok(Response::Object(bytes, version)) => (bytes, version),
        Err(StoreError::NotFound) => return Ok(None),
        other => return Err(failure(&key, other)),
    };
    let manifest =
        RemoteManifest::decode(v.partition, &bytes).map_err(|why| malformed(&key, why))?;
    if tiered::owner(v.cx.placement.image()) != Some(manifest.owner.as_str()) {
        return Err(Halt::Stall(Stall::Foreign));
    }
    let manifest = Arc::new(manifest);
    v.partitions.set_remote_manifest(v.partition, manifest.clone());
    Ok(Some((manifest, version)))
}

/// The first offset of the partition's objects and pages, whether or not a manifest lists them.
pub(super) fn first_base(receiver: &mut Receiver, v: &mut Visit<'_, '_>) -> Step<Option<Offset>> {
    let after = v.key_before(Offset::ZERO);
    Ok(v.list(receiver, &after)?.iter().find_map(|(key, _)| match keys::parse(key)? {
        Key::Object(_, name) | Key::Page(_, name) => Some(name.base),
        _ => None,
    }))
}

/// Reads the producers at the end of an object. There are none before the first object.
pub(super) fn read_state(
    receiver: &mut Receiver,
    object: Option<&ObjectRef>,
    v: &mut Visit<'_, '_>,
) -> Step<EndState> {
    let Some(object) = object else { return Ok(EndState::default()) };
    let key = keys::object(v.partition, object.name);
    let bytes = v.get(receiver, &key, Some(object.state_range()))?;
    EndState::decode(object, &bytes).map_err(|why| malformed(&key, why))
}

/// Reads the changes that a page of the history has left.
pub(super) fn read_changes(
    receiver: &mut Receiver,
    page: &HistoryPage,
    v: &mut Visit<'_, '_>,
) -> Step<Vec<Change>> {
    let key = keys::history(v.partition, page.name);
    let bytes = v.get(receiver, &key, None)?;
    page.decode(&bytes).map_err(|why| malformed(&key, why))
}

/// Holds the page that was asked for last.
#[derive(Debug, Default)]
pub(super) struct PageReader {
    page: Option<PageRef>,
    receiver: Receiver,
    /// Empty until the page is read.
    objects: Vec<ObjectRef>,
}

impl PageReader {
    pub(super) fn read(&mut self, page: PageRef, v: &mut Visit<'_, '_>) -> Step<&[ObjectRef]> {
        if self.page != Some(page) {
            *self = PageReader { page: Some(page), ..PageReader::default() };
        }
        if self.objects.is_empty() {
            let key = keys::page(v.partition, page.name);
            let bytes = v.get(&mut self.receiver, &key, None)?;
            self.objects = page::decode(&page, &bytes).map_err(|why| malformed(&key, why))?;
        }
        Ok(&self.objects)
    }

    /// The objects from an offset to the end of its page, or of the manifest's own list.
    pub(super) fn objects_from<'a>(
        &'a mut self,
        remote: &'a RemoteLog,
        offset: Offset,
        v: &mut Visit<'_, '_>,
    ) -> Step<&'a [ObjectRef]> {
        let offset = offset.max(remote.start);
        let objects = match remote.locate(offset) {
            Some(Located::Page(page)) => self.read(page, v)?,
            _ => &remote.objects[..],
        };
        Ok(&objects[objects.partition_point(|object| object.end <= offset)..])
    }
}
