//! Dead letters that another broker sends. A letter is larger than its job, so the default limit
//! that has admitted the job does not apply. A topic's own limit does.

use corelog_core::share::settings::DEAD_LETTER_TOPIC_CONFIG;

use crate::authorization::is_broker;
use crate::call::Call;
use crate::peers::LETTER_WRITER;
use crate::topics::KnownTopic;

/// The most bytes of this client's batches that the topic takes.
pub(crate) fn max_batch_bytes(call: &Call, known: &KnownTopic) -> usize {
    let configs = &known.topic.configs;
    let is_exempt = call.client_id.ends_with(LETTER_WRITER)
        && configs.contains_key(DEAD_LETTER_TOPIC_CONFIG)
        && !configs.contains_key("max.message.bytes")
        && is_broker(&call.broker, &call.client);
    if is_exempt { usize::MAX } else { known.config.max_message_bytes as usize }
}
