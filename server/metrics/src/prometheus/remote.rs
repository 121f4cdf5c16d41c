//! The object store: its requests, and the sizes of tiers, backups and their history.

use super::family::{Family, counter, gauge};
use crate::store;

pub(super) const FAMILIES: &[Family] = &[
    counter("corelog_store_requests_total", &["operation"])
        .help("Requests to the object store: get, put, list, delete, and an upload's read_back.")
        .of(|_, out| store::counts().iter().for_each(|(name, it)| out.add(&[name], it.requests))),
    counter("corelog_store_bytes_total", &["operation"])
        .help("Bytes that successful requests have moved to or from the object store.")
        .of(|_, out| store::counts().iter().for_each(|(name, it)| out.add(&[name], it.bytes))),
    counter("corelog_store_request_seconds_total", &["operation"])
        .help("The time of requests to the object store, with their time in its queues.")
        .of(|_, out| {
            store::counts().iter().for_each(|(name, it)| out.add(&[name], it.time.as_secs_f64()));
        }),
    counter("corelog_store_errors_total", &["operation", "cause"])
        .help("Failed requests: unreachable, slow, denied, rejected, no_bucket, full or corrupt.")
        .of(|_, out| {
            for (name, counts) in store::counts().iter() {
                counts.errors.iter().for_each(|(cause, count)| out.add(&[name, cause], count));
            }
        }),
    gauge("corelog_remote_size_bytes", &[])
        .help("This broker's part of all bytes in the store; absent while a manifest is unread.")
        .of(|s, out| out.remote(s, |it| it.stored_bytes)),
    gauge("corelog_remote_objects", &[])
        .help("The objects with the current records of the partitions led here.")
        .of(|s, out| out.remote(s, |it| it.objects)),
    gauge("corelog_upload_lag_bytes", &[])
        .help("Bytes of those partitions that are due for upload.")
        .of(|s, out| out.remote(s, |it| it.lag_bytes)),
    gauge("corelog_upload_lag_seconds", &[])
        .help("The longest wait of bytes that are due; it grows during an outage of the store.")
        .of(|s, out| out.remote(s, |it| Some(it.lag_ms as f64 / 1e3))),
    gauge("corelog_backup_unsaved_seconds", &[])
        .help("Age of the oldest record or admin change that the backup lacks; 0 without backups.")
        .of(|s, out| out.remote(s, |it| Some(it.unsaved_ms as f64 / 1e3))),
    gauge("corelog_topic_remote_size_bytes", &["topic"])
        .help("Bytes in the store of the topic's partitions that are led here.")
        .of(|s, out| out.remote_topics(s, |it| it.stored_bytes)),
    gauge("corelog_topic_upload_lag_bytes", &["topic"])
        .help("Bytes of those partitions that are due for upload.")
        .of(|s, out| out.remote_topics(s, |it| it.lag_bytes)),
    gauge("corelog_history_size_bytes", &[])
        .help("The part of the store's size that only the history needs, deleted topics included.")
        .of(|s, out| out.remote(s, |it| it.history_bytes)),
    gauge("corelog_history_deleted_topics", &[])
        .help("Deleted topics that the store keeps; 0 except on the broker with the lowest id.")
        .of(|s, out| out.remote(s, |it| Some(it.deleted_topics))),
    gauge("corelog_history_deleted_bytes", &[])
        .help("The bytes of those topics.")
        .of(|s, out| out.remote(s, |it| Some(it.deleted_bytes))),
    gauge("corelog_topic_history_size_bytes", &["topic"])
        .help("Bytes that only the history needs, of the topic's partitions that are led here.")
        .of(|s, out| out.remote_topics(s, |it| it.history_bytes)),
];
