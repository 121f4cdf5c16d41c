//! Which snapshot the metadata are read from: the newest that is whole, and from which the log goes
//! on (docs/design/metadata.md).

use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::{BootPlan, BootRefusal, BootReport, Progress};
use crate::file::SnapshotId;
use crate::id::Offset;
use crate::io::setup::SnapshotFiles;
use crate::log::LogImage;
use crate::metadata::{Image, snapshot};

/// The look for it.
#[derive(Debug)]
pub(super) struct FindSnapshot {
    /// Where the log's segments begin and end.
    start: Offset,
    end: Offset,
    /// Whether a snapshot may end after the log: an observer restarts its log only when the
    /// snapshot is durable, and finishes that at its start.
    is_observed: bool,
    files: SnapshotFiles,
    /// Oldest first.
    untried: Vec<SnapshotId>,
    /// What the operating system has said of one that could not be read.
    error: Option<String>,
}

impl FindSnapshot {
    /// Its first step takes the answer to [`BootEffect::ListSnapshots`].
    pub(super) fn new(log: &LogImage, plan: &BootPlan) -> FindSnapshot {
        let start = log.segments.first().map_or(Offset::ZERO, |segment| segment.base);
        let (end, files) = (log.end.offset, SnapshotFiles::default());
        let is_observed = plan.is_in_cluster();
        FindSnapshot { start, end, is_observed, files, untried: Vec::new(), error: None }
    }

    pub(super) fn step(
        &mut self,
        mut answers: Vec<BootAnswer>,
        report: &mut BootReport,
    ) -> Result<Progress<(Image, SnapshotFiles)>, BootRefusal> {
        let damaged = &mut report.damaged_snapshots;
        match (answers.pop(), self.files.read) {
            (Some(BootAnswer::Snapshots(all)), _) => self.list(all)?,
            (Some(BootAnswer::Bytes(file)), Some(id)) => match snapshot::decode(Some(id), &file) {
                Ok(image) => return Ok(Progress::Over((image, self.files.clone()))),
                Err(why) => damaged.push((id, why)),
            },
            (Some(BootAnswer::Failed(error)), Some(id)) => {
                damaged.push((id, self.error.insert(error).clone()));
            }
            (Some(BootAnswer::Failed(error)), None) => return Err(BootRefusal::Io(error)),
            _ => {}
        }
        self.files.read = self.untried.pop();
        match self.files.read {
            Some(next) => Ok(Progress::More(vec![BootEffect::ReadSnapshot(next)])),
            None if self.start > Offset::ZERO => Err(self.refusal(damaged)),
            None => Ok(Progress::Over((Image::default(), self.files.clone()))),
        }
    }

    fn list(&mut self, all: Vec<SnapshotId>) -> Result<(), BootRefusal> {
        self.files.all = all.into_iter().collect();
        self.untried = self.files.all.iter().copied().filter(|id| id.end >= self.start).collect();
        match self.untried.last().filter(|newest| newest.end > self.end && !self.is_observed) {
            Some(newest) => Err(BootRefusal::Metadata(format!(
                "its log ends at offset {}, but was longer when {newest} was written",
                self.end
            ))),
            None => Ok(()),
        }
    }

    fn refusal(&mut self, damaged: &[(SnapshotId, String)]) -> BootRefusal {
        let each = Vec::from_iter(damaged.iter().map(|(id, why)| format!("; {id}, {why}")));
        let why = format!(
            "its log starts at offset {}, and no whole snapshot has what was before{}",
            self.start,
            each.concat()
        );
        self.error.take().map_or(BootRefusal::Metadata(why), BootRefusal::Io)
    }
}
