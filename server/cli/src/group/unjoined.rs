//! A name that no client has used as a group yet, although it may have configs.

use std::fmt;

use corelog_client::blocking::Setting;
use corelog_wire::messages::list_groups::ListGroupsRequest;
use serde::Serialize;

use crate::client::{Cluster, Config, Resource};
use crate::escape::Escaped;
use crate::failure::{Failure, check};

/// How the names of the configs that only share groups have begin.
const SHARE_PREFIXES: [&str; 2] = ["share.", "errors.deadletterqueue."];

/// A queue before its first worker. It has the lists of a share group, for scripts that read them.
#[derive(Debug, Serialize)]
pub(super) struct Queue<'a> {
    name: &'a str,
    #[serde(rename = "type")]
    kind: &'static str,
    members: [(); 0],
    partitions: [(); 0],
    configs: Vec<Setting>,
}

/// For a name without a group: the queue, if the user sees configs of a share group under it.
pub(super) fn queue<'a>(cluster: &mut Cluster, name: &'a str) -> Option<Queue<'a>> {
    let all = cluster.configs(&Resource::group(name)).ok()?;
    let setting = |one: &Config| Setting {
        name: one.name.clone(),
        value: one.text().unwrap_or_default().to_owned(),
    };
    let configs = Vec::from_iter(all.iter().filter(|one| one.is_own()).map(setting));
    let is_queue =
        configs.iter().any(|one| SHARE_PREFIXES.iter().any(|&start| one.name.starts_with(start)));
    is_queue.then_some(Queue { name, kind: "share", members: [], partitions: [], configs })
}

/// Whether the name has neither configs nor a group. This lists the groups, because asking for a
/// coordinator would create the offsets topic, and wait for it.
pub(crate) fn is_unknown(cluster: &mut Cluster, name: &str) -> Result<bool, Failure> {
    if cluster.configs(&Resource::group(name))?.iter().any(Config::is_own) {
        return Ok(false);
    }
    for node in cluster.brokers()? {
        let listed = cluster.broker(node)?.call(&ListGroupsRequest::default())?;
        check(listed.error_code, None, || "groups cannot be listed".to_owned())?;
        if listed.groups.iter().any(|group| *group.group_id == *name) {
            return Ok(false);
        }
    }
    Ok(true)
}

impl fmt::Display for Queue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = Escaped(self.name);
        write!(f, "{name}: the queue has had no worker yet; its share group has these configs:")?;
        self.configs.iter().try_for_each(|setting| write!(f, "\n  {setting}"))
    }
}
