//! The command that `corelog consume --exec` runs for one record, and what its exit code means.

use std::fmt;
use std::io::{self, Write};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use corelog_client::blocking::Acknowledgement;

use crate::failure::Failure;
use crate::progress;

/// `EX_DATAERR` of sysexits.h.
const BAD_INPUT: i32 = 65;
/// The shell's codes for a command that is not executable, and not found.
const CANNOT_RUN: [i32; 2] = [126, 127];

/// Where a record is from.
pub(super) struct Origin<'a> {
    pub(super) topic: &'a str,
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) delivery_count: i16,
}

impl fmt::Display for Origin<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{} (delivery {})", self.partition, self.offset, self.delivery_count)
    }
}

/// A running command. A thread feeds and awaits it, so that the worker can renew the lock.
pub(super) struct Job(Receiver<io::Result<ExitStatus>>);

impl Job {
    pub(super) fn start(command: &str, origin: &Origin<'_>, input: Vec<u8>) -> io::Result<Job> {
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-c", command])
            .env("RECORD_TOPIC", origin.topic)
            .env("RECORD_PARTITION", origin.partition.to_string())
            .env("RECORD_OFFSET", origin.offset.to_string())
            .env("RECORD_DELIVERY_COUNT", origin.delivery_count.to_string())
            .stdin(Stdio::piped());
        let (sender, receiver) = mpsc::channel();
        thread::Builder::new().spawn(move || {
            let status = shell.spawn().and_then(|mut child| {
                if let Some(mut pipe) = child.stdin.take() {
                    // A command need not read its input.
                    let _ = pipe.write_all(&input);
                }
                child.wait()
            });
            let _ = sender.send(status);
        })?;
        Ok(Job(receiver))
    }

    /// `None` if the command still runs after `patience`.
    pub(super) fn wait(&self, patience: Duration) -> Option<io::Result<ExitStatus>> {
        match self.0.recv_timeout(patience) {
            Ok(status) => Some(status),
            Err(RecvTimeoutError::Timeout) => None,
            Err(lost @ RecvTimeoutError::Disconnected) => Some(Err(io::Error::other(lost))),
        }
    }
}

/// A command that cannot be run ends the worker: it would use up the deliveries of every record.
pub(super) fn verdict(status: ExitStatus, origin: &Origin<'_>) -> Result<Acknowledgement, Failure> {
    let (kind, verb) = match status.code() {
        Some(0) => return Ok(Acknowledgement::Accept),
        Some(BAD_INPUT) => (Acknowledgement::Reject, "rejected"),
        Some(code) if CANNOT_RUN.contains(&code) => {
            let why = format!("the command of --exec cannot be run ({status}); released {origin}");
            return Err(Failure::Declined(why));
        }
        _ => (Acknowledgement::Release, "released"),
    };
    progress::note(format_args!("{verb} {origin}: {status}"));
    Ok(kind)
}
