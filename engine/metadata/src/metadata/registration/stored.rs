//! `registration.properties`: the state that a cluster's broker needs to claim a clean shutdown
//! after a restart, and its [`Anchors`]. Losing the file makes a start unclean.

use std::collections::BTreeMap;

use crate::id::{BrokerEpoch, PartitionIndex, TopicId, TopicPartition};
use crate::metadata::record::DirectoryId;
use crate::metadata::recorded::Anchors;

/// The version of the file. Any other is treated as a missing file.
const VERSION: &str = "1";

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRegistration {
    /// The start that has written it.
    pub start: u32,
    /// The incarnation id. It is stored before it is sent to a controller.
    pub incarnation: [u8; 16],
    /// The latest broker epoch since which the directories have lost nothing.
    pub epoch: Option<BrokerEpoch>,
    /// The fingerprint of the host on which the incarnation has run.
    pub host: Option<u128>,
    /// The fingerprint of each directory.
    pub directories: BTreeMap<DirectoryId, u128>,
    /// How the run has gone so far.
    pub state: RunState,
    /// The replicas that are not where the stored metadata, or those being stored, may say.
    pub anchors: Anchors,
}

/// How a run has gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    /// It is running, or has crashed.
    Running,
    /// It has written all records and stopped.
    Stopped,
    /// A partition or directory has gone offline.
    Damaged,
}

const STATES: [(RunState, &str); 3] = [
    (RunState::Running, "running"),
    (RunState::Stopped, "stopped"),
    (RunState::Damaged, "damaged"),
];

impl StoredRegistration {
    /// The file's name in the metadata directory.
    pub const FILE: &str = "registration.properties";

    /// The text of the file. Its last line is a checksum of the others.
    #[must_use]
    pub fn encode(&self) -> String {
        let directory = |(id, print): (&DirectoryId, &u128)| format!("{}:{print:x}", TopicId(id.0));
        let directories: Vec<_> = self.directories.iter().map(directory).collect();
        let state = STATES.iter().find(|(state, _)| *state == self.state).expect("a state's name");
        let lines = [
            ("version", VERSION.to_owned()),
            ("start", self.start.to_string()),
            ("incarnation.id", TopicId(self.incarnation).to_string()),
            ("broker.epoch", self.epoch.unwrap_or(BrokerEpoch::NONE).0.to_string()),
            ("host", self.host.map_or_else(String::new, |host| format!("{host:x}"))),
            ("directories", directories.join(",")),
            ("state", state.1.to_owned()),
        ];
        let mut text = lines.map(|(key, value)| format!("{key}={value}\n")).concat();
        if !self.anchors.is_empty() {
            let anchor = |(one, id): (&TopicPartition, &DirectoryId)| {
                format!("{}:{}:{}", one.topic, one.index.0, TopicId(id.0))
            };
            let anchors = Vec::from_iter(self.anchors.iter().map(anchor)).join(",");
            text = format!("{text}anchors={anchors}\n");
        }
        format!("{text}crc={:08x}\n", crc32c::crc32c(text.as_bytes()))
    }

    /// `None` if the file is damaged or has another version.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<StoredRegistration> {
        let (text, crc) = str::from_utf8(bytes).ok()?.rsplit_once("crc=")?;
        let values: BTreeMap<_, _> = text.lines().filter_map(|line| line.split_once('=')).collect();
        let value = |key| values.get(key).copied();
        let is_whole = crc == format!("{:08x}\n", crc32c::crc32c(text.as_bytes()));
        if !is_whole || value("version")? != VERSION {
            return None;
        }
        let fingerprint = |text| u128::from_str_radix(text, 16).ok();
        let directories = value("directories")?.split_terminator(',').map(|entry| {
            let (id, print) = entry.split_once(':')?;
            Some((DirectoryId(TopicId::parse(id)?.0), fingerprint(print)?))
        });
        let anchors = value("anchors").unwrap_or_default().split_terminator(',').map(|entry| {
            let mut fields = entry.split(':');
            let topic = TopicId::parse(fields.next()?)?;
            let index = PartitionIndex(fields.next()?.parse().ok()?);
            Some((TopicPartition { topic, index }, DirectoryId(TopicId::parse(fields.next()?)?.0)))
        });
        let epoch = BrokerEpoch(value("broker.epoch")?.parse().ok()?);
        Some(StoredRegistration {
            start: value("start")?.parse().ok()?,
            incarnation: TopicId::parse(value("incarnation.id")?)?.0,
            epoch: (epoch != BrokerEpoch::NONE).then_some(epoch),
            host: fingerprint(value("host")?),
            directories: directories.collect::<Option<_>>()?,
            state: STATES.iter().find(|(_, name)| Some(*name) == value("state"))?.0,
            anchors: anchors.collect::<Option<_>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_whole_or_not_at_all() {
        let rows = [
            (Some(BrokerEpoch(0)), Some(u128::MAX), RunState::Running),
            (Some(BrokerEpoch(1346)), Some(0), RunState::Stopped),
            (None, None, RunState::Damaged),
        ];
        for (count, (epoch, host, state)) in (0..).zip(rows) {
            let at = |index| TopicPartition { topic: TopicId([9; 16]), index };
            let anchors = (0..count).map(|index| (at(PartitionIndex(index)), DirectoryId([4; 16])));
            let directories = [(DirectoryId([3; 16]), 7), (DirectoryId([4; 16]), 0)].into();
            let stored = StoredRegistration {
                start: 9,
                incarnation: [5; 16],
                epoch,
                host,
                directories,
                state,
                anchors: anchors.collect(),
            };
            let bytes = stored.encode().into_bytes();
            assert_eq!(StoredRegistration::decode(&bytes), Some(stored));
            for at in 0..bytes.len() {
                assert_eq!(StoredRegistration::decode(&bytes[..at]), None, "{at} bytes");
                let mut flipped = bytes.clone();
                flipped[at] ^= 1;
                assert_eq!(StoredRegistration::decode(&flipped), None, "byte {at}");
            }
        }
    }
}
