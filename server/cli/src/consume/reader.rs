//! Fetches until all positions are at their ends, through changes of leaders.

use std::time::{Duration, Instant};

use corelog_client::isolation::Aborted;
use corelog_wire::messages::fetch::PartitionData;

use super::budget::{self, Membership};
use super::positions::Positions;
use super::printer::{Counts, Print, show_progress};
use crate::client::{Cluster, Refusal, Retries, Topic, records};
use crate::failure::Failure;
use crate::{output, progress};

/// Of a partition, in one answer.
pub(super) const PARTITION_MAX_BYTES: i32 = 4 << 20;
/// How often `--follow` asks another broker for the leaders.
const METADATA_MAX_AGE: Duration = Duration::from_secs(10);
/// How often it looks for new partitions, and for another topic of the same name.
const TOPIC_MAX_AGE: Duration = Duration::from_secs(2);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// How far a scan is, in offsets.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extent {
    pub(super) total: u64,
    /// Unread, and not among the positions that are being read.
    pub(super) elsewhere: u64,
}

/// Reads one topic.
pub(super) struct Reader<'a> {
    pub(super) cluster: &'a mut Cluster,
    pub(super) topic: Topic,
    /// Whether following includes the partitions that are added to the topic.
    pub(super) reads_new_partitions: bool,
    /// When the leaders were last looked up.
    checked: Instant,
    /// When the topic's id and partitions were.
    looked: Instant,
    /// When the progress was last shown.
    shown: Instant,
    _membership: Membership,
}

impl<'a> Reader<'a> {
    pub(super) fn new(cluster: &'a mut Cluster, topic: Topic) -> Reader<'a> {
        let now = Instant::now();
        Reader {
            cluster,
            topic,
            reads_new_partitions: false,
            checked: now,
            looked: now,
            shown: now,
            _membership: Membership::new(),
        }
    }

    /// Without an `extent` it follows. The first fetch asks for `bytes` of each partition, and
    /// each further one for twice as many.
    pub(super) fn read(
        &mut self,
        mut positions: Positions,
        extent: Option<Extent>,
        mut bytes: i32,
        printer: &mut impl Print,
    ) -> Result<(), Failure> {
        let follows = extent.is_none();
        let mut retries = Retries::of_records(self.cluster);
        // While one leader has records, the others must not hold up the next round.
        let mut is_idle = true;
        let mut known = self.topic.partitions.len();
        while !positions.are_finished() {
            let (starts, round_bytes) = (positions.unfinished(), budget::round_bytes());
            let fetched = self.cluster.fetch(&self.topic, starts, bytes, round_bytes, is_idle)?;
            bytes = bytes.saturating_mul(2).min(PARTITION_MAX_BYTES);
            let mut refused = fetched.outage;
            is_idle = true;
            for (partition, answer) in fetched.partitions {
                match self.take(&mut positions, partition, answer, follows, printer)? {
                    Answer::Records => is_idle = !self.cluster.has_several_brokers(),
                    Answer::Nothing => {}
                    Answer::Refused(failure) => refused = Some(failure),
                }
                if self.shown.elapsed() > PROGRESS_INTERVAL {
                    self.show_progress(&positions, extent, printer.counts());
                }
            }
            printer.flush()?;
            budget::check_cancelled()?;
            self.show_progress(&positions, extent, printer.counts());
            if follows {
                self.check_topic()?;
            }
            match refused {
                None => retries.reset(),
                Some(failure) => self.refresh(&mut retries, failure)?,
            }
            if self.reads_new_partitions {
                self.topic.partitions.iter().skip(known).for_each(|new| positions.add(new.index));
                known = known.max(self.topic.partitions.len());
            }
        }
        Ok(())
    }

    /// Waits a moment after a failure, and looks up the leaders again.
    pub(super) fn refresh(
        &mut self,
        retries: &mut Retries,
        failure: Failure,
    ) -> Result<(), Failure> {
        let found = retries.refresh(self.cluster, &self.topic, failure)?;
        self.check_id(&found)?;
        self.topic = found;
        Ok(())
    }

    /// Looks for new partitions, and asks another broker for the leaders, each if it is time.
    pub(super) fn check_topic(&mut self) -> Result<(), Failure> {
        if self.checked.elapsed() > METADATA_MAX_AGE {
            self.topic = self.cluster.cross_check(self.topic.clone());
            self.checked = Instant::now();
        }
        if self.looked.elapsed() > TOPIC_MAX_AGE {
            // The next read reports a topic that is gone, or a broker that is.
            if let Ok(Some(found)) = self.cluster.find_topic(&self.topic.name) {
                self.check_id(&found)?;
                let known = self.topic.partitions.len();
                self.topic.partitions.extend(found.partitions.into_iter().skip(known));
            }
            self.looked = Instant::now();
        }
        Ok(())
    }

    /// The positions mean nothing in another topic of the same name. An old broker has no ids.
    fn check_id(&self, found: &Topic) -> Result<(), Failure> {
        match found.id == self.topic.id || found.id.is_zero() || self.topic.id.is_zero() {
            true => Ok(()),
            false => Err(Failure::Recreated(found.name.clone())),
        }
    }

    fn take(
        &mut self,
        positions: &mut Positions,
        partition: i32,
        mut answer: PartitionData,
        follows: bool,
        printer: &mut impl Print,
    ) -> Result<Answer, Failure> {
        let (topic, high_watermark) = (&self.topic, answer.high_watermark);
        let aborted = Aborted::new(answer.aborted_transactions.take().unwrap_or_default());
        match records(topic, partition, answer) {
            Ok(records) if records.is_empty() => {
                let shortfall = positions.shortfall(&topic.name, partition, high_watermark);
                Ok(shortfall.map_or(Answer::Nothing, Answer::Refused))
            }
            Ok(records) => {
                positions.take(partition, &records, aborted, printer).map(|()| Answer::Records)
            }
            Err(Refusal::Diverged { epoch, end }) => {
                match positions.rewind(&topic.name, partition, epoch, end) {
                    Some(loss) if follows => output::print_warning(loss),
                    Some(loss) => return Err(loss),
                    None => {}
                }
                Ok(Answer::Nothing)
            }
            Err(Refusal::OutOfRange) => Err(positions.out_of_range(self.cluster, topic, partition)),
            Err(Refusal::ForNow(failure)) => Ok(Answer::Refused(failure.into())),
            Err(Refusal::ForGood(failure)) => Err(failure.into()),
        }
    }

    fn show_progress(&mut self, left: &Positions, extent: Option<Extent>, counts: Option<Counts>) {
        self.shown = Instant::now();
        let percent =
            left.remaining().zip(extent).map(|(remaining, Extent { total, elsewhere })| {
                progress::percent(total.saturating_sub(remaining).saturating_sub(elsewhere), total)
            });
        show_progress(percent, counts);
    }
}

/// What a partition's part of a response had.
enum Answer {
    Records,
    Nothing,
    /// A later attempt may succeed.
    Refused(Failure),
}
