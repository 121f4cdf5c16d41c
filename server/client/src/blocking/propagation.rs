//! Waits until the brokers have applied a change of the metadata, so that the next command finds
//! it at any of them.

use std::thread;
use std::time::{Duration, Instant};

use super::cluster::{Cluster, topic_at};
use crate::connection::Connection;
use crate::failure::Fault;
use crate::retry::pause_after;
use crate::topic::Topic;

/// For all brokers together. The change is committed, so a slow broker does not fail the command.
const PATIENCE: Duration = Duration::from_secs(3);
const LONGEST_PAUSE: Duration = Duration::from_millis(20);

impl<E: Fault> Cluster<E> {
    /// Until each broker that responds has the topic as expected, or does not have it.
    pub fn await_topic(&mut self, name: &str, is_expected: impl Fn(Option<&Topic>) -> bool) {
        self.await_brokers(|_, broker| Ok(is_expected(topic_at(broker, name)?.as_ref())));
    }

    /// Until `has_applied` holds for each broker that responds.
    pub fn await_brokers(&mut self, has_applied: impl Fn(i32, &mut Connection) -> Result<bool, E>) {
        if !self.has_several_brokers() {
            return;
        }
        let deadline = Instant::now() + PATIENCE;
        for node in self.brokers().unwrap_or_default() {
            (self.context.progress)(format_args!("waiting for broker {node} to apply the change"));
            let mut pauses = 0;
            while Instant::now() < deadline
                && matches!(self.briefly(node, |broker| has_applied(node, broker)), Ok(false))
            {
                thread::sleep(pause_after(pauses).min(LONGEST_PAUSE));
                pauses += 1;
            }
        }
    }

    /// For a request whose result is optional: a broker gets a few seconds and no second attempt.
    pub fn briefly<T>(
        &mut self,
        node: i32,
        ask: impl FnOnce(&mut Connection) -> Result<T, E>,
    ) -> Result<T, E> {
        let timeout = self.context.options.timeout;
        let broker = self.broker(node)?;
        broker.set_timeout(PATIENCE)?;
        let result = ask(broker);
        broker.set_timeout(timeout)?;
        result
    }
}
