//! The records of one decision, each replayed as it is written, so that later parts of the decision
//! see the earlier ones.

use std::sync::Arc;

use crate::autopilot::room::Rooms;
use crate::id::Offset;
use crate::metadata::changes::{Change, Recorder};
use crate::metadata::image::ReplayError;
use crate::metadata::{Image, Record};
use crate::quorum::fitness::Reports;
use crate::quorum::notice::ControllerNotice;
use crate::settings::controller::ControllerSettings;

/// A decision in the making.
#[derive(Debug)]
pub struct Draft<'a> {
    settings: &'a ControllerSettings,
    image: Image,
    fitness: Arc<Reports>,
    rooms: Rooms,
    batches: Vec<Vec<Record>>,
    notices: Vec<ControllerNotice>,
    unclean_elections: u64,
    contradiction: Option<ReplayError>,
    recording: Option<Recording>,
}

/// The changes of a client's request. Each batch lists its own, since a new leader may have only
/// the first batches.
#[derive(Debug)]
struct Recording {
    recorder: Recorder,
    /// The image before the last batch.
    before: Image,
    /// Bytes of the largest batch.
    max_bytes: usize,
}

/// A finished decision.
#[derive(Debug)]
pub struct Drafted {
    /// The image after the records.
    pub image: Image,
    /// The records. A new leader may have only the first batches.
    pub batches: Vec<Vec<Record>>,
    /// Lines for the log.
    pub notices: Vec<ControllerNotice>,
    /// Leaders among the records that may lack acknowledged records.
    pub unclean_elections: u64,
}

impl<'a> Draft<'a> {
    /// A decision that follows `image`.
    #[must_use]
    pub fn new(settings: &'a ControllerSettings, image: Image) -> Draft<'a> {
        let (batches, notices) = (Vec::new(), Vec::new());
        Draft {
            settings,
            image,
            fitness: Arc::default(),
            rooms: Rooms::default(),
            batches,
            notices,
            unclean_elections: 0,
            contradiction: None,
            recording: None,
        }
    }

    /// Puts the changes of a new draft into the list of changes, in batches of at most so many
    /// bytes.
    pub(super) fn begin_recording(&mut self, recorder: Recorder, max_bytes: usize) {
        self.recording = Some(Recording { recorder, before: self.image.clone(), max_bytes });
    }

    /// Returns those changes, after the last record.
    pub(super) fn end_recording(&mut self) -> Vec<Change> {
        self.record_batch();
        self.recording.take().map(|it| it.recorder.finish()).unwrap_or_default()
    }

    /// Ends the last batch with the records of its changes.
    fn record_batch(&mut self) {
        let Some(mut recording) = self.recording.take() else { return };
        if let Some(batch) = self.batches.last().filter(|_| self.contradiction.is_none()) {
            let images = [&recording.before, &self.image];
            let records = recording.recorder.record(images, batch, recording.max_bytes);
            self.append(records);
            recording.before = self.image.clone();
        }
        self.recording = Some(recording);
    }

    /// Makes its elections respect the brokers' reports.
    pub(super) fn set_fitness(&mut self, reports: &Arc<Reports>) {
        self.fitness = reports.clone();
    }

    pub(super) fn fitness(&self) -> &Reports {
        &self.fitness
    }

    /// Makes its new partitions go where there is room.
    pub(super) fn set_rooms(&mut self, rooms: Rooms) {
        self.rooms = rooms;
    }

    pub(super) fn rooms(&self) -> &Rooms {
        &self.rooms
    }

    /// The controller's settings.
    #[must_use]
    pub fn settings(&self) -> &'a ControllerSettings {
        self.settings
    }

    /// The image after the records so far.
    #[must_use]
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// The offset of the next record.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        Offset(self.image.version().cast_signed())
    }

    /// Writes a record that is valid without the ones after it.
    pub fn write(&mut self, record: Record) {
        self.write_together([record]);
    }

    /// Writes records that are committed all or not at all.
    pub fn write_together(&mut self, records: impl IntoIterator<Item = Record>) {
        let mut records = records.into_iter().peekable();
        let is_full = |batch: &Vec<Record>| batch.len() >= self.settings.batch_records;
        if records.peek().is_some() && self.batches.last().is_none_or(is_full) {
            self.record_batch();
            self.batches.push(Vec::new());
        }
        self.append(records);
    }

    fn append(&mut self, records: impl IntoIterator<Item = Record>) {
        for record in records {
            if let Err(error) = self.image.replay(&record) {
                self.contradiction.get_or_insert(error);
            }
            self.batches.last_mut().expect("a batch is open").push(record);
        }
    }

    /// Adds a line for the log.
    pub fn notice(&mut self, notice: ControllerNotice) {
        self.notices.push(notice);
    }

    /// Counts a leader that may lack acknowledged records. Returns this decision's count.
    pub fn count_unclean_election(&mut self) -> u64 {
        self.unclean_elections += 1;
        self.unclean_elections
    }

    /// Ends the decision.
    ///
    /// # Errors
    ///
    /// A record contradicts the metadata. It would stop every node that replays it, so the whole
    /// decision is dropped.
    pub fn finish(self) -> Result<Drafted, ReplayError> {
        let Draft { image, batches, notices, unclean_elections, contradiction, .. } = self;
        contradiction.map_or(Ok(Drafted { image, batches, notices, unclean_elections }), Err)
    }
}
