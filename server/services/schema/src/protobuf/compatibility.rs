//! Confluent's rules for whether one file reads what another has written.
//!
//! Messages are matched by name, and fields by number. Enums' values never matter.

use std::collections::{HashMap, HashSet, VecDeque};

use prost_reflect::{
    Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor,
};

use super::{limits, lower};
use crate::limits::{CHECK_STEPS, INCOMPATIBILITIES};
use crate::schema::{Incompatibility, SchemaError};

/// The first reasons why `reader` cannot read the records of `writer`.
pub(super) fn check(
    reader: &FileDescriptor,
    writer: &FileDescriptor,
) -> Result<Vec<Incompatibility>, SchemaError> {
    let mut check = Check::default();
    if reader.package_name() != writer.package_name() {
        let package = |file: &FileDescriptor| match file.package_name() {
            "" => "no package".to_owned(),
            name => format!("package {name}"),
        };
        check.report("PACKAGE_CHANGED", "", package(reader), package(writer));
    }
    check.messages(reader.messages().collect(), writer.messages().collect());
    let mut blamed = HashSet::new();
    while let Some((ours, theirs, origin)) = check.waiting.pop_front() {
        let known = check.found.len();
        check.origin.clone_from(&origin);
        check.message(&ours, &theirs);
        if let Some(field) = origin.filter(|_| check.found.len() > known)
            && blamed.insert(field.clone())
        {
            let reader = format!("a changed version of the imported type {}", ours.full_name());
            let writer = format!("type {}", theirs.full_name());
            check.report("FIELD_NAMED_TYPE_CHANGED", &field, reader, writer);
        }
        limits::check(check.steps, CHECK_STEPS, "steps in a compatibility check")?;
    }
    Ok(check.found)
}

#[derive(Default)]
struct Check {
    found: Vec<Incompatibility>,
    /// The reader's and the writer's message, and the field that imports them.
    waiting: VecDeque<(MessageDescriptor, MessageDescriptor, Option<String>)>,
    seen: HashSet<(String, String)>,
    /// The field of the schema itself that leads to the imported messages under comparison.
    origin: Option<String>,
    steps: usize,
}

impl Check {
    fn report(&mut self, kind: &'static str, path: &str, reader: String, writer: String) {
        if self.found.len() < INCOMPATIBILITIES {
            self.found.push(Incompatibility { kind, path: path.to_owned(), reader, writer });
        }
    }

    fn queue(&mut self, ours: &MessageDescriptor, theirs: &MessageDescriptor, by: Option<String>) {
        if self.seen.insert((ours.full_name().to_owned(), theirs.full_name().to_owned())) {
            self.waiting.push_back((ours.clone(), theirs.clone(), by));
        }
    }

    fn messages(&mut self, reader: Vec<MessageDescriptor>, writer: Vec<MessageDescriptor>) {
        self.steps += reader.len() + writer.len();
        let reader: HashMap<_, _> = reader.iter().map(|one| (one.name(), one)).collect();
        for theirs in writer.iter().filter(|one| !one.is_map_entry()) {
            match reader.get(theirs.name()) {
                Some(ours) => self.queue(ours, theirs, self.origin.clone()),
                None => {
                    let writer = format!("message {}", theirs.name());
                    self.report("MESSAGE_REMOVED", local(theirs), "no such message".into(), writer);
                }
            }
        }
    }

    fn message(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        self.steps += 1 + reader.fields().len() + writer.fields().len();
        for oneof in reader.oneofs() {
            self.oneof(&oneof, writer);
        }
        // A oneof may go as a whole, but not in part.
        let names: HashSet<_> = reader.oneofs().map(|one| one.name().to_owned()).collect();
        let survives = |oneof: &OneofDescriptor| {
            names.contains(oneof.name())
                || oneof.fields().any(|field| reader.get_field(field.number()).is_some())
        };
        let kept = writer.oneofs().filter(survives).map(|oneof| oneof.name().to_owned());
        let kept: HashSet<_> = kept.collect();
        let absent = |field: &FieldDescriptor| format!("no field {}", field.number());
        for theirs in writer.fields() {
            let kind = match reader.get_field(theirs.number()) {
                Some(ours) => {
                    self.field(&ours, &theirs);
                    continue;
                }
                None if theirs.is_required() => "REQUIRED_FIELD_REMOVED",
                None if oneof_of(&theirs).is_some_and(|oneof| kept.contains(oneof.name())) => {
                    "ONEOF_FIELD_REMOVED"
                }
                None => continue,
            };
            self.report(kind, &path(&theirs), absent(&theirs), describe(&theirs));
        }
        for ours in reader.fields() {
            if ours.is_required() && writer.get_field(ours.number()).is_none() {
                self.report("REQUIRED_FIELD_ADDED", &path(&ours), describe(&ours), absent(&ours));
            }
        }
        // A group goes with its field.
        let groups = writer.fields().filter(FieldDescriptor::is_group);
        let groups: HashSet<_> = groups.map(|field| type_name(&field.kind())).collect();
        let nested = writer.child_messages().filter(|one| !groups.contains(one.full_name()));
        self.messages(reader.child_messages().collect(), nested.collect());
    }

