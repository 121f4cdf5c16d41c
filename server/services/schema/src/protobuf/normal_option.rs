//! One spelling for an element's options: full names, merged values, sorted keys, plain numbers.

use std::collections::{BTreeMap, HashMap};

use prost_reflect::{DescriptorPool, ExtensionDescriptor, Kind};

use super::option::{self, Assignment, Literal};
use super::{builtin, lower};

/// Where the names of extensions are looked up.
pub(super) struct Scope<'a> {
    pub(super) pool: &'a DescriptorPool,
    /// The full name of the enclosing message, or the package.
    pub(super) name: &'a str,
}

impl Scope<'_> {
    /// Searches from the innermost scope outward. Confluent's own options need no import.
    pub(super) fn extension(&self, name: &str) -> Option<ExtensionDescriptor> {
        let find = |full: &str| {
            let known = || builtin::descriptors().get_extension_by_name(full);
            self.pool.get_extension_by_name(full).or_else(known)
        };
        if let Some(full) = name.strip_prefix('.') {
            return find(full);
        }
        let outer = self.name.rmatch_indices('.').map(|(end, _)| &self.name[..end]);
        let mut scopes = [self.name].into_iter().chain(outer).filter(|scope| !scope.is_empty());
        scopes.find_map(|scope| find(&format!("{scope}.{name}"))).or_else(|| find(name))
    }

    /// The options keep their order. The parts of one extension meet at the first part's place.
    pub(super) fn normalize(&self, options: &[Assignment]) -> Vec<Assignment> {
        let mut groups: Vec<(Vec<String>, Option<Kind>, Vec<Literal>)> = Vec::new();
        let mut places = HashMap::new();
        for option in options {
            let Some(extension) = option.extension().and_then(|name| self.extension(name)) else {
                groups.push((option.name.clone(), None, vec![option.value.clone()]));
                continue;
            };
            let name = format!("({})", extension.full_name());
            let place = match extension.is_list() {
                true => groups.len(),
                false => *places.entry(name.clone()).or_insert(groups.len()),
            };
            if place == groups.len() {
                groups.push((vec![name], Some(extension.kind()), Vec::new()));
            }
            groups[place].2.push(option.outer_value());
        }
        let merged = groups.into_iter().filter_map(|(name, kind, values)| {
            Some(Assignment { name, value: self.singular(values, kind.as_ref())? })
        });
        merged.collect()
    }

    /// Leaves of a normalized option only what a compiler keeps of its value.
    pub(super) fn reduce(&self, option: &mut Assignment) {
        if let Some(known) = option.extension().and_then(|name| self.extension(&format!(".{name}")))
        {
            reduce(&mut option.value, &known.kind());
        }
    }

    /// Messages are merged. Of other values the last one counts.
    fn singular(&self, values: Vec<Literal>, kind: Option<&Kind>) -> Option<Literal> {
        let last = values.into_iter().reduce(|earlier, later| match (earlier, later) {
            (Literal::Message(mut fields), Literal::Message(more)) => {
                fields.extend(more);
                Literal::Message(fields)
            }
            (_, later) => later,
        });
        last.map(|value| self.value(value, kind))
    }

    fn value(&self, value: Literal, kind: Option<&Kind>) -> Literal {
        let fields = match value {
            Literal::Message(fields) => fields,
            Literal::Word(word) => return Literal::Word(number(&word).unwrap_or(word)),
            other => return other,
        };
        let mut sorted: BTreeMap<String, Vec<Literal>> = BTreeMap::new();
        for (key, value) in fields {
            let name = key.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
            let extension = name.and_then(|name| self.extension(name));
            let key = extension.map_or(key, |extension| format!("[{}]", extension.full_name()));
            sorted.entry(key).or_default().extend(value.into_elements());
        }
        let message = kind.and_then(Kind::as_message);
        let fields = sorted.into_iter().filter_map(|(key, values)| {
            let field = message.and_then(|message| message.get_field_by_name(&key));
            let kind = field.as_ref().map(|field| field.kind());
            if values.len() < 2 || field.is_some_and(|field| !field.is_list() && !field.is_map()) {
                return self.singular(values, kind.as_ref()).map(|value| (key, value));
            }
            let values = values.into_iter().map(|value| self.value(value, kind.as_ref()));
            Some((key, Literal::List(values.collect())))
        });
        Literal::Message(fields.collect())
    }
}

fn reduce(value: &mut Literal, kind: &Kind) {
    match (value, kind) {
        (Literal::Word(word), Kind::Float) => *word = rounded(word),
        (Literal::Word(word), Kind::Bool) => match word.as_str() {
            "True" | "t" | "1" => *word = true.to_string(),
            "False" | "f" | "0" => *word = false.to_string(),
            _ => {}
        },
        (Literal::Word(word), Kind::Enum(kind)) => {
            if let Some(number) = lower::enum_number(kind, word) {
                *word = number.to_string();
            }
        }
        (Literal::List(all), _) => {
            all.iter_mut().for_each(|one| reduce(one, kind));
            if kind.as_message().is_some_and(|kind| kind.is_map_entry()) {
                all.sort_unstable();
            }
        }
        (Literal::Message(fields), Kind::Message(kind)) => fields.retain_mut(|(key, value)| {
            let Some(field) = kind.get_field_by_name(key) else { return true };
            reduce(value, &field.kind());
            let is_zero = match value {
                Literal::Word(word) => matches!(word.as_str(), "0" | "false"),
                Literal::Text(bytes) => bytes.is_empty(),
                Literal::Message(_) | Literal::List(_) => false,
            };
            !(is_zero && lower::is_implicit(&field))
        }),
        _ => {}
    }
}

/// A number with the digits that a `float` has.
pub(super) fn rounded(word: &str) -> String {
    let float = word.parse::<f32>().or_else(|_| word.trim_end_matches(['f', 'F']).parse());
    float.map_or_else(|_| word.to_owned(), |float| float.to_string())
}

/// A number in decimal, without needless digits. Confluent also rounds it to three decimals,
/// which would change a default value.
fn number(word: &str) -> Option<String> {
    if let Some(integer) = option::integer(word) {
        return Some(integer.to_string());
    }
    let float = word.parse::<f64>().ok().filter(|float| float.is_finite())?;
    let is_short = float == 0.0 || (1e-15..1e18).contains(&float.abs());
    Some(if is_short { float.to_string() } else { format!("{float:e}") })
}
