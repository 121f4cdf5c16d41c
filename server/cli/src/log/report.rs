//! The lines of a dump, as `type name=value ...` or as JSON objects, and the damage among them.

use std::fmt::{self, Display};
use std::io::{self, Write};

use corelog_core::id::TopicPartition;
use corelog_wire::uuid::Uuid;
use serde::Serialize;
use serde_json::Value;

use crate::escape;
use crate::failure::Failure;
use crate::output::OutputFormat;

/// One thing that a file holds.
#[derive(Debug)]
pub(crate) struct Line {
    kind: &'static str,
    fields: Vec<(&'static str, Value)>,
}

impl Line {
    pub(crate) fn new(kind: &'static str) -> Line {
        Line { kind, fields: Vec::new() }
    }

    /// One about a partition.
    pub(super) fn about(kind: &'static str, partition: TopicPartition) -> Line {
        Line::new(kind).with_id("topic_id", partition.topic.0).with("partition", partition.index.0)
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl Serialize) -> Line {
        self.fields.push((name, serde_json::to_value(value).unwrap_or_default()));
        self
    }

    /// With an id, as Kafka writes them.
    pub(super) fn with_id(self, name: &'static str, id: [u8; 16]) -> Line {
        self.with(name, Uuid(id).to_string())
    }

    fn write_json(&self, out: &mut dyn Write) -> io::Result<()> {
        write!(out, r#"{{"type":"{}""#, self.kind)?;
        for (name, value) in &self.fields {
            write!(out, r#","{name}":{}"#, escape::json(&value.to_string()))?;
        }
        out.write_all(b"}\n")
    }
}

impl Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind)?;
        self.fields.iter().try_for_each(|(name, value)| write!(f, " {name}={value}"))
    }
}

/// Prints lines, and counts the damage.
pub(crate) struct Report<'a> {
    out: &'a mut dyn Write,
    format: OutputFormat,
    file: String,
    damaged: usize,
    first_damage: Option<String>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(out: &'a mut dyn Write, format: OutputFormat) -> Report<'a> {
        Report { out, format, file: String::new(), damaged: 0, first_damage: None }
    }

    /// What follows is of this file.
    pub(super) fn begin(&mut self, file: String) {
        self.file = file;
    }

    pub(crate) fn print(&mut self, line: &Line) -> Result<(), Failure> {
        Ok(match self.format {
            OutputFormat::Text => writeln!(self.out, "{}", escape::json(&line.to_string())),
            OutputFormat::Json => line.write_json(self.out),
        }?)
    }

    /// Bytes that hold nothing to print, and that a healthy broker leaves.
    pub(super) fn note(&mut self, at: u64, what: impl Display) -> Result<(), Failure> {
        self.print(&Line::new("note").with("at", at).with("what", what.to_string()))
    }

    /// Bytes that are not what they should be.
    pub(super) fn damage(&mut self, at: u64, what: impl Display) -> Result<(), Failure> {
        self.damaged += 1;
        self.first_damage.get_or_insert_with(|| format!("{}, byte {at}: {what}", self.file));
        let line = Line::new("damage").with("at", at).with("what", what.to_string());
        self.print(&line.with("path", &self.file))
    }

    /// # Errors
    /// [`Failure::Damaged`], if anything was.
    pub(super) fn finish(self) -> Result<(), Failure> {
        self.first_damage
            .map_or(Ok(()), |first| Err(Failure::Damaged { first, count: self.damaged }))
    }
}
