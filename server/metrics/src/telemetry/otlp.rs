//! Makes series for Prometheus of the gauges and sums in OpenTelemetry's `MetricsData`.

use std::collections::BTreeMap;

use super::protobuf::{Field, each, one, text};
use super::subscriptions::{Caller, Wanted};
use crate::label::{self, shortened};

/// Points of one push that are looked at.
const MAX_POINTS: usize = 1_000;
/// Of one series.
const MAX_LABELS: usize = 16;
const NAME_BYTES: usize = 200;
const LABELS_BYTES: usize = 1_000;

/// No name of the broker begins so: a client cannot speak for it.
const PREFIX: &str = "kafka_client_";

/// Numbers of fields, each named by its message and itself.
const DATA_RESOURCES: u64 = 1;
const RESOURCES_RESOURCE: u64 = 1;
const RESOURCES_SCOPES: u64 = 2;
const RESOURCE_ATTRIBUTES: u64 = 1;
const SCOPE_METRICS: u64 = 2;
const METRIC_NAME: u64 = 1;
const METRIC_GAUGE: u64 = 5;
const METRIC_SUM: u64 = 7;
const GAUGE_OR_SUM_POINTS: u64 = 1;
const POINT_DOUBLE: u64 = 4;
const POINT_INT: u64 = 6;
const POINT_ATTRIBUTES: u64 = 7;
const ATTRIBUTE_KEY: u64 = 1;
const ATTRIBUTE_VALUE: u64 = 2;
const VALUE_STRING: u64 = 1;
const VALUE_INT: u64 = 3;

type Labels = BTreeMap<String, String>;

/// What a client has pushed.
#[derive(Default)]
pub(crate) struct Pushed {
    /// By name and labels, as Prometheus reads them.
    pub(crate) series: BTreeMap<(String, String), f64>,
    /// Points that were wanted and have no series.
    pub(crate) omitted: usize,
}

/// The wanted series; `None` if the data are malformed.
pub(super) fn read(data: &[u8], caller: &Caller, wanted: &Wanted) -> Option<Pushed> {
    let own = Labels::from([
        ("client_id".to_owned(), shortened(&caller.client_id).into_owned()),
        ("client_instance_id".to_owned(), caller.instance.to_string()),
    ]);
    let mut pushed = Pushed::default();
    each(data, DATA_RESOURCES, |resources| {
        let mut shared = Labels::new();
        each(resources, RESOURCES_RESOURCE, |resource| {
            add_labels(&mut shared, resource, RESOURCE_ATTRIBUTES)
        })?;
        each(resources, RESOURCES_SCOPES, |scope| {
            each(scope, SCOPE_METRICS, |metric| pushed.add_metric(metric, [&shared, &own], wanted))
        })
    })?;
    Some(pushed)
}

impl Pushed {
    fn add_metric(&mut self, metric: &[u8], outer: [&Labels; 2], wanted: &Wanted) -> Option<()> {
        let name = text(metric, METRIC_NAME).filter(|name| name.len() <= NAME_BYTES);
        let Some(name) = name.filter(|name| wanted.has(name)) else { return Some(()) };
        let name = identifier(name.strip_prefix("org.apache.kafka.").unwrap_or(name));
        [METRIC_GAUGE, METRIC_SUM].into_iter().try_for_each(|kind| {
            each(metric, kind, |points| {
                each(points, GAUGE_OR_SUM_POINTS, |point| {
                    let is_added = self.add_point(&name, point, outer).is_some();
                    self.omitted += usize::from(!is_added);
                    Some(())
                })
            })
        })
    }

    fn add_point(&mut self, name: &str, point: &[u8], outer: [&Labels; 2]) -> Option<()> {
        if self.series.len() + self.omitted >= MAX_POINTS {
            return None;
        }
        let value = match (one(point, POINT_DOUBLE), one(point, POINT_INT)) {
            (Some(Field::Fixed64(bits)), _) => f64::from_bits(bits),
            (_, Some(Field::Fixed64(bits))) => bits as i64 as f64,
            _ => return None,
        };
        let mut labels = Labels::new();
        add_labels(&mut labels, point, POINT_ATTRIBUTES)?;
        labels.extend(outer.into_iter().flat_map(Labels::clone));
        let mut written = String::new();
        label::write_all(&mut written, labels.iter().map(|(name, value)| (name.as_str(), value)));
        let key = (written.len() <= LABELS_BYTES).then(|| (format!("{PREFIX}{name}"), written))?;
        self.series.insert(key, value).is_none().then_some(())
    }
}

fn add_labels(labels: &mut Labels, message: &[u8], number: u64) -> Option<()> {
    each(message, number, |attribute| {
        if labels.len() < MAX_LABELS {
            labels.extend(label_of(attribute));
        }
        Some(())
    })
}

/// To Prometheus an empty value is no label, and names that begin with `_` are its own.
fn label_of(attribute: &[u8]) -> Option<(String, String)> {
    let name = text(attribute, ATTRIBUTE_KEY)?;
    let Field::Bytes(value) = one(attribute, ATTRIBUTE_VALUE)? else { return None };
    let value = match one(value, VALUE_INT) {
        Some(Field::Varint(number)) => (number as i64).to_string(),
        _ => shortened(text(value, VALUE_STRING)?).into_owned(),
    };
    let is_fit = name.len() <= NAME_BYTES && name.starts_with(|c: char| c.is_ascii_alphabetic());
    (is_fit && !value.is_empty()).then(|| (identifier(name), value))
}

fn identifier(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
}
