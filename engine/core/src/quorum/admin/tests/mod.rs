//! Tests of an operator's commands, and the cluster that they run against.

mod configs;
mod features;
mod placement;
mod shards;
mod topics;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::{BufMut, BytesMut};

use crate::big_endian::{put_list, put_nullable_string, put_string, put_tagged};
use crate::id::{PartitionIndex, TopicId};
use crate::metadata::command::{Command, Outcome};
use crate::metadata::image::PartitionState;
use crate::metadata::record::{
    Broker, BrokerId, ConfigRecord, ConfigResource, DirectoryId, PartitionRecord,
};
use crate::metadata::{Controller, Image, Record, Refusal, first_state};
use crate::quorum::admin::{controller_features, decide};
use crate::quorum::draft::Draft;
use crate::settings::cluster::{CORELOG_LEVELS, CORELOG_VERSION};
use crate::settings::controller::{ControllerSettings, DRAINED_NODES};

type Pairs<'a> = &'a [(&'a str, &'a str)];
type Levels = Vec<(&'static str, RangeInclusive<i16>)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Active,
    Fenced,
    ShuttingDown,
    Drained,
    Cordoned,
    /// Active, with two directories of which one is cordoned.
    TwoDirectories,
}

struct Cluster {
    settings: ControllerSettings,
    image: Image,
}

impl Cluster {
    /// Brokers 0, 1, ... with these racks and states.
    fn of(brokers: &[(Option<&str>, State)]) -> Cluster {
        // Every record would get a batch of its own, were a command not atomic.
        let settings = ControllerSettings {
            batch_records: 1,
            min_insync_replicas: Some(2),
            ..Default::default()
        };
        let mut cluster = Cluster { settings, image: Image::default() };
        cluster.replay(Controller::bootstrap(&[("group.version", 1)]));
        let mut drained = Vec::new();
        for (id, (rack, state)) in (0..).zip(brokers) {
            let levels = controller_features().chain([(CORELOG_VERSION, CORELOG_LEVELS)]);
            cluster.replay([broker_record(id, *rack, *state, &levels.collect())]);
            drained.extend((*state == State::Drained).then(|| id.to_string()));
        }
        if !drained.is_empty() {
            cluster.replay([broker_config("", DRAINED_NODES, &drained.join(","))]);
        }
        cluster
    }

    fn without_racks(states: &[State]) -> Cluster {
        Cluster::of(&states.iter().map(|state| (None, *state)).collect::<Vec<_>>())
    }

    fn replay(&mut self, records: impl IntoIterator<Item = Record>) {
        records.into_iter().for_each(|record| self.image.replay(&record).unwrap());
    }

    /// Adds a topic of one partition on brokers 0 and 1, after `edit`.
    fn add_topic(&mut self, name: &str, edit: impl FnOnce(&mut PartitionRecord)) {
        let id = topic_id(100 + self.image.topic_count() as u64);
        let leader = Broker { id: BrokerId(0), directory: directory(0, 0) };
        let mut state = first_state(leader, id, PartitionIndex(0));
        (state.replicas, state.directories) = (ids(&[0, 1]), Vec::new());
        edit(&mut state);
        self.replay([Record::Topic { name: name.into(), id }, Record::Partition(state)]);
    }

    /// Decides and commits a command; its outcome and records.
    fn run(&mut self, command: &Command) -> (Result<Outcome, Refusal>, Vec<Record>) {
        let mut draft = Draft::new(&self.settings, self.image.clone());
        let outcome = decide(&mut draft, command);
        let drafted = draft.finish().unwrap();
        assert!(drafted.batches.len() <= 1, "{:?}", drafted.batches);
        self.image = drafted.image;
        (outcome, drafted.batches.concat())
    }

    fn partition(&self, topic: &str, index: u32) -> PartitionState<'_> {
        self.image.topic(topic).unwrap().partition(PartitionIndex(index)).unwrap()
    }
}

fn ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn topic_id(number: u64) -> TopicId {
    TopicId((u128::from(number) + 2).to_be_bytes())
}

fn directory(broker: i32, number: u8) -> DirectoryId {
    let mut id = [broker as u8; 16];
    (id[0], id[1]) = (0xdd, number);
    DirectoryId(id)
}

fn pairs(pairs: Pairs<'_>) -> Arc<BTreeMap<String, String>> {
    Arc::new(pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect())
}

fn broker_config(broker: &str, name: &str, value: &str) -> Record {
    Record::Config(ConfigRecord {
        resource: ConfigResource::Broker,
        resource_name: broker.to_owned(),
        name: name.to_owned(),
        value: Some(value.to_owned()),
    })
}

/// An empty list of listeners, and these features.
fn put_features(out: &mut BytesMut, features: &Levels) {
    out.put_u8(1);
    put_list(out, features, |out, (name, levels)| {
        put_string(out, name);
        out.put_i16(*levels.start());
        out.put_i16(*levels.end());
        put_tagged(out, &[]);
    });
}

fn broker_record(id: i32, rack: Option<&str>, state: State, features: &Levels) -> Record {
    let mut out = BytesMut::from(&[1, 0, 4][..]);
    out.put_i32(id);
    // Not migrating, the incarnation and the epoch.
    out.put_bytes(0, 1 + 16 + 8);
    put_features(&mut out, features);
    put_nullable_string(&mut out, rack);
    out.put_slice(&[(state == State::Fenced).into(), (state == State::ShuttingDown).into()]);
    let (all, cordoned): (&[u8], &[u8]) = match state {
        State::Cordoned => (&[0], &[0]),
        State::TwoDirectories => (&[0, 1], &[0]),
        _ => (&[0], &[]),
    };
    let list = |numbers: &[u8]| {
        let mut list = BytesMut::new();
        put_list(&mut list, numbers, |out, number| out.put_slice(&directory(id, *number).0));
        list
    };
    put_tagged(&mut out, &[(0, list(all)), (1, list(cordoned))]);
    Record::decode(&out).unwrap()
}

fn controller_record(id: i32, features: &Levels) -> Record {
    let mut out = BytesMut::from(&[1, 27, 0][..]);
    out.put_i32(id);
    // The incarnation, and not ready to migrate.
    out.put_bytes(0, 16 + 1);
    put_features(&mut out, features);
    put_tagged(&mut out, &[]);
    Record::decode(&out).unwrap()
}

/// Short descriptions of config, feature and ClearElr records.
fn shown(records: &[Record]) -> Vec<String> {
    let show = |record: &Record| match record {
        Record::Config(ConfigRecord { resource_name, name, value, .. }) => {
            format!("{resource_name}/{name}={}", value.as_deref().unwrap_or("null"))
        }
        Record::FeatureLevel { name, level } => format!("{name}={level}"),
        Record::Other(other) => other.name().to_owned(),
        other => panic!("{other:?}"),
    };
    records.iter().map(show).collect()
}
