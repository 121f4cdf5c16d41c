//! Decides the registrations of brokers, and the removal of brokers and controllers (KIP-631).

use std::collections::BTreeSet;

use crate::id::{BrokerEpoch, TopicId};
use crate::io::notice::lifecycle::Return;
use crate::io::peer::PeerError;
use crate::metadata::Image;
use crate::metadata::image::{KRAFT_VERSION, METADATA_VERSION, RegisteredBroker};
use crate::metadata::record::{BrokerId, DirectoryId, MAX_STRING};
use crate::quorum::admin::in_use;
use crate::quorum::draft::Draft;
use crate::quorum::notice::{BrokerNotice, ControllerNotice};
use crate::quorum::partitions::{self, Departure};
use crate::quorum::records;
use crate::quorum::request::{BrokerRegistration, ControllerError, Refused};
use crate::settings::cluster::{UNFINALIZED_LEVEL, is_single_node, supports};
use crate::settings::controller::{CORELOG_VERSION, KRAFT_LEVEL};

/// Registered brokers, fenced or not.
const MAX_BROKERS: usize = if cfg!(test) { 5 } else { 10_000 };

/// Bytes of a registration record. None of its strings can then be too long for a reader.
const MAX_RECORD_BYTES: usize = MAX_STRING;

/// Kafka reserves the directory ids below this one.
const FIRST_DIRECTORY_ID: u128 = 100;

/// Kafka's numbers of security protocols. A Java broker stops at a record with any other.
const SECURITY_PROTOCOLS: std::ops::RangeInclusive<i16> = 0..=3;

/// The first `metadata.version` with `UnregisterControllerRecord`: 4.4-IV2.
const UNREGISTER_CONTROLLER_SINCE: i16 = 33;

fn refused(error: PeerError, message: impl Into<String>) -> Refused {
    Refused::new(ControllerError::Peer(error), message)
}

/// The registration that a request of this broker epoch belongs to.
pub(super) fn registered(
    image: &Image,
    id: BrokerId,
    epoch: BrokerEpoch,
) -> Result<&RegisteredBroker, Refused> {
    let why = match image.broker(id) {
        Some(broker) if broker.epoch == epoch => return Ok(broker),
        Some(broker) => format!("broker {} has epoch {}, not {}", id.0, broker.epoch.0, epoch.0),
        None => format!("broker {} is not registered", id.0),
    };
    Err(refused(PeerError::StaleBrokerEpoch, why))
}

/// Whether the request shows that the process of `old` has ended. A Java broker stores its epoch
/// only when it stops, but a clone of a running Corelog broker's disk has the epoch too.
pub(super) fn succeeds(request: &BrokerRegistration, old: &RegisteredBroker) -> bool {
    let is_corelog = request.features.iter().any(|(name, _)| name == CORELOG_VERSION);
    request.previous_epoch == Some(old.epoch) && (request.has_previous_ended || !is_corelog)
}

/// Registers a broker. Its record is the last of the draft, so a broker that has lost records
/// leaves its partitions even if only the first batches are committed and it registers again.
pub(super) fn register(
    draft: &mut Draft<'_>,
    request: &BrokerRegistration,
    has_session: bool,
) -> Result<BrokerEpoch, Refused> {
    let existing = draft.image().broker(request.id).cloned();
    let how = existing.as_ref().map(|existing| match existing {
        _ if existing.incarnation == request.incarnation => Return::Resumed,
        _ if request.previous_epoch == Some(existing.epoch) => Return::Clean,
        // No other replica of its partitions exists.
        _ if is_single_node(existing) => Return::Clean,
        _ => Return::Unclean,
    });
    let may_be_running = existing.as_ref().is_some_and(|old| !succeeds(request, old));
    if has_session && may_be_running && how != Some(Return::Resumed) {
        let why = "another process has a live session with this node.id; if the broker has just \
                   restarted, it is accepted when that session has expired";
        return Err(refused(PeerError::DuplicateBrokerRegistration, why));
    }
    check_form(draft.image(), request)
        .map_err(|why| refused(PeerError::InvalidRegistration, why))?;
    check_features(draft.image(), request)?;
    check_copies(draft.image(), request)?;
    match how {
        Some(Return::Resumed) => {}
        Some(Return::Clean) => partitions::remove_broker(draft, request.id, Departure::Clean),
        _ => partitions::remove_broker(draft, request.id, Departure::Unclean),
    }
    let same = existing.as_ref().filter(|_| how == Some(Return::Resumed));
    let epoch = same.map_or(BrokerEpoch(draft.next_offset().0), |same| same.epoch);
    draft.write(records::register_broker(request, epoch, same));
    let notice = how.map_or(BrokerNotice::Joined(epoch), |how| BrokerNotice::Returned(epoch, how));
    draft.notice(ControllerNotice::Broker(request.id, notice));
    Ok(epoch)
}

