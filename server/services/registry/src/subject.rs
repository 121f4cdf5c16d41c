//! Names of subjects. `:.name:subject` lies in the context `.name`, any other in the context `.`.
//!
//! A *scope* is what a config or a mode applies to: a subject, a context (`:.name:`), or, with the
//! empty name, the registry.

pub(crate) use corelog_metadata::metadata::name::of_subject as topic;

use crate::error::{Code, Result};
use crate::limits::{CONTEXT_BYTES, SUBJECT_BYTES};

pub(crate) const DEFAULT_CONTEXT: &str = ".";

/// The context of `:*:subject`.
pub(crate) const ANY_CONTEXT: &str = "*";

/// The scope whose config and mode all contexts inherit.
pub(crate) const GLOBAL: &str = ":.__GLOBAL:";

/// The context and the name within the context.
pub(crate) fn split(subject: &str) -> (&str, &str) {
    match is_qualified(subject) {
        true => subject[1..].split_once(':').unwrap_or((&subject[1..], "")),
        false => (DEFAULT_CONTEXT, subject),
    }
}

pub(crate) fn context(subject: &str) -> &str {
    split(subject).0
}

pub(crate) fn join(context: &str, name: &str) -> String {
    // Without the prefix, `:.:` and `:.a:b` would turn into a subject of the context `.a`.
    match context == DEFAULT_CONTEXT && !is_qualified(name) {
        true => name.to_owned(),
        false => format!(":{context}:{name}"),
    }
}

fn is_qualified(subject: &str) -> bool {
    subject.starts_with(":.") || subject.starts_with(":*:")
}

/// The one spelling of `subject`, which lies in `context` unless the name has its own context.
pub(crate) fn within(context: &str, subject: &str) -> String {
    let (context, name) = if is_qualified(subject) { split(subject) } else { (context, subject) };
    join(context, name)
}

pub(crate) fn normalize(subject: &str) -> String {
    within(DEFAULT_CONTEXT, subject)
}

/// Whether the scope is a context or the registry.
pub(crate) fn is_wide(scope: &str) -> bool {
    split(scope).1.is_empty()
}

pub(crate) fn covers(scope: &str, subject: &str) -> bool {
    match is_wide(scope) {
        true => scope.is_empty() || scope == GLOBAL || context(scope) == context(subject),
        false => scope == subject,
    }
}

/// Whether the subject lies in the context of `prefix`, and starts with the rest of `prefix`.
pub(crate) fn has_prefix(subject: &str, prefix: &str) -> bool {
    let ((context, name), (wanted, start)) = (split(subject), split(prefix));
    (wanted == ANY_CONTEXT || wanted == context) && name.starts_with(start)
}

/// Refuses a name that can have no config or mode.
pub(crate) fn check_scope(scope: &str) -> Result<()> {
    let (context, name) = split(scope);
    let why = if scope.len() > SUBJECT_BYTES {
        format!("has {} bytes, and the limit is {SUBJECT_BYTES}", scope.len())
    } else if context.len() > CONTEXT_BYTES {
        format!("has a context of {} bytes, and the limit is {CONTEXT_BYTES}", context.len())
    } else if scope.chars().any(char::is_control) {
        format!("{scope:?} has a control character")
    } else if context == ANY_CONTEXT || matches!(name, "__GLOBAL" | "__EMPTY") {
        format!("'{scope}' is reserved")
    } else {
        return Ok(());
    };
    Code::InvalidSubject.refuse(format!("The subject's name {why}."))
}

/// Refuses a name that can have no schema.
pub(crate) fn check(subject: &str) -> Result<()> {
    check_scope(subject)?;
    if is_wide(subject) || subject.starts_with(GLOBAL) {
        let why = format!("'{subject}' can hold a config or a mode, but no schema.");
        return Code::InvalidSubject.refuse(why);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_one_spelling_a_context_and_a_topic() {
        for (given, name, in_context, acl) in [
            ("a-value", "a-value", ".", "a"),
            (":.:a-key", "a-key", ".", "a"),
            (":.x:a-value", ":.x:a-value", ".x", ":.x:a"),
            (":.x", ":.x:", ".x", ":.x:"),
            (":.::.x:a", ":.::.x:a", ".", ":.::.x:a"),
            (":x:dir/a.proto", ":x:dir/a.proto", ".", ":x:dir/a.proto"),
            ("-value", "-value", ".", "-value"),
        ] {
            assert_eq!(normalize(given), name);
            assert_eq!(normalize(name), name);
            assert_eq!((context(name), topic(name)), (in_context, acl));
        }
    }
}
