//! A registered schema, its name on the command line, and its parsed form.

use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, Mutex, PoisonError};

use corelog_schema::framing::SchemaId;
use corelog_schema::references::{Dependencies, Link, Target};
use corelog_schema::{Format, Schema};
use corelog_wire::keys::partition_of;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Registry, encoded, found};
use crate::failure::Failure;
use crate::format::Encoding;

/// The worst schema takes hundreds of megabytes to parse, and the console runs many commands.
static PARSING: Mutex<()> = Mutex::new(());

/// A version with the API's field names. A schema that was found by id may lack the first three.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Version {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) subject: String,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) version: i32,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) id: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) guid: Option<String>,
    #[serde(default = "avro")]
    pub(crate) schema_type: String,
    #[serde(default, deserialize_with = "null_as_empty", skip_serializing_if = "Vec::is_empty")]
    pub(crate) references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) metadata: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rule_set: Option<Value>,
    pub(crate) schema: String,
    #[serde(default)]
    pub(crate) deleted: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Reference {
    pub(crate) name: String,
    pub(crate) subject: String,
    pub(crate) version: i32,
}

/// The format of a schema whose registry names none.
pub(crate) fn avro() -> String {
    Format::Avro.name().to_owned()
}

fn is_zero(number: &i32) -> bool {
    *number == 0
}

fn null_as_empty<'de, D: serde::Deserializer<'de>>(input: D) -> Result<Vec<Reference>, D::Error> {
    Option::deserialize(input).map(Option::unwrap_or_default)
}

/// `SUBJECT` for the latest version, or `SUBJECT@VERSION`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    pub(crate) subject: String,
    pub(crate) version: Option<i32>,
}

impl FromStr for Name {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Name, Self::Err> {
        let (subject, version) = match text.rsplit_once('@') {
            Some((subject, "latest")) => (subject, None),
            Some((subject, number)) if number.bytes().all(|byte| byte.is_ascii_digit()) => {
                let number = number.parse().ok().filter(|number| *number > 0);
                (subject, Some(number.ok_or("a version is `latest` or a number from 1")?))
            }
            _ => (text, None),
        };
        match subject {
            "" => Err("the subject is empty"),
            _ => Ok(Name { subject: subject.to_owned(), version }),
        }
    }
}

/// `:.name:` for a subject of that context, and nothing for one of the default context.
pub(crate) fn context(subject: &str) -> &str {
    let end = subject.strip_prefix(":.").and_then(|rest| rest.find(':')).filter(|at| *at > 0);
    end.map_or("", |at| &subject[..at + 3])
}

/// The subject that `target` means in a reference from a schema of `subject`.
pub(crate) fn within(subject: &str, target: &str) -> String {
    match target.strip_prefix(":.") {
        Some(rest) => rest.strip_prefix(':').unwrap_or(target).to_owned(),
        None => format!("{}{target}", context(subject)),
    }
}

pub(crate) fn guid_bytes(guid: &str) -> Option<[u8; 16]> {
    Encoding::Hex.decode(guid.replace('-', "").as_bytes()).ok()?[..].try_into().ok()
}

fn guid_text(guid: [u8; 16]) -> String {
    let hex = format!("{:032x}", u128::from_be_bytes(guid));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

impl Version {
    /// The body of a registration or a check.
    pub(crate) fn request(&self) -> Value {
        let mut body = json!({"schema": self.schema, "schemaType": self.schema_type});
        let references = Some(json!(self.references)).filter(|_| !self.references.is_empty());
        for (name, part) in
            [("references", &references), ("metadata", &self.metadata), ("ruleSet", &self.rule_set)]
        {
            if let Some(part) = part {
                body[name] = part.clone();
            }
        }
        body
    }

    /// Tells two schemas with one id apart. Kafka's hash of keys is the same in every release.
    pub(crate) fn checksum(&self) -> i32 {
        partition_of(self.schema.as_bytes(), i32::MAX)
    }

    /// The subjects and the versions that this version refers to directly.
    pub(crate) fn targets(&self) -> impl Iterator<Item = (String, i32)> {
        self.references.iter().map(|it| (within(&self.subject, &it.subject), it.version))
    }

    /// Parses the schema with the versions that `find` gives for its references.
    pub(crate) fn parse(
        &self,
        mut find: impl FnMut(&str, i32) -> Result<Version, Failure>,
    ) -> Result<Arc<dyn Schema>, Failure> {
        let invalid = |why: &dyn fmt::Display| Failure::BadSchema(format!("{self}: {why}"));
        let format = Format::from_name(&self.schema_type)
            .ok_or_else(|| invalid(&format_args!("unknown type {}", self.schema_type)))?;
        let target = |link: &Link| {
            let found = find(&link.subject, link.version)?;
            let found = Version { subject: link.subject.clone(), ..found };
            Ok(Target { links: found.links(), schema: Arc::new(found.schema) })
        };
        let dependencies = Dependencies::resolve(&self.links(), target, |why| invalid(&why))?;
        let _alone = PARSING.lock().unwrap_or_else(PoisonError::into_inner);
        dependencies.parse(format, &self.schema).map_err(|error| invalid(&error))
    }

    fn links(&self) -> Vec<Link> {
        let names = self.references.iter().map(|it| it.name.clone());
        let links = names.zip(self.targets());
        links.map(|(name, (subject, version))| Link { name, version, subject }).collect()
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.version, self.id) {
            (0, 0) => write!(f, "the schema"),
            (0, id) => write!(f, "schema {id}"),
            (version, _) => write!(f, "version {version} of `{}`", self.subject),
        }
    }
}

