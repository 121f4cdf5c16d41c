//! `corelog topic grow`

use std::fmt;

use clap::Args;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
};
use serde::Serialize;

use super::TIMEOUT_MS;
use crate::client::{ClientArguments, connect};
use crate::failure::{Failure, check};
use crate::output::{counted, print};

#[derive(Debug, Args)]
pub(crate) struct GrowArguments {
    /// The topic's name
    name: String,
    /// How many partitions it is to have. Keys may be in other ones from then on
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: i32,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct GrownTopic {
    name: String,
    partitions: i32,
}

pub(super) fn run(arguments: &GrowArguments) -> Result<(), Failure> {
    let GrowArguments { name, partitions, client } = arguments;
    let mut cluster = connect(&client.bootstrap)?;
    // For its words: a broker refuses a topic that does not exist too.
    let before = cluster.topic(name)?.partitions.len();
    let wanted = partitions.unsigned_abs() as usize;
    let topic =
        CreatePartitionsTopic { name: name.as_str().into(), count: *partitions, assignments: None };
    let request = CreatePartitionsRequest {
        topics: vec![topic],
        timeout_ms: TIMEOUT_MS,
        validate_only: false,
    };
    cluster.changing(
        |failure| before < wanted && failure.has_code(ErrorCode::InvalidPartitions),
        |cluster| grown(name, *partitions, cluster.controller()?.call(&request)?),
    )?;
    cluster.await_topic(name, |topic| topic.is_none_or(|topic| topic.partitions.len() >= wanted));
    print(client.output, &GrownTopic { name: name.clone(), partitions: *partitions })
}

fn grown(
    name: &str,
    partitions: i32,
    response: CreatePartitionsResponse,
) -> Result<GrownTopic, Failure> {
    let what = || format!("topic `{name}` cannot grow");
    let Some(topic) = response.results.into_iter().next() else {
        return Err(Failure::NoAnswer { what: what() });
    };
    check(topic.error_code, topic.error_message, what)?;
    Ok(GrownTopic { name: name.to_owned(), partitions })
}

impl fmt::Display for GrownTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partitions = counted(self.partitions.unsigned_abs() as usize, "partition");
        write!(f, "`{}` has {partitions}", self.name)
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::error_code::ErrorCode;
    use corelog_wire::messages::create_partitions::CreatePartitionsTopicResult;

    use super::*;

    #[test]
    fn outcomes_are_told() {
        let answer = |error_code| {
            let result = CreatePartitionsTopicResult { error_code, ..Default::default() };
            let results = vec![result];
            grown("t", 3, CreatePartitionsResponse { results, ..Default::default() })
        };
        let done = answer(ErrorCode::None).expect("grown");
        assert_eq!(done.to_string(), "`t` has 3 partitions");
        let refused = answer(ErrorCode::InvalidPartitions).expect_err("refused").to_string();
        assert!(refused.starts_with("topic `t` cannot grow: "), "{refused}");
    }
}
