//! From the JSON of a produce request to records in a topic.

pub(crate) mod encode;
pub(crate) mod entry;
pub(crate) mod schema;
pub(crate) mod splitter;

use bytes::Bytes;
use corelog_client::nonblocking::{Client, Error, Produced, ProducerRecord};
use corelog_http_listener::ApiError;
use corelog_metadata::metadata::name;

use crate::error::{self, Result, from_client};
use crate::limits;

/// Checks the name of a topic that a produce may create.
pub(crate) fn check_topic(topic: &str) -> Result<()> {
    name::check(topic).map_err(|fault| ApiError::new(error::REFUSED_BY_KAFKA, fault.to_string()))
}

/// Produces records, and returns the result of each. The caller has reserved memory for records of
/// `reserved` bytes, the length of their JSON.
pub(crate) async fn send(
    client: &Client,
    topic: &str,
    records: Vec<ProducerRecord>,
    reserved: usize,
) -> Result<Vec<Result<Produced>>> {
    let sides = records.iter().flat_map(|record| [&record.key, &record.value]).flatten();
    let excess = sides.map(Bytes::len).sum::<usize>().saturating_sub(reserved);
    let _share = limits::charge(2 * excess)?;
    let results = Box::pin(client.produce(topic, records)).await.map_err(from_client)?;
    let convert = |result: std::result::Result<_, Error>| result.map_err(from_client);
    Ok(results.into_iter().map(convert).collect())
}
