//! From JSON to Avro's binary encoding.
//!
//! The value of a union is either wrapped in the name of its branch, or plain. A plain value goes
//! to the branch that takes it with the fewest conversions and defaults. Among equals a scalar
//! goes to the first, and an object is refused as ambiguous.

use super::byte_string::{self, Strings};
use super::logical::Logical;
use super::model::{Field, Id, Kind, Model, Record, Type};
use super::number::{is_integer, special_value, unscaled};
use super::path::{Clipped, Fault};
use crate::json::Json;
use crate::limits::{DECODED_BYTES, DEPTH};
use crate::schema::SchemaError;

/// The steps that any record may take, and those that each byte of its JSON adds. Defaults and
/// the trial of branches could otherwise make a short record arbitrarily expensive.
const STEPS: usize = 100_000;
const STEPS_PER_BYTE: usize = 16;

/// Copying so many bytes counts as a step.
const BYTES_PER_STEP: usize = 16;

/// A failed trial of a branch counts as so many steps, for its message.
const STEPS_PER_FAILURE: usize = 8;

/// Leaves `out` as it was if the record is refused.
pub(super) fn encode(
    model: &Model,
    text: &str,
    style: Strings,
    out: &mut Vec<u8>,
) -> Result<(), SchemaError> {
    let json = Json::parse(text)?;
    let (start, allowed) = (out.len(), STEPS + STEPS_PER_BYTE * text.len());
    let mut encoder =
        Encoder { model, style, out, start, allowed, steps: 0, guesses: 0, in_default: false };
    let outcome = encoder.value(model.root, &json, 0);
    outcome.map_err(|fault| {
        out.truncate(start);
        fault.into()
    })
}

/// Finds out for the decoder which branch a plain value would be encoded as.
pub(super) struct Trials {
    steps: usize,
    allowed: usize,
}

impl Trials {
    /// The tree of a longer value would take too much memory.
    const BYTES: usize = 1 << 20;

    pub(super) fn new(payload: &[u8]) -> Trials {
        Trials { steps: 0, allowed: STEPS / 2 + STEPS_PER_BYTE * payload.len() }
    }

    /// Whether the JSON `text` is encoded as the branch `index`. False if that is too much work.
    pub(super) fn selects(&mut self, model: &Model, union: Id, index: usize, text: &str) -> bool {
        let Kind::Union(branches) = model.kind(union) else { unreachable!("a union") };
        self.steps += branches.len() / 16;
        if branches.len() >= 16 && self.steps > self.allowed {
            return false;
        }
        if !is_contested(model, branches, index, text) {
            return true;
        }
        self.steps += text.len() / BYTES_PER_STEP;
        if self.steps > self.allowed || text.len() > Trials::BYTES {
            return false;
        }
        let Ok(json) = Json::parse(text) else { return false };
        let Trials { steps, allowed } = *self;
        let (style, out) = (Strings::Plain, &mut Vec::new());
        let mut encoder =
            Encoder { model, style, out, start: 0, allowed, steps, guesses: 0, in_default: false };
        // A map with the one key "map" may reach its own branch, and yet lose a level.
        let own = branches[index];
        let seems_wrapped = matches!(json.as_object(), Some([(key, value)])
            if key == model.kind(own).label() && encoder.value(own, value, 0).is_ok());
        encoder.out.clear();
        encoder.long(index as i64);
        let length = encoder.out.len();
        let is_encoded = !seems_wrapped && encoder.value(union, &json, 0).is_ok();
        self.steps = encoder.steps;
        is_encoded && out[length..].starts_with(&out[..length])
    }
}

/// Whether another branch takes the JSON type of `text`, or `text` may seem to name a branch.
fn is_contested(model: &Model, branches: &[Id], index: usize, text: &str) -> bool {
    let like = match text.as_bytes()[0] {
        b'{' => Json::Object(Vec::new()),
        b'"' if special_value(text.trim_matches('"')).is_some() => Json::String("NaN".to_owned()),
        b'"' => Json::String(String::new()),
        b'-' | b'0'..=b'9' => Json::Number(String::new()),
        _ => return false,
    };
    let key = text.strip_prefix("{\"").and_then(|rest| rest.split('"').next());
    branches.iter().enumerate().any(|(other, &id)| {
        key == Some(model.kind(id).label()) || (other != index && may_take(&model.types[id], &like))
    })
}

