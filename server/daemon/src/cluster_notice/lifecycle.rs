//! Log lines about the broker's registration.

use corelog_core::io::notice::lifecycle::LifecycleNotice;
use corelog_core::metadata::Image;

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(super) fn words(_image: &Image, notice: &LifecycleNotice) -> (Severity, Refusal) {
    match *notice {}
}
