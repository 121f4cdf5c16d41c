//! The routes of Confluent's API v3.

pub(crate) mod acls;
pub(crate) mod clusters;
pub(crate) mod configs;
pub(crate) mod groups;
pub(crate) mod lags;
pub(crate) mod partitions;
pub(crate) mod produce;
pub(crate) mod topics;
