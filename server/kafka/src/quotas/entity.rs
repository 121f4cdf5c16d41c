//! Whom quotas can be set for, and whose quota counts for a client.

use std::net::IpAddr;

use corelog_core::metadata::record::QuotaEntity;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_client_quotas::EntityData;

use crate::translate::{ApiError, invalid_request};

/// The types of an entity's parts.
pub(crate) const USER: &str = "user";
pub(crate) const CLIENT_ID: &str = "client-id";
pub(crate) const IP: &str = "ip";

/// The user of every client that has not authenticated.
pub(super) const ANONYMOUS: &str = "ANONYMOUS";

/// Bytes of a name.
pub(crate) const MAX_NAME: usize = 512;

/// The entity that a request names, if there can be such a one.
pub(crate) fn parse(parts: &[EntityData]) -> Result<QuotaEntity, ApiError> {
    check_types(parts.iter().map(|part| &*part.entity_type), ErrorCode::InvalidRequest)?;
    if parts.is_empty() {
        return Err(invalid_request(
            "The entity is empty; name a user, a client-id, both, or an ip.",
        ));
    }
    let checked = |EntityData { entity_type, entity_name }: &EntityData| {
        entity_name.iter().try_for_each(|name| check_name(entity_type, name))?;
        Ok(part(entity_type, entity_name.as_deref()))
    };
    parts.iter().map(checked).collect()
}

/// Checks that these types go together. An unknown one gets this code.
pub(crate) fn check_types<'a>(
    types: impl Iterator<Item = &'a str>,
    unknown: ErrorCode,
) -> Result<(), ApiError> {
    let mut seen = Vec::new();
    for one in types {
        if ![USER, CLIENT_ID, IP].contains(&one) {
            let why = format!("Entity types are user, client-id and ip, not '{one}'.");
            return Err(if one.is_empty() {
                invalid_request(why)
            } else {
                ApiError::new(unknown, why)
            });
        }
        if seen.contains(&one) {
            return Err(invalid_request(format!("The type {one} is named twice; name each once.")));
        }
        seen.push(one);
    }
    match seen.len() > 1 && seen.contains(&IP) {
        true => {
            Err(invalid_request("An ip does not go with a user or a client-id; name it alone."))
        }
        false => Ok(()),
    }
}

fn check_name(entity_type: &str, name: &str) -> Result<(), ApiError> {
    if !(1..=MAX_NAME).contains(&name.len()) {
        return Err(invalid_request(format!(
            "Give a name of 1 to {MAX_NAME} bytes, or none for the default {entity_type}."
        )));
    }
    if entity_type != IP {
        return Ok(());
    }
    match name.parse().map(spellings) {
        Ok(known) if known.iter().any(|one| one == name) => Ok(()),
        Ok([short, _]) => Err(invalid_request(format!("Write the address {name} as {short}."))),
        Err(_) => Err(invalid_request(format!(
            "Host names are not looked up; give {name} as an address."
        ))),
    }
}

/// The entities whose quotas can count for a client, the strongest first.
pub(super) fn of_client(user: &str, client_id: &str) -> Vec<QuotaEntity> {
    let users = [Some(part(USER, Some(user))), Some(part(USER, None)), None];
    let ids = [Some(part(CLIENT_ID, Some(client_id))), Some(part(CLIENT_ID, None)), None];
    let pairs = users.iter().flat_map(|user| ids.iter().map(move |id| user.iter().chain(id)));
    pairs
        .map(|parts| QuotaEntity::from_iter(parts.cloned()))
        .filter(|entity| !entity.is_empty())
        .collect()
}

/// The same for an address.
pub(super) fn of_address(address: IpAddr) -> [QuotaEntity; 3] {
    let [short, long] = spellings(address);
    [Some(&*short), Some(&*long), None].map(|name| [part(IP, name)].into())
}

/// An address as RFC 5952 writes it, and as Java does.
fn spellings(address: IpAddr) -> [String; 2] {
    match address.to_canonical() {
        IpAddr::V4(address) => [address.to_string(), address.to_string()],
        IpAddr::V6(address) => {
            [address.to_string(), address.segments().map(|one| format!("{one:x}")).join(":")]
        }
    }
}

fn part(entity_type: &str, name: Option<&str>) -> (String, Option<String>) {
    (entity_type.to_owned(), name.map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_precedence_is_kafkas() {
        let shown = |entity: &QuotaEntity| {
            let name = |of| entity.get(of).map_or("", |name| name.as_deref().unwrap_or("*"));
            format!("{}/{}", name(USER), name(CLIENT_ID))
        };
        let order: Vec<_> = of_client(ANONYMOUS, "c").iter().map(shown).collect();
        assert_eq!(order.join(" "), "ANONYMOUS/c ANONYMOUS/* ANONYMOUS/ */c */* */ /c /*");
    }

    #[test]
    fn an_address_is_accepted_only_as_it_is_looked_up() {
        for (name, peer, counts) in [
            ("10.0.0.1", "10.0.0.1", true),
            ("10.0.0.1", "::ffff:10.0.0.1", true),
            ("::1", "::1", true),
            ("0:0:0:0:0:0:0:1", "::1", true),
            ("0::1", "::1", false),
            ("localhost", "127.0.0.1", false),
        ] {
            let entities = of_address(peer.parse().expect("an address"));
            assert_eq!(entities.contains(&[part(IP, Some(name))].into()), counts, "{name}");
            assert_eq!(check_name(IP, name).is_ok(), counts, "{name}");
        }
    }
}
