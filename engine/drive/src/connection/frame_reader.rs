//! Cuts a connection's incoming bytes into frames, as its [`Framing`] says.
//!
//! A size is checked before anything is allocated, and a frame is charged at most twice what has
//! arrived of it or of its predecessor. A frame owns its memory and releases its charge when its
//! last slice is dropped.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;

use bytes::Bytes;

use crate::connection::framing::{BadSize, Framing, HEADER_BYTES};
use crate::memory::budget::{Budget, Charge};

/// Bytes that a frame is charged before any of it has arrived, if it is that large.
const FIRST_BYTES: usize = 64 << 10;

/// A frame that has grown to this gets all of its memory at once: moving more would take
/// milliseconds, and pages that are not written yet take no memory.
const MAX_MOVED_BYTES: usize = 1 << 20;

/// A frame of this size is worth a system call of its own, which receives it in place.
const LARGE_BYTES: usize = 32 << 10;

/// Where a frame is among the requests of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FramePosition {
    /// Its request is the next to be taken.
    Next,
    /// It waits for those before it, maybe long, so it may not exceed the budget.
    Queued,
}

/// A frame that has not arrived completely.
#[derive(Debug)]
struct PartialFrame {
    bytes: Vec<u8>,
    /// Bytes of the whole frame, or of the head of one that is skipped.
    size: usize,
    /// Bytes behind the head that are dropped, and how many of them have yet to arrive.
    skipped: usize,
    to_skip: usize,
    /// Bytes that are charged.
    granted: usize,
    charge: Charge,
}

impl PartialFrame {
    /// Makes room for at least one more byte; false if the budget has none.
    fn make_room(&mut self, position: FramePosition) -> bool {
        let len = self.bytes.len();
        if len < self.granted || len == self.size {
            return true;
        }
        let wanted = (len * 2).max(FIRST_BYTES).min(self.size);
        let more = (wanted - self.granted) as u64;
        let fits = match position {
            FramePosition::Next => self.charge.grow(more),
            FramePosition::Queued => self.charge.grow_within(more),
        };
        if fits {
            self.granted = wanted;
            self.allocate();
        }
        fits
    }

    fn allocate(&mut self) {
        let (len, is_large) = (self.bytes.len(), self.granted > MAX_MOVED_BYTES);
        // A receive in place takes the next header too.
        let ahead = if self.size >= LARGE_BYTES { HEADER_BYTES } else { 0 };
        // The kernel may refuse what is not needed yet.
        if !is_large || self.bytes.try_reserve_exact(self.size + ahead - len).is_err() {
            self.bytes.reserve_exact(self.granted + ahead - len);
        }
    }

    /// Bytes that may be added without another charge.
    fn room(&self) -> usize {
        self.granted - self.bytes.len()
    }

    fn finish(self) -> Bytes {
        Bytes::from_owner(Frame { bytes: self.bytes, _charge: self.charge })
    }
}

struct Frame {
    bytes: Vec<u8>,
    _charge: Charge,
}

impl AsRef<[u8]> for Frame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// One connection's incoming bytes.
#[derive(Debug)]
pub(crate) struct FrameReader {
    budget: Arc<Budget>,
    framing: Framing,
    header: [u8; HEADER_BYTES],
    header_len: usize,
    partial: Option<PartialFrame>,
    /// Arrived when the budget had no room; charged all the same.
    held_back: Vec<u8>,
    held_charge: Charge,
    /// Each with the size that its header told.
    frames: VecDeque<(Bytes, usize)>,
    /// Position of the next frame behind those that were taken.
    position: FramePosition,
    /// Bytes of the previous frame.
    previous: usize,
}

impl FrameReader {
    pub(crate) fn new(budget: Arc<Budget>, framing: Framing) -> FrameReader {
        FrameReader {
            held_charge: budget.charge(0),
            budget,
            framing,
            header: [0; HEADER_BYTES],
            header_len: 0,
            partial: None,
            held_back: Vec::new(),
            frames: VecDeque::new(),
            position: FramePosition::Next,
            previous: 0,
        }
    }

    /// The budget that frames are charged to.
    pub(crate) fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// Charges later frames to another budget, unless one has begun to arrive.
    pub(crate) fn set_budget(&mut self, budget: &Arc<Budget>) {
        if !Arc::ptr_eq(&self.budget, budget) && !self.is_amid_frame() && !self.is_out_of_budget() {
            (self.budget, self.held_charge) = (budget.clone(), budget.charge(0));
        }
    }

