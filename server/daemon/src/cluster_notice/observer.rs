//! Log lines about the metadata observer and the requests to the active controller.

use corelog_core::io::notice::observer::ObserverNotice;
use corelog_core::metadata::Image;

use super::rights;
use crate::refusal::Refusal;
use crate::severity::Severity;

const MOVE_REFUSED: &str = "a move between directories is refused, as the metadata record none";
const RAISE_VERSION: &str = "raise metadata.version to 3.7-IV2 or later";

fn anchored(count: usize) -> String {
    format!("{count} replicas stay in their directories after unfinished moves")
}

pub(super) fn words(_image: &Image, notice: &ObserverNotice) -> (Severity, Refusal) {
    let (severity, what, remedy) = match notice {
        ObserverNotice::NoController { controllers, last, failure, ms } => {
            let all = Vec::from_iter(controllers.iter().map(ToString::to_string)).join(", ");
            let what = format!(
                "no active controller found for {} s among {all} (last tried {last}: {failure}), \
                 so the metadata are not updated",
                ms / 1_000
            );
            let remedy = "check that a majority of the controllers runs, that they are reachable \
                          from here, and controller.quorum.bootstrap.servers";
            (Severity::Warn, what, rights::remedy(failure, remedy))
        }
        ObserverNotice::ActiveController { id, epoch, address } => {
            let what = format!(
                "the active controller is node {} at {address}, in epoch {}",
                id.0, epoch.0
            );
            (Severity::Info, what, "nothing to do")
        }
        ObserverNotice::SnapshotInstalled(id) => {
            let what = format!("installed a snapshot of the metadata at offset {}", id.end);
            (Severity::Info, what, "nothing to do")
        }
        ObserverNotice::FetchingInPieces(controller) => {
            let what = format!("metadata fetches from {controller} time out; using small pieces");
            (Severity::Warn, what, "check the MTU and the speed of the network to that controller")
        }
        ObserverNotice::TooLargeForPieces { controller, bytes, limit } => {
            let what = format!(
                "metadata fetches from {controller} time out, and a batch of {bytes} bytes exceeds \
                 the limit of {limit} for a fetch in pieces, so clients get outdated metadata"
            );
            (Severity::Warn, what, "check the network's MTU and speed; stop this node meanwhile")
        }
        ObserverNotice::NoRoom { ms } => {
            let what = format!("new metadata have found no disk space for {} s", ms / 1_000);
            (Severity::Error, what, "free space in the metadata directory")
        }
        ObserverNotice::RequestFails { api, controller, failure, ms } => {
            let what = format!(
                "{api} requests to the controller at {controller} have failed for {} s and are \
                 retried ({failure})",
                ms / 1_000
            );
            let remedy = "check that controller's log, and the network to it";
            (Severity::Warn, what, rights::remedy(failure, remedy))
        }
        ObserverNotice::MoveRefused => (Severity::Warn, MOVE_REFUSED.to_owned(), RAISE_VERSION),
        ObserverNotice::Anchored(count) => (Severity::Info, anchored(*count), "nothing to do"),
        ObserverNotice::ForwardingFull(limit) => {
            let what = format!("{limit} admin requests wait for the controller; more are refused");
            (Severity::Warn, what, "check the active controller, or send fewer requests at once")
        }
    };
    (severity, Refusal::new(what, remedy))
}

#[cfg(test)]
mod tests {
    use corelog_core::io::peer::PeerFailure;
    use corelog_core::metadata::image::Address;

    use super::*;

    #[test]
    fn missing_controllers_are_named_with_the_last_error() {
        let address = |host: &str| Address { host: host.into(), port: 9093 };
        let notice = ObserverNotice::NoController {
            controllers: vec![address("a"), address("::1")],
            last: address("b"),
            failure: PeerFailure::TimedOut,
            ms: 5_200,
        };
        let (severity, line) = words(&Image::default(), &notice);
        assert_eq!(severity, Severity::Warn);
        let found = "for 5 s among a:9093, [::1]:9093 (last tried b:9093: the request timed out)";
        assert!(line.what.contains(found), "{line}");
    }
}
