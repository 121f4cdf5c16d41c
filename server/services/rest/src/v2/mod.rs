//! The routes of Confluent's API v2.

pub(crate) mod consumers;
pub(crate) mod metadata;
pub(crate) mod produce;
