//! Asks all brokers for their activity at once.

use std::time::Duration;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::activity::{ActivityQuery, ActivityRates, BrokerActivity};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use crate::client::{Connection, address};
use crate::cluster::nodes::{self, symptom};
use crate::cluster::survey::{describe_brokers, in_parallel};
use crate::failure::{Failure, check};

/// For a broker that has responded, and may have to measure its rates first.
const PATIENCE: Duration = Duration::from_secs(10);

const NO_HISTORY: &str = "no history: it is Apache Kafka or an older Corelog";

/// A registered broker's activity, or why there is none.
pub(super) struct Answer {
    pub(super) id: i32,
    pub(super) activity: Result<BrokerActivity, String>,
}

impl Answer {
    pub(super) fn rates(&self) -> Option<&ActivityRates> {
        self.activity.as_ref().ok()?.rates.as_ref().filter(|rates| rates.duration_us > 0)
    }
}

/// The answers of the brokers that `node` knows, by id.
///
/// # Errors
/// That node does not list the brokers, or a broker denies the request.
pub(super) fn all(node: &mut Connection, query: &ActivityQuery) -> Result<Vec<Answer>, Failure> {
    let mut brokers = describe_brokers(node)?.brokers;
    brokers.sort_by_key(|broker| broker.broker_id);
    let results = in_parallel(&brokers, |broker| one(&address(&broker.host, broker.port), query));
    let answers = brokers.iter().zip(results).map(|(broker, result)| {
        let activity = match result {
            Ok(activity) => activity.ok_or_else(|| NO_HISTORY.to_owned()),
            Err(denial) if denial.has_code(ErrorCode::ClusterAuthorizationFailed) => {
                return Err(denial);
            }
            Err(failure) => Err(symptom(&failure)),
        };
        Ok(Answer { id: broker.broker_id, activity })
    });
    answers.collect()
}

fn one(address: &str, query: &ActivityQuery) -> Result<Option<BrokerActivity>, Failure> {
    let mut broker = nodes::open(address)?;
    broker.set_timeout(PATIENCE)?;
    let (topics, activity) = (Some(Vec::new()), Some(query.clone()));
    let response =
        broker.call(&DescribeLogDirsRequest { topics, activity, ..Default::default() })?;
    check(response.error_code, None, || format!("the activity of {address}"))?;
    Ok(response.activity)
}

/// A count of the protocol, or `None` for the -1 that stands for unknown.
pub(super) fn known(count: i64) -> Option<u64> {
    u64::try_from(count).ok()
}
