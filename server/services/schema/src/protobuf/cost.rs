//! What converting a record will cost, found before prost-reflect allocates anything.

use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{Kind, MessageDescriptor};

use super::limits::{self, RECORD_MEMORY, RECORD_NESTING, RECORD_STEPS, invalid};
use crate::schema::SchemaError;

/// Bytes of a `prost_reflect::Value`.
const VALUE_BYTES: usize = 64;

/// Bytes of a message that has a field: one node of a B-tree.
const MESSAGE_BYTES: usize = 768;

/// The memory and the work of one record so far.
#[derive(Default)]
pub(super) struct Cost {
    memory: usize,
    steps: usize,
}

impl Cost {
    pub(super) fn add(&mut self, memory: usize, steps: usize) -> Result<(), SchemaError> {
        self.memory = self.memory.saturating_add(memory);
        self.steps = self.steps.saturating_add(steps);
        limits::check(self.memory, RECORD_MEMORY, "bytes of memory for a record's values")?;
        limits::check(self.steps, RECORD_STEPS, "steps to convert a record")
    }

    /// Adds a record in JSON, which need not be valid.
    pub(super) fn add_json(&mut self, json: &str) -> Result<(), SchemaError> {
        let (mut in_string, mut is_escaped) = (false, false);
        for byte in json.bytes() {
            in_string ^= byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            match byte {
                _ if in_string => {}
                b'{' => self.add(MESSAGE_BYTES, 0)?,
                b'[' | b',' => self.add(VALUE_BYTES, 0)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Adds an encoded message that lies within `depth` other messages.
    pub(super) fn add_encoded(
        &mut self,
        message: &MessageDescriptor,
        mut bytes: &[u8],
        depth: usize,
    ) -> Result<(), SchemaError> {
        self.add_fields(Some(message), &mut bytes, depth, None)
    }

    /// Reads to the end of `bytes`, or of the group with the number `group`.
    fn add_fields(
        &mut self,
        message: Option<&MessageDescriptor>,
        bytes: &mut &[u8],
        depth: usize,
        group: Option<u32>,
    ) -> Result<(), SchemaError> {
        limits::check(depth + 1, RECORD_NESTING, "levels of messages in a record")?;
        self.add(MESSAGE_BYTES, message.map_or(0, |message| message.fields().len()))?;
        let malformed = |error: prost::DecodeError| invalid(error.to_string());
        while !bytes.is_empty() || group.is_some() {
            let (number, wire_type) = decode_key(bytes).map_err(malformed)?;
            let (kind, steps) = message.map_or((None, 1), |message| look_up(message, number));
            self.add(VALUE_BYTES, steps)?;
            let inner = kind.as_ref().and_then(Kind::as_message);
            let length = match wire_type {
                WireType::Varint => decode_varint(bytes).map(|_| 0).map_err(malformed)?,
                WireType::ThirtyTwoBit => 4,
                WireType::SixtyFourBit => 8,
                WireType::LengthDelimited => decode_varint(bytes).map_err(malformed)?,
                WireType::StartGroup => {
                    self.add_fields(inner, bytes, depth + 1, Some(number)).map(|()| 0)?
                }
                WireType::EndGroup if group == Some(number) => return Ok(()),
                WireType::EndGroup => return Err(invalid(format!("group {number} has no start"))),
            };
            let content = usize::try_from(length).ok().and_then(|end| bytes.split_off(..end));
            let content = content.ok_or_else(|| invalid(format!("field {number} is cut short")))?;
            match (wire_type, inner, &kind) {
                (WireType::LengthDelimited, Some(inner), _) => {
                    self.add_encoded(inner, content, depth + 1)?;
                }
                (WireType::LengthDelimited, None, Some(kind)) => {
                    self.add(packed_values(kind, content) * VALUE_BYTES, 0)?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// The type of a field or an extension, and the steps that prost-reflect takes to set it.
fn look_up(message: &MessageDescriptor, number: u32) -> (Option<Kind>, usize) {
    match message.get_field(number) {
        Some(field) => {
            (Some(field.kind()), field.containing_oneof().map_or(1, |oneof| oneof.fields().len()))
        }
        None => (message.get_extension(number).map(|one| one.kind()), message.extensions().len()),
    }
}

fn packed_values(kind: &Kind, content: &[u8]) -> usize {
    match kind.wire_type() {
        WireType::Varint => content.iter().filter(|byte| **byte < 0x80).count(),
        WireType::ThirtyTwoBit => content.len() / 4,
        WireType::SixtyFourBit => content.len() / 8,
        _ => 0,
    }
}
