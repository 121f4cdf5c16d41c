//! Sends back the letters of one partition of the dead-letter topic, a chunk at a time.

use std::collections::BTreeMap;

use corelog_wire::error_code::ErrorCode;

use super::Redrive;
use super::letters::{Claim, Key, Latest, Letter, Origin};
use super::position::{Intent, Position, Stamp};
use super::report::Reason;
use super::resend::{Job, Sent, batch_len};
use super::source::{Found, Source};
use super::verdict::{Verdict, Verifier};
use crate::clock;
use crate::failure::Failure;
use crate::group::dead_letters;

pub(super) struct Pass<'a, 'b> {
    redrive: &'b mut Redrive<'a>,
    partition: i32,
    position: Position,
    /// Whether this redrive or an earlier one has reported the position's overflow.
    has_warned: bool,
}

impl<'a, 'b> Pass<'a, 'b> {
    pub(super) fn new(redrive: &'b mut Redrive<'a>, partition: i32, position: Position) -> Self {
        Pass { redrive, partition, has_warned: position.has_overflowed, position }
    }

    /// Adds the passed letters of an interrupted chunk to the history. Returns the position, which
    /// is past the batch in doubt if that batch was written.
    pub(super) fn recover(mut self, end: i64) -> Result<Position, Failure> {
        let Some(chunk_end) = self.position.chunk_end else { return Ok(self.position) };
        if let Some(batch) = self.position.batch.clone()
            && self.is_written(&batch)?
        {
            self.position.has_sent = true;
            self.position.pass(&batch.last);
        }
        let Redrive { cluster, letters, history, .. } = &mut *self.redrive;
        letters.scan(
            cluster,
            self.partition,
            self.position.offset..chunk_end.min(end),
            |letter| {
                if self.position.has_passed(&letter.key) {
                    history.note_earlier(
                        self.partition,
                        &letter,
                        self.position.fate(letter.key.letter),
                    );
                }
                true
            },
        )?;
        Ok(self.position)
    }

    /// `end` is where the log ended at the start, so a record that fails again stays dead.
    pub(super) fn run(mut self, end: i64) -> Result<(), Failure> {
        while self.position.offset < end && self.redrive.left > 0 {
            let Redrive { cluster, letters, left, .. } = &mut *self.redrive;
            // An interrupted chunk is read again as it was.
            let (until, most) =
                self.position.chunk_end.map_or((end, *left), |at| (at.min(end), u64::MAX));
            let chunk =
                letters.chunk(cluster, self.partition, self.position.offset..until, most)?;
            self.position.chunk_end = Some(chunk.end);
            if let Some(Latest { epoch, time }) = chunk.latest {
                (self.position.epoch, self.position.time) = (Some(epoch), Some(time));
            }
            if !self.take_chunk(&chunk.letters)? {
                return self.commit();
            }
            self.position.advance(chunk.end);
            self.commit()?;
        }
        Ok(())
    }

    /// No commit passes a skipped letter before that is named.
    fn commit(&mut self) -> Result<(), Failure> {
        let Redrive { cluster, bookmark, report, selection, .. } = &mut *self.redrive;
        report.name_skipped();
        if let Some(selection) = selection {
            let position = selection.wrap(self.partition, &self.position);
            return bookmark.commit(cluster, self.partition, &position);
        }
        if self.position.has_overflowed && !self.has_warned && bookmark.is_member() {
            self.has_warned = true;
            report.warn_of_overflow(self.partition);
        }
        bookmark.commit(cluster, self.partition, &self.position)
    }

