//! What a dump says of files that are whole, unfinished and damaged.

use std::io::Cursor;

use corelog_core::id::{Offset, ShardId, TopicPartition};
use corelog_core::journal::commit::{Incarnation, Seq};
use corelog_core::journal::entry::{EntryHead, EntryKind};
use corelog_core::journal::rescue;
use corelog_core::limits::POINT_SPACING;
use corelog_core::log::{PAGE_SPAN, Points, whole_index};
use corelog_core::manifest::record::{Header, Record, encode};
use corelog_core::position::{LogVersion, Position};
use corelog_core::record::{BatchBuilder, Codec, NewRecord};

use super::*;

/// The types of the lines that a dump of these bytes has.
fn types(
    bytes: &[u8],
    dump: impl Fn(&mut Reader, &mut Report<'_>) -> Result<(), Failure>,
) -> String {
    let mut file = Reader::new(Path::new("file"), Cursor::new(bytes.to_vec())).expect("memory");
    let mut out = Vec::new();
    let mut report = Report::new(&mut out, OutputFormat::Text);
    dump(&mut file, &mut report).expect("memory");
    let failed = report.finish().is_err();
    let text = String::from_utf8(out).expect("UTF-8");
    let types: Vec<&str> = text.lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(failed, types.contains(&"damage"), "{text}");
    types.join(" ")
}

fn flipped(bytes: &[u8], at: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes[at] ^= 0x40;
    bytes
}

fn batch(offset: i64, len: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Codec::None).base_offset(Offset(offset));
    builder.append(NewRecord { value: Some(&vec![b'x'; len]), ..Default::default() });
    builder.build().expect("small").to_vec()
}

fn segment(bytes: &[u8], synced: Option<usize>) -> String {
    let segment =
        Segment { base: None, synced: synced.map(|bytes| bytes as u64), detail: Detail::Batches };
    types(bytes, |file, report| segment.dump(file, report))
}

#[test]
fn only_what_is_synced_must_be_batches() {
    let (first, second, old) = (batch(10, 10), batch(11, 2 << 20), batch(3, 10));
    for (name, rest, unsynced, synced, unknown) in [
        ("whole", second.clone(), " batch", " batch", " batch"),
        ("missing", Vec::new(), "", " damage", ""),
        ("zeros", vec![0; 3 << 20], "", " damage", ""),
        ("padding", vec![corelog_core::file::PADDING; 4000], "", " damage", ""),
        ("cut", second[..100].to_vec(), " note", " damage", " damage"),
        ("hole", [&[0; 4096], &second[..]].concat(), " note", " damage batch", " damage batch"),
        ("recycled", old, " note", " damage batch damage", " damage batch"),
    ] {
        let bytes = [&first[..], &rest].concat();
        let (one, both) = (Some(first.len()), Some(first.len() + second.len()));
        for (length, expected) in [(one, unsynced), (both, synced), (None, unknown)] {
            assert_eq!(segment(&bytes, length), format!("batch{expected}"), "{name} {length:?}");
        }
    }
}

#[test]
fn no_stale_batch_of_a_recycled_file_is_printed() {
    let of_size = |offsets: [i64; 3]| offsets.map(|offset| batch(offset, 4016)).concat();
    let (old, new) = (of_size([1, 2, 3]), of_size([10, 11, 12]));
    let padded = [&new[..4086], &[corelog_core::file::PADDING; 10]].concat();
    let base = segment::base_of(Path::new("orphans/a-b-0-00000000000000000010.2.log"));
    for (name, written, unsynced, unknown) in [
        ("unwritten", &[][..], "note", "note"),
        ("padded", &padded, "batch note", "batch note"),
        ("a new offset on an old batch", &new[..4096], "batch note", "batch damage"),
    ] {
        let bytes = [written, &old[written.len()..]].concat();
        for (synced, expected) in [(Some(0), unsynced), (None, unknown)] {
            let segment = Segment { base, synced, detail: Detail::Batches };
            assert_eq!(
                types(&bytes, |file, report| segment.dump(file, report)),
                expected,
                "{name}"
            );
        }
    }
}

