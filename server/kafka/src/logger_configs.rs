//! The levels of loggers as the configs of a BROKER_LOGGER resource (KIP-412).

use corelog_core::metadata::changes::{Action, Change, Field, Kind};
use corelog_core::metadata::command::Mode;
use corelog_wire::error_code::ErrorCode;
use tracing::level_filters::LevelFilter;

use crate::config_resource::check_broker;
use crate::translate::ApiError;
use corelog_config::alteration::AlterOp;
use corelog_config::config_type::ConfigType;
use corelog_config::describe::ConfigEntry;
use corelog_config::loggers::Logger;
use corelog_config::origin::Source;

/// Kafka's names of levels. No line is worse than an error.
const LEVELS: [(&str, LevelFilter); 6] = [
    ("FATAL", LevelFilter::OFF),
    ("ERROR", LevelFilter::ERROR),
    ("WARN", LevelFilter::WARN),
    ("INFO", LevelFilter::INFO),
    ("DEBUG", LevelFilter::DEBUG),
    ("TRACE", LevelFilter::TRACE),
];

/// Every logger with its level, if the resource names the broker of this id.
pub(crate) fn describe(id: i32, resource_name: &str) -> Result<Vec<ConfigEntry>, ApiError> {
    check_broker(id, resource_name)?;
    let entry = |logger: Logger| ConfigEntry {
        name: logger.name().into(),
        value: Some(name_of(logger.level()).to_owned()),
        read_only: false,
        source: Source::Logger,
        sensitive: false,
        synonyms: Vec::new(),
        config_type: ConfigType::String,
        documentation: "The level of this logger, until the broker stops.".to_owned(),
    };
    Ok(Logger::all().map(entry).collect())
}

/// Makes all changes, or none.
pub(crate) fn alter(changes: &[(String, AlterOp)], mode: Mode) -> Result<(), ApiError> {
    let levels: Vec<_> = changes.iter().map(check).collect::<Result<_, _>>()?;
    if mode == Mode::Apply {
        for (logger, level) in levels {
            logger.set_level(level);
            let level = name_of(logger.level());
            tracing::info!("logger {} has the level {level} now", logger.name());
        }
    }
    Ok(())
}

/// The level of every logger.
pub(crate) fn levels() -> Vec<LevelFilter> {
    Logger::all().map(Logger::level).collect()
}

/// How the loggers of the node with this id differ from earlier [`levels`], if they do.
pub(crate) fn change_since(id: i32, before: &[LevelFilter]) -> Option<Change> {
    let changed = Logger::all().zip(before).filter(|(logger, old)| logger.level() != **old);
    let fields = changed.map(|(logger, old)| {
        Field::new(logger.name(), Some(name_of(*old)), Some(name_of(logger.level())))
    });
    let summary = format_args!("altered configs of the loggers of node '{id}'");
    let change = Change::new(Kind::Logger, Action::Altered, id, summary).with(fields);
    (!change.fields.is_empty()).then_some(change)
}

fn name_of(level: LevelFilter) -> &'static str {
    LEVELS.iter().find(|(_, known)| *known == level).map_or("", |(name, _)| name)
}

fn check((name, change): &(String, AlterOp)) -> Result<(Logger, Option<LevelFilter>), ApiError> {
    let unknown = |what: &str, name: &str, known: Vec<&str>| {
        let why = format!("There is no {what} '{name}'; choose one of {}.", known.join(", "));
        ApiError::new(ErrorCode::InvalidConfig, why)
    };
    let invalid = |why| Err(ApiError::new(ErrorCode::InvalidRequest, why));
    let logger = Logger::all()
        .find(|logger| logger.name() == name)
        .ok_or_else(|| unknown("logger", name, Logger::all().map(Logger::name).collect()));
    match change {
        AlterOp::Set(level) => match LEVELS.iter().find(|(known, _)| known == level) {
            Some((_, level)) => Ok((logger?, Some(*level))),
            None => Err(unknown("level", level, LEVELS.map(|(name, _)| name).into())),
        },
        AlterOp::Delete if logger == Ok(Logger::ROOT) => {
            invalid("The root logger inherits no level; set another one instead.")
        }
        AlterOp::Delete => Ok((logger?, None)),
        AlterOp::Append(_) | AlterOp::Subtract(_) => {
            invalid("A level is no list; set or delete it.")
        }
    }
}
