//! Log lines about leaders.

use corelog_core::io::notice::replica::ReplicaNotice;
use corelog_core::metadata::Image;

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(super) fn words(_image: &Image, notice: &ReplicaNotice) -> (Severity, Refusal) {
    match *notice {}
}
