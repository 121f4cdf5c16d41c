//! A log's stored bytes, whatever their watermarks. For the simulator, which compares replicas.

use crate::log::{Log, Piece};
use crate::position::{LogVersion, Position};

impl Log {
    /// Which life of the log this is; a truncation begins another.
    #[must_use]
    pub fn version(&self) -> LogVersion {
        self.version
    }

    /// All bytes from a position to the log end.
    #[must_use]
    pub fn pieces_from(&self, from: Position) -> Vec<Piece> {
        let segments = self.segments.iter().filter(|segment| segment.base >= from.segment);
        let starts = segments.map(|segment| from.max(Position::start_of(segment.base)));
        let end = |start| self.closed_end(start).unwrap_or(self.watermarks.end()).position;
        starts
            .flat_map(|start| self.pieces(start, end(start), self.watermarks.end().offset))
            .collect()
    }
}
