//! Puts the product's log lines into the trace, and fails a run at an unexplained error.

use std::fmt::{self, Debug};

use corelog_tests::sim::excuse::Excuse;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::runtime::current;
use crate::world::{check, is_running, world};

struct Logs {
    shows_openraft: bool,
}

pub(crate) fn install(shows_openraft: bool) {
    tracing::subscriber::set_global_default(Logs { shows_openraft }).expect("it is the first");
}

/// The fields of an event, which are formatted only if the trace is read.
struct Line<'a>(&'a Event<'a>);

impl Debug for Line<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut result = write!(f, "{}", self.0.metadata().level());
        self.0.record(&mut |_: &Field, value: &dyn Debug| {
            result = result.and_then(|()| write!(f, " {value:?}"));
        });
        result
    }
}

fn is_own(metadata: &Metadata<'_>) -> bool {
    metadata.target().starts_with("corelog")
}

impl Subscriber for Logs {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && (self.shows_openraft || is_own(metadata))
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(if self.shows_openraft { LevelFilter::DEBUG } else { LevelFilter::INFO })
    }

    fn event(&self, event: &Event<'_>) {
        // openraft also logs when the nodes of a finished run are dropped.
        if !is_running() {
            return;
        }
        let is_error = is_own(event.metadata()) && *event.metadata().level() == Level::ERROR;
        let says = |words| is_error && format!("{:?}", Line(event)).contains(words);
        // A model broker that has lost its epoch causes these.
        let is_error = is_error && !Excuse::LostBrokerEpoch.covers(says("unclean election"));
        world(|w| {
            let host = w.processes[current()].host;
            w.note("log", &[host.into()], &Line(event));
            let is_remedied = says("already has a quorum") && w.empty_restored_seed(host);
            let is_fine = !is_error
                || Excuse::RestoredGrownNode.covers(is_remedied)
                || Excuse::SecondQuorum.covers(w.audit.may_have_strays);
            check!(is_fine, "node {host} logs {:?}", Line(event));
        });
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
