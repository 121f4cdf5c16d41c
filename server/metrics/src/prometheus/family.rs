//! A row of the tables of metrics, and how it is written.

use std::fmt::{Display, Write};

use crate::collect::{NodeScrape, Scrape};
use crate::histogram::{BOUNDS_US, Histogram};
use crate::label;
use crate::names::Names;

/// The names of labels.
pub(super) type Labels = &'static [&'static str];

/// A metric with all its series.
pub(super) struct Family {
    pub(super) name: &'static str,
    /// Another spelling, under which it is written too.
    pub(super) alias: Option<&'static str>,
    pub(super) kind: &'static str,
    pub(super) labels: Labels,
    pub(super) help: &'static str,
    samples: fn(&Scrape, &mut Samples<'_>),
    /// Writes the series that need no broker.
    node_samples: Option<fn(&NodeScrape, &mut Samples<'_>)>,
}

pub(super) const fn gauge(name: &'static str, labels: Labels) -> Family {
    Family {
        name,
        alias: None,
        kind: "gauge",
        labels,
        help: "",
        samples: |_, _| {},
        node_samples: None,
    }
}

pub(super) const fn counter(name: &'static str, labels: Labels) -> Family {
    Family { kind: "counter", ..gauge(name, labels) }
}

pub(super) const fn histogram(name: &'static str, labels: Labels) -> Family {
    Family { kind: "histogram", ..gauge(name, labels) }
}

impl Family {
    pub(super) const fn alias(self, alias: &'static str) -> Family {
        Family { alias: Some(alias), ..self }
    }

    pub(super) const fn help(self, help: &'static str) -> Family {
        Family { help, ..self }
    }

    pub(super) const fn of(self, samples: fn(&Scrape, &mut Samples<'_>)) -> Family {
        Family { samples, ..self }
    }

    pub(super) const fn of_node(self, samples: fn(&NodeScrape, &mut Samples<'_>)) -> Family {
        Family { node_samples: Some(samples), ..self }
    }

    pub(super) fn write(&self, node: &NodeScrape, names: Names, text: &mut String) {
        if node.broker.is_none() && self.node_samples.is_none() {
            return;
        }
        for name in [self.name].into_iter().chain(self.alias) {
            let _ = writeln!(text, "# HELP {name} {}\n# TYPE {name} {}", self.help, self.kind);
            let out = &mut Samples { name, labels: self.labels, names, text };
            if let Some(scrape) = &node.broker {
                (self.samples)(scrape, out);
            }
            if let Some(samples) = self.node_samples {
                samples(node, out);
            }
        }
    }
}

/// Writes the series of one family. Values of labels come in the order of their names.
pub(super) struct Samples<'a> {
    name: &'static str,
    labels: Labels,
    names: Names,
    text: &'a mut String,
}

impl Samples<'_> {
    pub(super) fn add(&mut self, labels: &[&dyn Display], value: impl Display) {
        self.line("", labels, value);
    }

    /// What is not known has no series.
    pub(super) fn add_known(&mut self, labels: &[&dyn Display], value: Option<impl Display>) {
        value.into_iter().for_each(|value| self.add(labels, value));
    }

    /// In seconds.
    pub(super) fn add_histogram(&mut self, labels: &[&dyn Display], histogram: &Histogram) {
        let bounds = BOUNDS_US.iter().map(|us| (*us as f64 / 1e6).to_string());
        let mut within = 0;
        for (bound, count) in bounds.chain(["+Inf".to_owned()]).zip(histogram.buckets) {
            within += count;
            self.line("_bucket", &[labels, &[&bound]].concat(), within);
        }
        self.line("_sum", labels, histogram.sum_us as f64 / 1e6);
        self.line("_count", labels, within);
    }

    fn line(&mut self, suffix: &str, labels: &[&dyn Display], value: impl Display) {
        self.text.extend([self.name, suffix]);
        let names = self.labels.iter().chain(&["le"]);
        let shown = |(name, value): (&'static str, &&dyn Display)| {
            (name, self.names.of_label(name, value.to_string()))
        };
        label::write_all(self.text, names.copied().zip(labels).map(shown));
        let _ = writeln!(self.text, " {value}");
    }
}
