//! Log lines for the notices of the core. Each ends with what to do.

use std::path::{self, Path};
use std::sync::atomic::{AtomicBool, Ordering};

use corelog_core::file::SegmentId;
use corelog_core::group::history::{Cause, Rebalance};
use corelog_core::group::name::GroupId;
use corelog_core::id::{DirectoryIndex, ShardId, TopicId, TopicPartition};
use corelog_core::io::disk::{DiskFull, Evidence, Shortage};
use corelog_core::io::effect::{LateTransaction, Notice, SnapshotFault};
use corelog_core::io::event::{Failure, FileName};
use corelog_core::io::handover::{Delay, PinNotice};
use corelog_core::io::verify::DamageNotice;
use corelog_core::log::{Expired, Lack};
use corelog_core::metadata::Image;
use corelog_core::placement::load::{Move, Plan, Subject};
use corelog_drive::{LogDirectory, LogRate, ShardHandle};

use super::refusal::Refusal;
use super::severity::Severity;
use super::{cluster_notice, limit_log, remote_notice, repair_notice};

/// Moves that the line about a plan of the balancer names. Partitions come first.
const NAMED_MOVES: usize = 6;

/// Whether a completed index has been logged at level info.
static INDEX_COMPLETED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// The rate of routine rebalances on this shard. A client can cause one with each request.
    static REBALANCES: LogRate = LogRate::new(10, 5_000);
}

/// Logs a notice of one shard.
pub(crate) fn log(shard: &ShardHandle, notice: &Notice) {
    let (image, directories) = (&shard.image(), &shard.identity().directories);
    let names = Names { shard: shard.shard(), directory: shard.directory(), directories, image };
    if let Notice::LimitReached(_, limit) = notice {
        if let Some(suppressed) = limit_log::admit(limit, shard.now().instant) {
            let (_, words) = words(&names, notice);
            tracing::warn!(limit = limit_log::name(limit), suppressed, "{words}");
        }
        return;
    }
    let (severity, words) = words(&names, notice);
    match severity {
        Severity::Once if INDEX_COMPLETED.swap(true, Ordering::Relaxed) => {
            tracing::debug!("{words}")
        }
        Severity::Once => tracing::info!("{words}; further ones are told at level debug"),
        Severity::Error => tracing::error!("{words}"),
        Severity::Warn => tracing::warn!("{words}"),
        Severity::Info if matches!(notice, Notice::Rebalanced(..)) => {
            if let Some(suppressed) = REBALANCES.with(|rate| rate.admit(shard.now().instant)) {
                tracing::info!(suppressed, "{words}");
            }
        }
        Severity::Info => tracing::info!("{words}"),
    }
}

fn no_snapshot(fault: &SnapshotFault) -> Refusal {
    let (why, remedy) = match fault {
        SnapshotFault::Unwritten(failure) => (reason(*failure), "see `df` and `dmesg`"),
        SnapshotFault::Wrong(why) => (why.clone(), "report this as a bug"),
    };
    Refusal::new(
        format!("no snapshot of the metadata was written: {why}"),
        format!("{remedy}; nothing is lost, but their log grows until one is"),
    )
}

