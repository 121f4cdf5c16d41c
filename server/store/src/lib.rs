//! The object store of tiered storage and backups: S3, GCS, Azure, or a directory.
//!
//! A [`Store`] performs operations on threads of its own. Retries and all decisions belong to the
//! machines that ask for the operations (docs/reference/stores.md).

mod bucket;
mod clients;
mod credentials;
mod directory;
mod drafts;
mod environment;
mod failure;
mod gate;
mod host;
mod limits;
mod listings;
mod read_back;
mod store;
#[cfg(test)]
mod tests;
mod transport;

pub use environment::hide_keys;
pub use host::host_catalog;
pub use store::Store;
