//! The time at which the records are to reach the target of their holding topic.

use clap::Args;
use corelog_core::id::Timestamp;
use corelog_core::schedule::TARGET;
use corelog_core::schedule::headers::{DELIVER_AFTER, DELIVER_AT, due, time_header};
use corelog_wire::error_code::ErrorCode;

use crate::client::{Cluster, Resource};
use crate::clock::now;
use crate::failure::Failure;
use crate::{holding, progress};

#[derive(Debug, Args)]
pub(super) struct DeliveryArguments {
    /// Have a holding topic keep the records until this time: 2026-01-31T12:00:00Z, or milliseconds
    /// since 1970
    #[arg(long, value_name = "TIME", value_parser = instant)]
    deliver_at: Option<String>,
    /// Have a holding topic keep each record for so long from now, such as 10m or 1h30m
    #[arg(long, value_name = "DURATION", value_parser = delay)]
    #[arg(conflicts_with_all = ["deliver_at", "timestamp"])]
    deliver_after: Option<String>,
}

/// When a record with this header would be due, as the broker reads it.
fn due_by(name: &str, value: &str) -> Result<Option<Timestamp>, String> {
    let header = (name.as_bytes(), Some(value.as_bytes()));
    due(now(), std::iter::once(header)).map_err(|why| why.to_string())
}

/// The other flags that take a time have an `@` before milliseconds.
fn instant(text: &str) -> Result<String, String> {
    let value = text.strip_prefix('@').unwrap_or(text);
    due_by(DELIVER_AT, value).map(|_| value.to_owned())
}

fn delay(text: &str) -> Result<String, String> {
    due_by(DELIVER_AFTER, text).map(|_| text.to_owned())
}

impl DeliveryArguments {
    fn header(&self) -> Option<(&'static str, &str)> {
        let at = self.deliver_at.as_deref().map(|time| (DELIVER_AT, time));
        at.or_else(|| Some((DELIVER_AFTER, self.deliver_after.as_deref()?)))
    }

    /// A delay counts from a record's timestamp, so that of a copied line would shorten it.
    pub(super) fn keeps_timestamps(&self) -> bool {
        self.deliver_after.is_none()
    }

    /// Puts the time into a record's headers, in place of any that they have.
    pub(super) fn stamp<'a>(&'a self, headers: &mut Vec<(&'a str, Option<&'a [u8]>)>) {
        if let Some((name, value)) = self.header() {
            headers.retain(|(name, _)| time_header(name.as_bytes()).is_none());
            headers.push((name, Some(value.as_bytes())));
        }
    }

    /// Refuses a topic that would ignore the time.
    pub(super) fn check(&self, cluster: &mut Cluster, topic: &str) -> Result<(), Failure> {
        let Some((name, value)) = self.header() else { return Ok(()) };
        match cluster.configs(&Resource::topic(topic)) {
            Ok(configs) if holding::target(&configs).is_some() => {}
            Ok(_) => {
                return Err(Failure::Declined(format!(
                    "`{topic}` is no holding topic, so its consumers would get the records at \
                     once; create one with `corelog topic create NAME --config {TARGET}={topic}`, \
                     and produce to that"
                )));
            }
            Err(failure) if failure.has_code(ErrorCode::TopicAuthorizationFailed) => {
                progress::warn(format_args!(
                    "without DESCRIBE_CONFIGS it is unknown whether `{topic}` is a holding topic; \
                     any other ignores --{name}"
                ));
            }
            Err(failure) => return Err(failure),
        }
        if name == DELIVER_AT && matches!(due_by(name, value), Ok(Some(time)) if time.0 < now().0) {
            progress::warn("the time of --deliver-at has passed, so the records are due at once");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_checked_as_a_broker_does() {
        for (text, expected) in [
            ("2026-01-31T12:00:00+02:00", Some("2026-01-31T12:00:00+02:00")),
            ("1769860800000", Some("1769860800000")),
            ("@1769860800000", Some("1769860800000")),
            ("tomorrow", None),
            ("10m", None),
        ] {
            assert_eq!(instant(text).ok().as_deref(), expected, "{text}");
        }
        for (text, is_valid) in [("1h30m", true), ("soon", false), ("", false)] {
            assert_eq!(delay(text).is_ok(), is_valid, "{text}");
        }
    }

    #[test]
    fn a_flag_replaces_the_time_of_a_line() {
        let own = [("Deliver-At", Some(&b"5"[..])), ("app", None)];
        for (delay, expected) in
            [(None, own), (Some("1s"), [("app", None), (DELIVER_AFTER, Some(&b"1s"[..]))])]
        {
            let deliver_after = delay.map(str::to_owned);
            let arguments = DeliveryArguments { deliver_at: None, deliver_after };
            let mut headers = own.to_vec();
            arguments.stamp(&mut headers);
            assert_eq!(headers, expected);
        }
    }
}
