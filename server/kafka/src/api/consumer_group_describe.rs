//! ConsumerGroupDescribe: consumer groups with their members, and the current and target assignment
//! of each (KIP-848).

use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::partitions::Partitions;
use corelog_core::group::request::{
    ConsumerDescription, ConsumerMember, GroupError, Refused, Reply, Request,
};
use corelog_core::metadata::Image;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribedAssignment,
    DescribedConsumer, DescribedConsumerGroup, DescribedPartitions,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Access;
use crate::call::Call;
use crate::cost::Cost;
use crate::group_descriptions::Descriptions;
use crate::groups;
use crate::translate::{self, ApiError};

/// Memory for a member, and for a topic assigned or subscribed to, without their texts.
const MEMBER: usize = 768;
const TOPIC: usize = 128;
/// Kafka's codes of member types.
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;

impl Handler for ConsumerGroupDescribeRequest {
    const COST: Cost<Self> = Cost { per_element: 1 << 10, ..Cost::DEFAULT };

    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let image = call.broker.image();
        if !groups::has_consumer_protocol(&image) {
            let refused = |group_id| DescribedConsumerGroup {
                group_id,
                error_code: ErrorCode::UnsupportedVersion,
                error_message: Some(Str::from_static(groups::NO_CONSUMER_PROTOCOL)),
                ..DescribedConsumerGroup::default()
            };
            let groups = call.broker.shard.map(self.group_ids, refused).await;
            return call
                .respond(ConsumerGroupDescribeResponse { groups, ..Default::default() })
                .await;
        }
        let (access, include) = (call.access(), self.include_authorized_operations);
        let mut groups = Vec::with_capacity(self.group_ids.len());
        let mut all = Descriptions::of(self.group_ids, |id| Request::DescribeConsumer(id.into()));
        while let Some((group_id, answer)) = all.take(&call, &access).await {
            let answer = match answer {
                Ok(_) if group_id.is_empty() => Err(GroupError::InvalidGroupId),
                Ok(answer) => answer,
                Err(error) => {
                    call.broker.shard.yield_if_needed().await;
                    groups.push(DescribedConsumerGroup { group_id, ..denied(error) });
                    continue;
                }
            };
            let group = match answer {
                Ok(Reply::DescribeConsumer(Ok(group))) => {
                    match check_topics(&call, &access, &image, &group).await {
                        Ok(()) => described(
                            &image,
                            *group,
                            access.operations_if(include, ResourceType::Group, &group_id),
                        ),
                        Err(error) => denied(error),
                    }
                }
                Ok(Reply::DescribeConsumer(Err(refused))) => refusal(refused),
                Ok(_) => refusal(Refused { error: GroupError::Unknown, why: None }),
                // Without `__consumer_offsets` there are no groups.
                Err(GroupError::NotCoordinator) if groups::topic(&image).is_none() => {
                    let why = format!("Group {group_id} not found.");
                    refusal(Refused::new(GroupError::NotFound, why))
                }
                Err(error) => refusal(Refused { error, why: None }),
            };
            call.grow_after(size(&group), || all.slow_down()).await;
            groups.push(DescribedConsumerGroup { group_id, ..group });
        }
        call.respond(ConsumerGroupDescribeResponse { groups, ..Default::default() }).await
    }
}

/// Checks that the client may describe every topic that is assigned in a group.
pub(super) async fn check_topics(
    call: &Call,
    access: &Access,
    image: &Image,
    group: &ConsumerDescription,
) -> Result<(), ApiError> {
    if !access.is_enforced() {
        return Ok(());
    }
    let mut checked = BTreeSet::new();
    for member in &group.members {
        let ids: Vec<_> =
            member.assignment.topics().chain(member.target.topics()).map(|(id, _)| id).collect();
        for id in ids {
            call.broker.shard.yield_if_needed().await;
            if let Some(topic) = image.topic_by_id(id).filter(|_| checked.insert(id)) {
                access.require(Operation::Describe, ResourceType::Topic, &topic.name)?;
            }
        }
    }
    Ok(())
}

fn denied(error: ApiError) -> DescribedConsumerGroup {
    let (error_code, error_message) = (error.code, error.message);
    DescribedConsumerGroup { error_code, error_message, ..DescribedConsumerGroup::default() }
}

