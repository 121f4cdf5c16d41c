//! One outbound connection: ApiVersions first, then each request in the highest common version.

use std::sync::Arc;

use bytes::Bytes;
use corelog_core::io::peer::{PeerFailure, PeerRequest, PeerResponse};
use corelog_core::share::state;
use corelog_wire::api::{ApiKey, Message, Request, Response};
use corelog_wire::error::{DecodeError, Malformed};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::frame;
use corelog_wire::header::{correlation_id, encode_request, read_response};
use corelog_wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use corelog_wire::reader::Reader;
use corelog_wire::text::Str;
use corelog_wire::writer::Piece;

use crate::peer_versions::PeerVersions;
use crate::peers::SOFTWARE;
use crate::peers::call::{PeerCall, ResponseOf, Sender};
use crate::peers::controller::{AllocateProducerIds, AlterPartition, AssignDirectories, Tiering};
use crate::peers::dead_letters::Produce;
use crate::peers::epoch_ends::EpochEnds;
use crate::peers::errors::malformed;
use crate::peers::identity::Identity;
use crate::peers::own_topics::OwnTopics;
use crate::peers::replicas::{ListOffsets, RepairFetch};
use crate::peers::share_state::{DeleteState, InitializeState, ReadState, ReadSummary, WriteState};
use crate::peers::transactions::{AddPartitions, WriteMarkers};

/// Elements of a request that the shard translates itself, in about a millisecond.
const QUICK_ELEMENTS: usize = 2_000;

/// Bytes of arrays that the shard decodes itself: some 3,000 partitions of a Fetch response.
const QUICK_ARRAYS: usize = 512 << 10;

/// Bytes of arrays that the work thread decodes: a million partitions fit.
const MAX_ARRAYS: usize = 512 << 20;

/// Bytes of an ApiVersions response. The first bytes of HTTP or TLS read as a larger size.
const VERSIONS_BYTES: usize = 1 << 20;

/// The socket and the work thread.
pub(super) trait Link {
    /// Sends a request. Returns the response, of at most `max` bytes, without its size prefix.
    async fn round_trip(&mut self, request: Vec<Bytes>, max: usize) -> Result<Bytes, PeerFailure>;

    async fn offload<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T;
}

/// The size of a response.
pub(super) fn frame_bytes(prefix: [u8; frame::PREFIX], max: usize) -> Result<usize, PeerFailure> {
    frame::size(prefix, max).map_err(|error| {
        let hint = match max {
            VERSIONS_BYTES => "; is the address that of a PLAINTEXT Kafka listener?",
            _ => "",
        };
        PeerFailure::Incompatible(format!("its response is {error}{hint}").into())
    })
}

#[derive(Clone)]
struct Header {
    version: i16,
    correlation_id: i32,
    client_id: Str,
}

impl Header {
    fn encode<R: Request>(&self, body: &R) -> Result<Vec<Bytes>, PeerFailure> {
        let frame = encode_request(self.version, self.correlation_id, Some(&self.client_id), body);
        let frame = frame.map_err(|error| {
            PeerFailure::Incompatible(format!("the request cannot be encoded: {error}").into())
        })?;
        let bytes = |piece| match piece {
            Piece::Bytes(bytes) => bytes,
            Piece::Hole { .. } => unreachable!("only a Fetch response has holes"),
        };
        Ok(frame.into_pieces().map(bytes).collect())
    }

    fn check(&self, response: &[u8]) -> Result<(), PeerFailure> {
        match correlation_id(response) {
            Some(id) if id == self.correlation_id => Ok(()),
            Some(id) => Err(malformed(format!("correlation id {id}, not {}", self.correlation_id))),
            None => Err(malformed("no correlation id")),
        }
    }
}

fn decode<R: Response>(frame: Bytes, version: i16, arrays: usize) -> Result<R, DecodeError> {
    read_response(Reader::with_array_memory(frame, arrays), version).map(|(_, body)| body)
}

pub(super) struct Session {
    sender: Sender,
    client_id: Str,
    next_id: i32,
    versions: Arc<PeerVersions>,
    identity: Identity,
}

impl Session {
    /// Asks for the peer's versions and identity.
    pub(super) async fn open(
        sender: Sender,
        client_id: Str,
        link: &mut impl Link,
    ) -> Result<Session, PeerFailure> {
        let versions = Arc::new(PeerVersions::new(&[]));
        let mut session =
            Session { sender, client_id, next_id: 0, versions, identity: Identity::Unknown };
        let mut response = session.ask_versions(ApiVersionsRequest::SERVED.max, link).await?;
        if response.error_code == ErrorCode::UnsupportedVersion {
            let ours = ApiVersionsRequest::SERVED.min..=ApiVersionsRequest::SERVED.max;
            let common = PeerVersions::new(&response.api_keys).common(ApiKey::ApiVersions, ours);
            response = session.ask_versions(common.map_or(0, |all| *all.end()), link).await?;
        }
        if response.error_code != ErrorCode::None {
            let why = format!("it refuses ApiVersions with {}", response.error_code.name());
            return Err(PeerFailure::Incompatible(why.into()));
        }
        session.versions = Arc::new(PeerVersions::of_response(&response));
        session.identity = Identity::of(&response);
        Ok(session)
    }

    pub(super) fn identity(&self) -> Identity {
        self.identity
    }

    pub(super) fn versions(&self) -> &Arc<PeerVersions> {
        &self.versions
    }

