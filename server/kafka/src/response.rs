//! Encodes responses.

use corelog_core::log::Piece;
use corelog_drive::{Answer, Charge, Close};
use corelog_wire::api::Response;
use corelog_wire::header::encode_response;
use corelog_wire::writer::Piece as WirePiece;

/// What encoding a response needs of the request's header.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseHeader {
    pub(crate) version: i16,
    pub(crate) correlation_id: i32,
}

impl ResponseHeader {
    /// Encodes a response. The request's charge becomes what the response takes until it is sent.
    pub(crate) fn answer<R: Response>(self, body: &R, mut charge: Charge) -> Result<Answer, Close> {
        let pieces = self.encode(body)?;
        charge.settle_answer(&pieces);
        Ok(Answer { pieces, charge: Some(charge) })
    }

    /// Encodes a response without records.
    pub(crate) fn encode<R: Response>(self, body: &R) -> Result<Vec<Piece>, Close> {
        self.encode_with(body, &mut [])
    }

    /// Encodes a response, with `records[n]` in its hole number `n`.
    pub(crate) fn encode_with<R: Response>(
        self,
        body: &R,
        records: &mut [Vec<Piece>],
    ) -> Result<Vec<Piece>, Close> {
        let frame = encode_response(self.version, self.correlation_id, body)
            .map_err(|error| Close(format!("a response cannot be written: {error}").into()))?;
        let mut pieces = Vec::with_capacity(1 + 2 * records.iter().flatten().count());
        for piece in frame.into_pieces() {
            match piece {
                WirePiece::Bytes(bytes) => pieces.push(Piece::Memory(bytes)),
                WirePiece::Hole { id, .. } => {
                    pieces.append(records.get_mut(id as usize).unwrap_or(&mut Vec::new()));
                }
            }
        }
        Ok(pieces)
    }
}
