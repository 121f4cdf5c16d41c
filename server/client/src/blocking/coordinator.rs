//! Requests to the coordinator of a group, or of a transactional id.

use std::fmt;

use corelog_wire::api::Request;
use corelog_wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};

use super::cluster::Cluster;
use crate::failure::{Failure, check};

/// The first version that can name several keys.
const SEVERAL_FROM: i16 = 4;

/// What has a coordinator.
#[derive(Clone, Copy, Debug)]
enum Key<'a> {
    Group(&'a str),
    TransactionalId(&'a str),
}

impl Cluster {
    /// Asks a group's coordinator, and retries while it moves or loads. `request` is given the
    /// version that both sides speak.
    pub(crate) fn ask_coordinator<R: Request, T>(
        &mut self,
        group: &str,
        request: impl Fn(i16) -> R,
        take: impl Fn(R::Response) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.retrying(|cluster| cluster.try_coordinator(group, &request, &take))
    }

    /// One attempt.
    pub(crate) fn try_coordinator<R: Request, T>(
        &mut self,
        group: &str,
        request: impl Fn(i16) -> R,
        take: impl Fn(R::Response) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.ask_coordinator_of(Key::Group(group), request, take)
    }

    /// As [`Cluster::ask_coordinator`], for a transactional id.
    pub(crate) fn ask_transaction_coordinator<R: Request, T>(
        &mut self,
        id: &str,
        request: impl Fn(i16) -> R,
        take: impl Fn(R::Response) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        self.retrying(|cluster| {
            cluster.ask_coordinator_of(Key::TransactionalId(id), &request, &take)
        })
    }

    fn ask_coordinator_of<R: Request, T>(
        &mut self,
        key: Key<'_>,
        request: impl Fn(i16) -> R,
        take: impl Fn(R::Response) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let node = self.coordinator(key)?;
        let broker = self.broker(node)?;
        let version = broker.version::<R>()?;
        take(broker.call(&request(version))?)
    }

    fn coordinator(&mut self, key: Key<'_>) -> Result<i32, Failure> {
        let version = self.any()?.version::<FindCoordinatorRequest>()?;
        let response = self.any()?.call(&request(key, version))?;
        let found = found(key, response)?;
        self.learn(found.node_id, &found.host, found.port);
        Ok(found.node_id)
    }
}

fn request(key: Key<'_>, version: i16) -> FindCoordinatorRequest {
    let (key_type, name) = match key {
        Key::Group(name) => (0, name.into()),
        Key::TransactionalId(name) => (1, name.into()),
    };
    match version {
        SEVERAL_FROM.. => {
            FindCoordinatorRequest { key_type, coordinator_keys: vec![name], ..Default::default() }
        }
        _ => FindCoordinatorRequest { key_type, key: name, ..Default::default() },
    }
}

fn found(key: Key<'_>, response: FindCoordinatorResponse) -> Result<Coordinator, Failure> {
    let FindCoordinatorResponse { error_code, error_message, node_id, host, port, .. } = response;
    let only = Coordinator { node_id, host, port, error_code, error_message, ..Default::default() };
    let found = response.coordinators.into_iter().next().unwrap_or(only);
    let words = found.error_message.clone().filter(|words| !words.is_empty());
    check(found.error_code, words, || format!("coordinator of {key}"))?;
    Ok(found)
}

impl fmt::Display for Key<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Group(name) => write!(f, "group `{name}`"),
            Key::TransactionalId(name) => write!(f, "transactional id `{name}`"),
        }
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::error_code::ErrorCode;

    use super::*;
    use corelog_wire::header::encode_request;

    #[test]
    fn every_version_can_name_what_it_has_coordinators_of() {
        for version in 0..=6 {
            for key in [Key::Group("name"), Key::TransactionalId("name")] {
                let Ok(frame) = encode_request(version, 0, None, &request(key, version)) else {
                    // There were no transactions.
                    assert_eq!((version, &*key.to_string()), (0, "transactional id `name`"));
                    continue;
                };
                let bytes = frame.into_bytes().expect("no holes");
                assert!(bytes.windows(4).any(|bytes| bytes == b"name"), "{key} {version}");
            }
        }
    }

    #[test]
    fn old_and_new_answers_are_read() {
        let only = FindCoordinatorResponse { node_id: 3, ..Default::default() };
        let coordinator = Coordinator { node_id: 3, ..Default::default() };
        let several =
            FindCoordinatorResponse { coordinators: vec![coordinator], ..Default::default() };
        for response in [only, several] {
            assert_eq!(found(Key::Group("g"), response).expect("found").node_id, 3);
        }
        let code = ErrorCode::GroupAuthorizationFailed;
        let old = FindCoordinatorResponse { error_code: code, ..Default::default() };
        let refusal =
            Coordinator { error_code: code, error_message: Some("".into()), ..Default::default() };
        let new = FindCoordinatorResponse { coordinators: vec![refusal], ..Default::default() };
        for response in [old, new] {
            let text = found(Key::Group("g"), response).expect_err("refused").to_string();
            let ours = code.message();
            let told = format!("coordinator of group `g`: {ours} (GROUP_AUTHORIZATION_FAILED)");
            assert_eq!(text, told);
        }
    }
}
