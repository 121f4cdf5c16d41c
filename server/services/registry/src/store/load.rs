//! Reads the whole of `_schemas` into a new state, without ever holding more than a limit.

use std::collections::HashSet;

use corelog_base::record::Record;
use corelog_client::nonblocking::{Client, EARLIEST};
use corelog_http_listener::LogGate;

use super::{Position, TOPIC, log};
use crate::state::State;

/// One pass over the topic.
#[derive(Clone, Copy)]
pub(super) enum Pass<'a> {
    /// Keeps every record, and stops beyond so many bytes.
    Whole(usize),
    /// Only weighs the records, and stops if even their keys take so many bytes.
    Survey(usize),
    /// Keeps the records at these offsets. Before compaction, deleted ones may be far larger.
    Live(&'a HashSet<i64>),
}

pub(super) struct Loaded {
    pub(super) state: State,
    pub(super) position: Position,
    /// The offset behind the last damaged record that the operator has dropped.
    pub(super) skipped: Option<i64>,
    /// The offsets that the pass has read, and those that it has left.
    offsets: (i64, i64),
}

impl Loaded {
    pub(super) fn is_complete(&self) -> bool {
        self.offsets.1 <= 0
    }

    /// The memory for the whole topic, if the unread records are like the others.
    pub(super) fn total(&self) -> usize {
        let (total, (read, left)) = (self.state.ledger.total(), self.offsets);
        total.saturating_add((total / read.max(1) as usize).saturating_mul(left.max(0) as usize))
    }
}

pub(super) async fn load(client: &Client, end: Position, pass: Pass<'_>) -> Result<Loaded, String> {
    let start = log::offset(client, EARLIEST).await?;
    let (mut state, mut skipped) = (State::default(), None);
    let mut position = Position { offset: start, ..end };
    'topic: while position.offset < end.offset {
        let batches = log::fetch(client, position).await?;
        for batch in log::split(&batches, position.offset)? {
            // The heartbeat to the parent runs on this thread.
            tokio::task::coop::consume_budget().await;
            let mut is_cut = false;
            let scanned = log::scan(&batch, position.offset, false, |record| {
                let offset = record.offset.0;
                let (is_hollow, is_full) = match pass {
                    Pass::Whole(limit) => (false, state.ledger.total() > limit),
                    Pass::Survey(limit) => (true, state.ledger.hollow_total() > limit),
                    Pass::Live(live) => (offset < end.offset && !live.contains(&offset), false),
                };
                (state.is_hollow, is_cut) = (is_hollow, is_full);
                state.is_superseded = is_hollow && matches!(pass, Pass::Live(_));
                if !is_full {
                    apply(&mut state, record);
                }
            })?;
            if !is_cut {
                (position.offset, skipped) = (scanned.next_offset, scanned.skipped.or(skipped));
            }
            if is_cut || position.offset >= end.offset {
                break 'topic;
            }
        }
    }
    (state.is_hollow, state.is_superseded) = (false, false);
    let offsets = (position.offset - start, end.offset - position.offset);
    Ok(Loaded { state, position, skipped, offsets })
}

pub(super) fn apply(state: &mut State, record: &Record<'_>) {
    static LOG: LogGate = LogGate::new();
    let (offset, user) = (record.offset.0, log::user(record));
    if let Err(why) = state.apply(offset, record.timestamp.0, user, record.key, record.value)
        && LOG.opens()
    {
        tracing::warn!(offset, why, "the schema registry skips a record of {TOPIC}");
    }
}
