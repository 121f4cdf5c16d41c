//! Deletes local segments that are past the local retention, once the store provably has them.

use std::ops::Range;
use std::sync::Arc;

use crate::id::Offset;
use crate::io::notice::remote::Stall;
use crate::remote::keys;
use crate::remote::manifest::{ObjectRef, RemoteLog, RemoteManifest};
use crate::remote::store::{Operation, Response};
use crate::tiering::local::{SpanReader, Verdict};
use crate::tiering::objects::PageReader;
use crate::tiering::policy;
use crate::tiering::pool::Receiver;
use crate::tiering::visit::{Halt, Step, Visit, failure};

/// The end of the closed segments that are past the local retention, if there are any. Closes an
/// active segment that is past it too.
pub(super) fn due(v: &mut Visit<'_, '_>) -> Option<Offset> {
    if !v.policy.evicts {
        return None;
    }
    let until = v.log().expired(v.log().config().local_retention(), v.time)?;
    if v.is_round && until == v.log().watermarks().end().offset {
        v.close_segment();
    }
    Some(policy::closed_until(v.log(), until)).filter(|until| *until > v.local_start())
}

/// The proof that the store has some segments: their objects exist, and the last equals the log.
#[derive(Debug)]
pub(super) struct Eviction {
    manifest: Arc<RemoteManifest>,
    until: Offset,
    is_compared: bool,
    reader: SpanReader,
    listing: Listing,
}

/// Finds objects in listings, with their lengths.
#[derive(Debug, Default)]
pub(super) struct Listing {
    pages: PageReader,
    /// The end of the objects that listings have shown.
    listed: Offset,
    /// The objects of the next listing: at most those of a page.
    sought: Vec<ObjectRef>,
    receiver: Receiver,
}

impl Eviction {
    /// `None` if the manifest covers no segment up to `due`.
    pub(super) fn new(
        manifest: &Arc<RemoteManifest>,
        due: Offset,
        v: &Visit<'_, '_>,
    ) -> Option<Box<Self>> {
        let until = policy::closed_until(v.log(), due.min(manifest.log.end));
        let from = v.local_start().max(manifest.log.start);
        (until > from && !v.log().awaits_start()).then(|| {
            Box::new(Eviction {
                manifest: manifest.clone(),
                until,
                is_compared: false,
                reader: SpanReader::default(),
                listing: Listing::default(),
            })
        })
    }

    /// Polls an eviction, and drops one that has ended.
    pub(super) fn poll(eviction: &mut Option<Box<Eviction>>, v: &mut Visit<'_, '_>) -> Step<()> {
        let step = eviction.as_mut().map_or(Ok(()), |eviction| eviction.advance(v));
        if !matches!(step, Err(Halt::Wait)) {
            *eviction = None;
        }
        step
    }

    fn advance(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        if !self.is_compared {
            let remote = &self.manifest.log;
            let last = self.listing.pages.objects_from(remote, self.until.plus(-1), v)?[0];
            match self.reader.compare(remote, &last, v)? {
                Verdict::Same(_) => self.is_compared = true,
                // A follower that is catching up.
                Verdict::Shorter => return Ok(()),
                Verdict::Differs => return Err(Halt::Stall(Stall::Diverged(last.end))),
            }
        }
        self.listing.check(&self.manifest.log, v.local_start()..self.until, v)?;
        // The local retention may have been raised meanwhile.
        if let Some(due) = due(v) {
            v.partitions.delete_local(v.slot, due.min(self.until));
        }
        Ok(())
    }
}

impl Listing {
    /// `Ok` once the store has shown every object of `remote` that has some of these offsets.
    pub(super) fn check(
        &mut self,
        remote: &RemoteLog,
        offsets: Range<Offset>,
        v: &mut Visit<'_, '_>,
    ) -> Step<()> {
        assert!(offsets.end <= remote.end, "the manifest covers {offsets:?}");
        loop {
            if self.sought.is_empty() {
                self.listed = self.listed.max(offsets.start).max(remote.start);
                if self.listed >= offsets.end {
                    return Ok(());
                }
                let objects = self.pages.objects_from(remote, self.listed, v)?.iter();
                self.sought.extend(objects.take_while(|one| one.name.base < offsets.end));
            }
            self.find(v)?;
        }
    }

    fn find(&mut self, v: &mut Visit<'_, '_>) -> Step<()> {
        let partition = v.partition;
        let key_of = |object: &ObjectRef| keys::object(partition, object.name);
        let find = || Operation::Find(self.sought.iter().map(key_of).collect());
        let found = match v.request(&mut self.receiver, find)? {
            Ok(Response::Objects(found)) => found,
            other => return Err(failure(&keys::folder(partition), other)),
        };
        for object in self.sought.drain(..) {
            let key = key_of(&object);
            let why = match found.binary_search_by(|(other, _)| other.cmp(&key)) {
                Ok(at) if found[at].1 == object.total_len() => {
                    self.listed = object.end;
                    continue;
                }
                Ok(_) => "it has a wrong length",
                Err(_) => "it is missing",
            };
            return Err(Halt::Stall(Stall::Object(key, why.to_owned())));
        }
        Ok(())
    }
}
