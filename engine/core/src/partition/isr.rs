//! The ISR changes of this shard's leaders.

#![allow(unused_variables)]

use crate::io::context::Context;
use crate::io::peer::{CommittedIsr, IsrChange, PeerError};
use crate::partition::Partitions;

impl Partitions {
    pub(crate) fn on_isr_altered(
        &mut self,
        decided: Vec<(IsrChange, Result<CommittedIsr, PeerError>)>,
        cx: &mut Context<'_>,
    ) {
    }
}
