//! Makes the changes of a store durable, strictly in their order.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use openraft::AsyncRuntime;
use tokio::sync::mpsc::UnboundedReceiver;

use super::files::{FOUNDATION, STATE, State, segment_name};
use super::sector::sectors_for;
use super::space::{RETRY, Space, is_full};

/// Bytes after which a commit takes no further records.
const COMMIT_BYTES: usize = 1 << 20;

/// One change.
pub(super) enum Write {
    /// Encoded records, after which the log has `count` new entries from the index `from` on.
    Records { bytes: Bytes, from: u64, count: u64 },
    /// A change of the state.
    State(Box<dyn FnOnce(&mut State) + Send>),
    /// Is called when all earlier changes are durable.
    Notify(Box<dyn FnOnce() + Send>),
}

pub(super) struct Writer {
    pub(super) space: Arc<Space>,
    pub(super) queue: UnboundedReceiver<Write>,
    /// The durable state.
    pub(super) state: State,
    /// The position of the next commit.
    pub(super) end: u64,
    /// The index of each entry, with the position of its commit.
    pub(super) positions: VecDeque<(u64, u64)>,
}

/// Repeats an operation while the disk is full. A file system that copies on write can refuse even
/// an overwrite; the retry writes all of its sectors again.
async fn persist<R: AsyncRuntime, F>(mut attempt: impl FnMut() -> F) -> io::Result<()>
where
    F: Future<Output = io::Result<()>>,
{
    let mut has_warned = false;
    loop {
        match attempt().await {
            Err(error) if is_full(&error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!("a write of the quorum waits for room on the disk: {error}");
                }
                R::sleep(RETRY).await;
            }
            result => return result,
        }
    }
}

impl Writer {
    /// Runs until an I/O error, or until the store is dropped.
    pub(super) async fn run<R: AsyncRuntime>(mut self) -> io::Result<()> {
        let mut held = None;
        loop {
            let write = match held.take() {
                Some(write) => Some(write),
                None => self.queue.recv().await,
            };
            match write {
                None => return Ok(()),
                Some(Write::Notify(notify)) => notify(),
                Some(Write::State(change)) => {
                    let mut state = self.state.clone();
                    change(&mut state);
                    self.save::<R>(state).await?;
                }
                Some(records) => held = self.commit::<R>(records).await?,
            }
        }
    }

    /// Writes the queued records as one commit. Returns the change that has ended it.
    async fn commit<R: AsyncRuntime>(&mut self, first: Write) -> io::Result<Option<Write>> {
        let (mut records, mut waiters, mut changes) = (BytesMut::new(), Vec::new(), Vec::new());
        let (mut next, mut promised) = (Some(first), 0);
        let held = loop {
            match next {
                Some(Write::Records { bytes, from, count }) if records.len() < COMMIT_BYTES => {
                    records.extend_from_slice(&bytes);
                    promised += sectors_for(bytes.len());
                    changes.push(from..from + count);
                }
                Some(Write::Notify(notify)) => waiters.push(notify),
                other => break other,
            }
            next = self.queue.try_recv().ok();
        };
        let (space, start) = (self.space.clone(), self.end);
        let end = start + sectors_for(records.len());
        space.release(promised - (end - start));
        if end > self.state.segments * space.segment_sectors {
            persist::<R, _>(|| space.grow_to(end)).await?;
            self.save::<R>(self.state.clone()).await?;
        }
        let sectors = space.sealer.commit(start, &records.freeze());
        persist::<R, _>(|| space.write(start, sectors.clone())).await?;
        for appended in changes {
            while self.positions.pop_back_if(|(index, _)| *index >= appended.start).is_some() {}
            self.positions.extend(appended.map(|index| (index, start)));
        }
        self.end = end;
        waiters.into_iter().for_each(|notify| notify());
        Ok(held)
    }

    /// Writes a state, and discards the files that it does not name any more.
    async fn save<R: AsyncRuntime>(&mut self, mut state: State) -> io::Result<()> {
        let is_new_quorum = state.standing.quorum != self.state.standing.quorum;
        let first = state.purged.map_or(0, |purged| purged.index + 1);
        while self.positions.pop_front_if(|(index, _)| is_new_quorum || *index < first).is_some() {}
        state.start = self.positions.front().map_or(self.end, |(_, position)| *position);
        (state.end, state.segments) = (self.end, self.space.segments());
        if state == self.state {
            return Ok(());
        }
        let (space, file) = (&self.space, state.file(self.space.sealer));
        persist::<R, _>(|| space.disk.overwrite(STATE, 0, file.clone())).await?;
        let (old, sectors) = (std::mem::replace(&mut self.state, state), space.segment_sectors);
        space.discard((old.start / sectors..self.state.start / sectors).map(segment_name));
        if let Some(replaced) = old.snapshot.filter(|old| Some(*old) != self.state.snapshot) {
            space.discard(replaced.names());
        }
        space.discard(is_new_quorum.then(|| FOUNDATION.to_owned()));
        Ok(())
    }
}