#[test]
fn a_segment_goes_on_behind_any_damaged_byte() {
    let middle = batch(11, 10);
    // No checksum is over the leader epoch, and any is possible.
    for at in (0..middle.len()).filter(|at| !(12..16).contains(at)) {
        let bytes = [batch(10, 10), flipped(&middle, at), batch(12, 10)].concat();
        assert!(segment(&bytes, None).ends_with("batch damage batch"), "byte {at}");
    }
}

#[test]
fn old_commits_are_told_from_broken_and_missing_ones() {
    let head = EntryHead {
        kind: EntryKind::Data,
        partition: TopicPartition::METADATA,
        version: LogVersion::default(),
        position: Position::default(),
        next_offset: Offset(1),
        len: 1,
        reference: None,
    };
    let bytes = rescue::encode(&vec![(head, vec![b"x"]); 3]);
    let [one, two, three] = [0, 4096, 8192].map(|at| &bytes[at..at + 4096]);
    let (zeros, other, broken) = (&[0; 4096][..], &[7; 4096][..], &flipped(two, 60)[..]);
    for (kind, blocks, expected) in [
        (Kind::Journal, [zeros, zeros, zeros], ""),
        (Kind::Journal, [one, two, zeros], "commit entry commit entry"),
        (Kind::Journal, [three, other, one], "commit entry note commit entry"),
        (Kind::Journal, [one, broken, three], "commit entry damage commit entry"),
        (Kind::Journal, [one, zeros, three], "commit entry damage commit entry"),
        (Kind::Journal, [zeros, zeros, three], "damage commit entry"),
        (Kind::Journal, [one, two, &three[..50]], "commit entry commit entry damage"),
        (Kind::Journal, [other, other, other], "damage"),
        (Kind::Rescue, [one, other, other], "commit entry damage"),
    ] {
        let found = types(&blocks.concat(), |file, report| journal::dump(file, kind, report));
        assert_eq!(found, expected);
    }
}

#[test]
fn a_manifest_is_printed_up_to_its_damage() {
    let header =
        Header { start: 1, shard: ShardId(0), shards: 1, incarnation: Incarnation([1; 16]) };
    let records = [Record::Header(header), Record::Needed(Seq(1)), Record::Durable(Seq(2))];
    let appends = records.map(|record| encode(&[record]));
    let bytes = appends.concat();
    for (bytes, expected) in [
        (&bytes[..], "append header append needed append durable"),
        (&bytes[..bytes.len() - 1], "append header append needed damage"),
        (&flipped(&bytes, appends[0].len() + 9), "append header damage"),
        (&[], "damage"),
    ] {
        assert_eq!(types(bytes, manifest::dump), expected);
    }
}

#[test]
fn each_page_of_an_index_stands_alone() {
    let bytes = whole_index(Offset(0), &Points::default(), POINT_SPACING, 2 * PAGE_SPAN).bytes;
    for (bytes, expected) in [
        (&bytes[..], "page page"),
        (&flipped(&bytes, 100), "damage page"),
        (&[&[0; 512], &bytes[512..]].concat(), "note page"),
        (&bytes[..600], "page damage"),
    ] {
        assert_eq!(types(bytes, index::dump), expected);
    }
}

#[test]
fn an_index_of_the_first_format_is_checked_as_a_whole() {
    let bytes = include_bytes!("format-1.index");
    for (bytes, expected) in [
        (&bytes[..], "note"),
        (&flipped(bytes, 600), "damage"),
        (&bytes[..bytes.len() - 24], "damage"),
        (&bytes[..6], "damage"),
    ] {
        assert_eq!(types(bytes, index::dump), expected);
    }
}
