//! AlterClientQuotas, UpdateFeatures, UnregisterBroker and the ACL requests.

use corelog_wire::error_code::ErrorCode as Code;
use corelog_wire::messages::acls::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use corelog_wire::messages::alter_client_quotas::{AlterClientQuotasRequest, EntryData, OpData};
use corelog_wire::messages::describe_client_quotas::EntityData;
use corelog_wire::messages::unregister_broker::UnregisterBrokerRequest;
use corelog_wire::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};

use super::Cluster;

#[test]
fn each_quota_entity_has_its_own_result() {
    let table = [
        ("a", -1.0, Code::InvalidRequest),
        ("b", 100.0, Code::None),
        ("b", 200.0, Code::InvalidRequest),
        ("c", 100.0, Code::None),
    ];
    let entries = table.map(|(name, value, _)| EntryData {
        entity: vec![EntityData {
            entity_type: "client-id".into(),
            entity_name: Some(name.into()),
        }],
        ops: vec![OpData { key: "producer_byte_rate".into(), value, remove: false }],
    });
    for (validate_only, stored) in [(true, 0), (false, 2)] {
        let cluster = Cluster::with("");
        let request = AlterClientQuotasRequest { entries: entries.to_vec(), validate_only };
        let codes = Vec::from_iter(cluster.send(request).entries.iter().map(|one| one.error_code));
        assert_eq!(codes, table.map(|row| row.2));
        assert_eq!(cluster.image().quotas().count(), stored);
    }
}

#[test]
fn a_feature_is_updated_or_refused_as_a_whole() {
    const INVALID: Code = Code::InvalidUpdateVersion;
    // The feature, its level, the upgrade type, whether to validate only, and the result.
    for (feature, max_version_level, upgrade_type, validate_only, expected) in [
        ("transaction.version", 2, 1, false, (Code::None, Some(2))),
        ("transaction.version", 2, 1, true, (Code::None, None)),
        ("transaction.version", 2, 9, false, (INVALID, None)),
        ("eligible.leader.replicas.version", 0, 2, false, (Code::None, None)),
        ("metadata.version", 29, 3, false, (INVALID, Some(33))),
    ] {
        let cluster = Cluster::with("");
        let (name, allow_downgrade) = (feature.into(), false);
        let key =
            FeatureUpdateKey { feature: name, max_version_level, allow_downgrade, upgrade_type };
        let request =
            UpdateFeaturesRequest { feature_updates: vec![key], validate_only, timeout_ms: 1 };
        let response = cluster.send(request);
        let level = cluster.image().features().get(feature).copied();
        assert_eq!((response.error_code, level), expected, "{feature} {upgrade_type}");
        assert_eq!(response.results.len(), usize::from(expected.0 == Code::None));
    }
}

#[test]
fn only_a_registered_broker_is_unregistered() {
    for (broker_id, expected) in [(1, Code::None), (4, Code::BrokerIdNotRegistered)] {
        let response = Cluster::with("").send(UnregisterBrokerRequest { broker_id });
        assert_eq!(response.error_code, expected);
    }
}

#[test]
fn there_is_no_authorizer() {
    let cluster = Cluster::with("");
    let created = cluster.send(CreateAclsRequest { creations: vec![Default::default()] });
    let deleted = cluster.send(DeleteAclsRequest { filters: vec![Default::default()] });
    let described = cluster.send(DescribeAclsRequest::default());
    let codes =
        [created.results[0].error_code, deleted.filter_results[0].error_code, described.error_code];
    assert_eq!(codes, [Code::SecurityDisabled; 3]);
}
