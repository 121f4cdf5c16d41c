//! The routes about the server itself.

use serde_json::json;

use super::call::Call;
use super::reply::{Object, Reply, json};
use crate::error::Code;

pub(super) async fn ready(call: &Call) -> Reply {
    call.registry.refresh().await?.map_or_else(|| json(json!({})), Err)
}

pub(super) async fn cluster_id(call: &Call) -> Reply {
    let metadata = call.registry.node.metadata(Some(&[])).await;
    let failed = |why| Code::Unavailable.error(format!("Cannot ask for the cluster's id: {why}"));
    let id = metadata.map_err(failed)?.cluster_id.as_deref().unwrap_or_default().to_owned();
    let group = &call.registry.settings.group;
    let clusters = json!({"kafka-cluster": id, "schema-registry-cluster": group});
    let scope = json!({"path": [], "clusters": clusters});
    Ok(Object::with_capacity(256).field("scope", scope).field("id", "").end())
}

pub(super) fn version(call: &Call) -> Vec<u8> {
    let settings = &call.registry.settings;
    let mut object = Object::with_capacity(128);
    object.field("version", settings.version).field("commitId", settings.commit).end()
}
