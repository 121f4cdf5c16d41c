//! Blocks of producer ids, which in a cluster are shorter than asked for.

use super::*;

#[test]
fn a_block_of_any_length_is_mostly_used_before_the_next_is_asked_for() {
    for (length, used) in [(1, 1), (5, 5), (50, 46), (1_000, 901)] {
        let (mut coordinator, now) = (World::coordinator(), Now::default());
        assert!(coordinator.loaded(now).wants_ids);
        coordinator.take_ids(now, Some(ProducerIdBlock::new(ProducerId(0), ProducerId(length))));
        let asks = (1..).find(|count: &u64| {
            let id = TransactionalId(count.to_string().into());
            let init = Request::Init(InitRequest { id, timeout_ms: 1_000, had: None });
            coordinator.request(now, Asker(*count), init).wants_ids
        });
        assert_eq!(asks, Some(used), "a block of {length}");
    }
}
