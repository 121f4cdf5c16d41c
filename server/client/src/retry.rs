//! Decides which failures are retried.
//!
//! With several brokers, broken connections and Kafka's retriable errors pass when another broker
//! takes over. A single node has no such broker, so they end the command, unless the node itself is
//! only loading a coordinator or moving a log.

use std::time::Duration;

use corelog_wire::error_code::ErrorCode;

use crate::error::ClientError;
use crate::failure::Cause;

/// An attempt that fails after this long has probably waited for servers that its broker cannot
/// reach.
const SLOW_ATTEMPT: Duration = Duration::from_secs(1);
/// Of quick failures, so many in a row make the metadata suspect.
const FAILURES_PER_BROKER: u32 = 10;

/// The first pause between two attempts of the blocking client, and the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);

/// The pause after so many earlier pauses. It doubles from a short one, because a new log, a
/// coordinator or a change of the metadata is usually ready within milliseconds.
pub(crate) fn pause_after(pauses: u32) -> Duration {
    FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(pauses)).min(LONGEST_PAUSE)
}

/// A broker that is cut off from the controllers keeps naming the old leaders.
pub(crate) fn suggests_stale_metadata(failures: u32, last_attempt: Duration) -> bool {
    last_attempt > SLOW_ATTEMPT || failures.is_multiple_of(FAILURES_PER_BROKER)
}

/// Whether a later attempt may succeed.
#[must_use]
pub fn is_transient(cause: Cause<'_>, has_several_brokers: bool) -> bool {
    use ErrorCode::{
        ConcurrentTransactions, CoordinatorLoadInProgress, CoordinatorNotAvailable, NotCoordinator,
        NotLeaderOrFollower,
    };
    match cause {
        Cause::Code(
            ConcurrentTransactions
            | CoordinatorLoadInProgress
            | CoordinatorNotAvailable
            | NotCoordinator
            | NotLeaderOrFollower,
        ) => true,
        _ if !has_several_brokers => false,
        Cause::Code(code) => code.retriable(),
        Cause::Client(error) => is_outage(error),
        Cause::Leaderless => true,
        Cause::Final => false,
    }
}

fn is_outage(error: &ClientError) -> bool {
    use ClientError::{Advertised, Caller, NotAnAddress, NotKafka, Request, Versions};
    match error {
        Advertised { error, .. } => is_outage(error),
        NotAnAddress(_) | NotKafka { .. } | Versions { .. } | Request { .. } | Caller { .. } => {
            false
        }
        _ => !error.is_security_failure(),
    }
}

/// Whether the request may have taken effect.
pub(crate) fn leaves_doubt(cause: Cause<'_>) -> bool {
    use ClientError::{Closed, Io, Silent};
    use ErrorCode::{NotController, NotCoordinator, RequestTimedOut};
    matches!(
        cause,
        Cause::Client(Closed { .. } | Io { .. } | Silent { .. })
            | Cause::Code(NotController | NotCoordinator | RequestTimedOut)
    )
}

#[cfg(test)]
mod tests {
    use corelog_wire::api::ApiKey;

    use super::*;
    use crate::failure::{Failure, Fault};

    #[test]
    fn pauses_double_up_to_a_limit() {
        let pauses = [0, 1, 5, 6, u32::MAX].map(|pauses| pause_after(pauses).as_millis());
        assert_eq!(pauses, [2, 4, 64, 100, 100]);
    }

    #[test]
    fn one_slow_failure_or_ten_quick_ones_change_the_broker() {
        for (failures, ms, expected) in
            [(1, 5, false), (9, 900, false), (10, 5, true), (11, 5, false), (1, 5_000, true)]
        {
            let found = suggests_stale_metadata(failures, Duration::from_millis(ms));
            assert_eq!(found, expected, "{failures} {ms}");
        }
    }

    #[test]
    fn only_a_cluster_outlasts_the_loss_of_a_broker() {
        let refused = |code| Failure::Refused { what: String::new(), code, message: None };
        let advertised = |error| ClientError::Advertised {
            node: 1,
            address: String::new(),
            error: Box::new(error),
        };
        let address = String::new;
        // Transient on a single node, transient in a cluster, in doubt.
        for (failure, expected) in [
            (refused(ErrorCode::CoordinatorLoadInProgress), [true, true, false]),
            (refused(ErrorCode::NotCoordinator), [true, true, true]),
            // A log passes between shards or directories.
            (refused(ErrorCode::NotLeaderOrFollower), [true, true, false]),
            (refused(ErrorCode::RequestTimedOut), [false, true, true]),
            (refused(ErrorCode::InvalidConfig), [false; 3]),
            (Failure::NoLeader { topic: address(), partition: 0 }, [false, true, false]),
            (Failure::NoTopic(address()), [false; 3]),
            (
                ClientError::Closed { address: address(), api: ApiKey::Fetch }.into(),
                [false, true, true],
            ),
            (advertised(ClientError::Refused { address: address() }).into(), [false, true, false]),
            (advertised(ClientError::NotAnAddress(address())).into(), [false; 3]),
            (ClientError::Caller { address: address(), why: String::new() }.into(), [false; 3]),
            (ClientError::Tls { address: address(), why: String::new() }.into(), [false; 3]),
            (
                advertised(ClientError::Authentication { address: address(), why: String::new() })
                    .into(),
                [false; 3],
            ),
        ] {
            let found = [
                is_transient(failure.cause(), false),
                is_transient(failure.cause(), true),
                leaves_doubt(failure.cause()),
            ];
            assert_eq!(found, expected, "{failure}");
        }
    }
}
