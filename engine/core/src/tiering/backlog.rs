//! The age of the unsaved positions that a new leader finds. Each leader starts their delay again,
//! so its own clock would never show that frequent elections keep them out of the backup.

use crate::id::{Instant, Offset, Timestamp};
use crate::record::split;
use crate::remote::manifest::RemoteLog;
use crate::tiering::local::SpanReader;
use crate::tiering::visit::{Halt, Step, Visit};

#[derive(Debug)]
pub(super) enum Backlog {
    Unknown(SpanReader),
    /// The manifest ended at `from`, and the next record was `age_ms` old `at` that time.
    Found {
        from: Offset,
        age_ms: u64,
        at: Instant,
    },
    Empty,
}

impl Default for Backlog {
    fn default() -> Backlog {
        Backlog::Unknown(SpanReader::default())
    }
}

impl Backlog {
    /// `remote` must agree with the log.
    pub(super) fn poll(&mut self, remote: &RemoteLog, v: &mut Visit<'_, '_>) {
        match self {
            Backlog::Unknown(reader) => {
                *self = match oldest(reader, remote, v) {
                    Err(Halt::Wait) => return,
                    Ok(Some(time)) => {
                        let age_ms = u64::try_from(v.time.steady.ms_since(time)).unwrap_or(0);
                        Backlog::Found { from: remote.end, age_ms, at: v.now() }
                    }
                    // The upload reports an unreadable log.
                    Ok(None) | Err(Halt::Stall(_)) => Backlog::Empty,
                };
            }
            Backlog::Found { from, .. } if *from != remote.end => *self = Backlog::Empty,
            Backlog::Found { .. } | Backlog::Empty => {}
        }
    }

    /// The age when this leader began.
    pub(super) fn inherited_ms(&self) -> u64 {
        if let Backlog::Found { age_ms, .. } = self { *age_ms } else { 0 }
    }

    pub(super) fn age_ms(&self, now: Instant) -> u64 {
        let Backlog::Found { age_ms, at, .. } = self else { return 0 };
        age_ms.saturating_add(now.ms_since(*at))
    }
}

/// When a coordinator wrote the first record that `remote` lacks. If that is pruned, only the time
/// of the copy tells. That time would not do otherwise, since the log may have been idle.
fn oldest(
    reader: &mut SpanReader,
    remote: &RemoteLog,
    v: &mut Visit<'_, '_>,
) -> Step<Option<Timestamp>> {
    let from = remote.end.max(v.local_start());
    if !v.policy.has_positions || !v.policy.uploads || from >= v.log().watermarks().end().offset {
        return Ok(None);
    }
    if remote.end < from && remote.saved > Timestamp::NONE {
        return Ok(Some(remote.saved));
    }
    let (span, file) = reader.read((from, 1), None, v)?;
    let Some(bytes) = span.verified(&file) else { return Ok(None) };
    let first = split(&bytes).flatten().find(|(header, _)| header.next_offset() > from);
    Ok(first.map(|(header, _)| header.max_timestamp).filter(|time| *time > Timestamp::NONE))
}
