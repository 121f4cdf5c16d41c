//! Corelog, a Kafka-compatible broker: the daemon and its command line.

use std::process::ExitCode;

fn main() -> ExitCode {
    corelog_cli::run(option_env!("BUILD_COMMIT"))
}
