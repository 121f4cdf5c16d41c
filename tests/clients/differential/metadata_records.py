"""A metadata log with every type of record in every version, which one Kafka would not write."""

A, B, C, D = (letter * 21 + "A" for letter in "bcde")
NODE = dict(incarnationId=A,
            endPoints=[dict(name="L", host="h", port=65000, securityProtocol=1)],
            features=[dict(name="f", minSupportedVersion=1, maxSupportedVersion=2)])


def record(name, version=0, /, **fields):
    return [f"{name.upper()}_RECORD", version, fields]


def brokers():
    for number, version in enumerate((0, 1, 2, 3, 4, 4, 4, 4)):
        yield record("register_broker", version, brokerId=number, brokerEpoch=10 + number, **NODE,
                     rack="r" if number else None, fenced=number % 2 == 0,
                     inControlledShutdown=version == 2, isMigratingZkBroker=version == 3,
                     logDirs=[A, B] if version >= 3 else [],
                     **(dict(cordonedLogDirs=[A]) if version == 4 else {}))
    changes = (dict(fenced=-1), dict(fenced=1, inControlledShutdown=1), dict(logDirs=[C]),
               dict(cordonedLogDirs=[B]))
    for at, change in enumerate(changes):
        yield record("broker_registration_change", at, brokerId=at, brokerEpoch=10 + at, **change)
    yield record("unfence_broker", id=4, epoch=14)
    yield record("fence_broker", id=5, epoch=15)
    yield record("broker_registration_change", 3, brokerId=6, brokerEpoch=16, cordonedLogDirs=[])
    yield record("unregister_broker", brokerId=7, brokerEpoch=17)
    for is_ready in (False, True):
        yield record("register_controller", controllerId=1, zkMigrationReady=is_ready, **NODE)
    yield record("register_controller", controllerId=2, zkMigrationReady=False, **NODE)
    yield record("unregister_controller", controllerId=2)


def topic(name, topic_id):
    yield record("topic", name=name, topicId=topic_id)
    yield record("config", resourceType=2, resourceName=name, name="retention.ms", value="1")
    for index, version in enumerate((0, 1, 2, 2)):
        eligible = dict(eligibleLeaderReplicas=[2], lastKnownElr=[1]) if version == 2 else {}
        yield record("partition", version, partitionId=index, topicId=topic_id, replicas=[1, 2],
                     isr=[1], removingReplicas=[], addingReplicas=[2], leader=1, leaderEpoch=4,
                     partitionEpoch=7, directories=[A, B] if version else [],
                     leaderRecoveryState=index % 2, **eligible)
    changes = (dict(leader=2, isr=[2, 1], leaderRecoveryState=1),
               dict(replicas=[3, 2, 1], directories=[C, B, A], removingReplicas=[1],
                    addingReplicas=[3], leaderRecoveryState=0),
               dict(leader=-1, eligibleLeaderReplicas=[1, 2], lastKnownElr=[]))
    for at, change in enumerate(changes):
        yield record("partition_change", at, partitionId=at, topicId=topic_id, **change)


def security():
    for number, its_id in enumerate((A, B), 1):
        yield record("access_control_entry", id=its_id, resourceType=2, resourceName=its_id,
                     patternType=3, principal="User:u", host="*", operation=4, permissionType=2)
        yield record("user_scram_credential", name="u", mechanism=number, salt="AQ==",
                     storedKey="Ag==", serverKey="/w==", iterations=4096)
        yield record("delegation_token", owner="User:o", requester="User:q", renewers=["User:r"],
                     issueTimestamp=1, maxTimestamp=3, expirationTimestamp=2, tokenId=its_id)
    yield record("remove_access_control_entry", id=A)
    yield record("remove_user_scram_credential", name="u", mechanism=2)
    yield record("remove_delegation_token", tokenId=B)


def settings():
    for key, value in (("a", "1"), ("b", "2"), ("a", None)):
        for kind in (4, 8, 16, 32):
            yield record("config", resourceType=kind, resourceName="1", name=key, value=value)
        yield record("client_quota", entity=[dict(entityType="user", entityName=None)], key=key,
                     value=1.5, remove=value is None)
    # Pages of the list of changes, which Kafka must keep as configs of an unknown resource.
    for key, value in (("1000.7", "1 a"), ("2000.9", "1 b"), ("1000.7", None), ("cut", "1000")):
        yield record("config", resourceType=0, resourceName="corelog.changes.topic", name=key,
                     value=value)


ALL = [
    record("feature_level", name="metadata.version", featureLevel=33),
    record("feature_level", name="eligible.leader.replicas.version", featureLevel=1),
    *(record("feature_level", name="group.version", featureLevel=level) for level in (1, 0)),
    *brokers(), *security(), *settings(),
    *topic("a", A), record("clear_elr", topicName=""),
    *topic("b", B), *topic("c", C), record("clear_elr", topicName="b"),
    *topic("d", D), record("remove_topic", topicId=D),
    record("no_op"), record("zk_migration_state", zkMigrationState=0),
    record("begin_transaction"), record("remove_topic", topicId=A),
    record("abort_transaction", reason="why"),
    record("begin_transaction", name="ends"),
    record("producer_ids", brokerId=1, brokerEpoch=11, nextProducerId=1000),
    record("end_transaction"),
    record("begin_transaction", name="never ends"), record("remove_topic", topicId=B),
]
