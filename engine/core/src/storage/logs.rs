//! Access to a log for its partition, which sets its high watermark and its leader epoch.

use crate::log::{Log, ReadError};
use crate::storage::{LogSlot, Storage};

impl Storage {
    /// A log, unless it is offline.
    pub(crate) fn log_mut(&mut self, slot: LogSlot) -> Result<&mut Log, ReadError> {
        self.log(slot)?;
        Ok(self.any_log_mut(slot))
    }

    /// A log that is known to exist, even if it is offline.
    pub(crate) fn any_log_mut(&mut self, slot: LogSlot) -> &mut Log {
        &mut self.logs.get_mut(&slot).expect("the slot has a log").log
    }
}
