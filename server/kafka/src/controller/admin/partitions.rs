//! ElectLeaders, AlterPartitionReassignments and ListPartitionReassignments.

use std::collections::BTreeMap;

use corelog_core::autopilot::settings::is_supported_by;
use corelog_core::id::{PartitionIndex, TopicPartition};
use corelog_core::metadata::record::BrokerId;
use corelog_core::metadata::{Image, Topic};
use corelog_core::quorum::request::{ControllerError, Reassignments, Refused, Request, Response};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use corelog_wire::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
};
use corelog_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use corelog_wire::text::Str;

use crate::api::elect_leaders::election;
use crate::controller::admin::yield_now;
use crate::controller::call::{ControllerCall, ControllerHandler};
use crate::forwarding::refusals::Refuse;
use crate::limits::{Limit, LogLimit};
use crate::topics;
use crate::translate::{self, ApiError};

impl ControllerHandler for ElectLeadersRequest {
    async fn answer(&self, call: &ControllerCall) -> Result<ElectLeadersResponse, ApiError> {
        let (election, image) = (election(self.election_type)?, call.image().await?);
        let mut known = Vec::new();
        for asked in self.topic_partitions.as_deref().unwrap_or_default() {
            yield_now().await;
            known.extend(asked.partitions.iter().filter_map(|at| find(&image, &asked.topic, *at)));
        }
        let partitions = self.topic_partitions.is_some().then_some(known);
        let results = match call.ask(Request::ElectLeaders(election, partitions)).await? {
            Response::ElectLeaders(results) => results,
            other => unreachable!("ElectLeaders has the response {other:?}"),
        };
        let Some(topics) = &self.topic_partitions else { return Ok(all_elected(&image, results)) };
        let mut errors = Errors::new(results.into_iter().map(|(_, result)| result).collect());
        let mut response = ElectLeadersResponse::default();
        for asked in topics {
            yield_now().await;
            let result = |at: &i32| elected(*at, errors.next(find(&image, &asked.topic, *at)));
            let partition_result = asked.partitions.iter().map(result).collect();
            let topic = ReplicaElectionResult { topic: asked.topic.clone(), partition_result };
            response.replica_election_results.push(topic);
        }
        Ok(response)
    }

    fn refusal(self, error: ApiError) -> ElectLeadersResponse {
        self.refuse(error)
    }
}

/// As in Kafka, every topic is listed, with the partitions that needed an election.
fn all_elected(
    image: &Image,
    results: Vec<(TopicPartition, Result<(), Refused>)>,
) -> ElectLeadersResponse {
    let mut by_topic = BTreeMap::<_, Vec<_>>::new();
    for (TopicPartition { topic, index }, result) in results {
        by_topic.entry(topic).or_default().push(elected(index.0 as i32, error(result)));
    }
    let topics = image.topics().map(|topic| ReplicaElectionResult {
        topic: Str::from(&*topic.name),
        partition_result: by_topic.remove(&topic.id).unwrap_or_default(),
    });
    ElectLeadersResponse { replica_election_results: topics.collect(), ..Default::default() }
}

fn elected(partition_id: i32, error: Option<ApiError>) -> PartitionResult {
    let (error_code, error_message) = ApiError::fields(error);
    PartitionResult { partition_id, error_code, error_message }
}

