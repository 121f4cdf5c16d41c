//! Log lines: through `tracing` onto standard error. For people at a terminal short and coloured;
//! for everything else `<UTC time> <LEVEL> <message> key=value`; JSON on request.

use std::io::{self, IsTerminal};

use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;

use super::escape::EscapedFields;
use super::json_lines::{self, JsonLines};
use super::lines::{self, Flush, Keep, LogLines};
use super::panic_hook;
use super::recent_lines::{self, Rank};
use corelog_config::broker::{Config, LogLevel};
use corelog_config::loggers::Logger;

/// Lines in the queue to standard error.
const QUEUED_LINES: usize = 8192;

/// The format of lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    /// For programs and files.
    Plain,
    /// For a terminal whose user wants no colours (`NO_COLOR`).
    Compact,
    /// For a terminal.
    Coloured,
    /// For collectors of logs (`log.format`).
    Json,
}

impl Style {
    fn of_output(out: &impl IsTerminal) -> Style {
        let no_color = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        match (out.is_terminal(), no_color) {
            (false, _) => Style::Plain,
            (true, true) => Style::Compact,
            (true, false) => Style::Coloured,
        }
    }
}

/// Starts logging. Dropping the returned value writes what is queued.
#[must_use]
pub(super) fn start(config: &Config) -> Flush {
    Logger::ROOT.set_level(Some(max_level(config.log_level).into()));
    Logger::of_module("openraft").set_level(Some(library_level(config.log_level)));
    start_on(io::stderr(), config.logs_json, recent_lines::keep)
}

/// The same in a child process, whose standard output is the broker's standard error.
#[must_use]
pub(super) fn start_in_child(is_json: bool) -> Flush {
    start_on(io::stdout(), is_json, recent_lines::pass_to_parent)
}

fn start_on(out: impl io::Write + IsTerminal + Send + 'static, is_json: bool, keep: Keep) -> Flush {
    let (style, warning): (_, lines::Warning) = match is_json {
        true => (Style::Json, json_lines::warning),
        false => (Style::of_output(&out), lines::text_warning),
    };
    let (lines, flush) = lines::start(out, QUEUED_LINES, warning, keep);
    let to_all = subscriber(|module| Logger::of_module(module).level(), style, Sink(lines));
    // Only tests start twice in a process; the first logger stays.
    let _ = tracing::subscriber::set_global_default(to_all);
    flush
}

/// openraft logs an error for each request that a stopped voter misses, and much at every level.
fn library_level(level: LogLevel) -> LevelFilter {
    match level {
        LogLevel::Error | LogLevel::Warn | LogLevel::Info => LevelFilter::OFF,
        LogLevel::Debug => LevelFilter::INFO,
        LogLevel::Trace => LevelFilter::DEBUG,
    }
}

fn max_level(level: LogLevel) -> Level {
    match level {
        LogLevel::Error => Level::ERROR,
        LogLevel::Warn => Level::WARN,
        LogLevel::Info => Level::INFO,
        LogLevel::Debug => Level::DEBUG,
        LogLevel::Trace => Level::TRACE,
    }
}

/// Logs what `level_of` allows for its module. That is asked once for each place in the code, and
/// again when a logger's level has changed.
fn subscriber<S>(
    level_of: impl Fn(&str) -> LevelFilter + Send + Sync + 'static,
    style: Style,
    sink: S,
) -> Box<dyn tracing::Subscriber + Send + Sync>
where
    S: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let builder = tracing_subscriber::fmt()
        .fmt_fields(EscapedFields)
        .with_max_level(Level::TRACE)
        .with_target(level_of("") >= Level::DEBUG)
        .with_ansi(style == Style::Coloured)
        .with_writer(sink);
    let filter = filter_fn(move |place| {
        // No level hides why the process ends.
        place.target() == panic_hook::MODULE || *place.level() <= level_of(place.target())
    });
    match style {
        Style::Plain => Box::new(builder.finish().with(filter)),
        Style::Compact | Style::Coloured => Box::new(builder.compact().finish().with(filter)),
        Style::Json => Box::new(builder.event_format(JsonLines).finish().with(filter)),
    }
}

struct Sink(LogLines);

impl<'a> MakeWriter<'a> for Sink {
    type Writer = LogLines;

    fn make_writer(&'a self) -> LogLines {
        self.0.clone()
    }

    fn make_writer_for(&'a self, place: &Metadata<'_>) -> LogLines {
        self.0.ranked(Rank::of(*place.level(), place.target()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, Mutex};

    fn logged(level: LogLevel, style: Style) -> String {
        logged_by(level, style, || {
            tracing::debug!(target: "place", "hidden by default");
            tracing::warn!(target: "place", partitions = 3, path = "/data", "recovered");
        })
    }

    fn logged_by(level: LogLevel, style: Style, log: impl FnOnce()) -> String {
        let bytes = Arc::new(Mutex::new(Vec::new()));
        let sink = {
            let bytes = Arc::clone(&bytes);
            move || Shared(Arc::clone(&bytes))
        };
        let level_of = move |_: &str| max_level(level).into();
        tracing::subscriber::with_default(subscriber(level_of, style, sink), log);
        let bytes = bytes.lock().expect("lock").clone();
        String::from_utf8(bytes).expect("UTF-8")
    }

    struct Shared(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Shared {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().expect("lock").extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn plain_lines_have_a_utc_time_a_level_and_fields() {
        let text = logged(LogLevel::Info, Style::Plain);
        let (time, rest) = text.split_once(' ').expect("words");
        assert_eq!(rest, " WARN recovered partitions=3 path=\"/data\"\n");
        assert!(time.starts_with("20") && time.contains('T') && time.ends_with('Z'), "{time}");
    }

    #[test]
    fn levels_hide_and_debug_tells_the_place() {
        assert_eq!(logged(LogLevel::Error, Style::Plain), "");
        let text = logged(LogLevel::Debug, Style::Plain);
        assert!(text.contains("DEBUG place: hidden by default\n"), "{text}");
        assert!(text.contains(" WARN place: recovered "), "{text}");
    }

    #[test]
    fn control_characters_are_escaped_in_messages_and_fields() {
        let id = "é\n\r\0\u{1b}[35m\u{7f}\u{9b}\u{2028}\u{202e}";
        for style in [Style::Plain, Style::Compact, Style::Coloured, Style::Json] {
            let log = || tracing::warn!(shown = %id, text = id, debug = ?id, "group {id}");
            let text = logged_by(LogLevel::Info, style, log);
            let line = text.strip_suffix('\n').expect("a line");
            let raw = ['\n', '\r', '\0', '\u{7f}', '\u{9b}', '\u{2028}', '\u{202e}'];
            assert!(!line.contains(raw) && !line.contains("\u{1b}[35m"), "{style:?}: {line:?}");
            assert!(line.contains("group é\\n\\r"), "{style:?}: {line:?}");
            if style == Style::Json {
                let object: serde_json::Value = serde_json::from_str(line).expect("JSON");
                assert_eq!(object["shown"], id);
            }
        }
    }

    #[test]
    fn only_coloured_lines_have_escapes() {
        for (style, coloured) in
            [(Style::Plain, false), (Style::Compact, false), (Style::Coloured, true)]
        {
            let text = logged(LogLevel::Info, style);
            assert!(text.contains("recovered"), "{text}");
            assert_eq!(text.contains('\u{1b}'), coloured, "{style:?}: {text}");
        }
    }
}
