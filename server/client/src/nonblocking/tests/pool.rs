//! Which connection a request gets, and where the request goes.

use std::sync::Arc;
use std::time::Duration;

use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use corelog_wire::messages::metadata::MetadataRequest;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::mock::{Act, Mock, caller};
use crate::ClientError;
use crate::nonblocking::pool::{IDLE_TIMEOUT, SOLE};
use crate::nonblocking::session::REQUESTS_PER_ROUTE;
use crate::nonblocking::{Error, Identity, LATEST, Pool, Target};

#[tokio::test]
async fn concurrent_requests_use_a_bounded_number_of_connections() {
    let mock = Mock::new(&[1]);
    let (pool, mut calls) = (mock.pool(), JoinSet::new());
    for _ in 0..3 * REQUESTS_PER_ROUTE {
        mock.script(ApiKey::Metadata, Act::Hold);
        let client = pool.client(caller("User:alice"));
        calls.spawn(async move { client.metadata(None).await });
    }
    mock.await_count(ApiKey::Metadata, REQUESTS_PER_ROUTE).await;
    let late = pool.client(caller("User:alice")).with_timeout(Duration::from_millis(20));
    assert!(matches!(late.metadata(None).await, Err(Error::Busy(_))));
    let other = pool.client(caller("User:bob"));
    other.call(Target::Any, &HeartbeatRequest::default()).await.expect("another caller goes on");
    mock.gate.add_permits(3 * REQUESTS_PER_ROUTE);
    assert!(calls.join_all().await.iter().all(Result::is_ok));
    assert_eq!(mock.state().opened.len(), REQUESTS_PER_ROUTE + 1);
}

#[tokio::test]
async fn the_only_caller_of_a_pool_has_more_requests_at_a_time() {
    let (mock, count) = (Mock::new(&[1]), SOLE.requests_per_route / 4);
    let client = Pool::for_one_caller(Arc::new(mock.clone())).client(Identity::Node);
    let mut calls = JoinSet::new();
    for _ in 0..count {
        mock.script(ApiKey::Metadata, Act::Hold);
        let client = client.clone();
        calls.spawn(async move { client.metadata(None).await });
    }
    mock.await_count(ApiKey::Metadata, count).await;
    mock.gate.add_permits(count);
    assert!(calls.join_all().await.iter().all(Result::is_ok));
    assert!(mock.state().opened.len() > REQUESTS_PER_ROUTE);
}

#[tokio::test]
async fn connections_and_metadata_stay_with_their_identity() {
    let mock = Mock::new(&[1]);
    let (pool, identities) = (mock.pool(), [caller("User:a"), caller("User:b"), Identity::Node]);
    for identity in identities.iter().chain(&identities) {
        pool.client(identity.clone()).metadata(None).await.expect("answered");
    }
    for identity in &identities {
        pool.client(identity.clone()).topic("t").await.expect("found");
    }
    let state = mock.state();
    let asked = state.requests.iter().filter(|(_, api)| *api == ApiKey::Metadata);
    assert_eq!(Vec::from_iter(asked.map(|(index, _)| *index)), [0, 1, 2].repeat(3));
    assert_eq!(state.opened, identities.map(|identity| (1, identity)));
}

#[tokio::test]
async fn closed_cancelled_and_expired_connections_are_replaced() {
    let mock = Mock::new(&[1]);
    let (pool, heartbeat) = (mock.pool(), HeartbeatRequest::default());
    let client = pool.client(Identity::Node);
    client.call(Target::Any, &heartbeat).await.expect("the first connection");

    let mut servers = std::mem::take(&mut mock.state().servers);
    servers.shutdown().await;
    // The runtime sees the close when it waits.
    tokio::time::sleep(Duration::from_millis(1)).await;
    client.call(Target::Any, &heartbeat).await.expect("the second");

    mock.script(ApiKey::Heartbeat, Act::Hold);
    tokio::select! {
        _ = client.call(Target::Any, &heartbeat) => panic!("the response is held"),
        () = mock.await_count(ApiKey::Heartbeat, 3) => {}
    }
    client.call(Target::Any, &heartbeat).await.expect("the third");

    pool.expire(Instant::now() + IDLE_TIMEOUT);
    drop(client.dedicated(Target::Any).await.expect("the fourth"));
    client.call(Target::Any, &heartbeat).await.expect("the fourth again");
    assert_eq!(mock.state().opened.len(), 4);
}

#[tokio::test]
async fn only_a_request_that_reads_is_repeated_after_a_close() {
    let mock = Mock::new(&[1]);
    let client = mock.client();
    client.metadata(None).await.expect("an idle connection");
    mock.script(ApiKey::Metadata, Act::Close);
    client.call(Target::Any, &MetadataRequest::default()).await.expect("repeated");
    mock.script(ApiKey::Heartbeat, Act::Close);
    let error = client.call(Target::Any, &HeartbeatRequest::default()).await.expect_err("in doubt");
    assert!(matches!(error, Error::Client(ClientError::Closed { .. })), "{error}");
    assert_eq!(mock.count(ApiKey::Heartbeat), 1);
}

#[tokio::test]
async fn a_moved_coordinator_is_found_although_this_node_is_stale() {
    let mock = Mock::new(&[1]);
    let (client, request) = (mock.client(), HeartbeatRequest::default());
    let code = |response: &HeartbeatResponse| response.error_code;
    client.metadata(None).await.expect("the brokers");
    mock.state().stale = Some(vec![(1, 0)]);
    mock.state().coordinator = 3;
    let response = client.retrying(Target::Group("g"), &request, code).await.expect("found");
    assert_eq!(response.error_code, ErrorCode::None);

    mock.state().script = [(ApiKey::Heartbeat, Act::Refuse(ErrorCode::UnknownMemberId))].into();
    let response = client.retrying(Target::Group("g"), &request, code).await.expect("final");
    assert_eq!(response.error_code, ErrorCode::UnknownMemberId);
}

#[tokio::test]
async fn offsets_are_listed_for_each_partition_and_final_errors_are_not_retried() {
    let mock = Mock::new(&[1, 2]);
    let client = mock.client();
    client.topic("t").await.expect("found");
    mock.state().leaders[1] = (3, 1);
    let wanted = [("t", 1), ("missing", 0), ("t", 9), ("t", 0), ("t", 1)];
    let found = client.list_offsets(&wanted, LATEST).await.expect("answered");
    let found = Vec::from_iter(found.into_iter().map(|one| one.map_err(|error| error.code())));
    let unknown = Err(Some(ErrorCode::UnknownTopicOrPartition));
    assert_eq!(found, [Ok(0), unknown, unknown, Ok(0), Ok(0)]);

    let error = mock.pool().client(caller("User:unknown")).topic("t").await.expect_err("refused");
    assert!(matches!(error, Error::Client(ClientError::Caller { .. })), "{error}");
    let error = client.call(Target::Broker(9), &HeartbeatRequest::default()).await;
    assert!(matches!(error, Err(Error::Client(ClientError::NoBroker(9)))));
}
