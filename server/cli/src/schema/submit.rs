//! Sends one schema to the registry, to be tested or registered.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::escape::Escaped;
use crate::failure::Failure;
use crate::registry::{Registry, Version, encoded, found};

#[derive(Deserialize, Serialize)]
pub(super) struct Registered {
    #[serde(skip_deserializing)]
    subject: String,
    /// Only Confluent 8 and Corelog respond with the version.
    pub(super) version: Option<i32>,
    pub(super) id: i32,
    /// Whether the subject had the schema before, so that nothing has changed.
    #[serde(skip_deserializing)]
    pub(super) existed: bool,
}

#[derive(Deserialize)]
struct Response {
    is_compatible: bool,
    messages: Option<Vec<String>>,
}

#[derive(Serialize)]
pub(super) struct Verdict {
    subject: String,
    /// Whether the subject has a version.
    exists: bool,
    pub(super) is_compatible: bool,
    pub(super) reasons: Vec<String>,
    /// The version that has the schema already.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<i32>,
}

/// The registry's verdict by the subject's level, or against one version.
pub(super) fn test(
    registry: &mut Registry,
    draft: &Version,
    number: Option<i32>,
    query: &str,
) -> Result<Verdict, Failure> {
    let subject = draft.subject.clone();
    let path = format!(
        "/compatibility/subjects/{}/versions{}?verbose=true{}",
        encoded(&subject),
        number.map(|number| format!("/{number}")).unwrap_or_default(),
        query.replace('?', "&"),
    );
    let Response { is_compatible, messages } = registry.post(&path, &draft.request())?;
    let exists = found(registry.version(&subject, None))?.is_some();
    let reasons = messages.iter().flatten().filter_map(|message| reason(message)).collect();
    Ok(Verdict { subject, exists, is_compatible, reasons, version: None })
}

/// The version of the draft's subject that has the draft's schema.
pub(super) fn look_up(
    registry: &mut Registry,
    draft: &Version,
    query: &str,
) -> Result<Option<Version>, Failure> {
    let path = format!("/subjects/{}{query}", encoded(&draft.subject));
    let known: Version = match registry.post(&path, &draft.request()) {
        Err(Failure::RegistryRefused(it)) if matches!(it.status, 404 | 422) => return Ok(None),
        other => other?,
    };
    // A lookup follows an alias, but also goes on to other contexts.
    let is_own = known.subject == draft.subject
        || Some(&known.subject)
            == found(registry.version(&draft.subject, None))?.map(|it| it.subject).as_ref();
    Ok(is_own.then_some(known))
}

/// A message in Confluent's notation as a sentence. `None` for the old schema's text.
fn reason(message: &str) -> Option<String> {
    let Some(fields) = message.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) else {
        return Some(message.to_owned());
    };
    let fault = || {
        let (kind, rest) = fields.strip_prefix("errorType:")?.split_once(", description:")?;
        let description = rest.rsplit_once(", additionalInfo:").map_or(rest, |(text, _)| text);
        let description = description.get(1..description.len().checked_sub(1)?)?;
        Some(format!("{description} ({})", kind.trim_matches(['\'', '"'])))
    };
    let level = fields.rsplit_once("compatibility: ").map(|(_, level)| level.trim_matches('\''));
    match fields.split_once(": ") {
        Some(("oldSchema", _)) => None,
        Some(("oldSchemaVersion", number)) => Some(format!("The old schema is version {number}")),
        Some(("validateFields", _)) => level.map(|level| format!("The level is {level}")),
        _ => fault().or_else(|| Some(message.to_owned())),
    }
}

/// Registers one schema.
pub(super) fn add(
    registry: &mut Registry,
    draft: &Version,
    query: &str,
) -> Result<Registered, Failure> {
    let subject = &draft.subject;
    let path = format!("/subjects/{}", encoded(subject));
    let mut registered: Registered =
        match registry.post(&format!("{path}/versions{query}"), &draft.request()) {
            Err(Failure::RegistryRefused(refusal)) if refusal.status == 409 => {
                let reasons = test(registry, draft, None, query).map(|it| it.reasons);
                let reasons = reasons.ok().filter(|reasons| !reasons.is_empty());
                return Err(Failure::Declined(format!(
                    "the schema is incompatible with `{subject}`: {}. Change the schema, or the \
                     level with `corelog schema level`",
                    reasons.map_or(refusal.message, |reasons| reasons.join(". "))
                )));
            }
            other => other?,
        };
    if registered.version.is_none() {
        let known = registry.post::<Registered>(&format!("{path}{query}"), &draft.request());
        registered.version = known.ok().and_then(|known| known.version);
    }
    Ok(Registered { subject: subject.clone(), ..registered })
}

impl fmt::Display for Registered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version.map_or("a version".to_owned(), |it| format!("version {it}"));
        let (subject, already) =
            (Escaped(&self.subject), if self.existed { "already " } else { "" });
        write!(f, "the schema is {already}{version} of `{subject}`, with id {}", self.id)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = Escaped(&self.subject);
        match (self.is_compatible, self.exists) {
            (true, true) => write!(f, "compatible with `{subject}`")?,
            (true, false) => write!(f, "valid; `{subject}` has no version to compare with")?,
            (false, _) if self.version.is_some() => write!(f, "incompatible with `{subject}`")?,
            (false, _) => write!(f, "`{subject}` would refuse the schema")?,
        }
        if let Some(version) = self.version {
            write!(f, "; the schema is already version {version}")?;
        }
        self.reasons.iter().try_for_each(|reason| write!(f, "\n- {}", Escaped(reason)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_become_sentences() {
        for (message, expected) in [
            ("{errorType:'A', description:'At 'x': y', additionalInfo:'x'}", Some("At 'x': y (A)")),
            ("{errorType:\"B\", description:\"A field\"}", Some("A field (B)")),
            ("{oldSchemaVersion: 2}", Some("The old schema is version 2")),
            ("{oldSchema: '{}'}", None),
            ("{validateFields: 'false', compatibility: 'FULL'}", Some("The level is FULL")),
            ("{errorType:'A', description:}", Some("{errorType:'A', description:}")),
            ("Invalid schema", Some("Invalid schema")),
        ] {
            assert_eq!(reason(message).as_deref(), expected);
        }
    }
}
