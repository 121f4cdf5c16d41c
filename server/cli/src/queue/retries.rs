//! How often a queue delivers a failed job, and after which pauses.

use clap::Args;
use corelog_core::share::settings::{BACKOFF_CONFIG, Backoff, MAX_BACKOFF_CONFIG};
use serde::Serialize;

use crate::transaction::milliseconds;

const MAX_BACKOFF_MS: u32 = 300_000;

#[derive(Debug, Args)]
pub(super) struct RetryArguments {
    /// How long a job waits after its first failure; each further failure doubles the pause
    #[arg(long, value_name = "DURATION", value_parser = pause, default_value = "2s")]
    backoff: u32,
    /// Where the doubling ends [default: 5m, or --backoff if that is longer]
    #[arg(long, value_name = "DURATION", value_parser = pause)]
    max_backoff: Option<u32>,
    /// How often a job is delivered before it becomes a dead letter; the brokers allow up to
    /// group.share.max.delivery.count.limit
    #[arg(long, value_name = "N", default_value = "10")]
    #[arg(value_parser = clap::value_parser!(i16).range(2..))]
    delivery_limit: i16,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Retries {
    pub(super) backoff_ms: u32,
    pub(super) max_backoff_ms: u32,
    pub(super) delivery_limit: i16,
    /// The least time from a job's first delivery to its last one. Jitter only lengthens a pause.
    pub(super) outlasts_ms: i64,
}

/// Milliseconds that a group config can hold.
fn pause(text: &str) -> Result<u32, String> {
    let ms = milliseconds(text)?;
    if ms != 0 && text.trim_end().ends_with(|last: char| last.is_ascii_digit()) {
        return Err(format!("it lacks a unit; write {ms}s or {ms}ms, for example"));
    }
    let ms = i32::try_from(ms);
    ms.map(i32::unsigned_abs).map_err(|_| "too long for a pause; give 24d or less".to_owned())
}

impl RetryArguments {
    /// The retries, or why the flags contradict each other.
    pub(super) fn resolve(&self) -> Result<Retries, String> {
        let (backoff_ms, delivery_limit) = (self.backoff, self.delivery_limit);
        let max_backoff_ms = self.max_backoff.unwrap_or(MAX_BACKOFF_MS.max(backoff_ms));
        if max_backoff_ms < backoff_ms {
            return Err(format!(
                "--max-backoff is shorter than the first pause of {backoff_ms} ms; raise it, or \
                 lower --backoff"
            ));
        }
        let backoff = Backoff { first_ms: backoff_ms, max_ms: max_backoff_ms };
        let pauses = (1..delivery_limit).map(|deliveries| backoff.pause_ms(deliveries));
        let outlasts_ms = pauses.sum::<u64>().cast_signed();
        Ok(Retries { backoff_ms, max_backoff_ms, delivery_limit, outlasts_ms })
    }
}

impl Retries {
    /// As configs of the share group.
    pub(super) fn configs(self) -> [(&'static str, String); 3] {
        [
            (BACKOFF_CONFIG, self.backoff_ms.to_string()),
            (MAX_BACKOFF_CONFIG, self.max_backoff_ms.to_string()),
            ("share.delivery.count.limit", self.delivery_limit.to_string()),
        ]
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};

    use super::*;

    #[test]
    fn the_pauses_add_up_to_the_outage_that_a_job_outlasts() {
        for (flags, expected) in [
            ("", Some(810_000)),
            ("--backoff 1s --delivery-limit 2", Some(1_000)),
            ("--backoff 1s --max-backoff 3s --delivery-limit 5", Some(9_000)),
            ("--backoff 10m --delivery-limit 3", Some(1_200_000)),
            ("--backoff 0s", Some(0)),
            ("--backoff 1s --max-backoff 1s --delivery-limit 32767", Some(32_766_000)),
            ("--max-backoff 1s", None),
        ] {
            let command = RetryArguments::augment_args(Command::new("c").no_binary_name(true));
            let matches = command.try_get_matches_from(flags.split_whitespace()).expect(flags);
            let retries = RetryArguments::from_arg_matches(&matches).expect(flags).resolve();
            assert_eq!(retries.ok().map(|it| it.outlasts_ms), expected, "{flags}");
        }
    }

    #[test]
    fn a_pause_needs_a_unit() {
        assert!(pause("2").is_err_and(|why| why.contains("write 2s or 2ms")));
        assert_eq!(["2ms", "0"].map(pause), [Ok(2), Ok(0)]);
    }

    #[test]
    fn a_pause_must_fit_into_a_group_config() {
        for (text, expected) in [("0s", Some(0)), ("24d", Some(2_073_600_000)), ("25d", None)] {
            assert_eq!(pause(text).ok(), expected, "{text}");
        }
    }
}
