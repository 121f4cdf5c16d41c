//! The plan of a restore.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_base::id::{
    LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicId,
    TopicPartition,
};
use corelog_base::record::batch::stamp;
use corelog_base::record::{BatchBuilder, Codec, Marker, NewRecord, Sequence, TransactionEnd};
use corelog_coordinator::group::record::{self as group, Committed, OffsetKey};
use corelog_coordinator::share::ShareKey;
use corelog_coordinator::share::state::record::{self as share, Progress};
use corelog_coordinator::share::state::{DeliveryState, StateBatch};
use corelog_metadata::acl::{Acl, Operation, Permission, Policy};
use corelog_metadata::metadata::image::{StoredCredential, acl_record};
use corelog_metadata::metadata::record::{BrokerId, ConfigResource, HIDDEN};
use corelog_metadata::metadata::registration::Registration;
use corelog_metadata::metadata::{Image, Record};
use corelog_metadata::mirror::GROUP;
use corelog_metadata::schedule;
use corelog_metadata::tiered::grace::{GRACE_MS, Grace};
use corelog_metadata::tiered::restores::{self, Restore};
use corelog_metadata::tiered::{OWNER, RESTORING};
use corelog_remote::cluster::{ClusterObject, Revision, TopicObject};
use corelog_remote::manifest::{Claim, Name, ObjectRef, Purpose, RemoteLog, RemoteManifest};

use super::groups::{Positions, Replay};
use super::newcomers::Newcomers;
use super::ownership::{Stage, last_seen_ms, must_take, stage};
use super::positions::{Position, State};
use super::retention::{Defaults, missing};
use super::settings::{Settings, config, grant};
use super::topics::{Destination, Planned, Saved};
use crate::host::Operator;
use crate::report::Report;

const ID: TopicId = TopicId([7; 16]);

fn image(records: impl IntoIterator<Item = Record>) -> Image {
    let mut image = Image::default();
    records.into_iter().for_each(|record| image.replay(&record).expect("a valid record"));
    image
}

fn set(name: &str, value: &str) -> Record {
    config(ConfigResource::Broker, "", name, Some(&value.to_owned()))
}

fn topic(name: &str, id: u8) -> Record {
    Record::Topic { name: name.into(), id: TopicId([id; 16]) }
}