fn check_form(image: &Image, request: &BrokerRegistration) -> Result<(), String> {
    let bytes = records::register_broker(request, BrokerEpoch::NONE, None).encode().len();
    if bytes > MAX_RECORD_BYTES {
        return Err(format!("its record has {bytes} bytes; the limit is {MAX_RECORD_BYTES}"));
    } else if request.id.0 < 0 {
        return Err("its node.id is negative".to_owned());
    } else if image.broker(request.id).is_none() && image.brokers().count() >= MAX_BROKERS {
        return Err(format!(
            "{MAX_BROKERS} brokers are registered; unregister those that are gone"
        ));
    }
    for (endpoint, protocol) in &request.endpoints {
        if endpoint.name.is_empty() {
            return Err("one of its listeners has no name".to_owned());
        } else if !SECURITY_PROTOCOLS.contains(protocol) {
            let name = &endpoint.name;
            return Err(format!("listener {name:?} has the unknown security protocol {protocol}"));
        }
    }
    check_directories(image, request)
}

fn check_directories(image: &Image, request: &BrokerRegistration) -> Result<(), String> {
    let name = |id: &DirectoryId| TopicId(id.0);
    let mut own = BTreeSet::new();
    for id in &request.directories {
        if u128::from_be_bytes(id.0) < FIRST_DIRECTORY_ID {
            return Err(format!("the directory id {} is reserved", name(id)));
        } else if !own.insert(id) {
            return Err(format!("two of its directories have the id {}", name(id)));
        }
    }
    for other in image.brokers().filter(|other| other.id != request.id) {
        if let Some(id) = other.directories.iter().find(|id| own.contains(id)) {
            return Err(format!("broker {} is registered with directory {}", other.id.0, name(id)));
        }
    }
    if own.is_empty() { Err("it names no directory".to_owned()) } else { Ok(()) }
}

/// A feature that the broker does not name counts as supported at level 0 only.
fn check_features(image: &Image, request: &BrokerRegistration) -> Result<(), Refused> {
    let finalized = |name: &str| match name {
        KRAFT_VERSION => KRAFT_LEVEL,
        _ => image.features().get(name).copied().unwrap_or(0),
    };
    let check = |name: &str, min: i16, max: i16| match finalized(name) {
        level if (min..=max).contains(&level) => Ok(()),
        level => {
            let name = name.escape_debug();
            let why = format!("the cluster has {name} {level}, but it supports {min} to {max}");
            Err(refused(PeerError::UnsupportedVersion, why))
        }
    };
    for (name, levels) in &request.features {
        check(name, *levels.start(), *levels.end())?;
    }
    let is_named = |name: &str| request.features.iter().any(|(other, _)| other == name);
    if !is_named(METADATA_VERSION) {
        let why = format!("it does not name its levels of {METADATA_VERSION}");
        return Err(refused(PeerError::InvalidRegistration, why));
    }
    let all = image.features().keys().map(String::as_str).chain([KRAFT_VERSION]);
    all.filter(|name| !is_named(name)).try_for_each(|name| check(name, 0, 0))
}

/// Mirrored and tiered topics that 0.3.0 or a single node has created have finalized no level.
fn check_copies(image: &Image, request: &BrokerRegistration) -> Result<(), Refused> {
    if !supports(&request.features, UNFINALIZED_LEVEL)
        && let Some(why) = in_use(image)
    {
        let why = format!("{why}, which needs a broker of Corelog 0.3.0 or later");
        return Err(refused(PeerError::UnsupportedVersion, why));
    }
    Ok(())
}

/// Takes a broker out of all ISRs and ELRs, and forgets it. Its replicas stay assigned.
pub(super) fn unregister(draft: &mut Draft<'_>, id: BrokerId) -> Result<(), Refused> {
    let Some(record) = draft.image().broker(id).map(records::unregister_broker) else {
        let why = format!("broker {} is not registered", id.0);
        return Err(refused(PeerError::BrokerIdNotRegistered, why));
    };
    partitions::remove_broker(draft, id, Departure::Unclean);
    draft.write(record);
    draft.notice(ControllerNotice::Broker(id, BrokerNotice::Unregistered));
    Ok(())
}

/// Forgets a controller (KIP-1312). A voter keeps its vote, and registers again when it leads.
pub(super) fn unregister_controller(
    draft: &mut Draft<'_>,
    id: BrokerId,
    active: BrokerId,
) -> Result<(), Refused> {
    if id == active {
        let why = format!("controller {} is the active one; remove it from the voters first", id.0);
        return Err(refused(PeerError::InvalidRequest, why));
    } else if draft.image().metadata_version() < Some(UNREGISTER_CONTROLLER_SINCE) {
        let why = format!("raise {METADATA_VERSION} to {UNREGISTER_CONTROLLER_SINCE} first");
        return Err(refused(PeerError::UnsupportedVersion, why));
    } else if draft.image().controller(id).is_none() {
        let why = format!("controller {} is not registered", id.0);
        return Err(Refused::new(ControllerError::ControllerIdNotRegistered, why));
    }
    draft.write(records::unregister_controller(id));
    Ok(())
}
