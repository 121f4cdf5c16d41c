//! Takes a partition over: fences its earlier schedulers, and finds where to continue.

use std::time::Duration;

use corelog_base::id::TopicId;
use corelog_client::nonblocking::Transactional;
use corelog_metadata::schedule::{GROUP, TRANSACTION_PREFIX};
use corelog_schedule::{Checkpoint, Source};

use crate::assignment::{Inherit, Led};
use crate::error::{Error, failed};
use crate::log::Log;

/// For so long a transaction of a dead scheduler holds up the target's readers, if no other
/// scheduler takes over.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn take_over(log: &Log, led: &Led) -> Result<(Transactional, Checkpoint), Error> {
    // This comes first, so that a node that no longer leads does not fence the one that does.
    let end = log.end_of(log.leader_epoch).await?;
    let id = format!("{TRANSACTION_PREFIX}{}:{}", TopicId(log.id), log.partition);
    let producer = log.client.transactional(&id, TRANSACTION_TIMEOUT).await;
    let producer = producer.map_err(failed("no transaction can begin"))?;
    let stored = log.client.committed(GROUP, &log.topic, log.partition).await;
    let stored = stored.map_err(failed("its progress cannot be read"))?;
    let topic = u128::from_be_bytes(log.id);
    let source = Source { topic, origin: led.origin, leader_epoch: log.leader_epoch };
    let (mut checkpoint, epoch) = inherit(&stored.unwrap_or_default().1, source, led)?;
    let end_of_epoch = match epoch {
        Some(epoch) => log.end_of(epoch).await?,
        None => None,
    };
    if let Some(end) = end_of_epoch.or(end) {
        checkpoint.truncate(end);
    }
    Ok((producer, checkpoint))
}

/// The checkpoint for `source`, and the earlier leader epoch of this log in which it was stored.
fn inherit(text: &str, source: Source, led: &Led) -> Result<(Checkpoint, Option<i32>), Error> {
    let mut checkpoint = match text {
        "" => Checkpoint::default(),
        text => text.parse().map_err(|_| Error::Checkpoint)?,
    };
    let Source { topic, origin, leader_epoch } = std::mem::replace(&mut checkpoint.source, source);
    if (topic, origin) == (source.topic, source.origin) {
        return match leader_epoch > source.leader_epoch {
            true => Err(Error::Deposed(leader_epoch)),
            false => Ok((checkpoint, Some(leader_epoch))),
        };
    }
    match if topic == source.topic { led.with_same_id } else { led.with_other_id } {
        Inherit::Exact => {}
        Inherit::Rewound => checkpoint.rewind(),
        Inherit::Nothing => checkpoint = Checkpoint::default(),
    }
    checkpoint.source = source;
    Ok((checkpoint, None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_of_another_origin_is_inherited_as_the_topic_says() {
        use Inherit::{Exact, Nothing, Rewound};
        let source = Source { topic: 7, origin: 8, leader_epoch: 9 };
        // The stored source, the inheritance with the same id and with another, and the result.
        let cases = [
            ("7 8 4", Nothing, Nothing, Some((30, Some(4)))),
            ("7 8 10", Exact, Exact, None),
            ("7 1 10", Rewound, Nothing, Some((10, None))),
            ("6 1 10", Rewound, Exact, Some((30, None))),
            ("6 8 4", Rewound, Nothing, Some((0, None))),
            ("damaged", Exact, Exact, None),
        ];
        for (stored, with_same_id, with_other_id, expected) in cases {
            let led = Led { leader_epoch: 9, origin: 8, with_same_id, with_other_id };
            let found = inherit(&format!("1;{stored} 30 0;30;20;10;"), source, &led).ok();
            assert!(found.iter().all(|(checkpoint, _)| checkpoint.source == source));
            let found = found.map(|(checkpoint, epoch)| (checkpoint.progress.low(), epoch));
            assert_eq!(found, expected, "{stored}");
        }
    }
}
