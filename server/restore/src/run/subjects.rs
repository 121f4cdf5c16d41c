//! Finds subjects in the history of `_schemas`. The command gives them to the registry.

use corelog_base::id::{PartitionIndex, Timestamp, TopicId, TopicPartition};
use corelog_base::record::Records;
use corelog_base::record::compress::MAX_DECOMPRESSED;
use corelog_registry::history::{History, Subjects};

use super::archive::{self, Archive};
use super::catalog;
use super::context::Context;
use super::timeline::Reader;
use crate::error::{Error, Result};
use crate::plan::timeline::Piece;
use crate::plan::{SCHEMAS, some};
use crate::undo::SubjectsFound;

/// The limits of a replayed registry, and of the schemas in one answer.
const REGISTRY_BYTES: usize = 128 << 20;
const ANSWER_BYTES: usize = 16 << 20;

/// The subjects that were found, and the names of the others.
struct Search {
    found: Subjects,
    missing: Vec<String>,
}

/// Without names, all subjects of the order's time.
pub(super) async fn find(cx: &Context, names: &[String]) -> Result<SubjectsFound> {
    let time = cx.order.as_of_ms.map(Timestamp);
    archive::check_backups(cx, time).await?;
    cx.step("reading the schemas", 0);
    let topics = catalog::named(cx, SCHEMAS).await?;
    let mut search = Search { found: Subjects::default(), missing: names.to_vec() };
    if time.is_some() {
        let topic = catalog::choose(&topics, SCHEMAS, None, time)?;
        let history = latest(&mut open(cx, topic.id).await?, &[], time).await?;
        search.take(|name| history.live(name))?;
        if names.is_empty() {
            search.found = history.all();
        }
    }
    for topic in topics.iter().rev().filter(|_| time.is_none()) {
        if !search.missing.is_empty() {
            search.go_back(&mut open(cx, topic.id).await?).await?;
        }
    }
    if !search.missing.is_empty() {
        let names = some(&search.missing);
        return Err(Error::Final(match time {
            Some(_) => format!("these subjects had no version at that time: {names}"),
            None => format!("the history has no deleted version of these subjects: {names}"),
        }));
    }
    if search.found.bytes() > ANSWER_BYTES {
        let mib = ANSWER_BYTES >> 20;
        return Err(Error::Final(format!("the schemas have over {mib} MiB; name fewer subjects")));
    }
    Ok(SubjectsFound { export: search.found.export(), lost: cx.report.take().lost })
}

impl Search {
    fn take(&mut self, find: impl Fn(&str) -> Option<Subjects>) -> Result<()> {
        for name in std::mem::take(&mut self.missing) {
            let Some(subjects) = find(&name) else {
                self.missing.push(name);
                continue;
            };
            let refuse = |why| Error::Final(format!("{why}; restore one subject at a time"));
            self.found.join(subjects).map_err(refuse)?;
        }
        Ok(())
    }

    /// Takes each subject from the newest copy in which it was live: compaction removes all traces
    /// of a deleted one.
    async fn go_back(&mut self, archive: &mut Archive<'_>) -> Result<()> {
        let mut history = latest(archive, &self.missing, None).await?;
        let mut older = archive.copies().await?;
        older.pop();
        loop {
            self.take(|name| history.last(name))?;
            let Some(time) = older.pop().filter(|_| !self.missing.is_empty()) else {
                return Ok(());
            };
            history = History::watching(&self.missing);
            let log = archive.copy(time).await?;
            Reader::new(archive, None, |piece| apply(&mut history, piece)).copy(&log).await?;
        }
    }
}

async fn open(cx: &Context, topic: TopicId) -> Result<Archive<'_>> {
    Archive::open(cx, SCHEMAS, TopicPartition { topic, index: PartitionIndex(0) }).await
}

async fn latest(
    archive: &mut Archive<'_>,
    watched: &[String],
    time: Option<Timestamp>,
) -> Result<History> {
    let mut history = History::watching(watched);
    Reader::new(archive, time, |piece| apply(&mut history, piece)).read(archive, time).await?;
    Ok(history)
}

fn apply(history: &mut History, piece: Piece<'_>) -> Result<(), String> {
    let Piece::Batch(header, batch, start) = piece else { return Ok(()) };
    if header.is_control() || header.count() == 0 {
        return Ok(());
    }
    let records = Records::open(header, batch, MAX_DECOMPRESSED).map_err(|why| why.to_string())?;
    for record in records.iter() {
        let record = record.map_err(|why| why.to_string())?;
        if record.offset >= start {
            history.apply(record.offset.0, record.key, record.value);
        }
    }
    if history.bytes() > REGISTRY_BYTES {
        return Err(format!(
            "the registry of that time takes over {} MiB; restore the topic with `corelog topic \
             restore`",
            REGISTRY_BYTES >> 20
        ));
    }
    Ok(())
}
