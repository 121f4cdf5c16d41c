//! The brokers' commands for tiered storage, on a single node.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::id::{LeaderEpoch, PartitionIndex, ProducerId, TopicId, TopicPartition};
use crate::metadata::command::{AlterConfigs, Alteration, Configured, Mode, TopicRef};
use crate::metadata::record::{Broker, BrokerId, DirectoryId};
use crate::metadata::tiering::{LeaderHold, RestoredTopic, TieringCommand};
use crate::metadata::{Command, Controller, Image, Outcome, Record};
use crate::tiered::restores::{self, Restore};
use crate::tiered::{self, ENABLE, OWNER, RESTORING};

const FIRST: TopicPartition = TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(0) };
const SOURCE: TopicId = TopicId([9; 16]);
const DIRECTORIES: [DirectoryId; 2] = [DirectoryId([3; 16]), DirectoryId([4; 16])];

/// The command of a word such as `hold=5,9`.
fn command(image: &Image, word: &str) -> Command {
    let (verb, value) = word.split_once('=').unwrap_or((word, ""));
    let number = |at| value.split(',').nth(at).map_or(0, |text| text.parse::<i32>().unwrap());
    let configs = |name: &str, to: &str| Arc::new(BTreeMap::from([(name.into(), to.into())]));
    let set = |name: &str| {
        TieringCommand::SetConfigs(vec![(name.into(), (!value.is_empty()).then(|| value.into()))])
    };
    let alter = |of, from, to| {
        let alterations = vec![Alteration { of, from, to }];
        Command::AlterConfigs(AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 })
    };
    let topic = |configs, epoch| RestoredTopic {
        name: "t".into(),
        id: TopicId([number(0) as u8; 16]),
        partitions: number(1) as u32,
        replication_factor: 3,
        configs,
        leader_epoch: LeaderEpoch(epoch),
    };
    Command::Tiering(match verb {
        "owner" => set(OWNER),
        "restoring" => set(RESTORING),
        "ordinary" => set("log.retention.ms"),
        "begin" => TieringCommand::BeginRestore { owner: value.into(), marker: "1".into() },
        "topic" => TieringCommand::RestoreTopic(topic(configs(ENABLE, "true"), 5)),
        "copy" => {
            let configs = [restores::WRITER, (ENABLE, "true")].map(|(k, v)| (k.into(), v.into()));
            let origin = Restore { source: SOURCE, source_name: "s".into(), ..Restore::default() };
            TieringCommand::BeginTopic(topic(Arc::new(configs.into()), 0), origin.to_string())
        }
        "open" => TieringCommand::OpenTopic(FIRST.topic, vec![(restores::WRITER.0.into(), None)]),
        "ids" => {
            let (broker, next) = (BrokerId::NONE, ProducerId(number(0).into()));
            TieringCommand::Restore(vec![Record::ProducerIds { broker, broker_epoch: -1, next }])
        }
        "config" => TieringCommand::Restore(vec![tiered::config_record(value, Some("1"))]),
        "hold" => {
            let [epoch, least] = [0, 1].map(|at| LeaderEpoch(number(at)));
            TieringCommand::Hold(vec![LeaderHold { partition: FIRST, epoch, least }; 2])
        }
        "release" => TieringCommand::Release(FIRST, LeaderEpoch(number(0))),
        "start" => return Command::ElectLeaders(vec![(FIRST, LeaderEpoch(number(0)))]),
        "lose" => return Command::AssignDirectories(vec![(FIRST, None)]),
        "delete" => return Command::DeleteTopics(vec![TopicRef::ById(FIRST.topic)]),
        "enable" => {
            let from = image.topic("t").unwrap().configs.clone();
            return alter(Configured::Topic("t".into()), from, configs(ENABLE, value));
        }
        "replace" => {
            return alter(Configured::Broker(None), Arc::default(), configs(value, "1"));
        }
        _ => panic!("{word}"),
    })
}

