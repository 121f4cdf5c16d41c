//! The scheduler of one partition. Four loops share a timetable: one reads new records, one reads
//! old ones again, one sends, and one deletes. When one fails, all start again from the stored
//! checkpoint.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::error::Error;
use crate::partition::{Partition, Run};
use crate::start::take_over;
use crate::{reading, retention, sending};

/// The pauses between two starts. A failure after a run of the longest pause counts as the first.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// Each start of a deposed scheduler interrupts its successor. New orders end this pause.
const DEPOSED_PAUSE: Duration = Duration::from_secs(120);

pub(crate) async fn run(partition: Partition) {
    let mut pause = FIRST_PAUSE;
    loop {
        let began = Instant::now();
        let Err(error) = Box::pin(attempt(&partition)).await;
        if began.elapsed() >= LONGEST_PAUSE {
            pause = FIRST_PAUSE;
        }
        if partition.status.borrow_mut().fail(error.to_string(), Instant::now()) {
            tracing::info!("the scheduler of {} starts again: {error}", partition.log);
        }
        sleep(if matches!(error, Error::Deposed(_)) { DEPOSED_PAUSE } else { pause }).await;
        pause = LONGEST_PAUSE.min(pause * 2);
    }
}

async fn attempt(partition: &Partition) -> Result<Infallible, Error> {
    let (producer, checkpoint) = take_over(&partition.log, &partition.orders.led).await?;
    let run = Run::new(partition, &checkpoint);
    // The first loop that fails ends the others before they see its timetable again.
    tokio::select! {
        biased;
        failed = sending::send(&run, producer, checkpoint) => failed,
        failed = reading::reread(&run) => failed,
        failed = reading::follow(&run) => failed,
        never = retention::apply(&run) => Ok(never),
    }
}
