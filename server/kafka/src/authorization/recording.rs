//! The one source of the audit log's changes and of the list of changes. The controller finds the
//! changes of the metadata, and a handler names the others.

use std::sync::Arc;

use corelog_config::{mirror, security, table};
use corelog_core::id::Timestamp;
use corelog_core::metadata::changes::{Author, Change, REQUEST_BYTES, Signature, paginate};
use corelog_metrics::monitor::Monitor;
use corelog_security::principal::Principal;

use super::access::Access;
use super::audit;
use crate::call::Call;

/// Milliseconds for which a response waits until its changes are in the list.
const WAIT_MS: u64 = 1_000;

/// Changes and fields that a shard encodes itself.
const QUICK: usize = 1_000;

impl Access {
    /// The client as the author of changes.
    pub(crate) fn author(&self, client_id: &str) -> Author {
        Author {
            principal: self.principal.as_str().to_owned(),
            host: self.address.to_canonical().to_string(),
            client_id: client_id.to_owned(),
            api: self.api.name().to_owned(),
        }
    }

    /// The same, for a command to the controller.
    pub(crate) fn signature(&self, client_id: &str) -> Arc<Signature> {
        Arc::new(Signature { author: self.author(client_id), may_be_secret })
    }

    /// Writes a change to the audit log, if the client's changes are logged.
    pub(crate) fn log_change(&self, author: &Author, change: &Change) {
        if self.is_audited() {
            audit::recorded(author, change);
        }
    }
}

/// As in DescribeConfigs, the value of an unknown config is withheld too.
fn may_be_secret(broker_config: &str) -> bool {
    security::is_secret(broker_config)
        || (table::find_dynamic(broker_config).is_none()
            && mirror::split_key(broker_config).is_none())
}

impl Call {
    /// Writes changes that are no metadata to the audit log and to the list of changes. To be
    /// called once, after they were made.
    pub(crate) async fn record_changes(&self, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        self.begin_change();
        let (shard, access) = (&self.broker.shard, self.access());
        let (author, now) = (access.author(&self.client_id), shard.now().wall);
        for change in &changes {
            shard.yield_if_needed().await;
            access.log_change(&author, change);
        }
        let size: usize = changes.iter().map(|change| 1 + change.fields.len()).sum();
        let encode = move || paginate(&author, now, &changes, REQUEST_BYTES);
        let pages = if size <= QUICK { encode() } else { shard.offload(encode).await };
        let delivered = self.broker.monitor.outbox.add(pages);
        shard.until(shard.instant().plus_ms(WAIT_MS), delivered).await;
    }
}

/// Sends the changes of an HTTP service or a restore to the list of changes, without waiting. They
/// go to the audit log too, unless the node neither knows nor restricts their author.
pub fn record_service_changes(
    monitor: &Monitor,
    has_authorizer: bool,
    author: Author,
    now: Timestamp,
    changes: Vec<Change>,
) {
    if has_authorizer || author.principal != Principal::anonymous().as_str() {
        for change in &changes {
            audit::recorded(&author, change);
        }
    }
    drop(monitor.outbox.add(paginate(&author, now, &changes, REQUEST_BYTES)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_configs_of_brokers_show_their_values() {
        for (name, is_hidden) in [
            ("log.retention.ms", false),
            ("changes.retention.ms", false),
            ("mirror.m.bootstrap.servers", false),
            ("mirror.m.credentials", true),
            ("listener.name.tls.ssl.keystore.key", true),
            ("some.plugin.token", true),
        ] {
            assert_eq!(may_be_secret(name), is_hidden, "{name}");
        }
    }
}
