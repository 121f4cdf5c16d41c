//! The bodies of responses, with their fields in Confluent's order.

use corelog_schema::Format;
use serde::Serialize;

use super::call::Call;
use crate::contract::Contract;
use crate::definition::{Definition, Reference, print_guid};
use crate::error::{Code, Result};
use crate::state::Entry;
use crate::subject::{self, DEFAULT_CONTEXT};

/// A body. An empty one has the status 204.
pub(super) type Reply = Result<Vec<u8>>;

pub(super) fn json(value: impl Serialize) -> Reply {
    Ok(serde_json::to_vec(&value).expect("a response is JSON"))
}

/// A JSON object whose fields stay in the order of their addition.
pub(super) struct Object(Vec<u8>);

impl Object {
    pub(super) fn with_capacity(bytes: usize) -> Object {
        Object(Vec::with_capacity(bytes))
    }

    pub(super) fn field(&mut self, name: &str, value: impl Serialize) -> &mut Object {
        self.0.push(if self.0.is_empty() { b'{' } else { b',' });
        for part in ["\"", name, "\":"] {
            self.0.extend_from_slice(part.as_bytes());
        }
        serde_json::to_writer(&mut self.0, &value).expect("a response is JSON");
        self
    }

    pub(super) fn optional(&mut self, name: &str, value: Option<impl Serialize>) -> &mut Object {
        if let Some(value) = value {
            self.field(name, value);
        }
        self
    }

    /// The object must have a field.
    pub(super) fn end(&mut self) -> Vec<u8> {
        self.0.push(b'}');
        std::mem::take(&mut self.0)
    }
}

/// A version as the parameters `format` and `referenceFormat` want it.
pub(super) struct View {
    entry: Entry,
    formatted: Option<String>,
    qualified: Option<Vec<Reference>>,
    /// Omits what old clients refuse. Metadata and rules stay: a client must not miss them.
    is_legacy: bool,
}

impl View {
    pub(super) fn plain(call: &Call, entry: Entry) -> View {
        let is_legacy = call.registry.settings.has_legacy_responses;
        View { entry, formatted: None, qualified: None, is_legacy }
    }

    /// Refuses what no view can show. A registration must know before it writes.
    pub(super) fn check(call: &Call) -> Result<()> {
        if call.all("findTags").any(|tag| !tag.is_empty()) {
            return Code::NotPermitted.refuse("Corelog does not support findTags.");
        }
        if call.text("format").is_some_and(|format| format.eq_ignore_ascii_case("logical")) {
            return Code::NotPermitted.refuse("Corelog does not support format=logical.");
        }
        Ok(())
    }

    /// As in Confluent's registry, the format of another schema type gives the stored text. So
    /// does a version that our parser refuses.
    pub(super) async fn of(call: &Call, entry: Entry) -> Result<View> {
        View::check(call)?;
        let mut view = View::plain(call, entry);
        if let Some(format) = call.text("format").filter(|format| !format.trim().is_empty()) {
            let (entry, format) = (view.entry.clone(), format.to_ascii_lowercase());
            let job = call.registry.compute(move |all| {
                Ok(all.stored(&entry).ok().and_then(|schema| schema.formatted(&format)))
            });
            view.formatted = job.await?;
        }
        let context = subject::context(&view.entry.subject);
        if call.text("referenceFormat") == Some("qualified") && context != DEFAULT_CONTEXT {
            let mut references = view.definition().references.to_vec();
            for reference in &mut references {
                reference.subject = subject::within(context, &reference.subject);
            }
            view.qualified = Some(references);
        }
        Ok(view)
    }

    fn definition(&self) -> &Definition {
        &self.entry.version.definition
    }

    pub(super) fn text(&self) -> &str {
        self.formatted.as_deref().unwrap_or(&self.definition().text)
    }

    /// For `/subjects/{subject}/versions/{version}` and lists.
    pub(super) fn version(&self) -> Object {
        let (mut object, version) = (self.object(), &self.entry.version);
        object.field("subject", &*self.entry.subject).field("version", version.number);
        self.kind(object.field("id", version.id));
        self.parts(&mut object);
        self.history(object.field("schema", self.text()));
        object
    }

    /// For a registration.
    pub(super) fn registered(&self) -> Vec<u8> {
        let (mut object, version) = (self.object(), &self.entry.version);
        if self.is_legacy && self.definition().contract() == Contract::NONE {
            return object.field("id", version.id).end();
        }
        self.kind(object.field("id", version.id).field("version", version.number));
        self.parts(&mut object);
        object.field("schema", self.text()).end()
    }

    /// For `/schemas/ids/{id}`, and without `is_placed` for a GUID.
    pub(super) fn schema(&self, is_placed: bool, highest_id: Option<i32>) -> Vec<u8> {
        let mut object = self.object();
        if is_placed && !self.is_legacy {
            object.field("subject", &*self.entry.subject);
            object.field("version", self.entry.version.number);
            // Confluent sends no id, but its Python client needs one for `use.schema.id`.
            object.field("id", self.entry.version.id);
        }
        self.kind(&mut object);
        self.parts(object.field("schema", self.text()));
        self.history(object.optional("maxId", highest_id));
        object.end()
    }

    fn object(&self) -> Object {
        Object::with_capacity(self.text().len() * 5 / 4 + 256)
    }

    fn kind(&self, object: &mut Object) {
        let Definition { guid, format, .. } = *self.definition();
        object.optional("guid", (!self.is_legacy).then(|| print_guid(guid)));
        let is_implied = self.is_legacy && format == Format::Avro;
        object.optional("schemaType", (!is_implied).then_some(format.name()));
    }

    fn parts(&self, object: &mut Object) {
        let references = self.qualified.as_deref().unwrap_or(&self.definition().references);
        object.optional("references", Some(references).filter(|all| !all.is_empty()));
        object.optional("metadata", self.definition().contract().metadata.as_ref());
        object.optional("ruleSet", self.definition().contract().rule_set.as_ref());
    }

    fn history(&self, object: &mut Object) {
        let version = &self.entry.version;
        object.optional("ts", (!self.is_legacy).then_some(version.timestamp));
        object.optional("deleted", Some(version.is_deleted).filter(|is| *is || !self.is_legacy));
    }
}
