//! The control records in which a quorum names its leader and its voters (KIP-595, KIP-853).

use bytes::{BufMut, Bytes, BytesMut};

use crate::big_endian::{DecodeError, Reader, put_list, put_string, put_tagged};
use crate::metadata::image::Address;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::quorum::voters::{Voter, VoterId};
use crate::record::compress::MAX_DECOMPRESSED;
use crate::record::{BatchHeader, Records};
use crate::settings::controller::KRAFT_LEVEL;

/// The key and the value of a control record.
pub(super) type ControlRecord = ([u8; 4], Bytes);

const LEADER_CHANGE: u8 = 2;
const KRAFT_VERSION: u8 = 5;
const KRAFT_VOTERS: u8 = 6;

/// Keys and values are all at version 0.
fn control(kind: u8, put_fields: impl FnOnce(&mut BytesMut)) -> ControlRecord {
    let mut out = BytesMut::new();
    out.put_i16(0);
    put_fields(&mut out);
    put_tagged(&mut out, &[]);
    ([0, 0, 0, kind], out.freeze())
}

/// `LeaderChangeMessage`. Of the granting voters, only the leader itself is known.
pub(super) fn leader_change(leader: BrokerId, voters: &[Voter]) -> ControlRecord {
    let put_voter = |out: &mut BytesMut, node: BrokerId| {
        out.put_i32(node.0);
        put_tagged(out, &[]);
    };
    control(LEADER_CHANGE, |out| {
        out.put_i32(leader.0);
        put_list(out, voters, |out, voter| put_voter(out, voter.id.node));
        put_list(out, &[leader], |out, node| put_voter(out, *node));
    })
}

/// `KRaftVersionRecord`.
pub(super) fn kraft_version() -> ControlRecord {
    control(KRAFT_VERSION, |out| out.put_i16(KRAFT_LEVEL))
}

/// `VotersRecord`.
pub(super) fn voters(voters: &[Voter]) -> ControlRecord {
    control(KRAFT_VOTERS, |out| put_list(out, voters, put_voter))
}

fn put_voter(out: &mut BytesMut, voter: &Voter) {
    out.put_i32(voter.id.node.0);
    out.put_slice(&voter.id.directory.0);
    put_list(out, &voter.endpoints, |out, (name, address)| {
        put_string(out, name);
        put_string(out, &address.host);
        out.put_u16(address.port);
        put_tagged(out, &[]);
    });
    // The supported levels of `kraft.version`, a struct of its own.
    out.put_i16(0);
    out.put_i16(KRAFT_LEVEL);
    put_tagged(out, &[]);
    put_tagged(out, &[]);
}

/// The voters of a batch's last `VotersRecord`, if it has one.
pub(super) fn last_voters(
    header: &BatchHeader,
    batch: &[u8],
) -> Result<Option<Vec<Voter>>, String> {
    if !header.is_control() {
        return Ok(None);
    }
    let records = Records::open(header, batch, MAX_DECOMPRESSED).map_err(|why| why.to_string())?;
    let mut last = None;
    for record in records.iter() {
        let record = record.map_err(|why| why.to_string())?;
        if record.key == Some(&[0, 0, 0, KRAFT_VOTERS]) {
            let fields = record.value.and_then(|value| value.strip_prefix(&[0, 0]));
            let mut reader = Reader::new(fields.ok_or("a VotersRecord has an unknown version")?);
            last = Some(reader.list(read_voter).map_err(|why| why.to_string())?);
        }
    }
    Ok(last)
}

fn read_voter(reader: &mut Reader<'_>) -> Result<Voter, DecodeError> {
    let id = VoterId { node: BrokerId(reader.i32()?), directory: DirectoryId(reader.array()?) };
    let endpoints = reader.list(|reader| {
        let (name, host) = (reader.string()?.into(), reader.string()?.into());
        let port = u16::from_be_bytes(reader.array()?);
        reader.no_tagged().map(|()| (name, Address { host, port }))
    })?;
    let _levels = (reader.i16()?, reader.i16()?);
    reader.no_tagged()?;
    reader.no_tagged().map(|()| Voter { id, endpoints })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_records_have_kafkas_layout() {
        let voter = |node| Voter {
            id: VoterId { node: BrokerId(node), directory: DirectoryId([0xab; 16]) },
            endpoints: vec![("C".into(), Address { host: "h".into(), port: 9093 })],
        };
        let one_voter = format!("0000 02 00000007 {} 02 0243 0268 2385 00", "ab".repeat(16));
        let rows = [
            (kraft_version(), 5, "0000 0001 00".to_owned()),
            (
                leader_change(BrokerId(7), &[voter(1), voter(7)]),
                2,
                "0000 00000007 03 0000000100 0000000700 02 0000000700 00".to_owned(),
            ),
            (voters(&[voter(7)]), 6, format!("{one_voter} 0000 0001 00 00 00")),
        ];
        for ((key, value), kind, expected) in rows {
            let hex = String::from_iter(value.iter().map(|byte| format!("{byte:02x}")));
            assert_eq!((key, hex), ([0, 0, 0, kind], expected.replace(' ', "")));
        }
    }
}
