//! Log lines about followers.

use corelog_core::io::notice::lane::LaneNotice;
use corelog_core::metadata::Image;

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(super) fn words(_image: &Image, notice: &LaneNotice) -> (Severity, Refusal) {
    match *notice {}
}
