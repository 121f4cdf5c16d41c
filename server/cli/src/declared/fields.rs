//! Reads the keys of one table of a file, and collects what is wrong with them.

use std::collections::BTreeMap;
use std::fmt::Display;

use toml::de::{DeTable, DeValue};

use super::model::{Problem, Stated};
use super::syntax::Lines;

/// The keys of a table that have not been taken yet.
pub(super) struct Fields<'a> {
    lines: &'a Lines<'a>,
    /// Where the table begins.
    pub(super) line: usize,
    left: BTreeMap<&'a str, Stated<&'a DeValue<'a>>>,
    asked: Vec<&'static str>,
    problems: Vec<Problem>,
}

impl<'a> Fields<'a> {
    pub(super) fn new(lines: &'a Lines<'a>, line: usize, table: &'a DeTable<'a>) -> Fields<'a> {
        let left = table.iter().map(|(key, value)| {
            (&**key.get_ref(), Stated { value: value.get_ref(), line: lines.at(key.span().start) })
        });
        Fields { lines, line, left: left.collect(), asked: Vec::new(), problems: Vec::new() }
    }

    pub(super) fn fail(&mut self, line: usize, why: impl Display) {
        self.problems.push(Problem::new(line, why));
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.left.contains_key(key)
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.problems.is_empty()
    }

    /// Notes a problem if the key is missing.
    pub(super) fn require(&mut self, key: &str) {
        if !self.has(key) {
            self.fail(self.line, format_args!("this entry needs `{key}`"));
        }
    }

    /// The key's value, if it is there and `read` accepts it.
    pub(super) fn take<T, E: Display>(
        &mut self,
        key: &'static str,
        read: impl FnOnce(&'a DeValue<'a>) -> Result<T, E>,
    ) -> Option<Stated<T>> {
        self.asked.push(key);
        let Stated { value, line } = self.left.remove(key)?;
        let value = read(value).map_err(|why| self.fail(line, format_args!("`{key}`: {why}")));
        Some(Stated { value: value.ok()?, line })
    }

    pub(super) fn text(&mut self, key: &'static str) -> Option<Stated<&'a str>> {
        self.take(key, |value| value.as_str().ok_or("expected a text in quotes"))
    }

    pub(super) fn flag(&mut self, key: &'static str) -> bool {
        let read = |value: &DeValue<'_>| value.as_bool().ok_or("expected true or false");
        self.take(key, read).is_some_and(|flag| flag.value)
    }

    pub(super) fn count<T: TryFrom<i64>>(&mut self, key: &'static str) -> Option<Stated<T>> {
        self.take(key, |value| {
            let number = scalar(value).and_then(|text| text.trim().parse::<i64>().ok());
            let number = number.filter(|number| *number > 0).ok_or("expected a number from 1")?;
            T::try_from(number).map_err(|_| "the number is too large")
        })
    }

    /// A list of texts, or one text, each as `read` makes it.
    pub(super) fn list<T, E: Display>(
        &mut self,
        key: &'static str,
        read: impl Fn(&str) -> Result<T, E>,
    ) -> Vec<T> {
        let item = |value: &DeValue<'_>| {
            let text = value.as_str().ok_or("expected a list of texts in quotes")?;
            read(text).map_err(|why| format!("{text:?}: {why}"))
        };
        let all = self.take(key, |value| match value.as_array() {
            Some(items) if items.is_empty() => Err("the list is empty".to_owned()),
            Some(items) => items.iter().map(|one| item(one.get_ref())).collect(),
            None => item(value).map(|one| vec![one]),
        });
        all.map(|all| all.value).unwrap_or_default()
    }

    /// The tables of `[[key]]`, or the one of `[key]`.
    pub(super) fn tables(&mut self, key: &'static str) -> Vec<Fields<'a>> {
        let (lines, line) = (self.lines, self.left.get(key).map_or(0, |one| one.line));
        let tables = self.take(key, |value| {
            let tables = match value {
                DeValue::Table(table) => Some(vec![Fields::new(lines, line, table)]),
                DeValue::Array(items) => (items.iter())
                    .map(|it| {
                        Some(Fields::new(
                            lines,
                            lines.at(it.span().start),
                            it.get_ref().as_table()?,
                        ))
                    })
                    .collect(),
                _ => None,
            };
            tables.ok_or_else(|| format!("begin each entry with the line [[{key}]]"))
        });
        tables.map(|tables| tables.value).unwrap_or_default()
    }

    /// The values of a table. A name with dots means the same with quotes and without.
    pub(super) fn values(&mut self, key: &'static str) -> BTreeMap<String, Stated<String>> {
        let mut values = BTreeMap::new();
        let read = |value: &'a DeValue<'a>| value.as_table().ok_or("expected a table of names");
        if let Some(table) = self.take(key, read) {
            self.flatten("", table.value, &mut values);
        }
        values
    }

    fn flatten(
        &mut self,
        prefix: &str,
        table: &DeTable<'_>,
        values: &mut BTreeMap<String, Stated<String>>,
    ) {
        for (key, value) in table {
            let name = format!("{prefix}{}", key.get_ref());
            let line = self.lines.at(key.span().start);
            let text = match value.get_ref() {
                DeValue::Table(inner) => {
                    self.flatten(&format!("{name}."), inner, values);
                    continue;
                }
                DeValue::Array(items) => {
                    let items = items.iter().map(|item| scalar(item.get_ref()));
                    items.collect::<Option<Vec<_>>>().map(|items| items.join(","))
                }
                other => scalar(other),
            };
            let Some(value) = text else {
                let expected = "a text, a number of 64 bits, true, false, or a list of those";
                self.fail(line, format_args!("`{name}`: expected {expected}"));
                continue;
            };
            if let Some(other) = values.insert(name.clone(), Stated { value, line }) {
                let (first, second) = (line.min(other.line), line.max(other.line));
                self.fail(second, format_args!("`{name}` is also in line {first}; keep one"));
            }
        }
    }

    /// Takes all other keys that are wanted, as text.
    pub(super) fn take_others(
        &mut self,
        is_wanted: impl Fn(&str, &DeValue<'_>) -> bool,
    ) -> Vec<(&'a str, Stated<String>)> {
        let taken = self.left.extract_if(.., |key, one| is_wanted(key, one.value));
        let text = |one: Stated<&DeValue<'_>>| Stated {
            value: scalar(one.value).unwrap_or_default(),
            line: one.line,
        };
        taken.map(|(key, one)| (key, text(one))).collect()
    }

    /// All problems, with one for each key that was not taken. `more` continues the known keys.
    pub(super) fn finish(mut self, more: &str) -> Vec<Problem> {
        for (key, Stated { line, .. }) in self.left {
            let why = format!("unknown key `{key}`; expected {}{more}", self.asked.join(", "));
            self.problems.push(Problem::new(line, why));
        }
        self.problems
    }
}

fn scalar(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => {
            i64::from_str_radix(number.as_str(), number.radix()).ok().map(|it| it.to_string())
        }
        DeValue::Float(number) => Some(number.as_str().to_owned()),
        DeValue::Boolean(truth) => Some(truth.to_string()),
        _ => None,
    }
}
