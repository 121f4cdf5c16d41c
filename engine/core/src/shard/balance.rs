//! Reports a shard's load to the balancer, and passes on its orders (docs/design/balancing.md).

use crate::id::{ShardId, TopicPartition};
use crate::io::balance::BalanceMessage;
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::handover::HandoverMessage;
use crate::io::message::{METADATA_SHARD, Message};
use crate::partition::Partitions;
use crate::placement::connections::Usage;
use crate::placement::load::{CORE, Item, LISTED, Move, Report, Subject, Tie};
use crate::placement::planner::{Decided, Planner};

/// A round has begun.
pub(super) fn report(usage: Usage, partitions: &mut Partitions, cx: &mut Context<'_>) {
    let Usage { round, load, listeners, mut weight, connections } = usage;
    let (mut items, mut tied_weight, mut listed) = (Vec::new(), 0, [0; 2]);
    for one in connections {
        let is_tied = matches!(one.note.tie, Tie::Home(_));
        tied_weight += if is_tied { one.weight } else { 0 };
        if let Tie::Home(Some(partition)) = one.note.tie
            && let Some(slot) = partitions.slot(partition)
        {
            // It counts with the log that it would follow.
            partitions.storage_mut().count_work(slot, one.weight);
            weight -= one.weight;
        }
        let listed = &mut listed[usize::from(is_tied)];
        if *listed < LISTED {
            *listed += 1;
            let subject = Subject::Connection(one.key);
            items.push(Item { subject, attachment: Some(one.note), weight: one.weight });
        }
    }
    let storage = partitions.storage_mut();
    let (of_logs, logs) = storage.take_work(2 * LISTED);
    let logs = logs.into_iter().filter(|(partition, _)| may_move(*partition, cx)).take(LISTED);
    let item = |(log, weight)| Item { subject: Subject::Log(log), attachment: None, weight };
    items.extend(logs.map(item));
    let (placement, core) = (&cx.placement, cx.placement.core_of(cx.shard));
    let sharing = placement.shards().filter(|shard| placement.core_of(*shard) == core).count();
    let hands_over = storage.is_working() && storage.handover_delay().is_none();
    let report = Report {
        round,
        load,
        capacity: CORE / sharing as u64,
        is_reserved: placement.image().pins().reserved().contains(core),
        directory: hands_over.then(|| placement.directory_of(cx.shard)),
        listeners,
        weight: weight + of_logs,
        tied_weight,
        items,
    };
    cx.send(METADATA_SHARD, Message::Balance(BalanceMessage::Report(Box::new(report))));
}

/// Neither the metadata log nor a coordinator's: most of a coordinator's work has no weight.
fn may_move(partition: TopicPartition, cx: &Context<'_>) -> bool {
    cx.placement.image().topic_by_id(partition.topic).is_some_and(|topic| !topic.is_internal())
}

/// `planner` is there on shard 0.
pub(super) fn on_message(
    planner: Option<&mut Planner>,
    from: ShardId,
    message: BalanceMessage,
    cx: &mut Context<'_>,
) {
    match message {
        BalanceMessage::Report(report) => {
            carry_out(planner.expect("reports go to shard 0").on_report(from, *report), cx);
        }
        BalanceMessage::Wake => {}
        BalanceMessage::Handoff(connection, to) => cx.fx.handoffs.push((connection, to)),
    }
}

fn carry_out(decided: Decided, cx: &mut Context<'_>) {
    for shard in decided.wake {
        cx.send(shard, Message::Balance(BalanceMessage::Wake));
    }
    let Some(plan) = decided.plan else { return };
    for &Move { subject, from, to } in &plan.moves {
        let order = match subject {
            Subject::Log(partition) => Message::Handover(HandoverMessage::Order { partition, to }),
            Subject::Connection(id) => Message::Balance(BalanceMessage::Handoff(id, to)),
        };
        cx.send(from, order);
    }
    cx.notice(Notice::Balanced(plan));
}