fn words(names: &Names<'_>, notice: &Notice) -> (Severity, Refusal) {
    match notice {
        Notice::ShardOffline(file, failure) => {
            (Severity::Error, names.shard_offline(*file, *failure))
        }
        Notice::DirectoryOffline(file, failure) => {
            (Severity::Error, names.directory_offline(*file, *failure))
        }
        Notice::PartitionOffline(segment, failure) => {
            (Severity::Error, names.partition_offline(*segment, *failure))
        }
        Notice::DiskFull(full) => (Severity::Error, names.disk_full(full)),
        Notice::DiskFreed { free } => (Severity::Info, names.disk_freed(*free)),
        Notice::Moved(partition, to) => (Severity::Info, names.moved(*partition, *to)),
        Notice::NotMoved(partition, to, why) => {
            (Severity::Warn, names.not_moved(*partition, *to, why))
        }
        Notice::Disks(line) => {
            let what = format!("autopilot: {}", line.text);
            (Severity::Info, Refusal::new(what, "see `corelog cluster autopilot`"))
        }
        Notice::Pin(notice) => (Severity::Warn, names.pin(notice)),
        Notice::IndexRebuilt(segment, Lack::Unfinished) => {
            (Severity::Once, names.index_completed(*segment))
        }
        Notice::IndexRebuilt(segment, Lack::Damaged) => {
            (Severity::Warn, names.index_rebuilt(*segment))
        }
        Notice::Damaged(notice) => (Severity::Error, names.damaged(notice)),
        Notice::Expired(expired) => (Severity::Info, names.expired(expired)),
        Notice::MoreExpired { deletions, bytes } => {
            (Severity::Info, names.more_expired(*deletions, *bytes))
        }
        Notice::Uncleanable(partition, why) => {
            let partition = names.partition(*partition);
            let found = format!("partition {partition} cannot be compacted or trimmed: {why}");
            let remedy = "all of it stays as it is and is served; it is tried again after a while";
            (Severity::Warn, Refusal::new(found, remedy))
        }
        Notice::CoordinatorUnreadable(partition, why) => {
            (Severity::Error, names.coordinator_unreadable(*partition, why))
        }
        Notice::LimitReached(partition, limit) => {
            (Severity::Warn, limit_log::words(limit, &names.partition(*partition)))
        }
        Notice::NoSnapshot(fault) => (Severity::Warn, no_snapshot(fault)),
        Notice::LateTransaction(late) => (Severity::Warn, names.late_transaction(late)),
        Notice::Repair(partition, notice) => repair_notice::words(names.image, *partition, notice),
        Notice::Remote(partition, notice) => remote_notice::words(names.image, *partition, notice),
        Notice::DeadLetters(notice) => crate::dead_letter_notice::words(notice),
        Notice::Discarded(key, sum) => crate::dead_letter_notice::discarded(names.image, key, sum),
        Notice::Cluster(notice) => cluster_notice::words(names.image, notice),
        Notice::ShareLoss(loss) => crate::share_loss_notice::words(names.image, loss),
        Notice::Rebalanced(group, rebalance) => rebalanced(group, rebalance),
        Notice::Balanced(plan) => (Severity::Info, balanced(names, plan)),
    }
}

fn balanced(names: &Names<'_>, plan: &Plan) -> Refusal {
    let why = match plan.is_return {
        true => "the shards that own some connections' traffic have room for them again".to_owned(),
        false => format!("shard {} has {}% of the mean load", plan.busiest.0, plan.percent_of_mean),
    };
    let describe = |Move { subject, from, to }: &Move| {
        let what = match subject {
            Subject::Log(partition) => format!("partition {}", names.partition(*partition)),
            Subject::Connection(_) => "a connection".to_owned(),
        };
        format!("{what} from shard {} to {}", from.0, to.0)
    };
    let mut moves = Vec::from_iter(&plan.moves);
    moves.sort_by_key(|one| matches!(one.subject, Subject::Connection(_)));
    let mut list = Vec::from_iter(moves.into_iter().take(NAMED_MOVES).map(describe)).join(", ");
    if let more @ 1.. = plan.moves.len().saturating_sub(NAMED_MOVES) {
        let (logs, connections) = plan.counts();
        list = format!("{list} and {more} more (partitions: {logs}, connections: {connections})");
    }
    let found = format!("balancing the shards: {why}; moving {list}");
    Refusal::new(found, "no action is needed; `shards.balance.enable=false` turns this off")
}

fn rebalanced(group: &GroupId, rebalance: &Rebalance) -> (Severity, Refusal) {
    let (severity, advice) = match rebalance.cause {
        Cause::StateLost(_) => (
            Severity::Warn,
            "accepted records are among them; to skip those, stop the workers and run \
             `corelog group reset`",
        ),
        _ => (Severity::Info, "nothing to do, unless it happens all the time"),
    };
    (severity, Refusal::new(format!("group {group} has rebalanced: {rebalance}"), advice))
}

/// Finds the names of directories, topics and partitions.
struct Names<'a> {
    shard: ShardId,
    /// The shard's.
    directory: DirectoryIndex,
    directories: &'a [LogDirectory],
    image: &'a Image,
}

