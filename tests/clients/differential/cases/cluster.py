"""Requests about the cluster, its features and where replicas are."""

from tests.clients.differential.cases.steps import topic
from tests.clients.differential.interview import cases


@cases("ApiVersions")
def api_versions(b):
    request = dict(ClientSoftwareName="test", ClientSoftwareVersion="1.0")
    b.ask("valid", request)
    if b.version >= 3:
        for field in request:
            for value in ("", "a b", "-a"):
                b.ask(f"{field}='{value}'", request | {field: value})
    if b.version >= 5:
        own = b.call("DescribeCluster", 0)["ClusterId"]
        for label, cluster in (("own", own), ("other", "other"), ("empty", ""), ("no", None)):
            for node in (-2, -1, 1, 2):
                answer = b.call(b.api, b.version, **request, ClusterId=cluster, NodeId=node)
                b.note(f"{label} cluster, node {node}",
                       answer if answer["ErrorCode"] else dict(ErrorCode=0))


@cases("SaslHandshake")
def sasl_handshake(b):
    b.vary(dict(Mechanism="PLAIN"))


@cases("SaslAuthenticate")
def sasl_authenticate(b):
    b.vary(dict(AuthBytes=b"token"))


@cases("DescribeCluster")
def describe_cluster(b):
    b.vary({})
    b.ask("controllers", dict(EndpointType=2))


@cases("DescribeQuorum")
def describe_quorum(b):
    b.vary(dict(Topics=[dict(TopicName="__cluster_metadata", Partitions=[{}])]))


@cases("FindCoordinator")
def find_coordinator(b):
    request = dict(Key="a", CoordinatorKeys=["a"])
    b.vary(request)
    b.vary(request | dict(KeyType=1), kept=["KeyType"], case="transaction: ")
    b.ask("share", request, KeyType=2)


ANY_ACL = dict(ResourceTypeFilter=1, PatternTypeFilter=1, Operation=1, PermissionType=1)


@cases("DescribeAcls")
def describe_acls(b):
    b.ask("valid", ANY_ACL)


@cases("CreateAcls")
def create_acls(b):
    acl = dict(ResourceType=2, ResourceName="t", Principal="User:a", Host="*", Operation=3,
               PermissionType=3)
    b.ask("valid", dict(Creations=[acl, acl]))


@cases("DeleteAcls")
def delete_acls(b):
    b.ask("valid", dict(Filters=[ANY_ACL, ANY_ACL]))


@cases("DescribeUserScramCredentials")
def describe_user_scram_credentials(b):
    b.vary(dict(Users=[dict(Name="ann")]))


@cases("AlterUserScramCredentials")
def alter_user_scram_credentials(b):
    user = dict(Name="joe", Mechanism=1)
    valid = user | dict(Iterations=4096, Salt=b"salt", SaltedPassword=b"x" * 32)
    b.ask("unknown", dict(Deletions=[user]))
    for change in (dict(Name=""), dict(Mechanism=0), dict(Mechanism=3), dict(Iterations=4095),
                   dict(Iterations=16385)):
        b.ask(str(change), dict(Upsertions=[valid | change]))
    b.ask("twice", dict(Upsertions=[valid, valid | dict(Mechanism=2)]))
    b.ask("valid", dict(Upsertions=[valid]))
    b.ask("both", dict(Deletions=[user], Upsertions=[valid]))
    b.ask("delete", dict(Deletions=[user]))


@cases("CreateDelegationToken")
def create_delegation_token(b):
    b.ask("valid", dict(Renewers=[dict(PrincipalType="User", PrincipalName="ann")]))


@cases("RenewDelegationToken")
def renew_delegation_token(b):
    b.ask("valid", dict(Hmac=b"x"))


@cases("ExpireDelegationToken")
def expire_delegation_token(b):
    b.ask("valid", dict(Hmac=b"x"))


@cases("DescribeDelegationToken")
def describe_delegation_token(b):
    b.ask("valid", dict(Owners=None))


@cases("UnregisterBroker")
def unregister_broker(b):
    b.vary(dict(BrokerId=7))  # not the broker itself: Kafka would do it


@cases("UnregisterController")
def unregister_controller(b):
    b.vary(dict(ControllerId=7))
    b.ask("active", dict(ControllerId=1))


@cases("UpdateFeatures")
def update_features(b):
    def update(feature, level, **more):
        updates = [dict(Feature=feature, MaxVersionLevel=level, **more)]
        return dict(FeatureUpdates=updates, ValidateOnly=True)

    b.vary(update("group.version", 1))
    b.ask("timeout 0", update("group.version", 1), timeoutMs=0)
    for level in (1, 29, 30, 33, 34):
        b.ask(f"metadata.version {level}", update("metadata.version", level))
    if b.version >= 1:
        for feature, level in (("group.version", 0), ("transaction.version", 1), ("none", 0),
                               ("metadata.version", 7)):
            b.ask(f"downgrade {feature}", update(feature, level, UpgradeType=2))
        for level in (30, 32):
            b.ask(f"downgrade to {level}", update("metadata.version", level, UpgradeType=2))


@cases("AlterPartitionReassignments")
def alter_partition_reassignments(b):
    b.vary(dict(Topics=[dict(Name=topic(b, "moved"), Partitions=[dict(Replicas=[1])])]))


@cases("ListPartitionReassignments")
def list_partition_reassignments(b):
    b.vary(dict(Topics=[dict(Name="read", PartitionIndexes=[0])]))
    b.ask("timeout 0", dict(Topics=None), TimeoutMs=0)


@cases("AlterReplicaLogDirs")
def alter_replica_log_dirs(b):
    topics = [dict(Name=topic(b, "moved"), Partitions=[0])]
    b.vary(dict(Dirs=[dict(Path=b.directory, Topics=topics)]))
