//! Which share groups write their dead letters to a topic.

use corelog_core::group::redrive::TOPIC_CONFIG;
use corelog_core::share::settings::DEAD_LETTER_TOPIC_CONFIG;
use corelog_wire::messages::list_config_resources::ListConfigResourcesRequest;

use crate::client::{Cluster, Config};
use crate::cluster::configs::{Kind, describe_allowed};
use crate::failure::Failure;

/// Those that the user may see. Only a topic that allows dead letters costs any request.
pub(super) fn writers(cluster: &mut Cluster, topic: &str, configs: &[Config]) -> Vec<String> {
    let switch = configs.iter().find(|one| one.name == DEAD_LETTER_TOPIC_CONFIG);
    if !switch.and_then(Config::text).is_some_and(|it| it.trim().eq_ignore_ascii_case("true")) {
        return Vec::new();
    }
    find(cluster, topic).unwrap_or_default()
}

fn find(cluster: &mut Cluster, topic: &str) -> Result<Vec<String>, Failure> {
    let broker = cluster.any()?;
    let request = ListConfigResourcesRequest { resource_types: vec![Kind::Group as i8] };
    let listed = broker.call(&request)?.config_resources;
    let names = Vec::from_iter(listed.iter().map(|one| &*one.resource_name));
    let groups = describe_allowed(broker, Kind::Group, &names, &[TOPIC_CONFIG])?.found.into_iter();
    let writers = groups.filter(|(_, own)| own.get(TOPIC_CONFIG).map(str::trim) == Some(topic));
    Ok(writers.map(|(name, _)| name).collect())
}
