//! Places and names in messages, cut to a length that a person can read.

use std::fmt;

use crate::schema::SchemaError;

/// Prints the start of a long text, with control characters escaped.
pub(super) struct Clipped<'a>(pub(super) &'a str);

impl fmt::Display for Clipped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const CHARACTERS: usize = 200;
        let mut characters = self.0.chars();
        for character in characters.by_ref().take(CHARACTERS) {
            match character.is_control() {
                true => write!(f, "{}", character.escape_default())?,
                false => write!(f, "{character}")?,
            }
        }
        f.write_str(if characters.next().is_some() { "..." } else { "" })
    }
}

/// Joins field names and subscripts, outermost first: `lines[2].price`.
pub(super) fn join<S: AsRef<str>>(steps: &[S]) -> String {
    const SHOWN: usize = 32;
    let hidden = steps.len().saturating_sub(SHOWN);
    let mut path = String::from(if hidden > 0 { ".." } else { "" });
    for step in steps[hidden..].iter().map(AsRef::as_ref) {
        if !path.is_empty() && !step.starts_with('[') {
            path.push('.');
        }
        path += &Clipped(step).to_string();
    }
    path
}

/// An error that collects its path while it returns, so that success pays nothing for the path.
#[derive(Debug)]
pub(super) struct Fault {
    error: SchemaError,
    /// Innermost first.
    steps: Vec<String>,
}

impl Fault {
    pub(super) fn invalid(why: impl Into<String>) -> Fault {
        SchemaError::Invalid(why.into()).into()
    }

    pub(super) fn limit(why: String) -> Fault {
        SchemaError::Limit(why).into()
    }

    pub(super) fn is_limit(&self) -> bool {
        matches!(self.error, SchemaError::Limit(_))
    }

    pub(super) fn depth(&self) -> usize {
        self.steps.len()
    }

    pub(super) fn within(mut self, step: &str) -> Fault {
        self.steps.push(Clipped(step).to_string());
        self
    }
}

impl From<SchemaError> for Fault {
    fn from(error: SchemaError) -> Fault {
        Fault { error, steps: Vec::new() }
    }
}

impl From<Fault> for SchemaError {
    fn from(Fault { mut error, mut steps }: Fault) -> SchemaError {
        if !steps.is_empty() {
            steps.reverse();
            let (SchemaError::Invalid(why) | SchemaError::Limit(why)) = &mut error;
            *why = format!("field '{}': {why}", join(&steps));
        }
        error
    }
}
