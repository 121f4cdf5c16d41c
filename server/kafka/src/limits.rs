//! Logs refusals by the limits of `docs/reference/limits.md`, each limit at a bounded rate.

use std::fmt::Display;
use std::net::SocketAddr;

use corelog_core::id::Instant;
use corelog_core::io::request::{AppendError, MetadataError, Reply};
use corelog_core::metadata::refusal::{AlterRefusal, CreateRefusal, GrowRefusal, PlacementFault};
use corelog_core::metadata::security::{SecurityOutcome, SecurityRefusal};
use corelog_core::metadata::{Outcome, Refusal};
use corelog_core::record::compress::DecompressError;
use corelog_core::record::{Invalid, RecordsError};
use corelog_drive::LogRate;
use corelog_wire::error_code::ErrorCode;

use crate::translate::ApiError;

/// A limit, or several that have one remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    BatchExpansion,
    BatchMemory,
    BatchSchemas,
    BatchSize,
    BatchStream,
    Configs,
    ConfiguredResources,
    DeleteRecordsWait,
    DirtyMemory,
    FetchSessions,
    ForwardedSize,
    MetadataChange,
    MirrorQuery,
    Partitions,
    QuotaBuckets,
    QuotaName,
    ReplicaMemory,
    RequestElements,
    ResponseMemory,
    SecurityMetadata,
    StreamsGraph,
    StreamsHeartbeat,
    StreamsTasks,
    ShareSessions,
    TelemetrySize,
}

impl Limit {
    const COUNT: usize = Limit::TelemetrySize as usize + 1;

    /// Its name in the log and in `docs/reference/limits.md`.
    fn name(self) -> &'static str {
        match self {
            Limit::BatchExpansion => "batch-expansion",
            Limit::BatchMemory => "batch-memory",
            Limit::BatchSchemas => "batch-schemas",
            Limit::BatchSize => "batch-size",
            Limit::BatchStream => "batch-stream",
            Limit::Configs => "configs",
            Limit::ConfiguredResources => "configured-resources",
            Limit::DeleteRecordsWait => "delete-records-wait",
            Limit::DirtyMemory => "dirty-memory",
            Limit::FetchSessions => "fetch-sessions",
            Limit::ForwardedSize => "forwarded-size",
            Limit::MetadataChange => "metadata-change",
            Limit::MirrorQuery => "mirror-query",
            Limit::Partitions => "partitions",
            Limit::QuotaBuckets => "quota-buckets",
            Limit::QuotaName => "quota-name",
            Limit::ReplicaMemory => "replica-memory",
            Limit::RequestElements => "request-elements",
            Limit::ResponseMemory => "response-memory",
            Limit::SecurityMetadata => "security-metadata",
            Limit::ShareSessions => "share-sessions",
            Limit::StreamsGraph => "streams-graph",
            Limit::StreamsHeartbeat => "streams-heartbeat",
            Limit::StreamsTasks => "streams-tasks",
            Limit::TelemetrySize => "telemetry-size",
        }
    }

    /// The limit that made a batch invalid, if one did.
    pub(crate) fn of_batch(invalid: &Invalid) -> Option<Limit> {
        match invalid {
            Invalid::TooLarge { .. } => Some(Limit::BatchSize),
            Invalid::RecordTooLarge { .. } => Some(Limit::BatchExpansion),
            Invalid::Records(RecordsError::Decompress(error)) => match error {
                DecompressError::TooLarge { .. } => Some(Limit::BatchExpansion),
                DecompressError::WindowTooLarge | DecompressError::TooManyEmptyStreams => {
                    Some(Limit::BatchStream)
                }
                DecompressError::Corrupt { .. } => None,
            },
            _ => None,
        }
    }

    /// The limit that made an append fail, if one did.
    pub(crate) fn of_append(error: &AppendError) -> Option<Limit> {
        match error {
            AppendError::TooLarge { .. } => Some(Limit::BatchSize),
            AppendError::Busy => Some(Limit::DirtyMemory),
            _ => None,
        }
    }

    /// The first refusal by a limit in the controller's reply, with its message.
    pub(crate) fn of_metadata(reply: &Reply) -> Option<(Limit, String)> {
        let Reply::Metadata(result) = reply else { return None };
        match result {
            Err(MetadataError::Refused(refusal)) => Limit::of_refusal(refusal),
            Err(MetadataError::Unwritten(AppendError::TooLarge { max })) => {
                let why = format!(
                    "a metadata change exceeds {max} bytes; split the request, or raise \
                     journal.file.bytes"
                );
                Some((Limit::MetadataChange, why))
            }
            Err(_) => None,
            Ok(outcome) => Limit::of_outcome(outcome),
        }
    }

    /// The limit that refused a whole command, with its message.
    pub(crate) fn of_refusal(refusal: &Refusal) -> Option<(Limit, String)> {
        match refusal {
            Refusal::PartitionsPerRequest(_)
            | Refusal::RecordsPerCommand(_)
            | Refusal::BytesPerCommand(_) => Some((Limit::MetadataChange, refusal.to_string())),
            Refusal::Level(..) | Refusal::ProducerIdsExhausted(_) => None,
        }
    }

    fn of_security(refusal: &SecurityRefusal) -> Option<Limit> {
        matches!(refusal, SecurityRefusal::Limit(..) | SecurityRefusal::TooManyDeletions(_))
            .then_some(Limit::SecurityMetadata)
    }

    /// The first limit that refused a part of a command, with its message.
    pub(crate) fn of_outcome(outcome: &Outcome) -> Option<(Limit, String)> {
        match outcome {
            Outcome::Topics(results) => {
                first(results.iter().map(|topic| &topic.result), |refusal| match refusal {
                    CreateRefusal::NoRoom { .. } => Some(Limit::Partitions),
                    CreateRefusal::Placement(PlacementFault::NoMemory { .. }) => {
                        Some(Limit::ReplicaMemory)
                    }
                    CreateRefusal::Placement(PlacementFault::TooManyReplicas(_)) => {
                        Some(Limit::MetadataChange)
                    }
                    CreateRefusal::ConfigTooLong { .. } => Some(Limit::Configs),
                    _ => None,
                })
            }
            Outcome::Grown(results) => first(results, |refusal| match refusal {
                GrowRefusal::NoRoom { .. } => Some(Limit::Partitions),
                GrowRefusal::Placement(PlacementFault::NoMemory { .. }) => {
                    Some(Limit::ReplicaMemory)
                }
                GrowRefusal::TooMany(_)
                | GrowRefusal::Placement(PlacementFault::TooManyReplicas(_)) => {
                    Some(Limit::MetadataChange)
                }
                _ => None,
            }),
            Outcome::Altered(results) => first(results, |refusal| match refusal {
                AlterRefusal::UnknownTopic(_)
                | AlterRefusal::ClusterRule(..)
                | AlterRefusal::Target(_)
                | AlterRefusal::Offline(..) => None,
                AlterRefusal::TooLong { .. } => Some(Limit::Configs),
                AlterRefusal::TooManyGroups(_)
                | AlterRefusal::TooManySubscriptions(_)
                | AlterRefusal::TooManyEntities(_) => Some(Limit::ConfiguredResources),
            }),
            Outcome::Security(Ok(SecurityOutcome::AclsCreated(results))) => {
                first(results, Limit::of_security)
            }
            Outcome::Security(Ok(SecurityOutcome::Credentials(users))) => {
                first(users.iter().map(|(_, result)| result), Limit::of_security)
            }
            Outcome::Security(result) => first([result], Limit::of_security),
            _ => None,
        }
    }
}

