//! The registry's own limits (docs/reference/service-limits.md). Those of a schema are in
//! `corelog_schema`.

use std::time::Duration;

/// Bytes of a request's body: the largest schema with its escapes, metadata and rules.
pub(crate) const BODY_BYTES: usize = 4 << 20;

/// Memory for the objects, arrays and entries of a body: about 30,000 properties.
pub(crate) const STRUCTURE_BYTES: usize = 4 << 20;

/// Bytes of a subject's name with its context.
pub(crate) const SUBJECT_BYTES: usize = 1024;

/// Bytes of a context's name.
pub(crate) const CONTEXT_BYTES: usize = 255;

/// Contexts that have ever held a schema. One record has the highest id of each.
pub(crate) const CONTEXTS: usize = 10_000;

/// Entries of `GET /schemas` and `referencedby` without a `limit`, as in Confluent's registry.
pub(crate) const SCHEMAS_PAGE: usize = 1000;

/// Bytes of schemas in one response.
pub(crate) const LISTED_BYTES: usize = 16 << 20;

/// Bytes of the pairs of schemas that one transitive check compares.
pub(crate) const CHECKED_BYTES: usize = 256 << 20;

/// How long a change waits for its turn, and then how long the change is retried.
pub(crate) const WRITE_TIME: Duration = Duration::from_secs(15);

/// How long a change waits for its caller's quota.
pub(crate) const QUOTA_TIME: Duration = Duration::from_secs(10);

/// `max.message.bytes` of a new `_schemas`.
pub(crate) const BATCH_BYTES: usize = 8 << 20;
