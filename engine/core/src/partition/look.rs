//! Windows of stored bytes for fetches, searches and truncations, which get only verified batches.

use std::borrow::Cow;

use bytes::Bytes;

use crate::io::context::Context;
use crate::io::effect::ReadFile;
use crate::io::event::Outcome;
use crate::log::{Expected, Log, ReadError, Window, WindowCheck};
use crate::partition::read::Reader;
use crate::partition::{Partitions, Search};
use crate::position::Point;
use crate::storage::{LogSlot, Storage};

/// A window that is being read.
#[derive(Debug)]
pub(super) struct Look {
    slot: LogSlot,
    window: Window,
    points: Vec<Point>,
    purpose: Purpose,
    /// Once the window has arrived: its check, and the further read that the check waits for.
    checking: Option<(WindowCheck, Window)>,
}

/// Who gets a window.
#[derive(Debug)]
pub(super) enum Purpose {
    Read(Reader),
    Search(Search),
    Cut,
}

impl Look {
    pub(super) fn label(&self) -> (&'static str, Option<LogSlot>) {
        let what = match self.purpose {
            Purpose::Read(_) => "stored bytes for a fetch",
            Purpose::Search(_) => "stored bytes for a search by time",
            Purpose::Cut => "stored bytes before a cut",
        };
        (what, Some(self.slot))
    }

    /// Takes the outcome of a read. Returns the window's bytes, or `None` if it must read on.
    fn take(
        &mut self,
        outcome: Outcome,
        storage: &mut Storage,
    ) -> Result<Option<Bytes>, ReadError> {
        let (log, position) = (storage.log(self.slot)?, self.window.position);
        if log.layout() != self.window.layout || !log.has_segment(position.segment) {
            return Err(ReadError::Offline);
        }
        if log.next_damage(position) == Some(position) {
            let is_repair = matches!(self.purpose, Purpose::Read(reader) if reader.is_repair());
            let is_replica = matches!(self.purpose, Purpose::Read(reader) if reader.is_replica());
            let error = log.damage_error(position.segment, is_replica);
            return self.fail(if is_repair { ReadError::Damaged } else { error });
        }
        let bytes = match storage.bytes_of(self.slot, outcome) {
            Ok(bytes) => bytes,
            Err(_) if self.read().stored == 0 => Bytes::new(),
            Err(_) => {
                let from = Expected::of(log, position, position.at).offsets.start;
                storage.suspect(self.slot, from);
                return Err(ReadError::Offline);
            }
        };
        let Some(check) = self.check(log, &bytes) else {
            self.window = log.window(position, self.window.len);
            return Ok(None);
        };
        if let Some(next) = check.next(log) {
            self.checking = Some((check, next));
            return Ok(None);
        }
        let (bytes, suspected) = check.finish();
        suspected.into_iter().for_each(|from| storage.suspect(self.slot, from));
        match suspected.is_some() && bytes.is_empty() {
            true => self.fail(ReadError::Offline),
            false => Ok(Some(bytes)),
        }
    }

    /// Starts or continues the check; `None` if the window must be read again.
    fn check(&mut self, log: &Log, bytes: &Bytes) -> Option<WindowCheck> {
        if let Some((mut check, read)) = self.checking.take() {
            check.take(log, read, bytes);
            return Some(check);
        }
        let whole = match log.complete(self.window, bytes)? {
            Cow::Borrowed(part) => bytes.slice_ref(part),
            Cow::Owned(whole) => whole.into(),
        };
        let wanted = match self.purpose {
            Purpose::Read(reader) => Some(reader.offset()),
            Purpose::Search(_) | Purpose::Cut => None,
        };
        Some(WindowCheck::new(log, (self.window, &self.points), whole, wanted))
    }

    /// The first batch is damaged. A truncation decides itself whether it needs that batch.
    fn fail(&self, error: ReadError) -> Result<Option<Bytes>, ReadError> {
        if matches!(self.purpose, Purpose::Cut) { Ok(Some(Bytes::new())) } else { Err(error) }
    }

    fn read(&self) -> Window {
        self.checking.as_ref().map_or(self.window, |(_, read)| *read)
    }

    fn start_read(self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        let Ok(log) = partitions.storage.log(self.slot) else { return };
        let (id, Window { position, stored, .. }) = (cx.next_effect(), self.read());
        let segment = log.segment_id(position.segment);
        cx.fx.reads.push(ReadFile { id, segment, at: position.at, len: stored });
        partitions.looks.insert(id, self);
    }
}

impl Partitions {
    /// Reads stored bytes.
    pub(super) fn look(
        &mut self,
        slot: LogSlot,
        window: Window,
        purpose: Purpose,
        cx: &mut Context<'_>,
    ) {
        let Ok(log) = self.storage.log(slot) else { return };
        let points = WindowCheck::points(log, window);
        Look { slot, window, points, purpose, checking: None }.start_read(self, cx);
    }

    /// Stored bytes have come, or not.
    pub(super) fn on_look(&mut self, mut look: Look, outcome: Outcome, cx: &mut Context<'_>) {
        let Some(bytes) = look.take(outcome, &mut self.storage).transpose() else {
            return look.start_read(self, cx);
        };
        let len = bytes.as_ref().map_or(0, |bytes| bytes.len() as u32);
        let window = Window { len, stored: len, ..look.window };
        match look.purpose {
            Purpose::Read(reader) => self.on_window(look.slot, reader, window, bytes, cx),
            Purpose::Search(search) if bytes == Err(ReadError::Damaged) => {
                let log = self.storage.log(look.slot).expect("the log has located its damage");
                let mut ranges = log.damage_in(window.position.segment).iter();
                let damage = ranges.find(|one| one.end > window.position.at);
                let offset = damage.expect("the window begins in a damaged range").from;
                let offset = offset.max(log.watermarks().log_start());
                let error = self.damage_error(look.slot, offset);
                self.on_search(search, window, Err(error), cx);
            }
            Purpose::Search(search) => self.on_search(search, window, bytes, cx),
            Purpose::Cut => self.on_cut_window(look.slot, window, bytes, cx),
        }
    }
}
