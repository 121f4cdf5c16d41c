//! Protobuf.

use std::sync::Arc;

use crate::schema::{Reference, Schema, SchemaError};

pub(crate) fn parse(_: &str, _: &[Reference<'_>]) -> Result<Arc<dyn Schema>, SchemaError> {
    Err(SchemaError::Invalid("Protobuf is not supported".to_owned()))
}
