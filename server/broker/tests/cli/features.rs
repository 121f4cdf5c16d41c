//! Levels of features that change, and brokers that are unregistered.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::messages::unregister_broker::UnregisterBrokerRequest;
use corelog_wire::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};

use crate::broker::{BrokerProcess, Directory};
use crate::wire::RawConnection;

const UP: i8 = 1;
const DOWN: i8 = 2;

pub(crate) fn update(features: &[(&str, i16, i8)]) -> UpdateFeaturesRequest {
    let key = |&(name, max_version_level, upgrade_type): &(&str, i16, i8)| FeatureUpdateKey {
        feature: format!("{name}.version").into(),
        max_version_level,
        upgrade_type,
        allow_downgrade: false,
    };
    UpdateFeaturesRequest {
        feature_updates: features.iter().map(key).collect(),
        ..Default::default()
    }
}

/// Of those that are on: groups, metadata, share groups, streams groups, transactions.
fn levels(connection: &mut RawConnection) -> Vec<i16> {
    let request = ApiVersionsRequest {
        client_software_name: "a".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    let features = connection.call(4, &request).finalized_features;
    features.iter().map(|feature| feature.max_version_level).collect()
}

#[test]
fn features_change_together_and_stay_so() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let mut connection = RawConnection::open(broker.address());
    for (other, remedy) in [
        (("transaction", 1, UP), "ask for a downgrade"),
        (("transaction", 3, UP), "0 to 2"),
        (("transaction", 2, 9), "1 upgrades"),
        (("metadata", 30, DOWN), "leave it"),
        (("share", 3, UP), "0 to 2"),
        (("kraft", 1, UP), "0 to 0"),
        (("other", 0, UP), "unknown"),
    ] {
        let response = connection.call(1, &update(&[("group", 0, DOWN), other]));
        assert_eq!(response.error_code, ErrorCode::InvalidUpdateVersion, "{other:?}");
        assert!(response.error_message.expect("why").contains(remedy), "{other:?}");
    }
    let lower = update(&[("group", 0, DOWN), ("transaction", 1, DOWN), ("metadata", 33, UP)]);
    for (validate_only, expected) in [(true, &[1, 33, 2, 1, 2][..]), (false, &[33, 2, 1, 1])] {
        let request = UpdateFeaturesRequest { validate_only, ..lower.clone() };
        assert_eq!(connection.call(1, &request).results.len(), 3);
        assert_eq!(levels(&mut connection), expected);
    }
    drop(broker);

    let broker = BrokerProcess::start(&directory);
    let mut connection = RawConnection::open(broker.address());
    for (way, expected) in [(DOWN, &[33, 2, 1, 1][..]), (UP, &[1, 33, 2, 1, 1])] {
        connection.call(2, &update(&[("group", 1, way)]));
        assert_eq!(levels(&mut connection), expected);
    }
}

#[test]
fn no_broker_can_be_unregistered() {
    let directory = Directory::new();
    let broker = BrokerProcess::start(&directory);
    let mut connection = RawConnection::open(broker.address());
    for (broker_id, code) in [(1, ErrorCode::InvalidRequest), (2, ErrorCode::BrokerIdNotRegistered)]
    {
        assert_eq!(connection.call(0, &UnregisterBrokerRequest { broker_id }).error_code, code);
    }
}
