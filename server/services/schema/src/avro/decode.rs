//! From Avro's binary encoding to JSON.
//!
//! Every value adds to the text, so the limit on the text also bounds the work. No length or
//! count in the payload causes an allocation. Unlike Java, the decoder refuses bytes after the
//! record and invalid UTF-8: with either, the JSON would not be what was stored.

use std::fmt::{self, Write};

use super::byte_string;
use super::encode::Trials;
use super::model::{Id, Kind, Model, Record, Type};
use super::number::push_float;
use super::path::Fault;
use crate::json::Quoted;
use crate::limits::{DECODED_BYTES, DEPTH};
use crate::schema::SchemaError;

/// Which values of unions are wrapped in the name of their branch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Labels {
    /// Avro's JSON encoding. Otherwise logical types are plain too.
    All,
    /// Those that would be encoded as another branch.
    Needed,
    None,
}

/// The JSON, and whether a value has needed its label.
pub(super) fn decode(
    model: &Model,
    rest: &[u8],
    labels: Labels,
) -> Result<(String, bool), SchemaError> {
    let out = String::with_capacity((2 * rest.len() + 64).min(1 << 16));
    let (is_plain, trials) =
        (labels != Labels::All, (labels == Labels::Needed).then(|| Trials::new(rest)));
    let mut decoder = Decoder { model, is_plain, trials, has_label: false, rest, out, depth: 0 };
    decoder.value(model.root)?;
    decoder.make_room(0)?;
    if !decoder.rest.is_empty() {
        let (used, all) = (rest.len() - decoder.rest.len(), rest.len());
        return Err(SchemaError::Invalid(format!(
            "the record ends after {used} of its {all} bytes; it may have another schema"
        )));
    }
    Ok((decoder.out, decoder.has_label))
}

struct Decoder<'a> {
    model: &'a Model,
    is_plain: bool,
    trials: Option<Trials>,
    has_label: bool,
    rest: &'a [u8],
    out: String,
    depth: usize,
}

impl<'a> Decoder<'a> {
    fn make_room(&self, bytes: usize) -> Result<(), Fault> {
        if self.out.len().saturating_add(bytes) > DECODED_BYTES {
            return Err(Fault::limit(format!("the JSON has more than {DECODED_BYTES} bytes")));
        }
        Ok(())
    }

    fn push(&mut self, text: impl fmt::Display) {
        _ = write!(self.out, "{text}");
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Fault> {
        let ended = || Fault::invalid("the record ends early; it may have another schema");
        self.rest.split_off(..length).ok_or_else(ended)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        Ok(self.take(N)?.try_into().expect("the length is N"))
    }

    fn long(&mut self) -> Result<i64, Fault> {
        let mut zigzag = 0_u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 && (shift < 63 || byte < 2) {
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }
        Err(Fault::invalid("a number has more than 64 bits"))
    }

    fn bytes(&mut self) -> Result<&'a [u8], Fault> {
        let length = self.long()?;
        let negative = |_| Fault::invalid(format!("the length {length} is negative"));
        self.take(usize::try_from(length).map_err(negative)?)
    }

    fn string(&mut self) -> Result<(), Fault> {
        let bytes = self.bytes()?;
        self.make_room(bytes.len())?;
        let text = str::from_utf8(bytes).map_err(|_| {
            Fault::invalid("a string is not UTF-8; the record may have another schema")
        })?;
        self.push(Quoted(text));
        Ok(())
    }

    fn choice(&mut self, count: usize, id: Id) -> Result<usize, Fault> {
        let index = self.long()?;
        usize::try_from(index).ok().filter(|index| *index < count).ok_or_else(|| {
            Fault::invalid(format!("{} has no index {index}", self.model.describe(id)))
        })
    }

    fn value(&mut self, id: Id) -> Result<(), Fault> {
        self.make_room(0)?;
        let defined = &self.model.types[id];
        match &defined.kind {
            Kind::Null => self.out += "null",
            Kind::Boolean => match self.array()? {
                [0] => self.out += "false",
                [1] => self.out += "true",
                [byte] => return Err(Fault::invalid(format!("{byte} is not a boolean"))),
            },
            Kind::Int | Kind::Long => self.integer(defined)?,
            Kind::Float => {
                let value = f32::from_le_bytes(self.array()?);
                push_float(&mut self.out, value);
            }
            Kind::Double => {
                let value = f64::from_le_bytes(self.array()?);
                push_float(&mut self.out, value);
            }
            Kind::String => self.string()?,
            Kind::Bytes => self.bytes().and_then(|bytes| self.binary(defined, bytes))?,
            Kind::Fixed(_, size) => {
                self.take(*size).and_then(|bytes| self.binary(defined, bytes))?
            }
            Kind::Enum(symbols) => {
                let symbol = &symbols.symbols[self.choice(symbols.symbols.len(), id)?];
                self.push(Quoted(symbol));
            }
            Kind::Array(items) => self.nested(['[', ']'], |inner| inner.blocks(*items, false))?,
            Kind::Map(values) => self.nested(['{', '}'], |inner| inner.blocks(*values, true))?,
            Kind::Record(record) => self.nested(['{', '}'], |inner| inner.fields(record))?,
            Kind::Union(branches) => self.union(id, branches)?,
        }
        Ok(())
    }

