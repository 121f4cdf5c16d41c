//! The choice of a log, its foundation, and the replay of damaged segments.

use super::*;
use crate::id::Offset;
use crate::metadata::Record;
use crate::metadata::image::Address;
use crate::metadata::record::DirectoryId;
use crate::quorum::control;
use crate::quorum::foundation::QuorumSnapshot;
use crate::record::{BatchBuilder, Codec, NewRecord};

const NOW: Timestamp = Timestamp(1);

fn voter(node: i32, directory: u8) -> Voter {
    Voter {
        id: VoterId { node: BrokerId(node), directory: DirectoryId([directory; 16]) },
        endpoints: vec![("C".into(), Address { host: "h".into(), port: 60_000 })],
    }
}

fn log(own: &Voter, voters: &[Voter], last_entry: (u64, u64)) -> VoterLog {
    let mut image = Image::default();
    if last_entry.1 > 0 {
        image.replay(&records::feature_level("metadata.version", 30)).unwrap();
        image.replay(&records::register_controller(own, &[0], [1; 16])).unwrap();
    }
    let (epoch, image) = (LeaderEpoch(last_entry.0 as i32), image.moved_to(last_entry.1));
    VoterLog { id: own.id, voters: voters.to_vec(), last_entry, epoch, image }
}

fn voters_batch(offset: u64, epoch: i32, voters: &[Voter]) -> Vec<u8> {
    let (mut batch, (key, value)) =
        (BatchBuilder::new(Codec::None).control(), control::voters(voters));
    batch.append(NewRecord { timestamp: NOW, key: Some(&key), value: Some(&value), headers: &[] });
    let batch = batch.base_offset(Offset(offset as i64)).leader_epoch(LeaderEpoch(epoch));
    batch.build().unwrap().into()
}

#[test]
fn the_most_advanced_log_wins_and_needs_a_majority_of_its_voters() {
    // The voters' directory; each log's node, directory and last entry; the winner and the verdict.
    for (directory, logs, expected) in [
        (7, vec![(1, 7, (3, 9)), (2, 7, (3, 8))], (1, true)),
        (7, vec![(1, 7, (3, 90)), (2, 7, (4, 8))], (2, true)),
        (7, vec![(1, 7, (3, 9))], (1, false)),
        (7, vec![(1, 7, (3, 9)), (1, 7, (3, 8))], (1, false)),
        (7, vec![(1, 7, (3, 9)), (4, 7, (3, 8))], (1, false)),
        (7, vec![(1, 7, (3, 9)), (2, 8, (3, 8))], (1, false)),
        (0, vec![(1, 7, (3, 9)), (2, 8, (3, 8))], (1, true)),
        (0, vec![(1, 7, (3, 9)), (2, 8, (0, 0))], (1, false)),
    ] {
        let voters = [1, 2, 3].map(|node| voter(node, directory));
        let all = Vec::from_iter(logs.iter().map(|it| log(&voter(it.0, it.1), &voters, it.2)));
        let election = Election::among(all.iter());
        assert_eq!((election.winner.id.node.0, election.has_majority()), expected, "{logs:?}");
    }
}

#[test]
fn the_foundation_is_beyond_every_log_and_has_no_controller_and_no_open_transaction() {
    let voters = [voter(1, 1), voter(2, 2)];
    let mut logs = [log(&voters[0], &voters, (3, 9)), log(&voters[1], &voters, (3, 8))];
    logs[1].epoch = LeaderEpoch(70);
    let features = logs[0].image.features().clone();
    logs[0].image.replay(&records::feature_level(CORELOG_VERSION, 5)).unwrap();
    logs[0].image.replay(&Record::of_type("begin_transaction", Vec::new())).unwrap();
    logs[0].image.replay(&records::feature_level("group.version", 1)).unwrap();
    let foundation = Election::among(logs.iter()).foundation(NOW);
    let image = &foundation.metadata.image;
    assert_eq!((image.version(), foundation.epoch.0), (12 + OFFSET_LEAP, 70 + EPOCH_LEAP));
    assert_eq!((image.features(), image.controllers().count()), (&features, 0));
    assert!(image.knows_feature(ELR_VERSION) && !image.is_in_transaction());
    foundation.metadata.encode().unwrap();
}

#[test]
fn a_segment_may_end_in_a_torn_write_and_have_no_other_damage() {
    let voters = [voter(1, 1), voter(2, 2), voter(3, 3)];
    let foundation =
        Election::among([log(&voters[0], &voters[..1], (3, 9))].iter()).foundation(NOW);
    let (id, end, epoch) =
        (foundation.metadata.id, foundation.metadata.image.version(), foundation.epoch.0);
    let file =
        QuorumSnapshot { metadata: foundation.metadata, voters: voters[..1].into() }.encode();
    let (two, three) =
        (voters_batch(end, epoch, &voters[..2]), voters_batch(end + 1, epoch, &voters));
    let flipped = |at: usize| {
        let mut bytes = [&two[..], &three].concat();
        bytes[at] ^= 1;
        bytes
    };
    // The segment, whether it is the last, and the number of voters after it.
    for (name, segment, is_last, expected) in [
        ("empty", Vec::new(), true, Some(1)),
        ("before the snapshot", voters_batch(end - 1, 1, &voters), true, Some(1)),
        ("whole", [&two[..], &three].concat(), false, Some(3)),
        ("torn header", [&two, &three[..20]].concat(), true, Some(2)),
        ("torn records", [&two, &three[..70]].concat(), true, Some(2)),
        ("zeros", [&two[..], &[0; 99]].concat(), true, Some(2)),
        ("torn before the end", [&two, &three[..70]].concat(), false, None),
        ("damaged length", flipped(9), true, None),
        ("damaged record", flipped(70), true, None),
        ("gap", three.clone(), true, None),
        ("diverged", voters_batch(end, epoch - 1, &voters), true, None),
    ] {
        let mut log = ApacheLog::of_snapshot(id, file.as_ref().unwrap()).unwrap();
        let read = log.append(&segment, is_last).ok();
        let found = read.map(|()| log.finish(voters[0].id, LeaderEpoch(0), &[]).unwrap().voters);
        assert_eq!(found.as_deref(), expected.map(|count| &voters[..count]), "{name}");
    }
}

#[test]
fn the_bootstrap_snapshot_gives_its_voters_and_no_metadata() {
    let mut image = Image::default();
    image.replay(&records::feature_level("share.version", 2)).unwrap();
    let voters = [voter(1, 1)];
    let metadata = Foundation::new(image, LeaderEpoch(0), NOW).metadata;
    let id = crate::file::SnapshotId { end: Offset(0), ..metadata.id };
    let ours = QuorumSnapshot { metadata, voters: voters[..].into() }.encode().unwrap();
    // Kafka's footer, which does not name an offset, replaces the last batch.
    let (header, _) = crate::metadata::batch::first(&ours).unwrap();
    let (last, _) = crate::metadata::batch::first(&ours[header.total_len()..]).unwrap();
    let mut footer = BatchBuilder::new(Codec::None).control();
    let (key, value) = (Some(&[0, 0, 0, 4][..]), Some(&[0, 0, 0][..]));
    footer.append(NewRecord { timestamp: NOW, key, value, headers: &[] });
    let footer = footer.base_offset(last.base_offset.plus(1)).build().unwrap();
    let file = [&ours[..header.total_len() + last.total_len()], &footer[..]].concat();
    let log =
        ApacheLog::of_snapshot(id, &file).unwrap().finish(voters[0].id, id.epoch, &[]).unwrap();
    assert_eq!((log.image, &log.voters[..]), (Image::default(), &voters[..]));
}
