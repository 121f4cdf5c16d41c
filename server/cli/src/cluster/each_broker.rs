//! Asks all brokers at once for one of Corelog's own parts of DescribeLogDirs.

use std::time::Duration;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};

use super::nodes::{self, symptom};
use super::survey::{describe_brokers, first_to_respond, in_parallel};
use crate::client::{Connection, address, topics_at};
use crate::failure::{Failure, check};

/// For a broker that has responded, and may have to measure its rates first.
const PATIENCE: Duration = Duration::from_secs(10);

/// A part of a broker's response, or why there is none, by the broker's id.
pub(crate) type Answers<T> = Vec<(i32, Result<T, String>)>;

/// Connects to the first of these brokers that responds, and checks the topic that a report is to
/// be about.
pub(crate) fn open_about(bootstrap: &str, topic: Option<&str>) -> Result<Connection, Failure> {
    let mut node = first_to_respond(bootstrap)?;
    match topic {
        Some(name) if topics_at(&mut node, Some(&[name]))?.is_empty() => {
            Err(Failure::Declined(format!(
                "there is no topic `{name}` that you may describe; `corelog topic list` shows them"
            )))
        }
        _ => Ok(node),
    }
}

/// Sends the request, without any logs, to the brokers that `node` knows. `what` names the part.
///
/// # Errors
/// That node does not list the brokers, or a broker denies the request.
pub(crate) fn ask<T: Send>(
    node: &mut Connection,
    request: DescribeLogDirsRequest,
    what: &str,
    part: fn(DescribeLogDirsResponse) -> Option<T>,
) -> Result<Answers<T>, Failure> {
    let request = DescribeLogDirsRequest { topics: Some(Vec::new()), ..request };
    let mut brokers = describe_brokers(node)?.brokers;
    brokers.sort_by_key(|broker| broker.broker_id);
    let results = in_parallel(&brokers, |broker| -> Result<_, Failure> {
        let address = address(&broker.host, broker.port);
        let mut connection = nodes::open(&address)?;
        connection.set_timeout(PATIENCE)?;
        let response = connection.call(&request)?;
        check(response.error_code, None, || format!("the {what} of {address}"))?;
        Ok(part(response))
    });
    let missing = || format!("no {what}: it is Apache Kafka or an older Corelog");
    let answers = brokers.iter().zip(results).map(|(broker, result)| match result {
        Ok(part) => Ok((broker.broker_id, part.ok_or_else(missing))),
        Err(denial) if denial.has_code(ErrorCode::ClusterAuthorizationFailed) => Err(denial),
        Err(failure) => Ok((broker.broker_id, Err(symptom(&failure)))),
    });
    answers.collect()
}