    async fn ask_versions(
        &mut self,
        version: i16,
        link: &mut impl Link,
    ) -> Result<ApiVersionsResponse, PeerFailure> {
        let header = self.header(version);
        let request = header.encode(&ApiVersionsRequest {
            client_software_name: Str::from_static(SOFTWARE),
            client_software_version: Str::from_static(env!("CARGO_PKG_VERSION")),
            sender_cluster_id: Some(self.sender.cluster_id.clone()),
            ..ApiVersionsRequest::default()
        })?;
        let frame = link.round_trip(request, VERSIONS_BYTES).await?;
        header.check(&frame)?;
        // The refusal of a version is in version 0 (KIP-511).
        let refusal = ErrorCode::UnsupportedVersion.code().to_be_bytes();
        let version = if frame.get(4..6) == Some(&refusal[..]) { 0 } else { version };
        decode(frame, version, QUICK_ARRAYS).map_err(malformed)
    }

    fn header(&mut self, version: i16) -> Header {
        let correlation_id = self.next_id;
        self.next_id = correlation_id.checked_add(1).unwrap_or(0);
        Header { version, correlation_id, client_id: self.client_id.clone() }
    }

    pub(super) async fn send(
        &mut self,
        request: PeerRequest,
        link: &mut impl Link,
    ) -> Result<PeerResponse, PeerFailure> {
        match request {
            PeerRequest::FetchMetadata(fetch) => self.call(fetch, link).await,
            PeerRequest::FetchSnapshot(fetch) => self.call(fetch, link).await,
            PeerRequest::Register(register) => self.call(*register, link).await,
            PeerRequest::Heartbeat(heartbeat) => self.call(heartbeat, link).await,
            PeerRequest::AlterPartition(epoch, changes) => {
                self.call(AlterPartition(epoch, changes), link).await
            }
            PeerRequest::Tiering(epoch, command) => self.call(Tiering(epoch, command), link).await,
            PeerRequest::AllocateProducerIds(epoch) => {
                self.call(AllocateProducerIds(epoch), link).await
            }
            PeerRequest::AssignDirectories(epoch, replicas) => {
                self.call(AssignDirectories(epoch, replicas), link).await
            }
            PeerRequest::Envelope(own) if own.principal.is_empty() => {
                self.call(OwnTopics(own), link).await
            }
            PeerRequest::Envelope(envelope) => self.call(envelope, link).await,
            PeerRequest::Fetch(fetch) => self.call(fetch, link).await,
            PeerRequest::FetchForRepair(fetch) => self.call(RepairFetch(fetch), link).await,
            PeerRequest::ListOffsets(questions) if EpochEnds::are_asked(&questions) => {
                self.call(EpochEnds(questions), link).await
            }
            PeerRequest::ListOffsets(questions) => self.call(ListOffsets(questions), link).await,
            PeerRequest::WriteMarkers(markers) => self.call(WriteMarkers(markers), link).await,
            PeerRequest::Produce(appends) => self.call(Produce(appends), link).await,
            PeerRequest::AddPartitions(adds) => self.call(AddPartitions(adds), link).await,
            PeerRequest::ShareState(all) => Box::pin(self.call_share_state(all, link)).await,
        }
    }

    async fn call_share_state(
        &mut self,
        all: Vec<Arc<state::Request>>,
        link: &mut impl Link,
    ) -> Result<PeerResponse, PeerFailure> {
        match *all[0] {
            state::Request::Initialize { .. } => self.call(InitializeState(all), link).await,
            state::Request::Read { .. } => self.call(ReadState(all), link).await,
            state::Request::Write { .. } => self.call(WriteState(all), link).await,
            state::Request::Delete { .. } => self.call(DeleteState(all), link).await,
            state::Request::Summary { .. } => self.call(ReadSummary(all), link).await,
        }
    }

    async fn call<C: PeerCall>(
        &mut self,
        call: C,
        link: &mut impl Link,
    ) -> Result<PeerResponse, PeerFailure> {
        let version = self.version_of::<C>()?;
        let header = self.header(version);
        let is_quick = call.elements() <= QUICK_ELEMENTS;
        let (request, call) = if is_quick {
            (header.encode(&call.request(&self.sender, version)), call)
        } else {
            let (header, sender) = (header.clone(), self.sender.clone());
            link.offload(move || (header.encode(&call.request(&sender, version)), call)).await
        };
        let frame = link.round_trip(request?, call.max_response_bytes()).await?;
        header.check(&frame)?;
        // The size of a frame says little about its elements: most of it may be records.
        if is_quick {
            match decode::<ResponseOf<C>>(frame.clone(), version, QUICK_ARRAYS) {
                Err(error) if error.cause == Malformed::ArrayMemory => {}
                decoded => return call.response(decoded.map_err(malformed)?),
            }
        }
        link.offload(move || call.response(decode(frame, version, MAX_ARRAYS).map_err(malformed)?))
            .await
    }

    fn version_of<C: PeerCall>(&self) -> Result<i16, PeerFailure> {
        let (api, min, max) = (C::Request::API, C::MIN_VERSION, C::Request::SERVED.max);
        let common = self.versions.common(api, min..=max);
        common.map(|common| *common.end()).ok_or_else(|| {
            let why = match self.versions.of(api) {
                Some(theirs) => format!(
                    "it serves {api} {} to {}, and this broker sends {min} to {max}",
                    theirs.start(),
                    theirs.end()
                ),
                None => {
                    format!("it does not serve {api}; is the address that of another listener?")
                }
            };
            PeerFailure::Incompatible(why.into())
        })
    }
}