    /// The first bytes of the frame that is out of budget.
    pub(crate) fn waiting_head(&self) -> &[u8] {
        let partial = self.partial.as_ref().expect("a frame waits");
        if partial.bytes.is_empty() { &self.held_back } else { &partial.bytes }
    }

    /// Charges that frame and later ones to `budget`. Returns whether they had another.
    pub(crate) fn move_to(&mut self, budget: &Arc<Budget>) -> bool {
        if Arc::ptr_eq(&self.budget, budget) {
            return false;
        }
        let partial = self.partial.as_mut().expect("a frame waits");
        partial.charge = budget.charge(partial.size as u64);
        partial.charge.settle(partial.granted as u64);
        (self.budget, self.held_charge) = (budget.clone(), budget.charge(0));
        self.held_charge.settle(self.held_back.capacity() as u64);
        true
    }

    /// Sets the position of the next frame.
    pub(crate) fn set_position(&mut self, position: FramePosition) {
        self.position = position;
    }

    fn position(&self) -> FramePosition {
        if self.frames.is_empty() { self.position } else { FramePosition::Queued }
    }

    /// The next whole frame, or the head of a skipped one, and the size of the frame.
    pub(crate) fn next_with_size(&mut self) -> Option<(Bytes, usize)> {
        self.frames.pop_front()
    }

    #[cfg(test)]
    fn next(&mut self) -> Option<Bytes> {
        self.next_with_size().map(|(frame, _)| frame)
    }

    /// Whether there is a whole frame.
    pub(crate) fn has_next(&self) -> bool {
        !self.frames.is_empty()
    }

    /// Whether a frame has begun to arrive.
    pub(crate) fn is_amid_frame(&self) -> bool {
        self.partial.is_some() || self.header_len > 0
    }

    /// Whether bytes have arrived that the budget has no room for.
    pub(crate) fn is_out_of_budget(&self) -> bool {
        !self.held_back.is_empty()
    }