    /// `None` unless the group reads the partition.
    fn source(&mut self, origin: &Origin) -> Result<Option<Source<'a>>, Failure> {
        let topic = self.redrive.sources.iter().find(|topic| topic.name == origin.topic);
        let topic = topic.filter(|topic| topic.partition(origin.partition).is_ok());
        topic.map(|it| Source::open(&mut self.redrive.cluster, it, origin.partition)).transpose()
    }

    fn is_written(&mut self, batch: &Intent) -> Result<bool, Failure> {
        let Some(source) = self.source(&batch.last.origin)? else { return Ok(false) };
        let found = source.has(&mut self.redrive.cluster, batch.stamp);
        found.or_else(|failure| if self.only_counts(&failure) { Ok(false) } else { Err(failure) })
    }

    /// A dry run that may not read the originals counts their letters.
    fn only_counts(&self, failure: &Failure) -> bool {
        self.redrive.resender.is_none() && failure.has_code(ErrorCode::TopicAuthorizationFailed)
    }

    /// Returns whether all letters are passed.
    fn take_chunk(&mut self, chunk: &[Letter]) -> Result<bool, Failure> {
        let waiting = &chunk[chunk.partition_point(|it| self.position.has_passed(&it.key))..];
        let is_same_source = |one: &Letter, next: &Letter| {
            let (one, next) = (&one.key.origin, &next.key.origin);
            (&one.topic, one.partition) == (&next.topic, next.partition)
        };
        for mut letters in waiting.chunk_by(is_same_source) {
            while !letters.is_empty() {
                let taken = self.take_page(letters)?;
                let Some(last) = letters[..taken].last() else { return Ok(false) };
                self.position.pass(&last.key);
                letters = &letters[taken..];
            }
        }
        Ok(true)
    }

    /// Takes the first of these letters, which name one partition, and returns their number.
    fn take_page(&mut self, letters: &[Letter]) -> Result<usize, Failure> {
        let most = letters.len().min(self.redrive.left.try_into().unwrap_or(usize::MAX));
        // A broker recognises a repeated batch only if the batch is whole.
        let most = most.max(letters.partition_point(|it| self.position.is_in_doubt(&it.key)));
        let letters = &letters[..most];
        let Some(first) = letters.first() else { return Ok(0) };
        let Some(source) = self.source(&first.key.origin)? else {
            letters.iter().for_each(|letter| self.skip(&letter.key, Reason::Foreign, None));
            return Ok(most);
        };
        let page = match source.page(&mut self.redrive.cluster, letters) {
            Err(failure) if self.only_counts(&failure) => {
                self.count_sent(&source, most);
                return Ok(most);
            }
            page => page?,
        };
        let verifier = self.verifier(&source, letters, &page)?;
        let (mut jobs, mut taken) = (Vec::new(), 0);
        for letter @ Letter { key, claim, .. } in letters {
            let Some(found) = page.get(&key.origin.offset) else { break };
            match verifier.verdict(letter, found, &self.redrive.history) {
                Verdict::Skip(Reason::Uncertain) => {
                    self.redrive.history.note_taken(letter);
                    self.skip(key, Reason::Uncertain, None);
                }
                Verdict::Send(content) => {
                    self.redrive.history.note_taken(letter);
                    if matches!(found, Found::Deleted) {
                        self.redrive.report.note_copy();
                    }
                    jobs.push(Job { key, claim, content, duplicates: Vec::new() });
                }
                Verdict::Skip(Reason::Duplicate) => {
                    if let Some(job) = jobs.last_mut().filter(|job| job.key.origin == key.origin) {
                        job.duplicates.push(key);
                    }
                    self.skip(key, Reason::Duplicate, None);
                }
                Verdict::Skip(reason) => self.skip(key, reason, verifier.detail(claim, found)),
                Verdict::Wait if taken > 0 => break,
                Verdict::Wait => {
                    self.redrive.report.note_undecided(self.partition, key);
                    break;
                }
            }
            if matches!(found, Found::Nothing) {
                self.position.note_unsent(key.letter);
            }
            taken += 1;
        }
        self.send_all(&source, &jobs).map(|()| taken)
    }

    fn verifier(
        &mut self,
        source: &Source<'_>,
        letters: &[Letter],
        page: &BTreeMap<i64, Found>,
    ) -> Result<Verifier, Failure> {
        let group = self.redrive.letters.group;
        let Redrive { cluster, history, trusts_copies, trusts, .. } = &mut *self.redrive;
        if trusts_copies.is_none() && page.values().any(|it| matches!(it, Found::Deleted)) {
            *trusts_copies = Some(dead_letters::trusts_copies(cluster, group)?);
        }
        let is_anywhere = |is_wanted: &dyn Fn(&Claim) -> bool| {
            letters.iter().any(|letter| {
                let origin = &letter.key.origin;
                is_wanted(&letter.claim)
                    || history.of(origin).iter().chain(history.uncertain(origin)).any(is_wanted)
            })
        };
        let began = match is_anywhere(&|claim| claim.topic_id.is_none()) {
            true => source.first_timestamp(cluster)?,
            false => None,
        };
        let topic_id = source.topic.id.to_string();
        let is_foreign = |claim: &Claim| claim.topic_id.as_ref().is_some_and(|id| *id != topic_id);
        let was_mirrored = is_anywhere(&is_foreign) && source.was_mirrored(cluster)?;
        Ok(Verifier {
            topic_id,
            was_mirrored,
            began,
            now: clock::now(),
            trusts_copies: *trusts_copies == Some(true),
            trusts: *trusts,
        })
    }

    fn skip(&mut self, key: &Key, reason: Reason, error: Option<String>) {
        self.redrive.left = self.redrive.left.saturating_sub((reason != Reason::Duplicate).into());
        self.redrive.report.note_skipped(self.partition, key, reason, error);
    }

    /// Passes the job's duplicates too, or after a kill they would join the batch in doubt.
    fn pass_refused(&mut self, job: &Job<'_>, why: String) {
        self.skip(job.key, Reason::Refused, Some(why));
        self.redrive.history.forget(&job.key.origin, job.claim);
        self.position.note_unsent(job.key.letter);
        job.duplicates.iter().for_each(|key| self.position.note_unsent(key.letter));
        self.position.pass(job.duplicates.last().unwrap_or(&job.key));
    }

    fn count_sent(&mut self, to: &Source<'_>, count: usize) {
        self.position.has_sent = true;
        self.redrive.left = self.redrive.left.saturating_sub(count as u64);
        self.redrive.report.note_sent(&to.topic.name, count);
    }

    fn send_all(&mut self, to: &Source<'_>, jobs: &[Job<'_>]) -> Result<(), Failure> {
        let (in_doubt, mut rest) =
            jobs.split_at(jobs.partition_point(|job| self.position.is_in_doubt(job.key)));
        if let Some(batch) = self.position.batch.clone().filter(|_| !in_doubt.is_empty()) {
            self.repeat(to, in_doubt, &batch)?;
        }
        while !rest.is_empty() {
            let (batch, later) = rest.split_at(batch_len(rest));
            self.send(to, batch)?;
            rest = later;
        }
        Ok(())
    }

    /// Sends an interrupted redrive's batch with its stamp, since that batch may still arrive.
    fn repeat(&mut self, to: &Source<'_>, jobs: &[Job<'_>], batch: &Intent) -> Result<(), Failure> {
        use ErrorCode::{OutOfOrderSequenceNumber, UnknownProducerId};
        let is_written = match self.write(to, jobs, batch.stamp) {
            Ok(Sent::Written) => true,
            Ok(Sent::Refused(_))
            | Err(Failure::Refused {
                code: OutOfOrderSequenceNumber | UnknownProducerId, ..
            }) => self.is_written(batch)?,
            Err(failure) => return Err(failure),
        };
        if !is_written {
            return self.send(to, jobs);
        }
        self.count_sent(to, jobs.len());
        self.position.pass(&batch.last);
        Ok(())
    }

    /// Commits a batch's stamp, and sends the batch. A refused batch is halved.
    fn send(&mut self, to: &Source<'_>, jobs: &[Job<'_>]) -> Result<(), Failure> {
        let Some(resender) = &mut self.redrive.resender else {
            self.count_sent(to, jobs.len());
            return Ok(());
        };
        let (stamp, last) = (resender.stamp(to)?, jobs[jobs.len() - 1].key);
        self.position.batch = Some(Intent { stamp, last: last.clone() });
        self.commit()?;
        match self.write(to, jobs, stamp) {
            Ok(Sent::Written) => {
                self.count_sent(to, jobs.len());
                self.position.pass(last);
            }
            Ok(Sent::Refused(why)) if jobs.len() == 1 => self.pass_refused(&jobs[0], why),
            Ok(Sent::Refused(_)) => {
                jobs.chunks(jobs.len().div_ceil(2)).try_for_each(|half| self.send(to, half))?;
            }
            Err(failure) if failure.has_code(ErrorCode::TopicAuthorizationFailed) => {
                self.position.batch = None;
                return self.commit().and(Err(failure));
            }
            Err(failure) => return Err(failure),
        }
        Ok(())
    }

    /// A dry run writes nothing.
    fn write(&mut self, to: &Source<'_>, jobs: &[Job<'_>], stamp: Stamp) -> Result<Sent, Failure> {
        self.redrive.resender.as_mut().map_or(Ok(Sent::Written), |it| it.send(to, jobs, stamp))
    }
}