/// The first error that is due to a limit, with its message.
fn first<'a, T: 'a, E: Display + 'a>(
    results: impl IntoIterator<Item = &'a Result<T, E>>,
    limit: fn(&E) -> Option<Limit>,
) -> Option<(Limit, String)> {
    let mut errors = results.into_iter().filter_map(|result| result.as_ref().err());
    errors.find_map(|error| Some((limit(error)?, error.to_string())))
}

/// A request, to a broker or to a controller, whose refusals by limits are logged.
pub(crate) trait LogLimit {
    /// Logs that a limit has refused all or part of the request.
    fn log_limit(&self, limit: Limit, why: impl Display);

    /// Logs a refusal by a limit, and returns the error for the client.
    fn refuse(&self, limit: Limit, code: ErrorCode, why: String) -> ApiError {
        self.log_limit(limit, &why);
        ApiError::new(code, why)
    }
}

/// Logs each limit at most once a minute.
#[derive(Default)]
pub(crate) struct LimitLog([LogRate; Limit::COUNT]);

impl LimitLog {
    /// Logs a refusal. `client` is a client id and its address; `why` must not have unescaped text
    /// from a client.
    pub(crate) fn log(
        &self,
        now: Instant,
        limit: Limit,
        client: Option<(&str, SocketAddr)>,
        why: impl Display,
    ) {
        if let Some(suppressed) = self.0[limit as usize].admit(now) {
            let (client, peer) = client.unzip();
            let peer = peer.map(tracing::field::display);
            tracing::warn!(limit = limit.name(), client, peer, suppressed, "limit reached: {why}");
        }
    }
}
