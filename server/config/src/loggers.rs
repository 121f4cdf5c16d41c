//! The loggers of the process and their levels. As in log4j, one without a level of its own has
//! that of the logger whose name its own begins with, and in the end that of `root`.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tracing::level_filters::LevelFilter;

/// Names, with the modules that they stand for; each after those that it inherits from.
const LOGGERS: [(&str, &str); 14] = [
    ("root", ""),
    ("corelog", "corelog"),
    ("corelog.audit", "corelog_audit"),
    ("corelog.daemon", "corelog_daemon"),
    ("corelog.daemon.notice", "corelog_daemon::notice"),
    ("corelog.drive", "corelog_drive"),
    ("corelog.drive.connection", "corelog_drive::connection"),
    ("corelog.drive.runtime", "corelog_drive::runtime"),
    ("corelog.drive.storage", "corelog_drive::storage"),
    ("corelog.drive.threads", "corelog_drive::threads"),
    ("corelog.http", "corelog_http"),
    ("corelog.quorum", "corelog_quorum"),
    ("corelog.requests", "corelog_kafka"),
    ("openraft", "openraft"),
];

type Levels = [Option<LevelFilter>; LOGGERS.len()];

/// Not locked for each line: `tracing` remembers for each place in the code whether it logs.
static LEVELS: Mutex<Levels> = Mutex::new([None; LOGGERS.len()]);

fn levels() -> MutexGuard<'static, Levels> {
    LEVELS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// One logger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Logger(usize);

impl Logger {
    /// The one that all others inherit from.
    pub const ROOT: Logger = Logger(0);

    /// Every logger.
    pub fn all() -> impl Iterator<Item = Logger> {
        (0..LOGGERS.len()).map(Logger)
    }

    /// The logger of a module's lines.
    pub fn of_module(module: &str) -> Logger {
        Logger(covering(module).next().unwrap_or(0))
    }

    /// What clients call it.
    pub fn name(self) -> &'static str {
        LOGGERS[self.0].0
    }

    /// Its own level, or the one that it inherits.
    pub fn level(self) -> LevelFilter {
        let levels = levels();
        covering(LOGGERS[self.0].1).find_map(|index| levels[index]).unwrap_or(LevelFilter::INFO)
    }

    /// Gives it a level of its own, or none, at once for all threads.
    pub fn set_level(self, level: Option<LevelFilter>) {
        // Of two that overlap, the older could be what is remembered.
        static CHANGING: Mutex<()> = Mutex::new(());
        let _alone = CHANGING.lock();
        levels()[self.0] = level;
        tracing::callsite::rebuild_interest_cache();
    }
}

/// The loggers that cover a module, the nearest first.
fn covering(module: &str) -> impl Iterator<Item = usize> {
    (0..LOGGERS.len()).rev().filter(move |index| module.starts_with(LOGGERS[*index].1))
}
