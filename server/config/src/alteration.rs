//! Applies the changes of clients to the settings of a topic, group or broker. The rules are
//! those of Kafka's `ConfigurationControlManager`.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::setting::{Kind, Setting};

/// A change of one setting. Kafka's `AlterConfigOp`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterOp {
    /// Set it to this value.
    Set(String),
    /// Remove it, so that the default applies.
    Delete,
    /// Add these comma-separated items to its list.
    Append(String),
    /// Remove these items from its list.
    Subtract(String),
}

/// Why a change cannot be made; Kafka's INVALID_CONFIG. `Display` is the error message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Can't {op} to key {name} because its type is not LIST. Set it as a whole.")]
pub struct NotAList {
    op: &'static str,
    name: String,
}

/// The settings after the changes. `find` looks a setting up by its name.
///
/// # Errors
/// A change adds items to a setting that is not a list, or removes them.
pub fn apply(
    find: impl Fn(&str) -> Option<&'static Setting>,
    set: &BTreeMap<String, String>,
    changes: &[(String, AlterOp)],
) -> Result<BTreeMap<String, String>, NotAList> {
    let mut after = set.clone();
    for (name, change) in changes {
        let items = |op| {
            let setting = find(name).filter(|setting| matches!(setting.kind, Kind::List(_)));
            let setting = setting.ok_or_else(|| NotAList { op, name: name.clone() })?;
            Ok(parts(set.get(name).map(String::as_str).or(setting.default).unwrap_or_default()))
        };
        let value = match change {
            AlterOp::Set(value) => Some(value.clone()),
            AlterOp::Delete => None,
            AlterOp::Append(more) => Some(appended(items("APPEND")?, more)),
            AlterOp::Subtract(less) => Some(subtracted(items("SUBTRACT")?, less)),
        };
        match value {
            Some(value) => _ = after.insert(name.clone(), value),
            None => _ = after.remove(name),
        }
    }
    Ok(after)
}

/// What a list consists of. Blanks belong to the items here, also for Kafka; where the outcome is
/// read as a setting they do not.
fn parts(list: &str) -> Vec<&str> {
    list.split(',').filter(|part| !part.is_empty()).collect()
}

/// The items that a client names. As in Java, commas at the end count for nothing, while other
/// empty items are there, and what comes of them is refused.
fn named(items: &str) -> impl Iterator<Item = &str> {
    let nothing = items.bytes().all(|byte| byte == b',') && !items.is_empty();
    items.trim_end_matches(',').split(',').filter(move |_| !nothing)
}

fn appended<'a>(mut items: Vec<&'a str>, more: &'a str) -> String {
    let mut listed: HashSet<&str> = items.iter().copied().collect();
    items.extend(named(more).filter(|item| listed.insert(item)));
    items.join(",")
}

fn subtracted(mut items: Vec<&str>, less: &str) -> String {
    let mut times = HashMap::<&str, usize>::new();
    named(less).for_each(|item| *times.entry(item).or_default() += 1);
    items.retain(|item| match times.get_mut(*item) {
        Some(left) if *left > 0 => {
            *left -= 1;
            false
        }
        _ => true,
    });
    items.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table;

    #[test]
    fn changes() {
        let set = |value: &str| AlterOp::Set(value.to_owned());
        let append = |value: &str| AlterOp::Append(value.to_owned());
        let subtract = |value: &str| AlterOp::Subtract(value.to_owned());
        let list = "cleanup.policy";
        let table = [
            // What is set, the change, what is set after it.
            (None, set("compact"), Some("compact")),
            (Some("delete"), set("compact"), Some("compact")),
            (Some("delete"), AlterOp::Delete, None),
            (None, AlterOp::Delete, None),
            // Where nothing is set, the default counts.
            (None, append("compact"), Some("delete,compact")),
            (None, append("delete"), Some("delete")),
            (None, subtract("delete"), Some("")),
            (Some("compact"), append("delete,compact"), Some("compact,delete")),
            (Some("compact,delete"), subtract("compact"), Some("delete")),
            (Some("compact"), subtract("delete"), Some("compact")),
            (Some(""), append("compact"), Some("compact")),
            // As Java splits, and without a look at blanks.
            (Some("compact"), append(""), Some("compact,")),
            (Some("compact"), append(","), Some("compact")),
            (Some("compact"), append("delete,,"), Some("compact,delete")),
            (Some("delete"), append("compact,,delete"), Some("delete,compact,")),
            (Some("compact"), append(" compact"), Some("compact, compact")),
            (Some("compact"), subtract(" compact"), Some("compact")),
            (Some("compact"), subtract(""), Some("compact")),
            (Some("delete,delete"), subtract("delete"), Some("delete")),
        ];
        for (before, change, after) in table {
            let pair = |value: &str| (list.to_owned(), value.to_owned());
            let found = apply(
                table::find_topic,
                &before.map(pair).into_iter().collect(),
                &[(list.to_owned(), change.clone())],
            );
            let after = after.map(pair).into_iter().collect();
            assert_eq!(found, Ok(after), "{before:?} {change:?}");
        }
    }

    /// Comparing each item with each takes minutes here.
    #[test]
    fn long_lists() {
        let list = |broker| Vec::from_iter((0..200_000).map(|at| format!("{at}:{broker}")));
        let (ours, others) = (list(1).join(","), list(2).join(","));
        let both = appended(parts(&ours), &others);
        assert!(subtracted(parts(&both), &others) == ours);
    }

    #[test]
    fn only_lists_are_added_to() {
        for name in ["retention.ms", "no.such.setting"] {
            for (change, op) in [
                (AlterOp::Append("1".to_owned()), "APPEND"),
                (AlterOp::Subtract("1".to_owned()), "SUBTRACT"),
            ] {
                let changes = [(name.to_owned(), change)];
                let found = apply(table::find_topic, &BTreeMap::new(), &changes);
                assert_eq!(found, Err(NotAList { op, name: name.to_owned() }));
            }
        }
    }
}
