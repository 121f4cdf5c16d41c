//! Bounds the messages with which shards share a limit on uploads or downloads.

use crate::io::context::Context;
use crate::io::message::Message;

/// The broadcasts of all shards together for one second's worth of a rate, at most.
const BROADCASTS: u64 = 100;

/// Bytes that a shard has transferred, and of which the others have not heard.
#[derive(Debug, Default)]
pub(crate) struct Unannounced(u64);

impl Unannounced {
    /// Adds bytes, and tells the other shards once there are enough for this rate.
    pub(crate) fn add(
        &mut self,
        bytes: u64,
        bytes_per_second: u64,
        message: fn(u64) -> Message,
        cx: &mut Context<'_>,
    ) {
        self.0 = self.0.saturating_add(bytes);
        if self.0 >= bytes_per_second.div_ceil(BROADCASTS) {
            let (bytes, own) = (std::mem::take(&mut self.0), cx.shard);
            for shard in cx.placement.shards().filter(|shard| *shard != own) {
                cx.send(shard, message(bytes));
            }
        }
    }
}