    fn union(&mut self, id: Id, branches: &[Id]) -> Result<(), Fault> {
        let index = self.choice(branches.len(), id)?;
        let (branch, start) = (branches[index], self.out.len());
        let kind = self.model.kind(branch);
        if matches!(kind, Kind::Null) {
            return self.value(branch);
        }
        if !self.is_plain {
            return self.nested(['{', '}'], |inner| {
                inner.push(format_args!("{}:", Quoted(kind.label())));
                inner.value(branch)
            });
        }
        self.value(branch)?;
        if let Some(trials) = &mut self.trials
            && !trials.selects(self.model, id, index, &self.out[start..])
        {
            self.out.insert_str(start, &format!("{{{}:", Quoted(kind.label())));
            self.out.push('}');
            self.has_label = true;
        }
        Ok(())
    }

    fn integer(&mut self, defined: &Type) -> Result<(), Fault> {
        let value = self.long()?;
        if matches!(defined.kind, Kind::Int) && i32::try_from(value).is_err() {
            return Err(Fault::invalid(format!("{value} is too large for an int")));
        }
        match defined.logical.filter(|_| self.is_plain).and_then(|one| one.show_integer(value)) {
            Some(json) => self.out += &json,
            None => self.push(value),
        }
        Ok(())
    }

    /// Each byte is the character with its number.
    fn binary(&mut self, defined: &Type, bytes: &[u8]) -> Result<(), Fault> {
        let is_fixed = matches!(defined.kind, Kind::Fixed(..));
        let printed = match defined.logical {
            Some(logical) => byte_string::printed(logical, bytes, is_fixed),
            None => Some(bytes.into()),
        };
        let logical = defined.logical.filter(|_| self.is_plain || printed.is_none());
        if let Some(json) = logical.and_then(|logical| logical.show_bytes(bytes)) {
            self.out += &json;
            return Ok(());
        }
        self.out.push('"');
        for character in printed.as_deref().unwrap_or(bytes).iter().copied().map(char::from) {
            self.make_room(0)?;
            match character {
                '"' | '\\' => self.out.extend(['\\', character]),
                _ if character.is_control() => {
                    self.push(format_args!("\\u{:04X}", u32::from(character)));
                }
                _ => self.out.push(character),
            }
        }
        self.out.push('"');
        Ok(())
    }

    fn nested(
        &mut self,
        [open, close]: [char; 2],
        content: impl FnOnce(&mut Self) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if self.depth == DEPTH {
            return Err(Fault::limit(format!("the record has more than {DEPTH} levels")));
        }
        self.depth += 1;
        self.out.push(open);
        content(self)?;
        self.out.push(close);
        self.depth -= 1;
        Ok(())
    }

    fn fields(&mut self, record: &Record) -> Result<(), Fault> {
        for (position, field) in record.fields.iter().enumerate() {
            // A field's name has no character to escape.
            self.out.extend([if position == 0 { "\"" } else { ",\"" }, &field.name, "\":"]);
            self.value(field.id).map_err(|fault| fault.within(&field.name))?;
        }
        Ok(())
    }

    /// The elements of an array or the entries of a map.
    fn blocks(&mut self, id: Id, has_keys: bool) -> Result<(), Fault> {
        let mut index = 0_usize;
        loop {
            let count = self.long()?;
            if count == 0 {
                return Ok(());
            }
            if count < 0 {
                // The block's size in bytes, for readers that skip it.
                self.long()?;
            }
            let count = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
            self.make_room(count.saturating_mul(2))?;
            for _ in 0..count {
                if index > 0 {
                    self.out.push(',');
                }
                if has_keys {
                    self.string()?;
                    self.out.push(':');
                }
                self.value(id).map_err(|fault| fault.within(&format!("[{index}]")))?;
                index += 1;
            }
        }
    }
}
