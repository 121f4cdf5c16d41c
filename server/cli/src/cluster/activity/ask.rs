//! Asks all brokers for their activity at once.

use corelog_wire::messages::activity::{ActivityQuery, ActivityRates, BrokerActivity};
use corelog_wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use crate::client::Connection;
use crate::cluster::each_broker;
use crate::failure::Failure;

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
    let request = DescribeLogDirsRequest { activity: Some(query.clone()), ..Default::default() };
    let answers = each_broker::ask(node, request, "history", |response| response.activity)?;
    Ok(answers.into_iter().map(|(id, activity)| Answer { id, activity }).collect())
}

/// A count of the protocol, or `None` for the -1 that stands for unknown.
pub(super) fn known(count: i64) -> Option<u64> {
    u64::try_from(count).ok()
}
