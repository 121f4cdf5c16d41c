//! Log lines for the notices of a broker in a cluster.

mod coordinator;
mod lane;
mod lifecycle;
mod observer;
mod replica;
mod rights;

use corelog_core::io::notice::ClusterNotice;
use corelog_core::metadata::Image;

use crate::refusal::Refusal;
use crate::severity::Severity;

pub(crate) fn words(image: &Image, notice: &ClusterNotice) -> (Severity, Refusal) {
    match notice {
        ClusterNotice::Replica(notice) => replica::words(image, notice),
        ClusterNotice::Coordinator(notice) => coordinator::words(image, notice),
        ClusterNotice::Lane(notice) => lane::words(image, notice),
        ClusterNotice::Observer(notice) => observer::words(image, notice),
        ClusterNotice::Lifecycle(notice) => lifecycle::words(image, notice),
    }
}