impl ControllerHandler for AlterPartitionReassignmentsRequest {
    async fn answer(
        &self,
        call: &ControllerCall,
    ) -> Result<AlterPartitionReassignmentsResponse, ApiError> {
        let (image, mut targets) = (call.image().await?, Vec::new());
        let rate = u64::try_from(self.rate).ok().filter(|rate| *rate > 0);
        let applies_rate = self.rate >= 0 && image.brokers().all(is_supported_by);
        if self.rate >= 0 && self.topics.is_empty() {
            call.ask(Request::ThrottleMoves(rate)).await?;
            return Ok(AlterPartitionReassignmentsResponse { applies_rate, ..Default::default() });
        }
        for topic in &self.topics {
            yield_now().await;
            targets.extend(topic.partitions.iter().filter_map(|wanted| {
                let brokers = |ids: &Vec<i32>| ids.iter().copied().map(BrokerId).collect();
                let replicas: Option<Vec<_>> = wanted.replicas.as_ref().map(brokers);
                Some((find(&image, &topic.name, wanted.partition_index)?, replicas))
            }));
        }
        let may_change_factor = self.allow_replication_factor_change;
        let request = Request::Reassign(Reassignments { targets, may_change_factor, rate });
        let mut errors = match call.ask(request).await? {
            Response::Reassign(results) => {
                let mut refusals = results.iter().filter_map(|result| result.as_ref().err());
                if let Some(full) = refusals.find(|it| it.error == ControllerError::PolicyViolation)
                {
                    call.log_limit(Limit::ReplicaMemory, &full.message);
                }
                Errors::new(results)
            }
            other => unreachable!("a reassignment has the response {other:?}"),
        };
        let mut responses = Vec::with_capacity(self.topics.len());
        for topic in &self.topics {
            yield_now().await;
            let partitions = topic.partitions.iter().map(|wanted| {
                let partition_index = wanted.partition_index;
                let error = errors.next(find(&image, &topic.name, partition_index));
                let (error_code, error_message) = ApiError::fields(error);
                ReassignablePartitionResponse { partition_index, error_code, error_message }
            });
            let partitions = partitions.collect();
            responses.push(ReassignableTopicResponse { name: topic.name.clone(), partitions });
        }
        Ok(AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: may_change_factor,
            responses,
            applies_rate,
            ..Default::default()
        })
    }

    fn refusal(self, error: ApiError) -> AlterPartitionReassignmentsResponse {
        self.refuse(error)
    }
}

impl ControllerHandler for ListPartitionReassignmentsRequest {
    async fn answer(
        &self,
        call: &ControllerCall,
    ) -> Result<ListPartitionReassignmentsResponse, ApiError> {
        let (image, mut topics) = (call.image().await?, Vec::new());
        if let Some(named) = &self.topics {
            for asked in named {
                yield_now().await;
                let indexes = asked.partition_indexes.iter().copied();
                topics.extend(image.topic(&asked.name).and_then(|topic| ongoing(topic, indexes)));
            }
        } else {
            let mut previous = None;
            while let Some(topic) = image.topic_after(previous) {
                yield_now().await;
                topics.extend(ongoing(topic, 0..topic.partitions as i32));
                previous = Some(topic.id);
            }
        }
        Ok(ListPartitionReassignmentsResponse { topics, ..Default::default() })
    }

    fn refusal(self, error: ApiError) -> ListPartitionReassignmentsResponse {
        self.refuse(error)
    }
}

/// The reassignments of these partitions, if any has one. Unknown partitions have none.
fn ongoing(topic: &Topic, indexes: impl Iterator<Item = i32>) -> Option<OngoingTopicReassignment> {
    let ids = |brokers: &[BrokerId]| brokers.iter().map(|broker| broker.0).collect();
    let partitions = indexes.filter_map(|partition_index| {
        let state = topic.partition(PartitionIndex(u32::try_from(partition_index).ok()?))?;
        let is_ongoing = !state.adding.is_empty() || !state.removing.is_empty();
        is_ongoing.then(|| OngoingPartitionReassignment {
            partition_index,
            replicas: ids(state.replicas),
            adding_replicas: ids(state.adding),
            removing_replicas: ids(state.removing),
        })
    });
    let partitions: Vec<_> = partitions.collect();
    (!partitions.is_empty())
        .then(|| OngoingTopicReassignment { name: Str::from(&*topic.name), partitions })
}

fn find(image: &Image, topic: &str, index: i32) -> Option<TopicPartition> {
    topics::partition(image.topic(topic)?, index).ok()
}

fn error(result: Result<(), Refused>) -> Option<ApiError> {
    result.err().as_ref().map(translate::controller::refused)
}

/// The errors of a request's partitions in their order. The controller got only the known ones.
struct Errors {
    known: std::vec::IntoIter<Result<(), Refused>>,
    unknown: ApiError,
}

impl Errors {
    fn new(known: Vec<Result<(), Refused>>) -> Errors {
        Errors { known: known.into_iter(), unknown: ErrorCode::UnknownTopicOrPartition.into() }
    }

    fn next(&mut self, partition: Option<TopicPartition>) -> Option<ApiError> {
        match partition {
            Some(_) => error(self.known.next().expect("each partition has a result")),
            None => Some(self.unknown.clone()),
        }
    }
}
