//! A Kafka broker that serves many measurements, so that its JVM is warmed only once.
//!
//! It idles between them. SIGSTOP would let its session expire, and its controller would fence it.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use corelog_wire::messages::metadata::MetadataRequest;

use crate::broker::{Broker, Launch};
use crate::client::{PATIENCE, connect};
use crate::failure::Failure;
use crate::held::Temporary;
use crate::topic;

/// By default Kafka removes a deleted topic's files after a minute, and none in its first 30 s.
pub(crate) const PROMPT_DELETION: [&str; 2] =
    ["log.segment.delete.delay.ms=500", "log.initial.task.delay.ms=500"];
const POLL: Duration = Duration::from_millis(100);

/// The fields are dropped in order: the process is killed before its files are removed.
#[derive(Debug)]
pub(crate) struct WarmBroker {
    pub(crate) broker: Broker,
    pub(crate) launch: Launch,
    pub(crate) dir: Temporary,
    pub(crate) log: Temporary,
}

impl WarmBroker {
    /// Deletes all topics except the internal ones, and waits until their files are gone.
    ///
    /// # Errors
    /// The broker refuses, or keeps the files.
    pub(crate) fn clear(&self) -> Result<(), Failure> {
        let mut connection = connect(&self.launch.address)?;
        let all = connection.call(&MetadataRequest { topics: None, ..Default::default() })?;
        let topics = all.topics.into_iter().filter(|topic| !topic.is_internal);
        let names: Vec<_> = topics.filter_map(|topic| topic.name).collect();
        for name in &names {
            topic::delete(&mut connection, name)?;
        }
        let deadline = Instant::now() + PATIENCE;
        for name in &names {
            while has_partition(self.dir.path(), name) {
                if Instant::now() > deadline {
                    return Err(Failure::NotDeleted(name.to_string()));
                }
                thread::sleep(POLL);
            }
        }
        Ok(())
    }
}

/// Whether a directory below `dir` is named like a partition of the topic.
fn has_partition(dir: &Path, topic: &str) -> bool {
    let prefix = format!("{topic}-");
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter(|entry| entry.path().is_dir()).any(|entry| {
        entry.file_name().to_string_lossy().starts_with(&prefix)
            || has_partition(&entry.path(), topic)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_that_awaits_deletion_is_found() {
        let name = format!("corelog-bench-warm-{}", std::process::id());
        let dir = Temporary::new(std::env::temp_dir().join(name));
        fs::create_dir_all(dir.path().join("logs/bench-0.5f3a-delete")).expect("a directory");
        fs::write(dir.path().join("logs/cleaner-offset-checkpoint"), "").expect("a file");
        for (topic, expected) in [("bench", true), ("ben", false), ("cleaner", false)] {
            assert_eq!(has_partition(dir.path(), topic), expected, "{topic}");
        }
    }
}