impl Names<'_> {
    fn shard_offline(&self, file: FileName, failure: Failure) -> Refusal {
        let (shard, file, reason) = (self.shard.0, self.file(file), reason(failure));
        Refusal::new(
            format!("shard {shard} is offline: writing {file} in {} failed: {reason}", self.here()),
            "its partitions answer KAFKA_STORAGE_ERROR; see `dmesg` for the disk, repair it, then \
             restart the broker: what was acknowledged is on disk",
        )
    }

    fn directory_offline(&self, file: FileName, failure: Failure) -> Refusal {
        let did = if matches!(file, FileName::Segment(_)) { "reading back" } else { "syncing" };
        let (file, reason) = (self.file(file), reason(failure));
        Refusal::new(
            format!("data directory {} is offline: {did} {file} failed: {reason}", self.here()),
            "its partitions answer KAFKA_STORAGE_ERROR; see `dmesg` for the disk, repair it, then \
             restart the broker",
        )
    }

    fn partition_offline(&self, segment: SegmentId, failure: Failure) -> Refusal {
        let (partition, reason) = (self.partition(segment.partition), reason(failure));
        let segment = segment.name();
        let remedy = match failure {
            Failure::Missing | Failure::Short | Failure::Lost => {
                "it was removed or cut while the broker ran: stop the broker, put the file back \
                 and start again; what came after it is in `rescue/` of the data directory"
            }
            Failure::Full | Failure::Offline | Failure::Io(_) => {
                "nothing is lost: what the segment would not take is in `rescue/` of the data \
                 directory, and a restart puts it back; see `dmesg` and repair the disk before"
            }
        };
        Refusal::new(
            format!(
                "partition {partition} is offline: writing segment {segment} in {} failed: \
                 {reason}",
                self.here()
            ),
            remedy,
        )
    }

    fn disk_full(&self, full: &DiskFull) -> Refusal {
        let Shortage { free, kept_back, evidence } = full.shortage;
        let (free, kept_back) = (size(free), size(kept_back));
        let found = match evidence {
            Evidence::Measured => format!("{free} are free, {kept_back} are kept back"),
            Evidence::ByWrite => {
                format!("a write was refused, with {free} said to be free; is there a quota?")
            }
        };
        let topic = |(topic, bytes): &(TopicId, u64)| {
            let name = match self.image.topic_by_id(*topic) {
                Some(found) => found.name.to_string(),
                None => topic.to_string(),
            };
            format!("{name} ({})", size(*bytes))
        };
        let topics: Vec<String> = full.largest.iter().map(topic).collect();
        let topics = match topics.is_empty() {
            true => String::new(),
            false => format!("; the largest topics are {}", topics.join(", ")),
        };
        Refusal::new(
            format!("the disk is full, producers are refused: in {}, {found}{topics}", self.here()),
            "reading and deleting go on; delete topics, make room or enlarge the disk, and \
             producers are served again without a restart; `disk.reserve.bytes` says what is kept \
             back",
        )
    }

    fn disk_freed(&self, free: u64) -> Refusal {
        let (here, free) = (self.here(), size(free));
        Refusal::new(
            format!("the disk has room again, producers are served: in {here}, {free} are free"),
            "nothing to do",
        )
    }

    fn moved(&self, partition: TopicPartition, to: DirectoryIndex) -> Refusal {
        let (partition, to) = (self.partition(partition), self.path(to));
        Refusal::new(format!("partition {partition} has moved to {to}"), "nothing to do")
    }

    fn not_moved(&self, partition: TopicPartition, to: DirectoryIndex, why: &str) -> Refusal {
        let (partition, to) = (self.partition(partition), self.path(to));
        Refusal::new(
            format!("partition {partition} has not moved to {to}: {why}"),
            "all of it stays where it was; ask for the move again when the cause is gone",
        )
    }

    fn pin(&self, notice: &PinNotice) -> Refusal {
        let (shard, here) = (self.shard.0, self.here());
        let (partition, delay) = match notice {
            PinNotice::NoShard(topic) => {
                return Refusal::new(
                    format!("no core in pinned.cores of topic {topic} serves {here}"),
                    "its partitions there, if it has any, are treated as unpinned; add a core of \
                     that directory to pinned.cores, or move them",
                );
            }
            PinNotice::NoFreeShard => {
                return Refusal::new(
                    format!("topics are pinned to all cores that serve {here}"),
                    "unpinned topics share these cores; leave one of them out of pinned.cores",
                );
            }
            PinNotice::Delayed(partition, delay) => (self.partition(*partition), delay),
        };
        let (why, remedy) = match delay {
            Delay::DiskFull => ("the disk is full", "free some space"),
            Delay::Offline => ("it or its directory is offline", "see the earlier errors"),
            Delay::Moving => ("it is moving to another directory", "wait for the move"),
            Delay::Busy => (
                "it waits for the disk, followers, the controller, transactions or a compaction",
                "check `corelog status` if this lasts",
            ),
        };
        Refusal::new(
            format!("partition {partition} stays on shard {shard} despite pinned.cores: {why}"),
            format!("{remedy}; the handover is tried again, and other partitions may wait too"),
        )
    }

    fn index_completed(&self, segment: SegmentId) -> Refusal {
        let (partition, segment) = (self.partition(segment.partition), segment.name());
        Refusal::new(
            format!(
                "the index of segment {segment} of {partition} was not complete, as after a \
                 crash, and has been completed"
            ),
            "nothing to do",
        )
    }

    fn index_rebuilt(&self, segment: SegmentId) -> Refusal {
        let (partition, segment) = (self.partition(segment.partition), segment.name());
        Refusal::new(
            format!(
                "the index of segment {segment} of {partition} in {} was damaged and has been \
                 rebuilt",
                self.here()
            ),
            "nothing to do, unless it happens again: then see `dmesg`",
        )
    }

    fn damaged(&self, notice: &DamageNotice) -> Refusal {
        let partition = self.partition(notice.damage.segment.partition);
        let problem = format!("{partition} in {}: {}", self.here(), notice.problem());
        Refusal::new(problem, notice.remedy(self.image))
    }

    fn expired(&self, expired: &Expired) -> Refusal {
        let Expired { partition, from, until, bytes, retention_ms, retention_bytes } = *expired;
        let by_age = retention_ms.map(|ms| format!("they are older than retention.ms={ms}"));
        let by_size = retention_bytes.map(|most| format!("the log exceeds retention.bytes={most}"));
        let reasons: Vec<String> = by_age.into_iter().chain(by_size).collect();
        let (partition, last, bytes) = (self.partition(partition), until.0 - 1, size(bytes));
        let deleted = format!("retention deletes offsets {from} to {last} of {partition}, {bytes}");
        Refusal::new(format!("{deleted}: {}", reasons.join(", and ")), "nothing to do")
    }

    fn more_expired(&self, deletions: u64, bytes: u64) -> Refusal {
        let (shard, bytes) = (self.shard.0, size(bytes));
        Refusal::new(
            format!("retention has made {deletions} more deletions on shard {shard}, {bytes}"),
            "they are too many to list; `corelog topic describe` shows the log start offsets",
        )
    }

    fn coordinator_unreadable(&self, partition: TopicPartition, why: &str) -> Refusal {
        let partition = self.partition(partition);
        Refusal::new(
            format!("what {partition} keeps cannot be loaded: {why}"),
            "clients of its groups, or transactional ids, get NOT_COORDINATOR; it is tried again \
             every ten seconds; see `corelog cluster status`, `dmesg` and `smartctl` for damage",
        )
    }

    fn late_transaction(&self, late: &LateTransaction) -> Refusal {
        let LateTransaction { partition, producer, first, ms } = late;
        let (name, minutes) = (self.partition(*partition), ms / 60_000);
        Refusal::new(
            format!(
                "a transaction has been open in {name} for {minutes} minutes: consumers of \
                 committed records wait at offset {first}; its producer is {}",
                producer.0
            ),
            format!(
                "`corelog transaction list --producer {}` says whose it is; if nobody's, end it \
                 with `corelog transaction abort`",
                producer.0
            ),
        )
    }

    /// The directory of this shard.
    fn here(&self) -> path::Display<'_> {
        self.path(self.directory)
    }

    fn path(&self, index: DirectoryIndex) -> path::Display<'_> {
        let directory = self.directories.get(usize::from(index.0));
        directory.map_or(Path::new("an unknown directory"), |one| &one.path).display()
    }

    fn file(&self, file: FileName) -> String {
        let shard = self.shard.0;
        match file {
            FileName::Journal(slot) => format!("journal file {slot} of shard {shard}"),
            FileName::Manifest => format!("the manifest of shard {shard}"),
            FileName::Rescue(partition) => {
                format!("the rescue file of {}", self.partition(partition))
            }
            FileName::Directory => "all segments".to_owned(),
            FileName::Segment(segment) => {
                format!("segment {} of {}", segment.name(), self.partition(segment.partition))
            }
        }
    }

    /// A partition as Kafka prints it, with the topic's id if the topic was deleted.
    fn partition(&self, partition: TopicPartition) -> String {
        let TopicPartition { topic, index } = partition;
        match self.image.topic_by_id(topic) {
            Some(found) => format!("{}-{}", found.name, index.0),
            None => format!("{topic}-{}", index.0),
        }
    }
}