    /// Fields that the writer could set together must not exclude each other in the reader.
    fn oneof(&mut self, oneof: &OneofDescriptor, writer: &MessageDescriptor) {
        let known = Vec::from_iter(oneof.fields().filter_map(|one| writer.get_field(one.number())));
        let origins = Vec::from_iter(known.iter().filter_map(oneof_of));
        let free = known.len() - origins.len();
        let origins: HashSet<_> = origins.iter().map(OneofDescriptor::name).collect();
        if free + origins.len() > 1 {
            let kind = match free {
                0 | 1 => "FIELD_MOVED_TO_EXISTING_ONEOF",
                _ => "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
            };
            let numbers = Vec::from_iter(known.iter().take(10).map(|one| one.number().to_string()));
            let fields = format!("fields {}", numbers.join(", "));
            let path =
                format!("{}.{}", local(oneof.parent_message()), lower::written(oneof.name()));
            self.report(kind, &path, format!("{fields} in one oneof"), format!("{fields} apart"));
        }
    }

    fn field(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor) {
        let kind = match (map_of(reader), map_of(writer)) {
            _ if reader.is_group() != writer.is_group() => Some("FIELD_KIND_CHANGED"),
            (Some([our_key, ours]), Some([their_key, theirs])) => self
                .types(&our_key, &their_key, reader)
                .or_else(|| self.types(&ours, &theirs, reader)),
            (None, None) => self.types(&reader.kind(), &writer.kind(), reader).or_else(|| {
                let is_numeric =
                    !matches!(reader.kind(), Kind::String | Kind::Bytes | Kind::Message(_));
                let labels = label(reader).zip(label(writer));
                let is_changed = is_numeric && labels.is_some_and(|(ours, theirs)| ours != theirs);
                is_changed.then_some("FIELD_NUMERIC_LABEL_CHANGED")
            }),
            _ => Some("FIELD_KIND_CHANGED"),
        };
        if let Some(kind) = kind {
            self.report(kind, &path(reader), describe(reader), describe(writer));
        }
    }

    fn types(&mut self, ours: &Kind, theirs: &Kind, by: &FieldDescriptor) -> Option<&'static str> {
        match (ours, theirs) {
            (Kind::Message(ours), Kind::Message(theirs)) if local(ours) == local(theirs) => {
                let is_own = |one: &MessageDescriptor| one.parent_file().index() == 0;
                if !is_own(ours) || !is_own(theirs) || by.is_group() {
                    let field = (!by.is_group()).then(|| path(by));
                    self.queue(ours, theirs, self.origin.clone().or(field));
                }
                None
            }
            (Kind::Message(_), Kind::Message(_)) => Some("FIELD_NAMED_TYPE_CHANGED"),
            (Kind::Message(_), _) | (_, Kind::Message(_)) => Some("FIELD_KIND_CHANGED"),
            _ => (encoding(ours) != encoding(theirs)).then_some("FIELD_SCALAR_KIND_CHANGED"),
        }
    }
}

/// One type for all the scalars that read each other's bytes.
fn encoding(kind: &Kind) -> Kind {
    match kind {
        Kind::Int32 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => Kind::Int64,
        Kind::Sint32 => Kind::Sint64,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        Kind::String => Kind::Bytes,
        other => other.clone(),
    }
}

/// The oneof that a field was written in. `optional` in proto3 makes a oneof that does not count.
pub(super) fn oneof_of(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|_| !field.field_descriptor_proto().proto3_optional())
}

fn map_of(field: &FieldDescriptor) -> Option<[Kind; 2]> {
    let entry = field.kind().as_message().filter(|_| field.is_map())?.clone();
    Some([entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind()])
}

/// The label that a field was written with, or that its features stand for.
fn label(field: &FieldDescriptor) -> Option<&'static str> {
    match field.cardinality() {
        Cardinality::Repeated => Some("repeated "),
        Cardinality::Required => Some("required "),
        Cardinality::Optional if oneof_of(field).is_some() => None,
        Cardinality::Optional => (!lower::is_implicit(field)).then_some("optional "),
    }
}

/// A message's name without the package.
fn local(message: &MessageDescriptor) -> &str {
    message.full_name()[message.package_name().len()..].trim_start_matches('.')
}

fn path(field: &FieldDescriptor) -> String {
    format!("{}.{}", local(field.parent_message()), field.name())
}

fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => message.full_name().to_owned(),
        Kind::Enum(enumeration) => enumeration.full_name().to_owned(),
        scalar => format!("{scalar:?}"),
    }
}

fn describe(field: &FieldDescriptor) -> String {
    let kind = match map_of(field) {
        Some([key, value]) => format!("map<{}, {}>", type_name(&key), type_name(&value)),
        None => {
            let group = if field.is_group() { "group " } else { "" };
            format!("{}{group}{}", label(field).unwrap_or_default(), type_name(&field.kind()))
        }
    };
    let oneof = oneof_of(field).map(|oneof| format!(" in oneof {}", lower::written(oneof.name())));
    format!("{kind} {} = {}{}", field.name(), field.number(), oneof.unwrap_or_default())
}
