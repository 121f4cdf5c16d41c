//! A segment that somebody removes or cuts under a running broker: its partition goes offline, the
//! others go on, and no file is made anew in the middle of a log.

use std::fs;
use std::path::{Path, PathBuf};

use crate::common::client::{Client, batch, partition};
use crate::common::dir::TestDir;
use crate::common::{Broker, eventually, settings};
use corelog_core::id::TopicId;
use corelog_core::limits::DirectLimits;

/// Bytes of a batch.
const LEN: usize = 100_000;

/// More than memory holds: so many batches are flushed in part.
const ENOUGH: u64 = 150;

fn segments(root: &Path, topic: TopicId, index: u32) -> Vec<PathBuf> {
    let directory = root.join("topics").join(topic.to_string()).join(index.to_string());
    let names = fs::read_dir(directory).into_iter().flatten();
    let paths = names.map(|entry| entry.expect("readable").path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect()
}

fn size(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |facts| facts.len())
}

#[test]
fn a_segment_that_vanishes_takes_its_partition_offline_and_no_other() {
    let removed: fn(&Path) = |path| fs::remove_file(path).expect("removed");
    let cut: fn(&Path) = |path| {
        fs::File::options().write(true).open(path).and_then(|f| f.set_len(4096)).expect("cut");
    };
    let (journal, direct) = (DirectLimits::NOTHING, DirectLimits::default());
    for (vanish, left, direct) in
        [(removed, 0, journal), (cut, 4096, journal), (removed, 0, direct), (cut, 4096, direct)]
    {
        let dir = TestDir::new();
        let settings = || {
            let mut settings = settings(dir.path(), 1);
            settings.limits.direct = direct;
            settings
        };
        let broker = Broker::start(settings());
        let mut client = Client::connect(broker.address());
        let topic = client.create("numbers", 2);
        let (hit, spared) = (partition(topic, 0), partition(topic, 1));
        for number in 0..ENOUGH {
            client.append(hit, &batch(number, LEN)).expect("appended");
        }
        let mut written = Vec::new();
        eventually("a segment is written", || {
            written = segments(dir.path(), topic, 0);
            written.first().is_some_and(|path| size(path) > 1 << 20)
        });
        vanish(&written[0]);
        let mut number = ENOUGH;
        eventually("its partition is offline", || {
            number += 1;
            client.append(hit, &batch(number, LEN)).is_err()
        });
        assert_eq!(size(&written[0]), left, "nothing was written there");
        assert_eq!(client.append(spared, &batch(1, LEN)), Ok(0));
        // The refusal does not wait for the file: the journal has the records until it is durable.
        let rescued = || fs::read_dir(dir.path().join("rescue")).expect("readable");
        eventually("a rescue file is complete", || {
            let mut paths = rescued().map(|entry| entry.expect("readable").path());
            paths.any(|path| path.extension().is_some_and(|extension| extension == "rescue"))
        });
        assert_eq!(rescued().count(), 1, "what the segment did not take");
        broker.stop();

        // What is lost is not passed over in silence by the next start either.
        let broker = Broker::start(settings());
        let mut client = Client::connect(broker.address());
        client.append(hit, &batch(number, LEN)).expect_err("offline");
        assert_eq!(client.append(spared, &batch(2, LEN)), Ok(1));
        assert_eq!(size(&written[0]), left, "nothing was written there");
        broker.stop();
    }
}