pub(super) fn pairs(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// A topic of three replicas that ends at 10, for two brokers, after a lost restore.
fn planned(name: &str, configs: &str, purpose: Purpose) -> Planned {
    let (name, configs) = (name.to_owned(), pairs(configs));
    let saved = TopicObject { name, partitions: 2, replicas: 3, configs, ..Default::default() };
    let claim = Claim { epoch: LeaderEpoch(5), incarnation: [1; 16] };
    let (owner, log) = (String::new(), RemoteLog::starting_at(Offset(10)));
    let manifest = RemoteManifest::new(owner, claim, purpose, log);
    let to = Destination { brokers: 2, internal_replicas: 3, generation: 2 };
    Planned::new((ID, saved), vec![Some(manifest), None], to)
}

fn batch(offset: i64, producer: Option<i64>, key: &[u8], value: Option<&[u8]>) -> Bytes {
    let mut builder = BatchBuilder::new(Codec::None).base_offset(Offset(offset));
    if let Some(id) = producer {
        builder = builder.producer(ProducerId(id), ProducerEpoch(0), Sequence(0)).transactional();
    }
    builder.append(NewRecord { key: Some(key), value, ..NewRecord::default() });
    builder.build().expect("a small batch")
}

fn commit(offset: i64) -> Committed {
    let (offset, metadata, time) = (Offset(offset), "".into(), Timestamp(1));
    Committed { offset, epoch: None, metadata, time, expires: None, topic: None, log_epoch: None }
}

fn marker(offset: i64, end: TransactionEnd) -> Bytes {
    let (producer, epoch) = (ProducerId(1), ProducerEpoch(0));
    let marker = Marker { end, coordinator_epoch: 0 };
    let mut bytes = marker.batch(producer, epoch, Timestamp(1)).1.to_vec();
    stamp(&mut bytes, Offset(offset), LeaderEpoch(-1));
    bytes.into()
}

#[test]
fn only_an_empty_or_restoring_cluster_takes_the_store() {
    let restoring = || vec![set(OWNER, "new"), set(RESTORING, "old"), topic("t", 1)];
    for (records, owner, expected) in [
        (vec![topic("_schemas", 1), topic("__consumer_offsets", 2)], "old", Some(Stage::New)),
        (vec![topic("t", 1)], "old", None),
        (restoring(), "old", Some(Stage::Closed)),
        (restoring(), "new", Some(Stage::Taken)),
        (restoring(), "third", None),
        (vec![set(OWNER, "new"), topic("t", 1)], "new", Some(Stage::Open)),
    ] {
        let cluster = ClusterObject { owner: owner.to_owned(), ..ClusterObject::default() };
        assert_eq!(stage(&image(records), &cluster).ok(), expected, "{owner}");
    }
}

#[test]
fn a_resumed_restore_needs_the_flag_for_an_owner_that_has_returned() {
    let closed = image([set(OWNER, "new"), set(RESTORING, "old")]);
    for (owner, renewed, take_over, expected) in [
        ("old", 70, false, Some(true)),
        ("old", 90, false, None),
        ("old", 90, true, Some(true)),
        ("new", 90, false, Some(false)),
        ("third", 70, true, None),
    ] {
        let (owner, renewed) = (owner.to_owned(), Timestamp(renewed));
        let cluster = ClusterObject { owner, renewed, renew_ms: 10, ..ClusterObject::default() };
        let found = must_take(&closed, &cluster, Timestamp(100), take_over);
        assert_eq!(found.ok(), expected, "{cluster:?}");
    }
}

#[test]
fn the_take_over_is_no_sign_of_the_lost_cluster() {
    let cluster = ClusterObject { renewed: Timestamp(9), ..ClusterObject::default() };
    for (at, earlier, expected) in
        [(Stage::Closed, None, 9), (Stage::Taken, Some(5), 5), (Stage::Taken, None, -1)]
    {
        assert_eq!(last_seen_ms(at, &cluster, earlier), expected, "{at:?}");
    }
}

#[test]
fn the_newest_description_of_a_name_wins_unless_its_owner_has_deleted_it() {
    let revision = |offset| Revision { generation: 1, offset };
    for (name, offset, flag, ids, lost) in [
        ("u", 11, "", vec![1, 7], 0),
        ("t", 11, "", vec![7], 0),
        ("u", 11, "old", vec![1], 0),
        ("u", 11, "fenced", vec![1, 7], 0),
        ("u", 9, "", vec![1], 1),
        ("u", 9, "old", vec![1], 0),
    ] {
        let (owner, name) = ("old".to_owned(), name.to_owned());
        let object = TopicObject { owner, name, revision: revision(offset), ..Default::default() };
        let saved = Saved {
            snapshot: image([set(OWNER, "old"), topic("t", 1)]),
            revision: revision(10),
            objects: [(ID, object)].into(),
            flags: [(ID, flag.to_owned())].into(),
            ..Saved::default()
        };
        let mut report = Report::default();
        let found = saved.topics("old", &Image::default(), &mut report);
        let found = Vec::from_iter(found.iter().map(|(id, _)| id.0[0]));
        assert_eq!((found, report.lost.len()), (ids, lost), "{offset} {flag}");
    }
}

#[test]
fn a_late_flag_does_not_abandon_a_topic_that_is_being_loaded() {
    let snapshot = image([set(OWNER, "old"), topic("t", 7)]);
    let saved = Saved { snapshot, flags: [(ID, "old".to_owned())].into(), ..Saved::default() };
    for (own, count) in [(Image::default(), 0), (image([topic("t", 7)]), 1)] {
        assert_eq!(saved.topics("old", &own, &mut Report::default()).len(), count);
    }
}

#[test]
fn configs_fit_the_new_cluster() {
    use Purpose::{Backup, Tiered};
    let (tiered, holding) = ("remote.storage.enable=true", "delivery.target.topic=jobs");
    for (name, before, purpose, after, is_loaded) in [
        ("t", "min.insync.replicas=3 pinned.cores=9", Backup, "min.insync.replicas=2", true),
        ("t", tiered, Tiered, tiered, false),
        ("t", tiered, Backup, tiered, false),
        ("t", "", Tiered, "", true),
        ("_schemas", "mirror.failovers=1", Backup, "mirror.failovers=3", true),
        ("_schemas", "mirror.name=m", Backup, "mirror.name=m", true),
        ("t", holding, Backup, "delivery.target.topic=jobs mirror.failovers=2", true),
        ("__consumer_offsets", "", Backup, "", false),
    ] {
        let topic = planned(name, before, purpose);
        assert_eq!((topic.replicas, topic.first_epoch), (2, LeaderEpoch(200_005)));
        assert_eq!((topic.is_loaded(), topic.configs), (is_loaded, pairs(after)), "{before}");
    }
}

#[test]
fn a_topic_keeps_each_old_default_that_deletes_less() {
    let (hour, week) = ("log.retention.ms=3600000", "retention.ms=604800000");
    // The old defaults, the second broker's file, both clusters' dynamic defaults, and the topic's
    // configs. With "?" the store lacks the old defaults.
    for (stored, file, old, new, own, added) in [
        ("", "", "", "", "", ""),
        ("retention.ms=-1", "", "", "", "", "retention.ms=-1"),
        ("retention.ms=5", "", "", "", "", ""),
        ("", "log.retention.hours=167", "", "", "", week),
        ("", "log.retention.minutes=5", "", "", "remote.storage.enable=true", week),
        ("", "log.retention.ms=-5 log.retention.hours=1", "", "", "", ""),
        ("", hour, "", "", "retention.ms=5", ""),
        ("", hour, "", "", "cleanup.policy=compact", ""),
        ("", "", "", hour, "", week),
        ("retention.ms=3600000", "log.retention.ms=5", hour, "", "", ""),
        ("", "log.retention.bytes=99", "", "", "", "retention.bytes=-1"),
        ("retention.bytes=99", "log.retention.bytes=99", "", "", "", ""),
        ("", "log.cleanup.policy=compact,delete", "", "", "", "cleanup.policy=delete"),
        ("cleanup.policy=compact", hour, "", "", "", "cleanup.policy=compact"),
        ("?", "", "", "", "", "retention.ms=-1"),
        ("?", "", hour, "", "", ""),
    ] {
        let case = format!("{stored}; {file}; {old}; {new}; {own}");
        let [old, new] =
            [old, new].map(|text| image(pairs(text).iter().map(|(name, value)| set(name, value))));
        let mut before =
            pairs(&format!("cleanup.policy=delete retention.bytes=-1 {week} {stored}"));
        before.retain(|_, _| stored != "?");
        let usual = "log.cleanup.policy=delete log.retention.bytes=-1 log.retention.hours=168";
        let brokers =
            [(BrokerId(1), pairs(usual)), (BrokerId(2), pairs(&format!("{usual} {file}")))];
        let defaults = Defaults::new(&before, Settings { old: &old, new: &new }, &brokers);
        let (mut topics, mut report) = ([planned("t", own, Purpose::Backup)], Report::default());
        defaults.pin(&mut topics, &new, &mut report);
        assert_eq!(topics[0].configs, pairs(&format!("{own} {added}")), "{case}");
        let records = missing(&topics, &image([topic("t", 7)])).len();
        assert_eq!([report.changed.len(), records], [pairs(added).len(); 2], "{case}");
    }
}

#[test]
fn a_single_brokers_longer_retention_is_kept_and_what_is_not_restored_is_named() {
    let level = |name: &str, level| Record::FeatureLevel { name: name.to_owned(), level };
    let new = &image([level("share.version", 2), level("group.version", 1)]);
    for (own, added) in [("-1", "retention.ms=-1"), ("9", "retention.ms=9"), ("1", "")] {
        let mut old = image([level("metadata.version", 30), level("group.version", 1)]);
        let registered = Registration::default().record(&old, 2, BrokerId(2), [2; 16], &[]);
        old.replay(&registered.expect("a new broker")).expect("a valid record");
        let own = config(ConfigResource::Broker, "2", "log.retention.ms", Some(&own.to_owned()));
        old.replay(&own).expect("a valid record");
        let (both, mut report) = (Settings { old: &old, new }, Report::default());
        both.describe_nodes(&mut report);
        assert_eq!(
            Vec::from_iter(&report.lost),
            ["the dynamic configs of broker 2: log.retention.ms"]
        );
        assert_eq!(
            Vec::from_iter(&report.changed),
            ["share.version keeps this cluster's level 2; it was 0"]
        );
        let brokers = [(BrokerId(1), pairs("log.retention.ms=5"))];
        let mut topics = [planned("t", "", Purpose::Backup)];
        Defaults::new(&pairs("retention.ms=5"), both, &brokers).pin(&mut topics, new, &mut report);
        assert_eq!(topics[0].configs, pairs(added));
    }
}

#[test]
fn records_that_expire_by_age_get_a_day_and_old_ones_are_named() {
    let (now, none, week) = (Timestamp(100 * GRACE_MS), &Image::default(), 7 * GRACE_MS as u64);
    let usual = "log.cleanup.policy=delete log.retention.hours=168";
    let brokers = [(BrokerId(1), pairs(usual)), (BrokerId(2), pairs("log.retention.hours=999"))];
    let defaults = Defaults::new(&pairs(""), Settings { old: none, new: none }, &brokers);
    // The topic's configs, and the age of its records in days.
    for (configs, days, retention_ms, is_named) in [
        ("", Some(8), Some(week), true),
        ("", Some(1), Some(week), false),
        ("", None, None, false),
        ("retention.ms=5 remote.storage.enable=true", Some(0), Some(5), true),
        ("retention.ms=-1", Some(8), None, false),
        ("cleanup.policy=compact", Some(8), None, false),
        ("mirror.name=m", Some(8), None, false),
    ] {
        let (mut topic, mut report) = (planned("t", configs, Purpose::Backup), Report::default());
        topic.logs[0].objects.extend(days.map(|days| ObjectRef {
            name: Name { base: Offset(0), epoch: LeaderEpoch(0), nonce: 0 },
            end: Offset(10),
            bytes: 1,
            index_bytes: 1,
            state_bytes: 1,
            max_timestamp: Timestamp(now.0 - days * GRACE_MS),
            aged_from: now,
            last_crc: 0,
        }));
        let until = Timestamp(now.0 + GRACE_MS);
        let expected = retention_ms.map(|retention_ms| (ID, Grace { until, retention_ms }));
        let graces = defaults.graces(&[topic], now, &mut report);
        let named = report.changed.iter().any(|line| line.ends_with(": t"));
        assert_eq!((graces, named), (Vec::from_iter(expected), is_named), "{configs} {days:?}");
    }
}

#[test]
fn offsets_follow_their_transactions_and_stay_within_the_log() {
    // `t` commits in a transaction, `x` deletes, and `o` names another topic id.
    let mut topics = [planned("t", "", Purpose::Backup)];
    topics[0].logs[0].start = Offset(3);
    for (log, expected) in [
        ("p3 p5", Some(5)),
        ("p99", Some(10)),
        ("p1", Some(3)),
        ("p3 x0", None),
        ("o3", None),
        ("p3 t5", Some(3)),
        ("p3 t5 C0", Some(5)),
        ("p3 t5 A0 C0", Some(3)),
        ("t5 p3 C0", Some(3)),
        ("t5 x0 C0", None),
    ] {
        let mut replay = Replay::default();
        for (at, (kind, number)) in (0..).zip(log.split(' ').map(|step| step.split_at(1))) {
            let committed = (kind != "x").then(|| Committed {
                offset: Offset(number.parse().expect("a number")),
                epoch: None,
                metadata: "".into(),
                time: Timestamp(1),
                expires: None,
                topic: (kind == "o").then_some(TopicId([8; 16])),
                log_epoch: None,
            });
            let key = OffsetKey { group: "g".into(), topic: "t".into(), partition: 0 };
            let stored = group::Record::Offset(key, committed).encode();
            let bytes = match kind {
                "C" => marker(at, TransactionEnd::Committed),
                "A" => marker(at, TransactionEnd::Aborted),
                _ => batch(at, (kind == "t").then_some(1), &stored.key, stored.value.as_deref()),
            };
            replay.add(&bytes, Offset::ZERO).expect("valid records");
        }
        let mut report = Report::default();
        let positions = Positions::join(vec![replay.positions(&topics)], &mut report);
        assert_eq!(positions.offsets.first().map(|(_, one)| one.offset.0), expected, "{log}");
        assert_eq!(report.changed.iter().any(|line| line.contains("raised")), log == "p1");
    }
}

#[test]
fn the_offsets_of_mirrors_at_their_sources_are_not_lowered() {
    let (marks, similar) = (format!("{GROUP}:01234567:g"), format!("{GROUP}2"));
    let (lowered, kept) = ((10, 1), (99, 0));
    for (name, expected) in
        [("g", lowered), (similar.as_str(), lowered), (GROUP, kept), (marks.as_str(), kept)]
    {
        let key = OffsetKey { group: name.into(), topic: "t".into(), partition: 0 };
        let stored = group::Record::Offset(key, Some(commit(99))).encode();
        let (bytes, mut replay) =
            (batch(0, None, &stored.key, stored.value.as_deref()), Replay::default());
        replay.add(&bytes, Offset::ZERO).expect("a valid record");
        let found = replay.positions(&[planned("t", "", Purpose::Backup)]);
        assert_eq!((found.offsets[0].1.offset.0, found.lowered.len()), expected, "{name}");
    }
}

#[test]
fn a_progress_beyond_the_restored_end_is_dropped() {
    for (name, offset, expected) in
        [(schedule::GROUP, 10, "sent"), (schedule::GROUP, 11, ""), ("g", 11, "sent")]
    {
        let key = OffsetKey { group: name.into(), topic: "t".into(), partition: 0 };
        let committed = Committed { metadata: "sent".into(), ..commit(offset) };
        let stored = group::Record::Offset(key, Some(committed)).encode();
        let (bytes, mut replay) =
            (batch(0, None, &stored.key, stored.value.as_deref()), Replay::default());
        replay.add(&bytes, Offset::ZERO).expect("a valid record");
        let found = replay.positions(&[planned("t", "", Purpose::Backup)]);
        assert_eq!(&*found.offsets[0].1.metadata, expected, "{name} {offset}");
    }
}

#[test]
fn the_scheduler_is_reported_by_its_holding_topics_and_is_no_group() {
    let mut topics = [planned("t", "", Purpose::Backup)];
    topics[0].logs[0].start = Offset(3);
    for (offset, is_listed, is_resent) in
        [(5, true, false), (1, true, false), (11, true, true), (5, false, true)]
    {
        let key = OffsetKey { group: schedule::GROUP.into(), topic: "t".into(), partition: 0 };
        let stored = group::Record::Offset(key, Some(commit(offset))).encode();
        let bytes = batch(0, None, &stored.key, stored.value.as_deref());
        let (listed, unlisted) =
            if is_listed { (bytes, Bytes::new()) } else { (Bytes::new(), bytes) };
        let (mut replay, mut report) = (Replay::default(), Report::default());
        replay.add(&listed, Offset::ZERO).expect("a valid record");
        let mut newcomers =
            Newcomers::after(&RemoteLog::default(), replay.positions(&topics), false);
        newcomers.add(&unlisted).expect("a valid record");
        let found = Positions::join(vec![newcomers.positions(&topics)], &mut report);
        let groups = (report.groups, report.restarted_groups.names.len());
        assert_eq!((found.offsets.len(), groups), (1, (0, 0)), "{report:?}");
        let notes = report.changed.iter();
        let notes = notes.map(|line| line.contains("their records again") && line.ends_with(": t"));
        assert_eq!(Vec::from_iter(notes), Vec::from_iter(is_resent.then_some(true)), "{report:?}");
    }
}

#[test]
fn a_restored_progress_covers_no_offset_beyond_the_restored_end() {
    let mut topics = [planned("t", "", Purpose::Backup)];
    // Offset 1 waits, and the others below 9 were sent a grace period ago.
    let progress = |end: i64| {
        let (sent, waiting) = (format!("1 {end} 500 0"), " 1 1 1 900");
        let metadata = format!("1;7 8 0 {end} 600;{sent};{sent};{sent};{waiting}").into();
        Committed { metadata, ..commit(1) }
    };
    for (end, covered) in [(4, 4), (9, 9), (10, 9)] {
        let (range, expected) = (Offset::ZERO..Offset(end), progress(covered));
        (topics[0].logs[0].start, topics[0].logs[0].end) = (range.start, range.end);
        let key = OffsetKey { group: schedule::GROUP.into(), topic: "t".into(), partition: 0 };
        let stored = group::Record::Offset(key, Some(progress(9))).encode();
        let (bytes, mut replay) =
            (batch(0, None, &stored.key, stored.value.as_deref()), Replay::default());
        replay.add(&bytes, Offset::ZERO).expect("a valid record");
        let of_cluster = replay.positions(&topics);
        assert_eq!(of_cluster.offsets[0].1.metadata, expected.metadata);

        let mut of_topic = Position {
            group: schedule::GROUP.into(),
            topic: None,
            topic_id: None,
            partition: 0,
            state: State::Offset(progress(9)),
            time: Timestamp(1),
            removal: None,
        };
        of_topic.fit_progress(&range);
        assert_eq!(of_topic.state, State::Offset(expected));
    }
}

#[test]
fn a_mirror_that_the_store_lacks_is_lost() {
    let (none, one) = (&Image::default(), &image([set("mirror.m.bootstrap.servers", "a:1")]));
    for (old, new, expected) in [(one, none, (1, 0)), (none, one, (1, 0)), (none, none, (0, 1))] {
        let (topic, mut report) =
            (planned("t", "mirror.name=m", Purpose::Backup), Report::default());
        Settings { old, new }.describe_mirrors(&[topic], &mut report);
        assert_eq!((report.changed.len(), report.lost.len()), expected);
    }
}

#[test]
fn an_unfinished_topic_restore_is_no_lost_mirror() {
    let origin = Restore { source_name: "later".into(), ..Restore::default() };
    let (none, known) = (&Image::default(), &image([set(&restores::key(ID), &origin.to_string())]));
    for (old, advice) in
        [(known, "`corelog topic restore later --id="), (none, "--as t`, where NAME is the topic")]
    {
        let topic = planned("t", "mirror.name=corelog.restore", Purpose::Backup);
        let mut report = Report::default();
        Settings { old, new: none }.describe_mirrors(&[topic], &mut report);
        let text = String::from_iter(report.lost);
        assert!(text.starts_with("the restore of the topic t was unfinished"), "{text}");
        assert!(text.contains(advice) && !text.contains("mirror"), "{text}");
    }
}

#[test]
fn secrets_that_were_not_saved_are_named_and_those_of_an_older_backup_return() {
    let (address, login) = (set("mirror.m.bootstrap.servers", "a:1"), "mirror.m.credentials");
    let secrets = [login, "mirror.m.credentials.1", "plugin.password"].map(|name| set(name, "x"));
    let whole = image(secrets.iter().cloned().chain([address.clone()]));
    let stripped = [address.clone(), set(login, HIDDEN)];
    for (old, mirrors, configs, lost) in [
        (
            whole.clone().without_secrets(),
            &stripped[..],
            &[][..],
            &["mirror m;", "plugin.password"][..],
        ),
        (whole, &[address, secrets[0].clone(), secrets[1].clone()][..], &secrets[2..], &[][..]),
    ] {
        let (both, mut report) =
            (Settings { old: &old, new: &Image::default() }, Report::default());
        assert_eq!(both.mirrors(), mirrors);
        assert_eq!(both.configs(1, &mut report), configs);
        both.describe_mirrors(&[planned("t", "mirror.name=m", Purpose::Backup)], &mut report);
        assert_eq!((report.lost.len(), report.changed.is_empty()), (lost.len(), !lost.is_empty()));
        assert!(report.lost.iter().zip(lost).all(|(line, part)| line.contains(part)), "{report:?}");
    }
}

#[test]
fn the_autopilots_mode_returns_unless_an_operator_has_chosen_another() {
    // The lost cluster's mode, the new one's, and the one that is written.
    for (old, new, written) in [
        (Some("off"), "on", Some("off")),
        (Some("on"), "on", None),
        (Some("on"), "advise", None),
        (None, "on", None),
    ] {
        let record = |mode| set("autopilot", mode);
        let both = Settings { old: &image(old.map(record)), new: &image([record(new)]) };
        assert_eq!(both.configs(1, &mut Report::default()), Vec::from_iter(written.map(record)));
    }
}

#[test]
fn share_state_stops_at_the_end() {
    for (start, first, expected) in [(2, 4, (2, 3)), (2, 8, (2, 2)), (12, 14, (10, 0))] {
        let (first, last, state) = (Offset(first), Offset(first + 2), DeliveryState::Acknowledged);
        let progress = Progress {
            snapshot_epoch: 0,
            leader_epoch: LeaderEpoch(0),
            log_epoch: None,
            start: Offset(start),
            delivery_complete_count: 3,
            batches: vec![StateBatch { first, last, state, delivery_count: 1 }],
        };
        let partition = TopicPartition { topic: ID, index: PartitionIndex(0) };
        let record = share::Record::Update(ShareKey { group: "q".into(), partition }, progress);
        let ((key, value), mut replay) = (record.encode(), Replay::of_shares());
        replay.add(&batch(0, None, &key, value.as_deref()), Offset::ZERO).expect("a record");
        let positions = replay.positions(&[planned("t", "", Purpose::Backup)]);
        let found = &positions.shares[0].1;
        assert_eq!((found.start.0, found.delivery_complete_count), expected);
        assert_eq!(positions.lowered.len(), usize::from(last.0 >= 10));
        for (group, kept) in [("g", 1), ("q", 0)] {
            let key = OffsetKey { group: group.into(), topic: "t".into(), partition: 0 };
            let (offsets, shares) = (vec![(key, commit(1))], positions.shares.clone());
            let (part, mut report) =
                (Positions { offsets, shares, ..Positions::default() }, Report::default());
            let joined = Positions::join(vec![part], &mut report);
            assert_eq!([joined.shares.len(), report.queues, 1 - report.lost.len()], [kept; 3]);
        }
    }
}

/// A record for partition 0 of `t`. `p` commits, `o` commits for another topic id, `m` is a
/// mirror's commit and `x` a deletion. A queue has its first snapshot `I`, later ones `S`, updates
/// `U` and a deletion `X`.
fn position(kind: &str, number: i64) -> (Bytes, Option<Bytes>) {
    if kind == kind.to_lowercase() {
        let group = if kind == "m" { GROUP } else { "g" }.into();
        let key = OffsetKey { group, topic: "t".into(), partition: 0 };
        let value =
            Committed { topic: (kind == "o").then_some(TopicId([8; 16])), ..commit(number) };
        let stored = group::Record::Offset(key, (kind != "x").then_some(value)).encode();
        return (stored.key, stored.value);
    }
    let partition = TopicPartition { topic: ID, index: PartitionIndex(0) };
    let (key, time) = (ShareKey { group: "q".into(), partition }, Timestamp(1));
    let progress = Progress {
        snapshot_epoch: i32::from(kind != "I"),
        leader_epoch: LeaderEpoch(0),
        log_epoch: None,
        start: Offset(number),
        delivery_complete_count: 0,
        batches: Vec::new(),
    };
    if kind == "U" {
        return share::Record::Update(key, progress).encode();
    }
    let snapshot = share::Snapshot { state_epoch: 1, created: time, written: time, progress };
    share::Record::Snapshot(key, (kind != "X").then_some(snapshot)).encode()
}

#[test]
fn what_is_newer_than_the_saved_positions_starts_over() {
    let mut topics = [planned("t", "", Purpose::Backup)];
    topics[0].logs[0].start = Offset(3);
    // `@` continues at another offset, and `e` in another epoch.
    for (listed, unlisted, expected, is_named) in [
        ("", "p7 p9", Some(3), true),
        ("p5", "p9", Some(5), false),
        ("p5", "x0", Some(5), false),
        ("p5 x0", "p9", Some(3), true),
        ("o5", "p9", Some(3), true),
        ("", "o9", None, false),
        ("", "m9", None, false),
        ("", "p7 x0", None, false),
        ("", "p7 x0 @0 p7", None, false),
        ("p5 x0", "@0 p5", None, false),
        ("p5 x0", "e1 @0 p5", Some(3), true),
        ("", "I-1 U-1 U6 U8 S9", Some(6), true),
        ("", "I6 U8 S5 U9", Some(5), true),
        ("", "I-1 U99", Some(10), true),
        ("", "I-1", None, false),
        ("", "I-1 U6 X0", None, false),
        ("", "S8 U9", Some(3), true),
        ("", "I-1 @2 U8", Some(3), true),
        ("I-1", "U6 U8", Some(6), true),
        ("I-1 U6", "U8", Some(6), false),
    ] {
        let (mut log, mut epoch) = (RemoteLog::default(), LeaderEpoch(0));
        let mut encode = |steps: &str, log: &mut RemoteLog| {
            let mut all = Vec::new();
            for (kind, number) in steps.split_whitespace().map(|step| step.split_at(1)) {
                match (kind, number.parse::<i32>().expect("a number")) {
                    ("@", offset) => log.end = Offset(offset.into()),
                    ("e", number) => epoch = LeaderEpoch(number),
                    (_, number) => {
                        let ((key, value), at) = (position(kind, number.into()), all.len());
                        all.extend(batch(0, None, &key, value.as_deref()));
                        stamp(&mut all[at..], log.end, epoch);
                        (log.epochs, log.end) = (vec![(epoch, Offset::ZERO)], log.end.plus(1));
                    }
                }
            }
            Bytes::from(all)
        };
        let has_shares = unlisted.starts_with(char::is_uppercase);
        let mut replay = if has_shares { Replay::of_shares() } else { Replay::default() };
        replay.add(&encode(listed, &mut log), Offset::ZERO).expect("valid records");
        let mut newcomers = Newcomers::after(&log, replay.positions(&topics), has_shares);
        newcomers.add(&encode(unlisted, &mut log)).expect("valid records");
        let mut report = Report::default();
        let Positions { offsets, shares, .. } =
            Positions::join(vec![newcomers.positions(&topics)], &mut report);
        let found = offsets.iter().map(|one| one.1.offset.0);
        let found = Vec::from_iter(found.chain(shares.iter().map(|one| one.1.start.0)));
        let named = report.changed.iter().any(|line| line.contains("start over"));
        assert_eq!((found, named), (Vec::from_iter(expected), is_named), "{listed}; {unlisted}");
        let lists = [&report.restarted_groups, &report.restarted_queues].map(|it| it.names.len());
        assert_eq!(lists, [!has_shares, has_shares].map(|is_it| usize::from(is_it && is_named)));
    }
}

#[test]
fn all_groups_that_start_over_are_listed_up_to_a_bound() {
    for (count, omitted, end) in [
        (5, 0, "0004"),
        (1024, 0, "and 1019 more; `-o json` lists all"),
        (1030, 6, "and 1025 more; `-o json` has room for only the first 1024"),
    ] {
        let restarted_groups = (0..count).map(|at| format!("{at:01024}")).collect();
        let mut report = Report::default();
        Positions::join(vec![Positions { restarted_groups, ..Positions::default() }], &mut report);
        let listed = &report.restarted_groups;
        assert_eq!((listed.names.len(), listed.omitted), (count - omitted, omitted));
        assert!(report.changed.first().is_some_and(|line| line.ends_with(end)), "{count}");
    }
}

#[test]
fn the_operator_keeps_its_rights() {
    let user = |name| Operator {
        principal: format!("User:{name}"),
        groups: Vec::new(),
        host: "*".to_owned(),
    };
    let policy = Policy { super_users: ["User:root".to_owned()].into(), allows_without_acl: true };
    for (of, permission, operator, policy, expected) in [
        ("a", Permission::Allow, "a", Some(&policy), Some(1)),
        ("a", Permission::Allow, "b", Some(&policy), Some(4)),
        ("*", Permission::Deny, "root", Some(&policy), Some(1)),
        ("*", Permission::Deny, "b", Some(&policy), None),
        ("a", Permission::Allow, "a", None, None),
    ] {
        let acl = Acl { permission, ..grant(&user(of), Operation::All) };
        let both = Settings { old: &image([acl_record([1; 16], &acl)]), new: &Image::default() };
        let records = both.acls(policy, &user(operator), 0, &mut Report::default());
        assert_eq!(records.ok().map(|all| all.len()), expected, "{acl}, as {operator}");
    }
}

#[test]
fn a_new_password_wins_under_all_mechanisms() {
    let login = |user: &str, mechanism, key| {
        let (user, [salt, stored_key, server_key]) = (user.to_owned(), [key; 3].map(|n| vec![n]));
        StoredCredential { user, mechanism, salt, stored_key, server_key, iterations: 4096 }
            .record()
    };
    let old = &image([login("a", 1, 1), login("a", 2, 1), login("b", 1, 1), login("b", 2, 1)]);
    let new = &image([login("a", 1, 9), login("b", 1, 1)]);
    let records = Settings { old, new }.users(&mut Report::default());
    assert_eq!(records, [login("b", 1, 1), login("b", 2, 1)]);
}

#[test]
fn times_are_written_in_utc() {
    for (ms, expected) in [
        (-1, "@-1"),
        (951_868_799_999, "2000-02-29T23:59:59.999Z"),
        (1_798_761_600_000, "2027-01-01T00:00:00.000Z"),
    ] {
        assert_eq!(super::time(Timestamp(ms)), expected);
    }
}