struct Encoder<'a> {
    model: &'a Model,
    style: Strings,
    out: &'a mut Vec<u8>,
    start: usize,
    allowed: usize,
    steps: usize,
    /// Values so far that were converted or taken from defaults.
    guesses: usize,
    /// A default names no branch, takes the first that fits, and may have unknown fields.
    in_default: bool,
}

impl Encoder<'_> {
    /// Counts `steps`, and the `bytes` that are about to be written.
    fn spend(&mut self, steps: usize, bytes: usize) -> Result<(), Fault> {
        self.steps += steps + bytes / BYTES_PER_STEP;
        if self.out.len() - self.start + bytes > DECODED_BYTES {
            return Err(Fault::limit(format!("the record has more than {DECODED_BYTES} bytes")));
        }
        if self.steps > self.allowed {
            return Err(Fault::limit(format!(
                "the record takes more than {} steps: name the branches of its unions, and give \
                 values instead of large defaults",
                self.allowed
            )));
        }
        Ok(())
    }

    fn long(&mut self, value: i64) {
        let mut zigzag = ((value << 1) ^ (value >> 63)).cast_unsigned();
        while zigzag >= 0x80 {
            self.out.push(zigzag as u8 | 0x80);
            zigzag >>= 7;
        }
        self.out.push(zigzag as u8);
    }

    fn string(&mut self, text: &str) -> Result<(), Fault> {
        self.spend(0, text.len())?;
        self.long(text.len() as i64);
        self.out.extend_from_slice(text.as_bytes());
        Ok(())
    }

    fn mismatch(&self, id: Id, json: &Json) -> Fault {
        let found = match json {
            Json::Null => "null".to_owned(),
            Json::Bool(value) => value.to_string(),
            Json::Number(digits) => Clipped(digits).to_string(),
            Json::String(text) => format!("\"{}\"", Clipped(text)),
            Json::Array(_) => "an array".to_owned(),
            Json::Object(_) => "an object".to_owned(),
        };
        let defined = &self.model.types[id];
        let mut expected = self.model.describe(id);
        match defined.kind {
            Kind::Bytes => expected += " (a string of characters up to U+00FF)",
            Kind::Fixed(_, size) => expected += &format!(" ({size} characters up to U+00FF)"),
            _ => {}
        }
        if let Some(example) = defined.logical.and_then(|logical| logical.example()) {
            // A default has to be a string of bytes. Elsewhere, that form would invite quotes.
            expected = match defined.logical {
                Some(Logical::Decimal { .. }) if !self.in_default => {
                    format!("{example}, without quotes")
                }
                _ => format!("{expected}, or {example}"),
            };
        }
        let source = if self.in_default { " in the default" } else { "" };
        Fault::invalid(format!("expected {expected}, found {found}{source}"))
    }

    fn value(&mut self, id: Id, json: &Json, depth: usize) -> Result<(), Fault> {
        let length =
            if let Json::Number(text) | Json::String(text) = json { text.len() } else { 0 };
        self.spend(1 + length / 256, 0)?;
        if depth > DEPTH {
            return Err(Fault::limit(format!("the record has more than {DEPTH} levels")));
        }
        let defined = &self.model.types[id];
        let written = match (&defined.kind, json) {
            (Kind::Null, Json::Null) => Some(()),
            (Kind::Boolean, Json::Bool(value)) => {
                self.out.push(u8::from(*value));
                Some(())
            }
            (Kind::Int | Kind::Long, _) => self.integer(defined, json),
            (Kind::Float | Kind::Double, _) => self.float(&defined.kind, json),
            (Kind::String, Json::String(text)) => {
                self.check_uuid(defined, json)?;
                return self.string(text);
            }
            (Kind::Bytes, _) => {
                self.spend(0, length)?;
                return self.binary(id, json, None);
            }
            (Kind::Fixed(_, size), Json::Number(_) | Json::String(_)) => {
                self.spend(0, if defined.logical.is_some() { length.max(*size) } else { length })?;
                return self.binary(id, json, Some(*size));
            }
            (Kind::Enum(symbols), Json::String(symbol)) => {
                symbols.positions.get(symbol).map(|&position| self.long(position as i64))
            }
            (Kind::Array(items), Json::Array(elements)) => {
                return self.block(*items, elements.iter().map(|value| (None, value)), depth);
            }
            (Kind::Map(values), Json::Object(entries)) => {
                let entries = entries.iter().map(|(key, value)| (Some(key.as_str()), value));
                return self.block(*values, entries, depth);
            }
            (Kind::Record(record), Json::Object(entries)) => {
                return self.record(record, entries, depth + 1);
            }
            (Kind::Union(branches), _) => return self.union(id, branches, json, depth),
            _ => None,
        };
        written.ok_or_else(|| self.mismatch(id, json))
    }

    /// A default stays as it is, since every reader fills it in so.
    fn check_uuid(&self, defined: &Type, json: &Json) -> Result<(), Fault> {
        let is_exempt = self.in_default || self.style == Strings::Literal;
        let is_checked = defined.logical == Some(Logical::Uuid) && !is_exempt;
        if !is_checked || Logical::Uuid.read_bytes(json, None).is_some() {
            return Ok(());
        }
        Err(Fault::invalid(format!(
            "the string \"{}\" is no UUID like \"123e4567-e89b-12d3-a456-426614174000\"",
            Clipped(json.as_str().unwrap_or_default())
        )))
    }

    fn integer(&mut self, defined: &Type, json: &Json) -> Option<()> {
        self.guesses += usize::from(defined.logical.is_some());
        let value = match json {
            Json::Number(digits) => digits.parse().ok().or_else(|| {
                self.guesses += 2;
                unscaled(digits, 0, 19)?.parse().ok()
            })?,
            Json::String(text) => defined.logical?.read_integer(text)?,
            _ => return None,
        };
        let fits = matches!(defined.kind, Kind::Long) || i32::try_from(value).is_ok();
        fits.then(|| self.long(value))
    }

    fn float(&mut self, kind: &Kind, json: &Json) -> Option<()> {
        let (wide, digits) = match json {
            Json::Number(digits) => (digits.parse::<f64>().ok()?, Some(digits)),
            Json::String(text) => (special_value(text)?, None),
            _ => return None,
        };
        self.guesses += usize::from(digits.is_none_or(|digits| is_integer(digits)));
        if matches!(kind, Kind::Double) {
            self.out.extend(wide.to_le_bytes());
            return Some(());
        }
        let narrow = digits.map_or(Ok(wide as f32), |digits| digits.parse::<f32>()).ok()?;
        self.guesses += usize::from(f64::from(narrow) != wide);
        (narrow.is_finite() == wide.is_finite()).then(|| self.out.extend(narrow.to_le_bytes()))
    }

    fn binary(&mut self, id: Id, json: &Json, size: Option<usize>) -> Result<(), Fault> {
        let logical = self.model.types[id].logical;
        let bytes = match logical.and_then(|logical| logical.read_bytes(json, size)) {
            Some(bytes) => bytes,
            None => self.byte_string(id, json, size)?,
        };
        if size.is_none() {
            self.long(bytes.len() as i64);
        }
        self.guesses += 1;
        self.out.extend(bytes);
        Ok(())
    }

    /// Each character is the byte with its number.
    fn byte_string(&self, id: Id, json: &Json, size: Option<usize>) -> Result<Vec<u8>, Fault> {
        let text = json.as_str().ok_or_else(|| self.mismatch(id, json))?;
        let bytes: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
        let bytes = bytes.filter(|bytes| size.is_none_or(|size| size == bytes.len()));
        let mut bytes = bytes.ok_or_else(|| self.mismatch(id, json))?;
        let Some(logical) = self.model.types[id].logical else { return Ok(bytes) };
        let Some(why) = byte_string::refusal(logical, &bytes, self.style, self.in_default) else {
            if size.is_none() && !self.in_default && matches!(logical, Logical::Decimal { .. }) {
                byte_string::drop_sign_byte(&mut bytes);
            }
            return Ok(bytes);
        };
        let source = if self.in_default { "default" } else { "string" };
        Err(Fault::invalid(format!("the {source} \"{}\" {why}", Clipped(text))))
    }

    /// The elements of an array, or the entries of a map.
    fn block<'j>(
        &mut self,
        id: Id,
        entries: impl ExactSizeIterator<Item = (Option<&'j str>, &'j Json)>,
        depth: usize,
    ) -> Result<(), Fault> {
        if entries.len() > 0 {
            self.long(entries.len() as i64);
        }
        for (index, (key, value)) in entries.enumerate() {
            key.map_or(Ok(()), |key| self.string(key))?;
            self.value(id, value, depth + 1).map_err(|fault| match key {
                Some(key) => fault.within(&format!("[{}]", Clipped(key))),
                None => fault.within(&format!("[{index}]")),
            })?;
        }
        self.long(0);
        Ok(())
    }

    fn record(
        &mut self,
        record: &Record,
        entries: &[(String, Json)],
        depth: usize,
    ) -> Result<(), Fault> {
        let fields = &record.fields;
        self.spend(entries.iter().map(|(name, _)| 1 + name.len() / 256).sum(), 0)?;
        // Most records have their fields in the schema's order, and need no lookup.
        let ordered = fields.iter().zip(entries).take_while(|(f, entry)| f.name == entry.0).count();
        let mut others = Vec::new();
        for (name, value) in &entries[ordered..] {
            match record.positions.get(name) {
                Some(&position) => others.push((position, value)),
                None if self.in_default => {}
                None => {
                    let record = Clipped(record.named.name.full());
                    let why = format!("record {record} has no such field");
                    return Err(Fault::invalid(why).within(name));
                }
            }
        }
        others.sort_unstable_by_key(|&(position, _)| position);
        let mut others = others.into_iter().peekable();
        for (position, field) in fields.iter().enumerate() {
            let value = match entries[..ordered].get(position) {
                Some((_, value)) => Some(value),
                None => others.next_if(|other| other.0 == position).map(|other| other.1),
            };
            let outcome = match value {
                Some(value) => self.value(field.id, value, depth),
                None => self.default(field, depth),
            };
            outcome.map_err(|fault| fault.within(&field.name))?;
        }
        Ok(())
    }

    fn default(&mut self, field: &Field, depth: usize) -> Result<(), Fault> {
        let missing = || Fault::invalid("the value is missing, and the field has no default");
        let default = field.default.as_ref().ok_or_else(missing)?;
        self.guesses += 1;
        let outer = std::mem::replace(&mut self.in_default, true);
        let outcome = self.value(field.id, default, depth);
        self.in_default = outer;
        outcome
    }

    fn branch(&mut self, index: usize, id: Id, json: &Json, depth: usize) -> Result<(), Fault> {
        self.long(index as i64);
        self.value(id, json, depth)
    }

    fn union(&mut self, id: Id, branches: &[Id], json: &Json, depth: usize) -> Result<(), Fault> {
        self.spend(branches.len() / 16, 0)?;
        let (model, start, guesses) = (self.model, self.out.len(), self.guesses);
        let mut wrapped = None;
        if let Some([(label, value)]) = json.as_object().filter(|_| !self.in_default)
            && let Some(index) = branches.iter().position(|&id| model.kind(id).label() == label)
        {
            match self.branch(index, branches[index], value, depth) {
                // The name may also be that of the only field of a plain value.
                Err(fault) if !fault.is_limit() => wrapped = Some(fault),
                outcome => return outcome,
            }
            self.out.truncate(start);
            self.guesses = guesses;
        }
        let mut candidates = branches.iter().copied().enumerate();
        let mut suits = |&(_, id): &(usize, Id)| may_take(&model.types[id], json);
        let outcome = match (candidates.find(&mut suits), candidates.find(&mut suits)) {
            (None, _) => Err(self.mismatch(id, json)),
            (Some((index, only)), None) => self.branch(index, only, json, depth),
            _ => self.best_branch(id, branches, json, depth),
        };
        outcome.map_err(|fault| wrapped.filter(|_| !fault.is_limit()).unwrap_or(fault))
    }

    /// Rules out most records of a wide union, for less than a trial costs.
    fn lacks_field(&mut self, id: Id, json: &Json) -> Result<bool, Fault> {
        let (Kind::Record(record), Json::Object(entries), false) =
            (self.model.kind(id), json, self.in_default)
        else {
            return Ok(false);
        };
        let mut bytes = 0;
        // The fields that all events share usually come first.
        let lacks = entries.iter().rev().any(|(name, _)| {
            bytes += 32 + name.len();
            !record.positions.contains_key(name)
        });
        self.spend(bytes / 256, 0).map(|()| lacks)
    }

    fn best_branch(
        &mut self,
        union: Id,
        branches: &[Id],
        json: &Json,
        depth: usize,
    ) -> Result<(), Fault> {
        let (model, start, before) = (self.model, self.out.len(), self.guesses);
        let mut best: Option<(usize, Id, Vec<u8>)> = None;
        let (mut rival, mut deepest) = (None, None::<Fault>);
        // As for every reader, a default is no plain value if a branch takes it as it is.
        let is_standard = |id: Id| takes_unconverted(model.kind(id), json);
        let converts = !self.in_default || !branches.iter().copied().any(is_standard);
        for (index, &id) in branches.iter().enumerate() {
            let suits = if converts { may_take(&model.types[id], json) } else { is_standard(id) };
            if !suits || self.lacks_field(id, json)? {
                continue;
            }
            self.guesses = before;
            match (self.branch(index, id, json, depth), &best) {
                (Err(fault), _) if fault.is_limit() => return Err(fault),
                (Err(fault), _) => {
                    self.spend(STEPS_PER_FAILURE, 0)?;
                    if fault.depth() > deepest.as_ref().map_or(1, Fault::depth) {
                        deepest = Some(fault);
                    }
                }
                (Ok(()), _) if self.in_default => return Ok(()),
                (Ok(()), Some((fewest, ..))) if *fewest < self.guesses => {}
                (Ok(()), Some((fewest, ..))) if *fewest == self.guesses => rival = Some(id),
                (Ok(()), _) => {
                    (best, rival) = (Some((self.guesses, id, self.out.split_off(start))), None)
                }
            }
            self.out.truncate(start);
        }
        let Some((guesses, id, bytes)) = best else {
            return Err(deepest.unwrap_or_else(|| self.mismatch(union, json)));
        };
        if let (Some(rival), Json::Object(_)) = (rival, json) {
            let (one, other) =
                (Clipped(model.kind(id).label()), Clipped(model.kind(rival).label()));
            let why = format!("the value fits both {one} and {other}: write {{\"{one}\": VALUE}}");
            return Err(Fault::invalid(why));
        }
        self.guesses = guesses;
        self.out.extend(bytes);
        Ok(())
    }
}

/// Whether a value of this JSON type can be a value of the type.
fn may_take(defined: &Type, json: &Json) -> bool {
    match (&defined.kind, json) {
        (Kind::Float | Kind::Double, Json::String(text)) => special_value(text).is_some(),
        (Kind::Int | Kind::Long, Json::String(_))
        | (Kind::Bytes | Kind::Fixed(..), Json::Number(_)) => defined.logical.is_some(),
        (kind, _) => takes_unconverted(kind, json),
    }
}

fn takes_unconverted(kind: &Kind, json: &Json) -> bool {
    matches!(
        (kind, json),
        (Kind::Null, Json::Null)
            | (Kind::Boolean, Json::Bool(_))
            | (Kind::Int | Kind::Long | Kind::Float | Kind::Double, Json::Number(_))
            | (Kind::String | Kind::Bytes | Kind::Fixed(..) | Kind::Enum(_), Json::String(_))
            | (Kind::Array(_), Json::Array(_))
            | (Kind::Map(_) | Kind::Record(_), Json::Object(_))
    )
}
