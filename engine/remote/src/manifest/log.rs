//! Searches and changes of a list of objects.

use corelog_base::id::{LeaderEpoch, Offset, Timestamp};

use super::{ObjectRef, PageRef, RemoteLog};

/// The length of an object's entry in a page.
const ENTRY_BYTES: u64 = 60;

/// The result of a search in a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Located {
    /// The object itself.
    Object(ObjectRef),
    /// The page in which the search continues.
    Page(PageRef),
}

impl RemoteLog {
    /// A log without objects.
    #[must_use]
    pub fn starting_at(start: Offset) -> RemoteLog {
        RemoteLog { start, end: start, ..RemoteLog::default() }
    }

    /// Whether the pages and objects cover `start..end` without a gap, and the epochs ascend.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let pages = self.pages.iter().map(|one| (one.name.base, one.end));
        let spans = pages.chain(self.objects.iter().map(|one| (one.name.base, one.end)));
        let first = spans
            .rev()
            .try_fold(self.end, |next, (base, end)| (end == next && base < end).then_some(base));
        let bytes =
            self.pages.iter().try_fold(0i64, |sum, one| sum.checked_add_unsigned(one.bytes));
        first.is_some_and(|first| Offset::ZERO <= first && first <= self.start)
            && self.start <= self.end
            && bytes.is_some()
            && (self.pages.is_empty() || !self.objects.is_empty())
            && self.epochs.is_sorted_by(|a, b| a.0 < b.0 && a.1 <= b.1)
    }

    /// The number of objects, with any that the first page lists before `start`.
    #[must_use]
    pub fn object_count(&self) -> u64 {
        self.pages.iter().map(|one| u64::from(one.objects)).sum::<u64>() + self.objects.len() as u64
    }

    /// The bytes in the store. A page sums up only batches, so its objects count with the mean
    /// length of the other objects' indexes and producer states.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        let inline: u64 = self.objects.iter().map(|one| u64::from(one.bytes)).sum();
        let whole: u64 = self.objects.iter().map(ObjectRef::total_len).sum();
        let framing = (whole - inline) / self.objects.len().max(1) as u64;
        let entries = self.object_count() - self.objects.len() as u64;
        let listed = self.pages.iter().map(|one| one.bytes).fold(0, u64::saturating_add);
        let paged = self.bytes.saturating_sub(inline).min(listed);
        let live = (u128::from(entries) * u128::from(paged) / u128::from(listed.max(1))) as u64;
        let parts = [paged, live.saturating_mul(framing), entries.saturating_mul(ENTRY_BYTES)];
        parts.into_iter().fold(whole, u64::saturating_add)
    }

    /// The leader epoch of an offset in `start..end`.
    #[must_use]
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let at = self.epochs.partition_point(|(_, first)| *first <= offset).checked_sub(1)?;
        (self.start..self.end).contains(&offset).then_some(self.epochs[at].0)
    }

    /// Whether a restore has loaded an object into a new log, and has put that log's epoch here. No
    /// leader uploads the records of a later epoch.
    #[must_use]
    pub fn is_inherited(&self, object: &ObjectRef) -> bool {
        self.epoch_at(object.end.plus(-1)).is_some_and(|epoch| epoch > object.name.epoch)
    }

    /// Appends an object, and the ascending `epochs` that are new and begin before its end.
    ///
    /// # Panics
    /// If the object does not begin at the log's end.
    pub fn push(&mut self, object: ObjectRef, epochs: &[(LeaderEpoch, Offset)]) {
        assert_eq!(object.name.base, self.end, "objects are consecutive");
        for &(epoch, first) in epochs.iter().filter(|(_, first)| *first < object.end) {
            if self.epochs.last().is_none_or(|(last, _)| *last < epoch) {
                let first = first.max(self.end);
                self.epochs.retain(|(_, other)| *other < first);
                self.epochs.push((epoch, first));
            }
        }
        self.end = object.end;
        self.bytes += u64::from(object.bytes);
        self.objects.push(object);
    }

    /// Moves the oldest objects to pages of `entries` each, while there are more than that. The
    /// pages must be uploaded before the manifest.
    pub fn spill(
        &mut self,
        entries: usize,
        epoch: LeaderEpoch,
        mut nonce: impl FnMut() -> u64,
    ) -> Vec<(PageRef, Vec<ObjectRef>)> {
        let older = &self.objects[..self.objects.len().saturating_sub(1)];
        let page = |all: &[ObjectRef]| Some((PageRef::of(all, epoch, nonce())?, all.to_vec()));
        let pages = Vec::from_iter(older.chunks_exact(entries.max(1)).map_while(page));
        self.objects.drain(..pages.len() * entries.max(1));
        self.pages.extend(pages.iter().map(|(page, _)| *page));
        pages
    }

    /// Puts an object in place of the first one, with the same offsets. `listed` are the live
    /// objects of the first page, if there is one. Returns the page that replaces that.
    pub fn replace_first(
        &mut self,
        object: ObjectRef,
        listed: &[ObjectRef],
        nonce: u64,
    ) -> Option<(PageRef, Vec<ObjectRef>)> {
        let (old, others) = listed.split_first()?;
        self.bytes = self.bytes.saturating_sub(old.bytes.into()) + u64::from(object.bytes);
        let Some(page) = self.pages.iter_mut().find(|page| page.end > old.name.base) else {
            self.objects.iter_mut().filter(|one| *one == old).for_each(|one| *one = object);
            return None;
        };
        let objects = [&[object][..], others].concat();
        *page = PageRef::of(&objects, object.name.epoch, nonce)?;
        Some((*page, objects))
    }

    /// Where an offset is; `None` outside `start..end`.
    #[must_use]
    pub fn locate(&self, offset: Offset) -> Option<Located> {
        self.locate_time(Timestamp(i64::MIN), offset).filter(|_| offset >= self.start)
    }

    /// The first page or object that ends after `from` and has a timestamp of at least `time`. That
    /// timestamp may lie before `from` or `start`: then search again from the result's end.
    #[must_use]
    pub fn locate_time(&self, time: Timestamp, from: Offset) -> Option<Located> {
        let from = from.max(self.start);
        let pages = &self.pages[self.pages.partition_point(|one| one.end <= from)..];
        let objects = &self.objects[self.objects.partition_point(|one| one.end <= from)..];
        match pages.iter().find(|one| one.max_timestamp >= time) {
            Some(page) => Some(Located::Page(*page)),
            None => {
                objects.iter().find(|one| one.max_timestamp >= time).copied().map(Located::Object)
            }
        }
    }

    /// Raises the start, and with it an end that is lower.
    ///
    /// # Errors
    /// The new start lies within this page, and `page` is not its content. Nothing has changed.
    pub fn trim(&mut self, start: Offset, page: &[ObjectRef]) -> Result<(), PageRef> {
        if start <= self.start {
            return Ok(());
        }
        let dropped = self.pages.partition_point(|one| one.end <= start);
        let within: &[ObjectRef] = match self.pages.get(dropped).filter(|one| one.name.base < start)
        {
            None => &[],
            Some(one) if PageRef::of(page, one.name.epoch, one.name.nonce) == Some(*one) => {
                &page[..page.partition_point(|object| object.end <= start)]
            }
            Some(one) => return Err(*one),
        };
        let inline = self.objects.partition_point(|one| one.end <= start);
        self.objects.drain(..inline);
        self.pages.drain(..dropped);
        let sum = |all: &[ObjectRef]| all.iter().map(|one| u64::from(one.bytes)).sum::<u64>();
        self.bytes =
            self.pages.iter().map(|one| one.bytes).sum::<u64>() + sum(&self.objects) - sum(within);
        let first = self.epoch_at(start).map(|epoch| (epoch, start));
        self.epochs = first
            .into_iter()
            .chain(self.epochs.iter().copied().filter(|(_, at)| *at > start))
            .collect();
        (self.start, self.end) = (start, self.end.max(start));
        Ok(())
    }
}
