//! Dumps a journal file or a rescue file: commits, and their entries.

use corelog_core::journal::commit::{CommitHead, buffer_for};
use corelog_core::journal::entry::{EntryHead, EntryKind};

use super::Kind;
use super::reader::Reader;
use super::report::{Line, Report};
use crate::failure::Failure;

/// Commits begin at blocks; the smallest is one.
const BLOCK: u64 = buffer_for(0) as u64;

const TORN: &str = "does not match its checksum; a crash may leave the last ones of a journal so";
const LEFT_OVER: &str = "no commit begins here, as where an older one is partly overwritten";

pub(super) fn dump(file: &mut Reader, kind: Kind, report: &mut Report<'_>) -> Result<(), Failure> {
    // The last commit that is not left of an earlier use of the file.
    let mut last: Option<CommitHead> = None;
    // Since the last whole commit: where it ends, and what has been said.
    let (mut end, mut noted, mut damaged) = (0, false, false);
    let mut at = 0;
    while at < file.len() {
        let block = file.bytes(at, BLOCK)?;
        let is_written = block.iter().any(|byte| *byte != 0);
        match CommitHead::decode(block) {
            Some(head) if is_whole(file, at, &head)? => {
                let stale = last.is_some_and(|last| {
                    head.incarnation != last.incarnation || head.seq <= last.seq
                });
                let follows = last.map_or(at == 0, |last| head.seq == last.seq.next());
                if !stale && !follows && !damaged {
                    report.damage(end, format!("commits before {} are missing", head.seq.0))?;
                }
                last = if stale { last } else { Some(head) };
                print_commit(at, head, stale, file.bytes(at, head.size())?, report)?;
                at += head.size();
                (end, noted, damaged) = (at, false, false);
                continue;
            }
            Some(head) => {
                report.damage(at, format!("commit {} {TORN}", head.seq.0))?;
                damaged = true;
            }
            None if damaged || noted => {}
            None if kind == Kind::Rescue || (is_written && last.is_none()) => {
                report.damage(at, "a commit should begin here")?;
                damaged = true;
            }
            None if is_written => {
                report.note(at, LEFT_OVER)?;
                noted = true;
            }
            None => {}
        }
        at += BLOCK;
    }
    Ok(())
}

fn is_whole(file: &mut Reader, at: u64, head: &CommitHead) -> Result<bool, Failure> {
    Ok(at + head.size() <= file.len() && head.verify(file.bytes(at, head.size())?))
}

fn print_commit(
    at: u64,
    head: CommitHead,
    stale: bool,
    commit: &[u8],
    report: &mut Report<'_>,
) -> Result<(), Failure> {
    let line = Line::new("commit")
        .with("at", at)
        .with("bytes", head.size())
        .with("seq", head.seq.0)
        .with("durable_seq", head.durable.0)
        .with_id("incarnation", head.incarnation.0)
        .with("stale", stale);
    report.print(&line)?;
    match head.newer() {
        Some(newer) => report.damage(at, format!("it has {newer}")),
        None => head.entries(commit).try_for_each(|(entry, _)| report.print(&entry_line(&entry))),
    }
}

fn entry_line(entry: &EntryHead) -> Line {
    let kind = match entry.kind {
        EntryKind::Data => "data",
        EntryKind::Roll => "roll",
    };
    Line::about("entry", entry.partition)
        .with("kind", kind)
        .with("version", [entry.version.start, entry.version.change])
        .with("segment", entry.position.segment.0)
        .with("position", entry.position.at)
        .with("bytes", entry.len)
        .with("bytes_in_commit", entry.payload_len())
        .with("next_offset", entry.next_offset.0)
}
