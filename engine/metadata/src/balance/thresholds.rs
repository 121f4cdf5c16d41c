//! The imbalances at which optional moves begin and end. They end well below where they begin, so
//! that the brokers stay even while their figures drift.

/// A smaller difference of load is noise: a two-thousandth of a core, or some 60 small requests a
/// second.
pub(crate) const NOISE_LOAD: u64 = 500_000;

/// A smaller difference of bytes is noise.
pub(crate) const NOISE_BYTES: u64 = 1 << 20;

/// A topic's spread does not yield to a smaller difference of bytes.
pub(super) const GATHERING_BYTES: u64 = 1 << 30;

/// For bytes or counts: differences between two brokers, in percent of the mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Threshold {
    pub(crate) begin: u64,
    pub(crate) end: u64,
    /// An absolute difference up to this begins nothing.
    pub(crate) floor: u64,
}

/// For load, in percent of the mean. A move is wanted if its source is `above` the mean or its
/// target `below` it, and the two are so far `apart`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Band {
    pub(crate) above: u64,
    pub(crate) below: u64,
    pub(crate) apart: u64,
}

impl Band {
    /// Moves for load begin outside this band.
    pub(crate) const BEGIN: Band = Band { above: 8, below: 20, apart: 8 };
    /// Moves for bytes and counts keep the load within this one, so they begin none for load.
    pub(crate) const KEPT: Band = Band { above: 5, below: 12, apart: 2 };
    /// They begin only if one would keep it within this one, so that noise in the load begins none.
    pub(crate) const SAFE: Band = Band { above: 2, below: 8, apart: 0 };
    /// Moves for load end within this one.
    pub(crate) const END: Band = Band { above: 3, below: 6, apart: 2 };

    /// A topic's spread yields to the load only outside this band and [`Band::KEPT`].
    pub(super) fn for_gathering(self) -> Band {
        let Band { above, below, .. } = Band::KEPT;
        Band { above: self.above.max(above), below: self.below.max(below), ..self }
    }
}

/// The measures to even out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Thresholds {
    /// Where moves begin, and where they end.
    pub(crate) load: Option<[Band; 2]>,
    pub(crate) bytes: Option<Threshold>,
    pub(crate) count: Option<Threshold>,
    /// Whether the topics' spread yields to load and bytes, where nothing else evens them out.
    pub(crate) may_gather: bool,
}

impl Thresholds {
    /// Those of a command.
    pub(super) const COMMAND: Thresholds = Thresholds {
        load: Some([Band::BEGIN, Band::END]),
        bytes: Some(Threshold { begin: 10, end: 2, floor: NOISE_BYTES }),
        count: Some(Threshold { begin: 10, end: 2, floor: 1 }),
        may_gather: true,
    };
}