    /// Adds bytes that have arrived.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Result<(), BadSize> {
        if self.is_out_of_budget() {
            self.hold_back(bytes);
            return Ok(());
        }
        self.parse(bytes)
    }

    fn hold_back(&mut self, bytes: &[u8]) {
        self.held_back.reserve_exact(bytes.len());
        self.held_back.extend_from_slice(bytes);
        self.held_charge.settle(self.held_back.capacity() as u64);
    }

    /// Adds what was held back, now that the budget may have room.
    pub(crate) fn retry(&mut self) -> Result<(), BadSize> {
        let held_back = mem::take(&mut self.held_back);
        let parsed = self.parse(&held_back);
        // Not before that: given back in between, it would wake the others for nothing.
        self.held_charge.settle(self.held_back.capacity() as u64);
        parsed
    }

    /// Whether a large frame is likely to begin with the next bytes.
    pub(crate) fn expects_large(&self) -> bool {
        self.partial.is_none() && self.previous >= LARGE_BYTES
    }

    /// A vector to receive the rest of a large frame into, and for how many bytes. They include the
    /// next header, so that consecutive large frames take one receive each, and no copy.
    pub(crate) fn direct(&mut self) -> Option<(&mut Vec<u8>, usize)> {
        if self.is_out_of_budget() {
            return None;
        }
        let position = self.position();
        let partial = self.partial.as_mut()?;
        if partial.size < LARGE_BYTES || partial.skipped > 0 || !partial.make_room(position) {
            return None;
        }
        let room = partial.room() + if partial.granted == partial.size { HEADER_BYTES } else { 0 };
        Some((&mut partial.bytes, room))
    }

    /// Bytes have been received to where [`direct`](Self::direct) said.
    pub(crate) fn received(&mut self) -> Result<(), BadSize> {
        let partial = self.partial.as_mut().expect("a frame is received in place");
        let Some(ahead) = partial.bytes.get(partial.size..) else { return Ok(()) };
        let (mut header, len) = ([0; HEADER_BYTES], ahead.len());
        header[..len].copy_from_slice(ahead);
        partial.bytes.truncate(partial.size);
        self.finish_if_whole();
        self.parse(&header[..len])
    }

    fn finish_if_whole(&mut self) {
        let whole = |partial: &mut PartialFrame| {
            partial.bytes.len() >= partial.size && partial.to_skip == 0
        };
        if let Some(frame) = self.partial.take_if(whole) {
            let size = frame.size + frame.skipped;
            self.frames.push_back((frame.finish(), size));
        }
    }

    /// The bytes of all frames that were not taken, as they arrived, for another reader to
    /// continue with. Zeros stand for the dropped bytes of a skipped frame.
    pub(crate) fn into_unread(self) -> Vec<u8> {
        let whole = self.frames.iter().map(|(kept, size)| (&kept[..], *size, size - kept.len()));
        let partial = self.partial.iter().map(|frame| {
            (&frame.bytes[..], frame.size + frame.skipped, frame.skipped - frame.to_skip)
        });
        let mut unread = Vec::new();
        for (kept, size, dropped) in whole.chain(partial) {
            unread.extend_from_slice(&self.framing.header(size));
            unread.extend_from_slice(kept);
            unread.resize(unread.len() + dropped, 0);
        }
        unread.extend_from_slice(&self.header[..self.header_len]);
        unread.extend_from_slice(&self.held_back);
        unread
    }

    fn parse(&mut self, mut bytes: &[u8]) -> Result<(), BadSize> {
        while !bytes.is_empty() {
            let position = self.position();
            let Some(partial) = &mut self.partial else {
                bytes = self.parse_header(bytes)?;
                continue;
            };
            if !partial.make_room(position) {
                self.hold_back(bytes);
                return Ok(());
            }
            let (now, later) = bytes.split_at(partial.room().min(bytes.len()));
            partial.bytes.extend_from_slice(now);
            let is_full = partial.bytes.len() == partial.size;
            let dropped = if is_full { partial.to_skip.min(later.len()) } else { 0 };
            partial.to_skip -= dropped;
            bytes = &later[dropped..];
            self.finish_if_whole();
        }
        Ok(())
    }

    /// Whether half of the budget stays free after a charge of `bytes`.
    fn is_budget_ample(&self, bytes: usize) -> bool {
        let (used, limit) = self.budget.usage();
        used + bytes as u64 <= limit / 2
    }

    /// Takes bytes of a header; a whole one starts a frame.
    fn parse_header<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], BadSize> {
        let missing = (HEADER_BYTES - self.header_len).min(bytes.len());
        let (now, later) = bytes.split_at(missing);
        self.header[self.header_len..][..missing].copy_from_slice(now);
        self.header_len += missing;
        if self.header_len == HEADER_BYTES {
            self.header_len = 0;
            let whole = self.framing.frame_bytes(self.header)?;
            let size = self.framing.kept_bytes(whole);
            let (skipped, to_skip) = (whole - size, whole - size);
            let (bytes, charge) = (Vec::new(), self.budget.charge(size as u64));
            let mut frame = PartialFrame { bytes, size, skipped, to_skip, granted: 0, charge };
            // A frame like its predecessor is allocated whole, so that it is never moved.
            let expected = (2 * mem::replace(&mut self.previous, size)).min(MAX_MOVED_BYTES);
            if (FIRST_BYTES + 1..=expected).contains(&size)
                && self.is_budget_ample(size)
                && frame.charge.grow_within(size as u64)
            {
                frame.granted = size;
                frame.allocate();
            }
            self.partial = Some(frame);
        }
        Ok(later)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAMING: Framing = Framing::SizePrefix { max_bytes: 1 << 20, max_skipped: 2 << 20 };

    fn frame(body: &[u8]) -> Vec<u8> {
        let mut bytes = (body.len() as u32).to_be_bytes().to_vec();
        bytes.extend_from_slice(body);
        bytes
    }

    fn reader(budget: u64) -> FrameReader {
        FrameReader::new(Budget::new(budget), FRAMING)
    }

    fn body(len: usize, seed: u8) -> Vec<u8> {
        (0..len).map(|i| (i as u8).wrapping_mul(31).wrapping_add(seed)).collect()
    }

    #[test]
    fn frames_come_out_however_the_stream_is_cut() {
        let bodies = [body(1, 1), body(170, 2), body(3, 3), body(70_000, 4), body(200_000, 5)];
        let stream: Vec<u8> = bodies.iter().flat_map(|body| frame(body)).collect();
        for step in [1, 3, 4, 5, 1000, 65_536, stream.len()] {
            let mut reader = reader(1 << 30);
            let mut frames = Vec::new();
            for chunk in stream.chunks(step) {
                reader.push(chunk).expect("good sizes");
                frames.extend(std::iter::from_fn(|| reader.next()));
            }
            assert!(frames.iter().eq(bodies.iter()), "{step}");
            assert!(!reader.is_amid_frame());
        }
    }

    #[test]
    fn only_the_head_of_a_skipped_frame_is_kept() {
        let (large, small) = (body((1 << 20) + 1, 1), body(10, 2));
        let stream = [frame(&large), frame(&small)].concat();
        for step in [7, 65_536, stream.len()] {
            let mut reader = reader(1 << 30);
            stream.chunks(step).for_each(|chunk| reader.push(chunk).expect("good sizes"));
            assert_eq!(reader.budget.usage().0, (64 << 10) + 10, "{step}");
            let head = Bytes::copy_from_slice(&large[..64 << 10]);
            assert_eq!(reader.next_with_size(), Some((head, large.len())), "{step}");
            assert_eq!(reader.next_with_size(), Some((small.clone().into(), 10)), "{step}");
        }
    }

    #[test]
    fn another_reader_continues_at_any_byte() {
        let framing = Framing::SizePrefix { max_bytes: 20, max_skipped: 100 };
        let bodies = [body(3, 1), body(30, 2), body(20, 3), body(1, 4)];
        let stream: Vec<u8> = bodies.iter().flat_map(|body| frame(body)).collect();
        let kept =
            |body: &Vec<u8>| (Bytes::copy_from_slice(&body[..body.len().min(20)]), body.len());
        for (limit, at) in
            [0, 1 << 20].into_iter().flat_map(|l| (0..=stream.len()).map(move |at| (l, at)))
        {
            let (budget, (before, after)) = (Budget::new(limit), stream.split_at(at));
            let mut first = FrameReader::new(budget.clone(), framing);
            first.push(before).expect("good sizes");
            let unread = first.into_unread();
            assert_eq!((unread.len(), budget.usage().0), (at, 0), "{limit}, {at}");
            let mut second = FrameReader::new(Budget::new(1 << 20), framing);
            second.push(&[&unread[..], after].concat()).expect("good sizes");
            let frames = std::iter::from_fn(|| second.next_with_size());
            assert!(frames.eq(bodies.iter().map(kept)), "{limit}, {at}");
        }
    }

    #[test]
    fn sizes_are_checked_before_anything_is_allocated() {
        for (size, good) in [(1_i32, true), (1 << 20, true), (0, false), (i32::MAX, false)] {
            let mut reader = reader(1 << 30);
            let result = reader.push(&size.to_be_bytes());
            assert_eq!(result.is_ok(), good, "{size}");
            assert_eq!(reader.partial.map(|g| g.bytes.capacity()).unwrap_or_default(), 0);
        }
    }

    #[test]
    fn memory_follows_what_has_arrived_not_what_is_claimed() {
        let mut reader = reader(1 << 30);
        let stream = frame(&body(1 << 20, 9));
        let mut arrived = 0;
        for chunk in stream.chunks(10_000) {
            reader.push(chunk).expect("a good size");
            arrived += chunk.len();
            if let Some(partial) = &reader.partial {
                let PartialFrame { granted, .. } = *partial;
                assert!(granted <= (2 * arrived).max(FIRST_BYTES), "{granted} for {arrived}");
            }
        }
        assert_eq!(reader.next().map(|frame| frame.len()), Some(1 << 20));
    }

    #[test]
    fn a_frame_like_its_predecessor_is_charged_whole_while_memory_is_ample() {
        for (limit, previous, charged) in
            [(1 << 20, 100_000, 200_000), (1 << 20, 99_999, 64 << 10), (399_000, 100_000, 64 << 10)]
        {
            let mut reader = reader(limit);
            reader.push(&frame(&body(previous, 1))).expect("a good size");
            drop(reader.next());
            let stream = frame(&body(200_000, 2));
            reader.push(&stream[..10]).expect("a good size");
            assert_eq!(reader.budget.usage().0, charged, "{limit}, {previous}");
            reader.push(&stream[10..]).expect("a good size");
            assert_eq!(reader.next().expect("whole"), stream[HEADER_BYTES..]);
        }
    }

    #[test]
    fn out_of_budget_the_rest_waits_and_nothing_is_lost() {
        let budget = Budget::new(1000);
        let mut one = FrameReader::new(budget.clone(), FRAMING);
        let mut two = FrameReader::new(budget, FRAMING);
        let (first, second, third) = (body(900, 1), body(900, 2), body(900, 3));
        one.push(&frame(&first)).expect("good");
        two.push(&[frame(&second), frame(&third)].concat()).expect("good");
        let (held, exempt) = (one.next().expect("fits"), two.next().expect("may exceed"));
        assert!(two.is_out_of_budget() && two.next().is_none());
        two.retry().expect("good");
        assert!(two.is_out_of_budget());
        assert_eq!((held, &exempt[..]), (Bytes::from(first), &second[..]));
        drop(exempt);
        two.retry().expect("good");
        assert!(!two.is_out_of_budget());
        assert_eq!(two.next().expect("room again"), &third[..]);
    }

    #[test]
    fn a_waiting_frame_continues_in_another_budget() {
        for limit in [0, 100_000] {
            let (mut reader, reserve, sent) =
                (reader(limit), Budget::new(1 << 20), body(150_000, 1));
            let first = reader.budget.clone();
            reader.set_position(FramePosition::Queued);
            reader.push(&frame(&sent)).expect("a good size");
            assert_eq!(reader.waiting_head()[..64], sent[..64]);
            assert!(!reader.move_to(&first) && reader.move_to(&reserve));
            reader.retry().expect("a good size");
            assert_eq!((first.usage().0, reserve.usage().0), (0, 150_000), "{limit}");
            assert_eq!(reader.next().expect("whole"), sent);
        }
    }

    #[test]
    fn held_back_records_are_charged_their_length() {
        let mut reader = reader(0);
        reader.set_position(FramePosition::Queued);
        let stream = frame(&body(63_000, 1));
        stream.chunks(15_000).for_each(|record| reader.push(record).expect("a good size"));
        assert_eq!(reader.budget.usage().0, 63_000);
    }

    #[test]
    fn a_frame_behind_others_does_not_exceed_the_budget() {
        for (position, before, fits) in [
            (FramePosition::Next, 0, true),
            (FramePosition::Next, 1, false),
            (FramePosition::Queued, 0, false),
            (FramePosition::Queued, 1, false),
        ] {
            let mut reader = reader(1000);
            reader.set_position(position);
            let frames = [vec![7; before], vec![8; 2000]];
            for frame in frames.iter().filter(|body| !body.is_empty()).map(|body| frame(body)) {
                reader.push(&frame).expect("good");
            }
            assert_eq!(!reader.is_out_of_budget(), fits, "{position:?}, {before} before");
            while reader.next().is_some() {}
            reader.set_position(FramePosition::Next);
            reader.retry().expect("good");
            assert!(!reader.is_out_of_budget(), "those before it are answered");
        }
    }

    #[test]
    fn large_frames_are_received_in_place_with_the_next_header() {
        let bodies = [body(40_000, 5), body(70_000, 6), body(300_000, 7), body(10, 8)];
        let stream: Vec<u8> = bodies.iter().flat_map(|body| frame(body)).collect();
        for step in (39_999..40_006).chain([1_000, stream.len()]) {
            let (mut reader, mut at, mut copied) = (reader(1 << 30), 0, 0);
            while at < stream.len() {
                if let Some((bytes, room)) = reader.direct() {
                    assert!(room > 0 && room <= bytes.capacity() - bytes.len(), "{step}");
                    bytes.extend_from_slice(&stream[at..][..room.min(step)]);
                    at += room.min(step);
                    reader.received().expect("a good size");
                } else {
                    reader.push(&stream[at..=at]).expect("a good size");
                    (at, copied) = (at + 1, copied + 1);
                }
            }
            // A header is copied if a receive has ended before the header's end.
            let headers = if step == stream.len() { 1 } else { bodies.len() };
            assert!(copied <= headers * HEADER_BYTES + 10, "{copied} bytes with {step}");
            assert!(std::iter::from_fn(|| reader.next()).eq(bodies.clone()), "{step}");
        }
    }

    #[test]
    fn a_bad_size_after_a_large_frame_keeps_that_frame() {
        let mut reader = reader(1 << 30);
        reader.push(&FRAMING.header(LARGE_BYTES)).expect("a good size");
        let (bytes, room) = reader.direct().expect("a large frame");
        bytes.resize(room, 0xff);
        assert_eq!(reader.received().map_err(|bad| bad.size), Err(-1));
        assert_eq!(reader.next().expect("whole"), vec![0xff; LARGE_BYTES]);
    }

    #[test]
    fn a_frame_is_not_moved_when_it_is_large() {
        let mut reader = reader(1 << 30);
        reader.framing = Framing::SizePrefix { max_bytes: 8 << 20, max_skipped: 0 };
        let stream = frame(&body(8 << 20, 3));
        let mut moves = Vec::new();
        for chunk in stream.chunks(64 << 10) {
            reader.push(chunk).expect("a good size");
            let Some(partial) = &reader.partial else { continue };
            let (at, len) = (partial.bytes.as_ptr(), partial.bytes.len());
            if moves.last().is_none_or(|(before, _)| *before != at) {
                moves.push((at, len));
            }
        }
        let last = moves.last().map(|(_, len)| *len);
        assert!(last.is_some_and(|len| len <= MAX_MOVED_BYTES + (64 << 10)), "{last:?}");
        assert_eq!(reader.next().map(|frame| frame.len()), Some(8 << 20));
    }
}