/// The image after these commands. Those after a `!` must be refused.
fn after(words: &str) -> Arc<Image> {
    let broker = Broker { id: BrokerId(1), directory: DIRECTORIES[0] };
    let mut controller = Controller::new(broker, Image::default()).using(DIRECTORIES.into());
    for word in words.split_whitespace() {
        let command = command(controller.image(), word.trim_start_matches('!'));
        if let Command::Tiering(command) = &command {
            let bytes = command.encode();
            assert_eq!(TieringCommand::decode(&bytes).as_ref(), Ok(command));
            assert!((0..bytes.len()).all(|len| TieringCommand::decode(&bytes[..len]).is_err()));
        }
        let decision = controller.decide(&command);
        let is_refused = match decision.outcome.unwrap() {
            Outcome::Tiering(result) => result.is_err(),
            Outcome::Altered(results) => results[0].is_err(),
            _ => false,
        };
        assert_eq!(is_refused, word.starts_with('!'), "{word} in {words}");
        controller.replay(&decision.records).unwrap();
    }
    controller.image().clone()
}

#[test]
fn a_hold_lasts_until_its_leader_is_released() {
    for (words, is_held, epoch) in [
        ("", true, 5),
        ("release=5 release=5 release=6", false, 6),
        ("start=0 release=5", true, 6),
        ("start=50", true, 50),
        ("release=5 start=0", false, 7),
        ("hold=5,90 hold=5,99", true, 90),
        ("release=5 hold=5,90", false, 6),
        ("release=5 hold=6", true, 7),
        ("release=5 start=0 !hold=6", false, 7),
        ("release=5 start=0 start=0 !hold=6 hold=8", true, 9),
        ("!hold=5,2147483647", true, 5),
        ("release=5 lose", true, 6),
        ("enable=false hold=6 enable=true", false, 6),
    ] {
        let image = after(&format!("begin=a topic=7,1 restoring {words}"));
        let found = (tiered::is_held(&image, FIRST), image.partition(FIRST).unwrap().epochs.leader);
        assert_eq!(found, (is_held, LeaderEpoch(epoch)), "{words}");
        let directory = DIRECTORIES[usize::from(words.contains("lose"))];
        assert_eq!(image.directory(FIRST), Some(directory), "{words}");
    }
}

#[test]
fn only_a_restore_replaces_the_owner_or_chooses_ids() {
    // The owner, the partitions, the remembered deletions and the first producer id.
    for (words, expected) in [
        ("owner=a owner=a !owner=b !owner !ordinary=1 !restoring=1", ("a", 0, 0, 0)),
        ("owner=a !replace=remote.log.storage.owner replace=log.retention.ms", ("a", 0, 0, 0)),
        ("owner=a !topic=7,1 !ids=9 !config=x begin=b config=x", ("b", 0, 0, 0)),
        ("begin=a !config=remote.log.storage.owner !topic=0,1 !topic=7,0", ("a", 0, 0, 0)),
        ("begin=a topic=7,1 topic=7,3 topic=7,2 !topic=8,1 begin=a !begin=b", ("a", 3, 0, 0)),
        ("begin=a topic=7,1 restoring !begin=a !topic=7,2", ("a", 1, 0, 0)),
        ("begin=a topic=7,1 delete !topic=7,1", ("a", 0, 1, 0)),
        ("begin=a ids=9 ids=9 ids=5", ("a", 0, 0, 9)),
    ] {
        // As a snapshot has it.
        let mut image = Image::default();
        after(words).records().for_each(|record| image.replay(&record).unwrap());
        let (owner, first_id) = (tiered::owner(&image).unwrap(), tiered::first_producer_id(&image));
        let found = (owner, image.partition_count(), tiered::deleted(&image).count(), first_id.0);
        assert_eq!((found, image.next_producer_id()), (expected, first_id), "{words}");
        assert!(!image.broker_configs(None).keys().any(|name| tiered::is_reserved(name)));
    }
}

#[test]
fn a_restored_topic_keeps_its_source_from_expiring_until_it_is_open_or_deleted() {
    // The partitions, whether the source is in use, and the stale configs.
    for (words, expected) in [
        ("!open copy=7,1 copy=7,3 copy=7,2 !copy=8,1", (3, true, 0)),
        ("copy=7,1 open open !copy=7,2", (1, false, 0)),
        ("copy=7,1 delete !open !copy=7,1", (0, false, 1)),
        ("begin=a !copy=7,1", (0, false, 0)),
    ] {
        let image = after(&format!("owner=a {words}"));
        let is_source = restores::is_source(&image, SOURCE);
        let found = (image.partition_count(), is_source, restores::stale(&image).count());
        assert_eq!(found, expected, "{words}");
        assert!(!tiered::is_held(&image, FIRST) && !restores::is_source(&image, FIRST.topic));
    }
}
