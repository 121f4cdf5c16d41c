//! Remedies for a broker that cannot join its cluster, or has had to leave it.

use corelog_config::shell::word;
use corelog_core::io::event::Failure;
use corelog_core::io::lifecycle::{ClusterFailure, UnsupportedFeature};
use corelog_core::io::peer::PeerError;
use corelog_core::metadata::image::Address;

use crate::refusal::Refusal;

pub(super) fn of_failure(failure: &ClusterFailure) -> Refusal {
    let remedy = match failure {
        ClusterFailure::Observer(failure) => failure.remedy().to_string(),
        ClusterFailure::NoController { .. } => {
            "check that a majority of the controllers runs and is reachable at the addresses in \
             `controller.quorum.bootstrap.servers` or `controller.quorum.voters`, or raise \
             `initial.broker.registration.timeout.ms`"
                .to_owned()
        }
        ClusterFailure::IdInUse(..) | ClusterFailure::TakenOver(..) => {
            "stop the other broker, or give one of the two another `node.id` and an empty data \
             directory"
                .to_owned()
        }
        ClusterFailure::WrongCluster(_) => {
            "point `controller.quorum.bootstrap.servers` or `controller.quorum.voters` at the \
             cluster that meta.properties names, or start with an empty data directory"
                .to_owned()
        }
        ClusterFailure::DirectoryInUse { broker, .. } => format!(
            "it is a copy of a directory of broker {}: start with an empty data directory",
            broker.0
        ),
        ClusterFailure::Features(controller, features) => of_features(controller, features),
        ClusterFailure::Refused(_, PeerError::ClusterAuthorizationFailed) => {
            "allow this broker's principal the operation ClusterAction, for example through the \
             controllers' `super.users`, and check any `node.principals` there; without \
             authentication it is User:ANONYMOUS"
                .to_owned()
        }
        ClusterFailure::Refused(..) => "the log of that controller has the reason".to_owned(),
        ClusterFailure::Acls(controller) => format!(
            "set authorizer.class.name as on the controllers, or remove all ACLs that `kafka-acls \
             --bootstrap-controller {} --list` shows",
            word(&controller.to_string())
        ),
        ClusterFailure::Unstored(_, Failure::Full) => {
            "free space on that disk, then start the broker again".to_owned()
        }
        ClusterFailure::Unstored(..)
        | ClusterFailure::MetadataOffline
        | ClusterFailure::UnreportedFailure(_) => {
            "see `dmesg` for the disk, repair or replace it, then start the broker again".to_owned()
        }
    };
    Refusal::new(failure.to_string(), remedy)
}

/// The command that lowers the features to supported levels.
fn of_features(controller: &Address, features: &[UnsupportedFeature]) -> String {
    let are_off = features.iter().all(|feature| *feature.supported.end() == 0);
    let flag = |feature: &UnsupportedFeature| match are_off {
        true => format!(" --feature {}", word(&feature.name)),
        false => format!(" --feature {}={}", word(&feature.name), feature.supported.end()),
    };
    format!(
        "if no client needs them, run `kafka-features --bootstrap-controller {} {}{}`, then start \
         the broker again",
        word(&controller.to_string()),
        if are_off { "disable" } else { "downgrade" },
        features.iter().map(flag).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use corelog_core::metadata::record::BrokerId;

    use super::*;

    #[test]
    fn each_failure_names_its_cause_and_its_remedy() {
        let at = || Address { host: "c1".into(), port: 9093 };
        let features = |all: &[(&str, i16, i16)]| {
            let feature = |&(name, level, most): &(&str, i16, i16)| UnsupportedFeature {
                name: name.to_owned(),
                level,
                supported: 0..=most,
            };
            ClusterFailure::Features(at(), all.iter().map(feature).collect())
        };
        let silent =
            ClusterFailure::NoController { controllers: vec![at()], waited_ms: 500, last: None };
        let copied = ClusterFailure::DirectoryInUse { path: "/d".into(), broker: BrokerId(4) };
        let rows = [
            (
                features(&[("share.version", 1, 0), ("streams.version", 1, 0)]),
                "share.version=1 (supported: 0), streams.version=1",
                "`kafka-features --bootstrap-controller c1:9093 disable --feature share.version \
                 --feature streams.version`",
            ),
            (
                features(&[("group.version", 2, 1), ("a; b", 1, 0)]),
                "group.version=2 (supported: 0 to 1)",
                "downgrade --feature group.version=1 --feature 'a; b'=0`",
            ),
            (silent, "of c1:9093 has registered this broker in 500 ms", "controller.quorum.voters"),
            (ClusterFailure::IdInUse(BrokerId(2), Some(at())), "id 2 is in use", "`node.id`"),
            (ClusterFailure::TakenOver(BrokerId(2), Some(at())), "at c1:9093 has", "`node.id`"),
            (ClusterFailure::WrongCluster(at()), "another cluster", "meta.properties"),
            (copied, "broker 4 has registered the directory.id of /d", "empty data directory"),
            (ClusterFailure::Acls(at()), "has ACLs", "--bootstrap-controller c1:9093 --list"),
            (
                ClusterFailure::Unstored("/d".into(), Failure::Full),
                "/d/registration.",
                "free space",
            ),
        ];
        for (failure, cause, remedy) in rows {
            let refusal = of_failure(&failure);
            assert!(refusal.what.contains(cause) && refusal.remedy.contains(remedy), "{refusal}");
        }
    }
}
