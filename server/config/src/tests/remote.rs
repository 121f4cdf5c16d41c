//! The settings of the object store.

use super::super::check;
use super::super::remote::Location;
use super::{loaded, properties};

const CLUSTER: &str = "process.roles=broker node.id=1 controller.quorum.voters=2@127.0.0.1:2 \
                       controller.listener.names=CONTROLLER";

#[test]
fn settings_give_a_store_or_a_reason() {
    for (words, expected, said) in [
        ("", "none", ""),
        ("~url=s3://b", "S3 b ", ""),
        ("~url=gs://b/p/q/", "Google b p/q/", ""),
        ("~url=az://b/p ~endpoint=http://h:1/a/", "Azure b p/http://h:1/a", ""),
        ("~url=file:///a%20b", "/a b", ""),
        ("~system.enable=true", "own", ""),
        ("~system.enable=true ^bucket.name=b ^endpoint.url=http://h", "S3 b corelog/http://h", ""),
        ("~system.enable=false ~url=s3://b", "none", "tiered storage is off"),
        // Kafka's files have these.
        ("^bucket.name=b", "none", ""),
        ("~system.enable=true CLUSTER", "none", "has no default in a cluster"),
        ("~system.enable=true ^bucket.name=<b>", "none", "invalid bucket"),
        ("~system.enable=true ^bucket.name=b ^endpoint.url=h:1", "none", "URL of a server"),
        ("~system.enable=true rsm.config.encryption.enabled=true", "none", "not supported"),
        ("~url=s3://key:hunter2@b", "refused", "keys belong in the environment"),
        ("~url=s3://b/../p", "refused", "invalid bucket or prefix"),
        ("~url=s3://", "refused", "invalid bucket or prefix"),
        ("~url=https://h/b?sig=hunter2", "refused", "remote.log.storage.endpoint"),
        ("~url=file://relative", "refused", "file:///DIR"),
        ("~url=file:///d log.dirs=/d/data", "refused", "holds a data directory"),
        ("~url=s3://b ~endpoint=http://key:hunter2@h", "refused", "without keys"),
        ("~system.enable=true ~endpoint=http://h", "refused", "without a bucket"),
        ("remote.log.backup.interval.ms=5m", "refused", "needs an object store"),
        ("remote.log.backup.interval.ms=5m ~system.enable=true CLUSTER", "refused", "no default"),
    ] {
        let file = words.replace("CLUSTER", CLUSTER).replace(' ', "\n");
        let file = file.replace('~', "remote.log.storage.").replace('^', "rsm.config.storage.s3.");
        let outcome = loaded((Some(("server.properties", &file)), &[], &[]));
        let report = check::report(&outcome);
        let found = match outcome.map(|it| it.config.remote.store.map(|store| store.location)) {
            Err(_) => "refused".into(),
            Ok(None) => "none".into(),
            Ok(Some(Location::Own)) => "own".into(),
            Ok(Some(Location::Directory(path))) => path.display().to_string(),
            Ok(Some(Location::Bucket(it))) => {
                let endpoint = it.endpoint.unwrap_or_default();
                format!("{:?} {} {}{endpoint}", it.cloud, it.name, it.prefix)
            }
        };
        assert_eq!(found, expected, "{words}: {report}");
        assert!(report.contains(said) && !report.contains("hunter2"), "{words}: {report}");
    }
}

#[test]
fn the_memory_of_a_store_comes_out_of_the_tail() {
    for (total, expected) in [(64, 12), (128, 25), (256, 51), (4096, 192)] {
        let [without, with] = ["", "remote.log.storage.url=s3://b"]
            .map(|line| properties(&format!("memory.per.core={total}MiB\n{line}")).config.memory);
        assert_eq!((without.remote, with.remote >> 20), (0, expected));
        assert_eq!((with.tail + with.remote, with.reserve), (without.tail, without.reserve));
    }
}