impl Registry {
    pub(crate) fn parse(&mut self, version: &Version) -> Result<Arc<dyn Schema>, Failure> {
        version.parse(|subject, number| self.version(subject, Some(number)))
    }

    /// The schema with an id or a GUID. `subject`, or a context, says where an id counts.
    pub(crate) fn by_id(&mut self, id: SchemaId, subject: &str) -> Result<Version, Failure> {
        let id = match id {
            SchemaId::Guid(guid) => return self.by_guid(&guid_text(guid)),
            SchemaId::Id(id) => id,
        };
        let mut ask = |subject: &str| match subject {
            "" => self.get::<Version>(&format!("/schemas/ids/{id}")),
            _ => self.get(&format!("/schemas/ids/{id}?subject={}", encoded(subject))),
        };
        // Other name strategies register under other subjects.
        let mut version = found(ask(subject))?.map_or_else(|| ask(context(subject)), Ok)?;
        if version.subject.is_empty() {
            context(subject).clone_into(&mut version.subject);
        }
        Ok(Version { id, ..version })
    }

    fn by_guid(&mut self, guid: &str) -> Result<Version, Failure> {
        #[derive(Deserialize)]
        struct Place {
            context: String,
        }
        let mut version: Version = self.get(&format!("/schemas/guids/{guid}"))?;
        if !version.references.is_empty() && version.subject.is_empty() {
            let places: Vec<Place> = self.get(&format!("/schemas/guids/{guid}/ids"))?;
            if let Some(place) = places.first().filter(|place| place.context != ".") {
                version.subject = format!(":{}:", place.context);
            }
        }
        Ok(version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_ends_in_a_version_only_if_that_is_one() {
        for (text, expected) in [
            ("a", Some(("a", None))),
            (":.x:a@3", Some((":.x:a", Some(3)))),
            ("a@b", Some(("a@b", None))),
            ("a@1@latest", Some(("a@1", None))),
            ("a@0", None),
            ("a@", None),
            ("@1", None),
        ] {
            let name = text.parse::<Name>().ok();
            assert_eq!(name.as_ref().map(|it| (it.subject.as_str(), it.version)), expected);
        }
    }

    #[test]
    fn references_stay_in_their_context() {
        for (subject, target, expected) in [
            ("a", "b", "b"),
            (":.x:a", "b", ":.x:b"),
            (":.x:a", ":.y:b", ":.y:b"),
            (":.x:a", ":.:b", "b"),
            (":.:a", "b", "b"),
        ] {
            assert_eq!(within(subject, target), expected);
        }
    }

    #[test]
    fn guids_are_read_as_printed() {
        let guid = *b"\x00123456789abcde\xff";
        assert_eq!(guid_text(guid), "00313233-3435-3637-3839-6162636465ff");
        assert_eq!(guid_bytes(&guid_text(guid)), Some(guid));
        assert_eq!(guid_bytes("00"), None);
    }

    #[test]
    fn an_endless_chain_of_references_is_refused() {
        let link = |version: i32| Version {
            schema_type: avro(),
            references: vec![Reference { name: version.to_string(), subject: "s".into(), version }],
            ..Version::default()
        };
        let failure = link(1).parse(|_, number| Ok(link(number + 1))).expect_err("endless");
        assert!(failure.to_string().contains("more than 1000 references"), "{failure}");
    }
}
