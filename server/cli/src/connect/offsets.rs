//! `corelog connect offsets`

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::plugins::Passwords;
use super::status::Info;
use super::workers::since;
use super::{Target, connector_path};
use crate::failure::Failure;
use crate::output::{Table, print};

#[derive(Deserialize, Serialize)]
struct Offsets {
    offsets: Vec<Position>,
}

/// A source's plugin chooses the fields of both.
#[derive(Deserialize, Serialize)]
struct Position {
    partition: Value,
    offset: Value,
}

pub(super) fn run(target: &Target) -> Result<(), Failure> {
    let (mut workers, name) = (target.workers.open(None)?, target.name.as_str());
    let Info { config, kind } = Info::read(&mut workers, name)?;
    Passwords::default().learn(&mut workers, &config)?;
    let mut all: Offsets = since("3.5", workers.get(&connector_path(name, "/offsets")))?;
    // A source may name its partition by a URL or a whole request.
    if kind.as_deref() != Some("sink") {
        for Position { partition, offset } in &mut all.offsets {
            workers.secrets.hide_json(partition);
            workers.secrets.hide_json(offset);
        }
    }
    all.offsets.sort_by_cached_key(|Position { partition, .. }| {
        let (topic, index) = (&partition["kafka_topic"], &partition["kafka_partition"]);
        (topic.to_string(), index.as_u64(), partition.to_string())
    });
    print(target.workers.output, &all)
}

fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Object(fields) => {
            Vec::from_iter(fields.iter().map(|(name, it)| format!("{name}={}", cell(it)))).join(" ")
        }
        other => other.to_string(),
    }
}

impl fmt::Display for Offsets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.offsets.is_empty() {
            return f.write_str("no committed offsets");
        }
        let mut rows = vec![["partition", "offset"].map(str::to_owned).to_vec()];
        rows.extend(self.offsets.iter().map(|it| vec![cell(&it.partition), cell(&it.offset)]));
        Table(rows).fmt(f)
    }
}
