//! The rounds of the index's thread. Each reads `_schemas` up to the leader's high watermark.

use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_config::topic::TopicConfig;
use corelog_core::id::{Offset, TopicId};
use corelog_core::record::batch::crc_matches;
use corelog_core::record::{BatchHeader, FrameError, Records, split};
use corelog_registry::index::Index;

use super::shared::SharedIndex;
use super::source::{Edge, Leader, Source};

/// The pause between rounds that no shard has asked for, and so the delay of a delete.
const PERIOD: Duration = Duration::from_millis(500);

/// The pause after a failed round.
const BACKOFF: Duration = Duration::from_millis(100);

/// The pause between warnings of one failure.
const WARNING_PERIOD: Duration = Duration::from_secs(60);

/// After so long without a read, compaction may have removed tombstones that the index lacks.
const STALE: Duration = Duration::from_secs(3_600);

/// Bytes to which the records of one batch may expand.
const EXPANDED: u64 = 64 << 20;

/// How far the index has read.
struct Progress {
    /// `None` while the topic does not exist.
    topic: Option<TopicId>,
    next: Offset,
    read_at: Instant,
    /// The index, until it has been read to the end and is shared.
    loading: Option<Index>,
}

/// Never returns.
pub(super) fn run(shared: &SharedIndex, mut source: Source) {
    loop {
        shared.rest();
        follow(shared, &mut source);
        let unused = shared.write().take();
        drop(unused);
    }
}

/// Returns when a round fails while no topic validates schema ids.
fn follow(shared: &SharedIndex, source: &mut Source) {
    let (mut progress, mut pause) = (None, Duration::ZERO);
    let mut warned: Option<Instant> = None;
    loop {
        let round = shared.begin_round(pause);
        let Err(why) = read(shared, source, &mut progress) else {
            shared.complete(round);
            if warned.take().is_some() {
                tracing::info!("schema validation has caught up with the topic _schemas");
            }
            pause = PERIOD;
            continue;
        };
        shared.fail(why);
        if let Some(finding) = shared.finding() {
            if !is_needed(source) {
                return;
            }
            if warned.is_none_or(|at| at.elapsed() >= WARNING_PERIOD) {
                tracing::warn!("{}; {}", finding.problem, finding.remedy);
                warned = Some(Instant::now());
            }
        }
        thread::sleep(BACKOFF);
        pause = if warned.is_some() { PERIOD } else { Duration::ZERO };
    }
}

fn is_needed(source: &Source) -> bool {
    let Ok(image) = source.image() else { return true };
    let mut topics = image
        .topics()
        .filter(|topic| topic.configs.keys().any(|name| name.ends_with(".schema.validation")));
    topics.any(|topic| {
        let (config, _) = TopicConfig::restore(source.config(), &topic.configs);
        config.key_subjects.or(config.value_subjects).is_some()
    })
}

/// One round. After a failure the next round goes on from the same offset.
fn read(
    shared: &SharedIndex,
    source: &mut Source,
    progress: &mut Option<Progress>,
) -> Result<(), String> {
    let leader = source.leader()?;
    let topic = leader.as_ref().map(|leader| leader.partition.topic);
    // The schemas of a deleted topic are gone even if its successor cannot be read.
    if progress.take_if(|known| known.topic != topic).is_some() {
        let deleted = shared.write().take();
        drop(deleted);
    }
    let end = leader.as_ref().map_or(Ok(Offset::ZERO), |at| source.offset(at, Edge::End))?;
    progress.take_if(|known| end < known.next || known.read_at.elapsed() >= STALE);
    let known = match progress {
        Some(known) => known,
        None => progress.insert(Progress::new(source, leader.as_ref())?),
    };
    if let Some(leader) = &leader {
        known.read_to(end, shared, source, leader)?;
    }
    known.read_at = Instant::now();
    if let Some(loaded) = known.loading.take() {
        let replaced = shared.write().replace(loaded);
        drop(replaced);
    }
    // Only a refusal relies on the end of the topic being the true one.
    if shared.is_behind() { source.confirm(leader.as_ref()) } else { Ok(()) }
}

impl Progress {
    fn new(source: &mut Source, leader: Option<&Leader>) -> Result<Progress, String> {
        let next = leader.map_or(Ok(Offset::ZERO), |at| source.offset(at, Edge::Start))?;
        let topic = leader.map(|leader| leader.partition.topic);
        Ok(Progress { topic, next, read_at: Instant::now(), loading: Some(Index::default()) })
    }

    fn read_to(
        &mut self,
        end: Offset,
        shared: &SharedIndex,
        source: &mut Source,
        leader: &Leader,
    ) -> Result<(), String> {
        while self.next < end {
            let from = self.next;
            match source.fetch(leader, from)? {
                Some(batches) => self.apply_all(&batches, shared)?,
                // Records were deleted. As after a start, the index has only the remaining ones.
                None => *self = Progress::new(source, Some(leader))?,
            }
            if self.next == from {
                return Err(format!("the leader has sent no batch at offset {from}"));
            }
        }
        Ok(())
    }

    fn apply_all(&mut self, batches: &Bytes, shared: &SharedIndex) -> Result<(), String> {
        for batch in split(batches) {
            let applied = match batch {
                Ok((header, batch)) => self.apply(&header, &batch, shared),
                // Apache Kafka cuts the last batch off at the size of the fetch.
                Err(FrameError::Truncated { .. }) => break,
                Err(error) => Err(error.to_string()),
            };
            applied.map_err(|why| format!("the batch at offset {} is bad: {why}", self.next))?;
        }
        Ok(())
    }

    fn apply(
        &mut self,
        header: &BatchHeader,
        batch: &[u8],
        shared: &SharedIndex,
    ) -> Result<(), String> {
        if !crc_matches(header, batch) {
            return Err("its CRC does not match".to_owned());
        }
        let records = Records::open(header, batch, EXPANDED).map_err(|error| error.to_string())?;
        for record in records.iter().filter(|_| !header.is_control()) {
            let record = record.map_err(|error| error.to_string())?;
            if record.offset < self.next {
                continue;
            }
            let apply = |index: &mut Index| index.apply(record.offset.0, record.key, record.value);
            match &mut self.loading {
                Some(index) => apply(index),
                None => apply(shared.write().as_mut().expect("a loaded index is shared")),
            }
            self.next = record.offset.plus(1);
        }
        self.next = self.next.max(header.next_offset());
        Ok(())
    }
}
