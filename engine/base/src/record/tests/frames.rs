//! Compressed streams on which Kafka's Java reader throws: refused from producers, and still read
//! where an earlier release has stored them.

use twox_hash::XxHash32;

use super::*;

const PLAIN: u8 = 0x60;
const CONTENT_CHECKSUM: u8 = 0x64;
const FULL_BLOCK: usize = 64 << 10;
const EMPTY_BLOCK: &[u8] = &[0];

/// One encoded record of about `len` bytes, which ends in zeros.
fn one_record(len: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Codec::None);
    builder.append(record(0, None, &vec![0; len]));
    builder.build().unwrap()[HEADER_LEN..].to_vec()
}

fn compressed(codec: Codec, input: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    compress::compress(codec, input, &mut out).unwrap();
    out
}

fn lz4_frame(flags: u8, blocks: &[&[u8]], trailer: &[u8]) -> Vec<u8> {
    let checksum = (XxHash32::oneshot(0, &[flags, 0x40]) >> 8) as u8;
    let mut frame = vec![0x04, 0x22, 0x4d, 0x18, flags, 0x40, checksum];
    for block in blocks {
        frame.extend((block.len() as u32).to_le_bytes());
        frame.extend(*block);
    }
    [&frame[..], &[0; 4], trailer].concat()
}

/// A frame whose one block ends in a match and then literals of these lengths, both below 15.
fn lz4_ending_in(input: &[u8], matched: u8, literals: u8) -> Vec<u8> {
    // The first match takes the zeros between the record's fields and the last match.
    const HEAD: usize = 14;
    let more = input.len() - HEAD - usize::from(matched + literals) - 19;
    let mut block = [&[0xef], &input[..HEAD], &[1, 0]].concat();
    block.extend(vec![u8::MAX; more / 255]);
    block.extend([(more % 255) as u8, matched - 4, 1, 0, literals << 4]);
    block.extend(vec![0; literals.into()]);
    lz4_frame(PLAIN, &[&block], &[])
}

#[test]
fn a_stream_that_kafka_cannot_read_is_refused() {
    let small = one_record(50);
    let full = one_record(FULL_BLOCK - 11);
    assert_eq!(full.len(), FULL_BLOCK);
    let block = &lz4_flex::block::compress(&small)[..];
    let snappy = compressed(Codec::Snappy, &small);
    let version_0 = [&snappy[..8], &[0; 8]].concat();
    let after_empty =
        |codec, count| [compressed(codec, &[]).repeat(count), compressed(codec, &small)].concat();
    let rows = [
        (Codec::Lz4, lz4_frame(CONTENT_CHECKSUM, &[block], &[9; 4]), None),
        (Codec::Lz4, lz4_frame(CONTENT_CHECKSUM, &[block], &[9; 3]), Some("content checksum")),
        (Codec::Lz4, lz4_frame(CONTENT_CHECKSUM, &[block], &[]), Some("content checksum")),
        (Codec::Lz4, lz4_frame(PLAIN, &[block, EMPTY_BLOCK], &[]), None),
        (Codec::Lz4, lz4_frame(PLAIN, &[EMPTY_BLOCK, block], &[]), Some("empty block")),
        (Codec::Lz4, lz4_ending_in(&small, 4, 5), None),
        (Codec::Lz4, lz4_ending_in(&small, 14, 4), Some("too close")),
        (Codec::Lz4, lz4_ending_in(&small, 4, 0), Some("too close")),
        (Codec::Lz4, lz4_ending_in(&full, 7, 5), None),
        (Codec::Lz4, lz4_ending_in(&full, 4, 7), Some("too close")),
        (Codec::Snappy, [&version_0[..], &snappy[16..]].concat(), None),
        (Codec::Snappy, [&snappy[..], &version_0].concat(), Some("version")),
        (Codec::Snappy, after_empty(Codec::Snappy, 100), None),
        (Codec::Snappy, after_empty(Codec::Snappy, 101), Some("too many empty")),
        (Codec::Gzip, after_empty(Codec::Gzip, 100), None),
        (Codec::Gzip, after_empty(Codec::Gzip, 101), Some("too many empty")),
    ];
    for (row, (codec, payload, reason)) in rows.into_iter().enumerate() {
        let batch = raw(codec, 1, &payload);
        match (validate(&batch, &Rules::default(), NOW), reason) {
            (Ok(_), None) => {}
            (Err(error), Some(reason)) if error.to_string().contains(reason) => {}
            (result, _) => panic!("row {row}: {result:?}, expected {reason:?}"),
        }
        assert_eq!(contents(&batch).map(|records| records.len()), Ok(1), "row {row}");
    }
}
