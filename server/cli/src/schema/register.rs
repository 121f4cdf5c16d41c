//! `corelog schema register` and `corelog schema check`

use std::fmt;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use serde::{Deserialize, Serialize};

use super::arguments::{RegistryArguments, subject};
use super::file::FileFlags;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::print;
use crate::registry::{Name, Registry, Version, encoded, found};

const INCOMPATIBLE: u8 = 10;

#[derive(Debug, Args)]
pub(crate) struct RegisterArguments {
    /// TOPIC-value or TOPIC-key for a topic's records
    #[arg(value_parser = subject)]
    subject: String,
    #[command(flatten)]
    candidate: Candidate,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// Test against the versions that this subject's level names, or against one version
    #[arg(value_name = "SUBJECT[@VERSION]")]
    name: Name,
    #[command(flatten)]
    candidate: Candidate,
}

#[derive(Debug, Args)]
struct Candidate {
    /// The schema, or - for standard input
    file: PathBuf,
    #[command(flatten)]
    flags: FileFlags,
    /// Normalize the schema, so that two spellings get one id
    #[arg(long)]
    normalize: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Deserialize, Serialize)]
struct Registered {
    #[serde(skip_deserializing)]
    subject: String,
    /// Only Confluent 8 and Corelog respond with the version.
    version: Option<i32>,
    id: i32,
}

#[derive(Deserialize)]
struct Response {
    is_compatible: bool,
    messages: Option<Vec<String>>,
}

#[derive(Serialize)]
struct Verdict {
    subject: String,
    /// Whether the subject has a version.
    exists: bool,
    is_compatible: bool,
    reasons: Vec<String>,
}

impl Candidate {
    /// Without the flag, the subject's config decides.
    fn query(&self) -> &'static str {
        if self.normalize { "?normalize=true" } else { "" }
    }

    fn test(
        &self,
        registry: &mut Registry,
        draft: &Version,
        number: Option<i32>,
    ) -> Result<Verdict, Failure> {
        let subject = draft.subject.clone();
        let path = format!(
            "/compatibility/subjects/{}/versions{}?verbose=true{}",
            encoded(&subject),
            number.map(|number| format!("/{number}")).unwrap_or_default(),
            self.query().replace('?', "&"),
        );
        let Response { is_compatible, messages } = registry.post(&path, &draft.request())?;
        let exists = found(registry.version(&subject, None))?.is_some();
        let reasons = messages.iter().flatten().filter_map(|message| reason(message)).collect();
        Ok(Verdict { subject, exists, is_compatible, reasons })
    }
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

pub(super) fn run(arguments: &RegisterArguments) -> Result<(), Failure> {
    let RegisterArguments { subject, candidate } = arguments;
    let mut registry = candidate.registry.open()?;
    let draft = candidate.flags.read(&candidate.file, subject, &mut registry)?;
    let (path, query) = (format!("/subjects/{}", encoded(subject)), candidate.query());
    let mut registered: Registered =
        match registry.post(&format!("{path}/versions{query}"), &draft.request()) {
            Err(Failure::RegistryRefused(refusal)) if refusal.status == 409 => {
                let reasons = candidate.test(&mut registry, &draft, None).map(|it| it.reasons);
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
    print(candidate.registry.output, &Registered { subject: subject.clone(), ..registered })
}

pub(super) fn check(arguments: &CheckArguments) -> Result<ExitCode, Failure> {
    let CheckArguments { name, candidate } = arguments;
    let mut registry = candidate.registry.open()?;
    let draft = candidate.flags.read(&candidate.file, &name.subject, &mut registry)?;
    let verdict = candidate.test(&mut registry, &draft, name.version)?;
    // The verdict counts, even if nobody reads the reasons.
    let printed = print(candidate.registry.output, &verdict);
    printed.or_else(|failure| if failure.is_closed_pipe() { Ok(()) } else { Err(failure) })?;
    Ok(if verdict.is_compatible { ExitCode::SUCCESS } else { INCOMPATIBLE.into() })
}

impl fmt::Display for Registered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version.map_or("a version".to_owned(), |it| format!("version {it}"));
        write!(f, "the schema is {version} of `{}`, with id {}", Escaped(&self.subject), self.id)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = Escaped(&self.subject);
        match (self.is_compatible, self.exists) {
            (true, true) => write!(f, "compatible with `{subject}`")?,
            (true, false) => write!(f, "valid; `{subject}` has no version to compare with")?,
            (false, _) => write!(f, "`{subject}` would refuse the schema")?,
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
