//! Log lines about the metadata observer.

use corelog_core::io::notice::observer::ObserverNotice;
use corelog_core::metadata::Image;

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(super) fn words(_image: &Image, notice: &ObserverNotice) -> (Severity, Refusal) {
    match *notice {}
}
