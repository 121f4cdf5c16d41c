//! A cluster of five brokers and one topic, written as words. A list of brokers is their digits.
//!
//! - A partition: `123 isr=12 leader=1 elr=3 last=1 add=3 remove=1 recovering epoch=1`. The first
//!   word is the replicas, and `epoch` the leader epoch. Empty lists and epoch 0 are left out.
//! - The cluster: `fenced=1 stopping=2 cordoned=3 drained=4 min=2 unclean no-elr tiered`.

mod departure;
mod elections;
mod holds;
mod isr;
mod moves;
mod power_loss;
mod reassignment;

use bytes::BufMut;

use crate::id::{BrokerEpoch, LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use crate::metadata::record::{
    BrokerId, ConfigRecord, ConfigResource, DirectoryId, LeaderRecovery, PartitionRecord,
};
use crate::metadata::{Image, Record};
use crate::quorum::draft::Draft;
use crate::quorum::notice::ControllerNotice;
use crate::quorum::partitions::ELR_VERSION;
use crate::settings::controller::{ControllerSettings, DRAINED_NODES};
use crate::tiered;

const TOPIC: TopicId = TopicId([7; 16]);

#[derive(Clone)]
struct Cluster {
    settings: ControllerSettings,
    image: Image,
    /// Of all decisions so far, without the records of last moves.
    records: usize,
    unclean_elections: u64,
    notices: Vec<ControllerNotice>,
}

impl Cluster {
    fn new(cluster: &str, partitions: &[&str]) -> Cluster {
        let (settings, image) = (ControllerSettings::default(), Image::default());
        let mut new =
            Cluster { settings, image, records: 0, unclean_elections: 0, notices: vec![] };
        let level = i16::from(!has(cluster, "no-elr"));
        new.replay(Record::FeatureLevel { name: ELR_VERSION.to_owned(), level });
        ids("12345").into_iter().for_each(|id| new.register(id, cluster, &[directory(id)]));
        new.replay(Record::Topic { name: "t".into(), id: TOPIC });
        (0..).zip(partitions).for_each(|(index, words)| new.replay(partition(index, words)));
        if let Some(min) = value(cluster, "min") {
            new.configure("t", "min.insync.replicas", min);
        }
        if has(cluster, "tiered") {
            new.configure("", tiered::OWNER, "a");
            new.configure("t", tiered::ENABLE, "true");
        }
        if has(cluster, "unclean") {
            new.configure("t", "unclean.leader.election.enable", "true");
        }
        let drained = Vec::from_iter(list(cluster, "drained").iter().map(|id| id.0.to_string()));
        new.configure("", DRAINED_NODES, &drained.join(", "));
        new
    }

    fn replay(&mut self, record: Record) {
        self.image.replay(&record).unwrap();
    }

    /// Sets a config of the topic, or with an empty name one of all brokers.
    fn configure(&mut self, topic: &str, name: &str, value: &str) {
        self.replay(Record::Config(ConfigRecord {
            resource: if topic.is_empty() { ConfigResource::Broker } else { ConfigResource::Topic },
            resource_name: topic.to_owned(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
        }));
    }

    /// Replays a `RegisterBrokerRecord` with the broker's state in `cluster`.
    fn register(&mut self, id: BrokerId, cluster: &str, directories: &[DirectoryId]) {
        let is = |state| list(cluster, state).contains(&id);
        let mut out = vec![1, 0, 4];
        out.put_i32(id.0);
        out.put_bytes(0, 17);
        out.put_i64(epoch(id).0);
        out.put_slice(&[1, 1, 0, is("fenced").into(), is("stopping").into(), 2]);
        let cordoned = if is("cordoned") { &directories[..1] } else { &[] };
        for (tag, ids) in [(0, directories), (1, cordoned)] {
            out.put_slice(&[tag, 1 + 16 * ids.len() as u8, 1 + ids.len() as u8]);
            ids.iter().for_each(|id| out.put_slice(&id.0));
        }
        self.replay(Record::decode(&out).unwrap());
    }

    fn set_fenced(&mut self, id: BrokerId, is_fenced: bool) {
        self.register(id, if is_fenced { "fenced=12345" } else { "" }, &[directory(id)]);
    }

    fn decide<T>(&mut self, decide: impl FnOnce(&mut Draft<'_>) -> T) -> T {
        let mut draft = Draft::new(&self.settings, self.image.clone());
        let result = decide(&mut draft);
        let drafted = draft.finish().unwrap();
        self.image = drafted.image;
        for batch in &drafted.batches {
            self.records += batch.iter().filter(|record| !is_move(record)).count();
        }
        self.unclean_elections += drafted.unclean_elections;
        self.notices.extend(drafted.notices);
        result
    }

    fn show(&self, index: u32) -> String {
        let state = self.image.partition(id(index)).unwrap();
        let digits = |ids: &[BrokerId]| String::from_iter(ids.iter().map(|id| id.0.to_string()));
        let leader = Vec::from_iter(Some(state.leader).filter(|id| *id != BrokerId::NONE));
        let lists = [
            ("isr", state.isr),
            ("leader", &leader[..]),
            ("elr", state.eligible_leaders),
            ("last", state.last_eligible_leaders),
            ("add", state.adding),
            ("remove", state.removing),
        ];
        let mut words = vec![digits(state.replicas)];
        for (name, ids) in lists.into_iter().filter(|(_, ids)| !ids.is_empty()) {
            words.push(format!("{name}={}", digits(ids)));
        }
        words.extend(state.recovery.is_recovering().then(|| "recovering".into()));
        let epoch = state.epochs.leader.0;
        words.extend((epoch > 0).then(|| format!("epoch={epoch}")));
        words.join(" ")
    }

    fn directories(&self, index: u32) -> Vec<DirectoryId> {
        let replicas = self.image.topic_by_id(TOPIC).unwrap().replicas(PartitionIndex(index));
        replicas.map(|(_, directory)| directory.unwrap()).collect()
    }

    fn log(&self) -> Vec<String> {
        self.notices.iter().map(|notice| format!("{:?}: {notice}", notice.severity())).collect()
    }

    /// Checks the only partition after one decision. `after` is empty if nothing was written.
    #[track_caller]
    fn expect(&self, before: &str, after: &str, case: &str) {
        let wanted = if after.is_empty() { before } else { after };
        assert_eq!(self.show(0), wanted, "{case}");
        assert_eq!(self.records, usize::from(!after.is_empty()), "{case}");
    }
}

fn is_move(record: &Record) -> bool {
    matches!(record, Record::Config(config) if config.resource_name.starts_with("corelog.move."))
}

/// The partition epoch equals the leader epoch.
fn partition(index: u32, words: &str) -> Record {
    let replicas = ids(words.split(' ').next().unwrap());
    let epoch = value(words, "epoch").map_or(0, |epoch| epoch.parse().unwrap());
    Record::Partition(PartitionRecord {
        topic: TOPIC,
        index: PartitionIndex(index),
        directories: replicas.iter().copied().map(directory).collect(),
        replicas,
        isr: list(words, "isr"),
        removing: list(words, "remove"),
        adding: list(words, "add"),
        leader: list(words, "leader").pop().unwrap_or(BrokerId::NONE),
        recovery: recovery(words),
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: epoch,
        eligible_leaders: Some(list(words, "elr")),
        last_eligible_leaders: Some(list(words, "last")),
    })
}

fn recovery(words: &str) -> LeaderRecovery {
    if has(words, "recovering") { LeaderRecovery::Recovering } else { LeaderRecovery::Recovered }
}

fn has(words: &str, word: &str) -> bool {
    words.split(' ').any(|other| other == word)
}

fn value<'a>(words: &'a str, name: &str) -> Option<&'a str> {
    words.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
}

fn list(words: &str, name: &str) -> Vec<BrokerId> {
    ids(value(words, name).unwrap_or_default())
}

fn ids(digits: &str) -> Vec<BrokerId> {
    digits.bytes().map(|digit| BrokerId((digit - b'0').into())).collect()
}

fn id(index: u32) -> TopicPartition {
    TopicPartition { topic: TOPIC, index: PartitionIndex(index) }
}

fn directory(broker: BrokerId) -> DirectoryId {
    DirectoryId([broker.0 as u8; 16])
}

fn epoch(broker: BrokerId) -> BrokerEpoch {
    BrokerEpoch(100 + i64::from(broker.0))
}