/// Memory for a group, before and after it is encoded.
pub(super) fn size(group: &DescribedConsumerGroup) -> u64 {
    let text = |text: &Str| 2 * text.len();
    let maybe = |maybe: &Option<Str>| maybe.as_ref().map_or(0, text);
    let topics = |assigned: &DescribedAssignment| {
        let topics = assigned.topic_partitions.iter();
        let of = |topic: &DescribedPartitions| {
            TOPIC + text(&topic.topic_name) + 8 * topic.partitions.len()
        };
        topics.map(of).sum::<usize>()
    };
    let member = |member: &DescribedConsumer| {
        let names = member.subscribed_topic_names.iter().map(|name| TOPIC + text(name));
        let own = [&member.instance_id, &member.rack_id, &member.subscribed_topic_regex];
        MEMBER
            + [&member.member_id, &member.client_id, &member.client_host]
                .map(text)
                .iter()
                .sum::<usize>()
            + own.map(maybe).iter().sum::<usize>()
            + names.sum::<usize>()
            + topics(&member.assignment)
            + topics(&member.target_assignment)
    };
    let members: usize = group.members.iter().map(member).sum();
    (members + maybe(&group.error_message)) as u64
}

pub(super) fn described(
    image: &Image,
    group: ConsumerDescription,
    authorized_operations: i32,
) -> DescribedConsumerGroup {
    DescribedConsumerGroup {
        group_state: Str::from_static(translate::group_state(group.state)),
        group_epoch: group.epoch.0,
        assignment_epoch: group.assignment_epoch.0,
        assignor_name: Str::from_static(group.assignor),
        members: group.members.into_iter().map(|one| member(image, one)).collect(),
        authorized_operations,
        ..DescribedConsumerGroup::default()
    }
}

fn member(image: &Image, member: ConsumerMember) -> DescribedConsumer {
    let text = |text: Arc<str>| Str::from(&*text);
    DescribedConsumer {
        member_id: Str::from(member.member.as_str()),
        instance_id: member.instance.map(|name| Str::from(name.as_str())),
        rack_id: member.rack.map(text),
        member_epoch: member.epoch.0,
        client_id: text(member.client_id),
        client_host: text(member.client_host),
        subscribed_topic_names: member.topics.into_iter().map(text).collect(),
        subscribed_topic_regex: Some(text(member.regex)),
        assignment: named(image, &member.assignment),
        target_assignment: named(image, &member.target),
        member_type: if member.is_classic { CLASSIC } else { CONSUMER },
    }
}

/// An assignment, without topics that were deleted.
fn named(image: &Image, partitions: &Partitions) -> DescribedAssignment {
    let topics = partitions.topics().filter_map(|(topic, indexes)| {
        Some(DescribedPartitions {
            topic_id: Uuid(topic.0),
            topic_name: Str::from(&*image.topic_by_id(topic)?.name),
            partitions: indexes.iter().copied().collect(),
        })
    });
    DescribedAssignment { topic_partitions: topics.collect() }
}

fn refusal(refused: Refused) -> DescribedConsumerGroup {
    DescribedConsumerGroup {
        error_code: translate::group(refused.error),
        error_message: translate::group_message(&refused),
        ..DescribedConsumerGroup::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_that_a_group_says_counts() {
        const LEN: usize = 1_000;
        let text = || Str::from("x".repeat(LEN));
        let member = |set: fn(&mut DescribedConsumer, Str)| {
            let mut member = DescribedConsumer::default();
            set(&mut member, text());
            DescribedConsumerGroup { members: vec![member], ..Default::default() }
        };
        let assigned = |topic_name| DescribedAssignment {
            topic_partitions: vec![DescribedPartitions { topic_name, ..Default::default() }],
        };
        let partitions = |indexes: usize| DescribedAssignment {
            topic_partitions: vec![DescribedPartitions {
                partitions: vec![0; indexes],
                ..Default::default()
            }],
        };
        let many = DescribedConsumer { assignment: partitions(LEN), ..Default::default() };
        for group in [
            member(|member, text| member.member_id = text),
            member(|member, text| member.instance_id = Some(text)),
            member(|member, text| member.rack_id = Some(text)),
            member(|member, text| member.client_id = text),
            member(|member, text| member.client_host = text),
            member(|member, text| member.subscribed_topic_names = vec![text]),
            member(|member, text| member.subscribed_topic_regex = Some(text)),
            DescribedConsumerGroup {
                members: vec![DescribedConsumer {
                    assignment: assigned(text()),
                    ..Default::default()
                }],
                ..Default::default()
            },
            DescribedConsumerGroup {
                members: vec![DescribedConsumer {
                    target_assignment: assigned(text()),
                    ..Default::default()
                }],
                ..Default::default()
            },
            DescribedConsumerGroup { members: vec![many], ..Default::default() },
            DescribedConsumerGroup { error_message: Some(text()), ..Default::default() },
        ] {
            assert!(size(&group) >= 2 * LEN as u64, "{group:?}");
        }
    }
}
