//! The rows for tiered storage and backups.

use crate::setting::{Form, INT_MAX, Kind, LONG_MAX, MIB, Setting, Unit, int, long, row};

const NO_LIMIT: &str = "9223372036854775807";

pub(crate) const REMOTE: &[Setting] = &[
    row("remote.log.storage.url", Kind::Text(Form::Any)).doc(
        "The [object store](stores.md) for tiered topics and backups, the same on all brokers: \
         `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `az://CONTAINER/PREFIX`, or `file:///DIR`, \
         which all brokers mount.",
    ),
    row("remote.log.storage.system.enable", Kind::Bool).default("false").doc(
        "Whether the broker uses an object store. With a URL the default is `true`. Without a \
         URL, `true` gives a single node `remote/` in its first data directory.",
    ),
    row("remote.log.storage.endpoint", Kind::Text(Form::Any))
        .doc("The `http:` or `https:` URL of a server other than the cloud's own, such as MinIO."),
    row("remote.log.storage.region", Kind::Text(Form::Any))
        .doc("The region of an S3 bucket. Unset, it is `AWS_REGION`, or else `us-east-1`."),
    row("remote.log.storage.credentials", Kind::Choice(&["environment", "instance"]))
        .default("environment")
        .doc(
            "With `instance`, a broker whose environment has no keys asks the metadata service of \
             its machine or container for credentials.",
        ),
    row("remote.log.storage.ca.location", Kind::Text(Form::File))
        .doc("A PEM file of the authorities to trust for the store, instead of the system's."),
    row("remote.log.storage.request.timeout.ms", int(100, INT_MAX).of(Unit::Millis))
        .default("30s")
        .doc("The time limit of a request to the store. Each 4 MiB of data add as much again."),
    row("remote.log.storage.memory.bytes", long(12 * MIB, LONG_MAX).of(Unit::Bytes))
        .default("192MiB")
        .doc(
            "The memory of each shard for a store: a third for uploads, the rest for downloads. \
             It comes out of `memory.share.tail`, and is at most half of that share.",
        ),
    row("remote.log.storage.object.bytes", int(1024, 8 * MIB).of(Unit::Bytes))
        .default("8MiB")
        .doc("The most bytes of batches in a new object, unless one batch is larger."),
    row("remote.log.backup.interval.ms", int(100, INT_MAX).or(-1).of(Unit::Millis))
        .default("-1")
        .doc(
            "How often all topics and the metadata are saved to the store, for `corelog cluster \
             restore`; -1 is never. `5m` suits most clusters.",
        ),
    row("remote.log.backup.keep.ms", long(0, LONG_MAX).of(Unit::Millis)).default("3d").doc(
        "With backups, how long deleted records and topics stay in the store, so that a mistake \
         can be undone; 0 keeps nothing. A change applies to later deletions.",
    ),
    row("remote.log.manager.task.interval.ms", long(1, LONG_MAX).of(Unit::Millis))
        .default("30s")
        .doc("How often each tiered partition is checked for records to upload or delete."),
    row("remote.log.manager.copy.max.bytes.per.second", long(1, LONG_MAX).of(Unit::Bytes))
        .default(NO_LIMIT)
        .live()
        .doc("The highest rate of a broker's uploads."),
    row("remote.log.manager.fetch.max.bytes.per.second", long(1, LONG_MAX).of(Unit::Bytes))
        .default(NO_LIMIT)
        .live()
        .doc("The highest rate of a broker's downloads for readers."),
    row("remote.fetch.max.wait.ms", int(1, INT_MAX).of(Unit::Millis))
        .default("500")
        .live()
        .doc("How long a fetch waits for the store. The download continues for the next fetch."),
    row("remote.list.offsets.request.timeout.ms", long(1, LONG_MAX).of(Unit::Millis))
        .default("30s")
        .live()
        .doc("How long a search by time waits for the store."),
    row("follower.fetch.last.tiered.offset.enable", Kind::Bool).default("false").live().doc(
        "Whether a new replica copies only the records that are not uploaded, instead of all \
         that are on its leader's disk.",
    ),
    row("rsm.config.storage.s3.bucket.name", Kind::Text(Form::Free)).doc(
        "The S3 bucket of Aiven's plug-in. The `rsm.config` settings apply with \
         `remote.log.storage.system.enable=true` and no URL. The plug-in's objects are not read.",
    ),
    row("rsm.config.key.prefix", Kind::Text(Form::Free))
        .doc("Followed by `corelog`, the prefix in that bucket."),
    row("rsm.config.storage.s3.region", Kind::Text(Form::Free)).doc("That bucket's region."),
    row("rsm.config.storage.s3.endpoint.url", Kind::Text(Form::Free)).doc("That bucket's server."),
    row("rsm.config.encryption.enabled", Kind::Text(Form::Free)).doc(
        "With `true` the broker uses no store without a URL, since it does not encrypt objects.",
    ),
];
