//! Clusters of Corelog's own controllers: forming, growing and recovering them.

mod dev;
mod empty_requests;
mod format;
mod forming;
mod growth;
mod handoff;
mod late_requests;
mod links;
mod metadata_directory;
mod moving;
pub(crate) mod nodes;
mod operating;
mod readiness;
mod recover;
mod releases;
mod repairs;
mod replica_defaults;
mod replica_memory;
mod reserves;
mod resizing;
mod salvage;
mod stale_disks;
mod systemd;
pub(crate) mod verify;
mod voters;