/// Bytes for people: three digits or more.
fn size(bytes: u64) -> String {
    let (shift, unit) = match bytes {
        0..10_240 => (0, "B"),
        10_240..10_485_760 => (10, "KiB"),
        10_485_760..10_737_418_240 => (20, "MiB"),
        _ => (30, "GiB"),
    };
    format!("{} {unit}", bytes >> shift)
}

fn reason(failure: Failure) -> String {
    match failure {
        Failure::Full => "no space left on the device".to_owned(),
        Failure::Missing => "the file is missing".to_owned(),
        Failure::Short => "the file is shorter than what was written to it".to_owned(),
        Failure::Lost => "it does not hold what was written to it".to_owned(),
        Failure::Offline => "it is offline".to_owned(),
        Failure::Io(code) => std::io::Error::from_raw_os_error(code).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_core::id::{Offset, PartitionIndex};

    fn segment() -> SegmentId {
        let partition = TopicPartition { topic: TopicId([0; 16]), index: PartitionIndex(3) };
        SegmentId::new(partition, Offset(42))
    }

    fn damaged() -> Notice {
        use corelog_core::log::{Cause, Damage};
        let (from, until, cause) = (Offset(50), Offset(60), Cause::Checksum);
        let damage = Damage { segment: segment(), at: 4096, end: 5000, from, until, cause };
        Notice::Damaged(Box::new(DamageNotice { damage, is_replicated: false }))
    }

    fn disk_full(evidence: Evidence) -> Notice {
        let shortage = Shortage { free: 300 << 20, kept_back: 336 << 20, evidence };
        let largest = vec![(TopicId([0; 16]), 20 << 30), (TopicId([9; 16]), 1000)];
        Notice::DiskFull(Box::new(DiskFull { shortage, largest }))
    }

    #[test]
    fn notices_say_what_where_and_what_to_do() {
        let eio = Failure::Io(5);
        for (notice, severity, what, remedy) in [
            (
                Notice::ShardOffline(FileName::Journal(2), eio),
                Severity::Error,
                "shard 1 is offline: writing journal file 2 of shard 1 in /b failed: Input/output",
                "restart",
            ),
            (
                Notice::ShardOffline(FileName::Manifest, Failure::Missing),
                Severity::Error,
                "the manifest of shard 1 in /b failed: the file is missing",
                "restart",
            ),
            (
                Notice::DirectoryOffline(FileName::Directory, eio),
                Severity::Error,
                "data directory /b is offline: syncing all segments failed",
                "restart",
            ),
            (
                Notice::DirectoryOffline(FileName::Segment(segment()), Failure::Lost),
                Severity::Error,
                "AAAAAAAA-3 failed: it does not hold what was written to it",
                "restart",
            ),
            (
                Notice::PartitionOffline(segment(), Failure::Missing),
                Severity::Error,
                "00042 in /b failed: the file is missing",
                "put the file back",
            ),
            (
                Notice::PartitionOffline(segment(), Failure::Full),
                Severity::Error,
                "partition AAAAAAAAAAAAAAAAAAAAAA-3 is offline: writing segment \
                 00000000000000000042 in /b failed: no space left",
                "rescue/",
            ),
            (
                Notice::IndexRebuilt(segment(), Lack::Damaged),
                Severity::Warn,
                "00042 of AAAAAAAAAAAAAAAAAAAAAA-3 in /b was damaged",
                "dmesg",
            ),
            (
                Notice::IndexRebuilt(segment(), Lack::Unfinished),
                Severity::Once,
                "was not complete",
                "nothing to do",
            ),
            (damaged(), Severity::Error, "in /b: offsets 50 to 59 are damaged", "smartctl"),
        ] {
            check(&notice, severity, what, remedy);
        }
    }

    #[test]
    fn a_full_disk_is_told_with_what_is_free_and_what_takes_it() {
        for (notice, severity, what, remedy) in [
            (
                disk_full(Evidence::Measured),
                Severity::Error,
                "the disk is full, producers are refused: in /b, 300 MiB are free, 336 MiB are \
                 kept back; the largest topics are AAAAAAAAAAAAAAAAAAAAAA (20 GiB), \
                 CQkJCQkJCQkJCQkJCQkJCQ (1000 B)",
                "disk.reserve.bytes",
            ),
            (
                disk_full(Evidence::ByWrite),
                Severity::Error,
                "a write was refused, with 300 MiB said to be free",
                "without a restart",
            ),
            (
                Notice::DiskFreed { free: 9 << 10 },
                Severity::Info,
                "the disk has room again, producers are served: in /b, 9216 B are free",
                "nothing to do",
            ),
        ] {
            check(&notice, severity, what, remedy);
        }
    }

    #[test]
    fn retention_names_offsets_bytes_and_reason() {
        let (partition, from, until) = (segment().partition, Offset(5), Offset(10));
        for (retention_ms, retention_bytes, reason) in [
            (Some(3_000), None, "they are older than retention.ms=3000"),
            (None, Some(7), "the log exceeds retention.bytes=7"),
            (Some(1), Some(7), "they are older than retention.ms=1, and the log exceeds"),
        ] {
            let expired =
                Expired { partition, from, until, bytes: 90, retention_ms, retention_bytes };
            let line = format!("offsets 5 to 9 of AAAAAAAAAAAAAAAAAAAAAA-3, 90 B: {reason}");
            check(&Notice::Expired(expired.into()), Severity::Info, &line, "nothing");
        }
        let more = Notice::MoreExpired { deletions: 4, bytes: 90 };
        check(&more, Severity::Info, "4 more deletions on shard 1, 90 B", "topic describe");
    }

    #[test]
    fn moves_name_their_target() {
        let (partition, to) = (segment().partition, DirectoryIndex(0));
        check(&Notice::Moved(partition, to), Severity::Info, "-3 has moved to /a", "nothing");
        let pin = Notice::Pin(PinNotice::NoShard("orders".into()));
        check(&pin, Severity::Warn, "pinned.cores of topic orders", "treated as unpinned");
        let pin = Notice::Pin(PinNotice::Delayed(partition, Delay::DiskFull));
        check(&pin, Severity::Warn, "-3 stays on shard", "free some space");
        let failed = Notice::NotMoved(partition, to, "why".into());
        check(&failed, Severity::Warn, "-3 has not moved to /a: why", "again");
    }

    #[test]
    fn an_unrepairable_replica_announces_its_rebuild() {
        use corelog_core::io::notice::repair::RepairNotice;
        let notice = Notice::Repair(segment().partition, RepairNotice::Unrepairable);
        check(&notice, Severity::Error, "-3 is offline on this broker", "rebuilt from its leader");
    }

    #[test]
    fn a_plan_of_the_balancer_says_what_moves_where_and_why() {
        let log = Subject::Log(segment().partition);
        let connection = Subject::Connection(corelog_core::placement::load::ConnectionId(1));
        let rows: [(&[Subject], bool, &str); 3] = [
            (
                &[connection, log],
                false,
                "shard 2 has 180% of the mean load; moving partition AAAAAAAAAAAAAAAAAAAAAA-3 from \
                 shard 2 to 0, a connection from shard 2 to 0",
            ),
            (&[connection], true, "room for them again; moving a connection from shard 2 to 0"),
            (&[log; 128], false, "to 0 and 122 more (partitions: 128, connections: 0)"),
        ];
        for (subjects, is_return, what) in rows {
            let (busiest, to) = (ShardId(2), ShardId(0));
            let moves = subjects.iter().map(|&subject| Move { subject, from: busiest, to });
            let plan = Plan { moves: moves.collect(), busiest, percent_of_mean: 180, is_return };
            check(&Notice::Balanced(plan), Severity::Info, what, "shards.balance.enable");
        }
    }

    fn check(notice: &Notice, severity: Severity, what: &str, remedy: &str) {
        let directories = &["/a", "/b"].map(|path| LogDirectory {
            path: path.into(),
            id: [0; 16],
            is_buffered: false,
        });
        let image = &Image::default();
        let names = Names { shard: ShardId(1), directory: DirectoryIndex(1), directories, image };
        let (found, words) = words(&names, notice);
        assert_eq!(found, severity, "{words}");
        assert!(words.what.contains(what), "{words} lacks {what}");
        assert!(words.remedy.contains(remedy), "{words} lacks {remedy}");
    }
}
