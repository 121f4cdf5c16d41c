//! What each outcome means for a batch and its records.

use corelog_base::id::{ProducerEpoch, ProducerId};
use corelog_base::record::Codec;
use corelog_wire::messages::produce::BatchIndexAndErrorMessage;

use super::*;

fn answer(error_code: ErrorCode) -> PartitionProduceResponse {
    PartitionProduceResponse { error_code, base_offset: 7, ..Default::default() }
}

/// The results of two records after these outcomes, and whether the producer id is kept.
fn deliver(outcomes: Vec<Outcome>) -> (Vec<Result<Produced, String>>, bool) {
    let records =
        [ProducerRecord::default(), ProducerRecord { timestamp: Some(5), ..Default::default() }];
    let mut delivery = Delivery::new("t", &records, &Partitioner::Fixed(0), 100);
    let mut batches = Batches::new(Codec::None, Some((ProducerId(1), ProducerEpoch(0))));
    for outcome in outcomes {
        assert_eq!(delivery.next_round(&mut batches).expect("small").len(), 1);
        delivery.settle(vec![(0, outcome)], &mut batches);
    }
    let (results, is_certain) = delivery.finish(None);
    (results.into_iter().map(|one| one.map_err(|error| error.to_string())).collect(), is_certain)
}

#[test]
fn a_batch_in_doubt_is_repeated_unchanged_or_given_up() {
    use ErrorCode::*;
    use Step::*;
    // For an idempotent batch, one that was in doubt before, and one without a producer id.
    for (code, expected) in [
        (None, [Written, Written, Written]),
        (DuplicateSequenceNumber, [Written, Written, Refuse]),
        (NotEnoughReplicas, [Repeat, Repeat, Repeat]),
        (NotLeaderOrFollower, [Repeat, Repeat, Abandon]),
        (RequestTimedOut, [Repeat, Repeat, Abandon]),
        (MessageTooLarge, [Split, Abandon, Split]),
        (OutOfOrderSequenceNumber, [Renew, Abandon, Refuse]),
        (TopicAuthorizationFailed, [Refuse, Abandon, Refuse]),
        (UnknownServerError, [Abandon, Abandon, Abandon]),
    ] {
        let outcome = Outcome::Answered(answer(code));
        let found = [(true, false), (true, true), (false, false)].map(|(has_id, was_in_doubt)| {
            step(&outcome, has_id, was_in_doubt || leaves_doubt(&outcome), 2)
        });
        assert_eq!(found, expected, "{code:?}");
    }
}

#[test]
fn results_have_offsets_and_the_timestamps_that_are_stored() {
    for (log_append_time_ms, expected) in [(-1, [100, 5]), (200, [200, 200])] {
        let answer = PartitionProduceResponse { log_append_time_ms, ..answer(ErrorCode::None) };
        let is_append_time = log_append_time_ms >= 0;
        let produced =
            |offset, timestamp| Ok(Produced { partition: 0, offset, timestamp, is_append_time });
        let expected = vec![produced(7, expected[0]), produced(8, expected[1])];
        assert_eq!(deliver(vec![Outcome::Answered(answer)]), (expected, true));
    }
}

#[test]
fn an_error_says_whether_and_why_a_record_is_not_written() {
    let batch_index_error_message = Some("id 9 is unknown".into());
    let record_errors =
        vec![BatchIndexAndErrorMessage { batch_index: 1, batch_index_error_message }];
    let invalid = PartitionProduceResponse { record_errors, ..answer(ErrorCode::InvalidRecord) };
    let lost = || Outcome::Lost(Error::Timeout("silence".to_owned()));
    let busy = || Outcome::NotSent(Error::Busy("busy".to_owned()));
    for (outcomes, starts, is_certain) in [
        (vec![Outcome::Answered(invalid)], ["the record was not written", "id 9 is unknown"], true),
        (vec![lost()], ["the record may have been written: silence"; 2], false),
        (vec![lost(), busy()], ["the record may have been written: busy"; 2], false),
        (vec![busy()], ["busy"; 2], false),
    ] {
        let found = deliver(outcomes);
        assert_eq!(found.1, is_certain, "{found:?}");
        for (result, start) in found.0.into_iter().zip(starts) {
            let text = result.expect_err("not written");
            assert!(text.starts_with(start), "{text}");
        }
    }
}
