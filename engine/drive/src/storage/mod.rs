//! The data directory: what is in it, who may use it, its recovery, and how its files are changed.

pub(crate) mod aligned;
pub(crate) mod directories;
pub(crate) mod directory;
pub(crate) mod failure;
pub(crate) mod fd_cache;
pub(crate) mod format;
pub(crate) mod identity;
pub(crate) mod journal_size;
pub(crate) mod kept;
pub(crate) mod layout;
pub(crate) mod membership;
mod meta_file;
pub(crate) mod meta_properties;
mod orphans;
pub(crate) mod quarantine;
mod read_files;
pub(crate) mod recovery;
pub(crate) mod replace;
pub(crate) mod reserve;
mod salvage;
pub(crate) mod segment_file;
pub(crate) mod shared_flush;
pub(crate) mod spares;
pub(crate) mod spliced;
pub(crate) mod sweep;
pub(crate) mod unsynced;
pub(crate) mod upgrade;
