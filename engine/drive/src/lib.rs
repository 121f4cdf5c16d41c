//! Drives the pure core: everything that waits, has a descriptor or reads the clock is here, and no
//! decision.
//!
//! A run ([`run`](mod@run)) recovers the data directory (`storage`), then starts a thread for each
//! core (`shard`) with helper threads beside it (`threads`). A shard's thread runs a loop and tasks
//! (`runtime`), does I/O through its ring (`ring`) and serves clients (`connection`), within
//! budgets (`memory`). In a cluster it also connects to brokers and controllers (`peer`).

mod clock;
mod connection;
mod error;
mod memory;
mod peek;
mod peer;
mod recording;
mod removed;
mod ring;
mod run;
mod runtime;
mod settings;
mod shard;
mod storage;
mod threads;
mod transport;

#[cfg(test)]
#[path = "../tests/common/dir.rs"]
mod testdir;

pub use connection::close::Close;
pub use connection::context::{ConnectionContext, Listener, Liveness};
pub use connection::local::{LocalAcceptor, LocalConnection};
pub use connection::service::{Answer, Execution, Response, Service, Session};
pub use corelog_os::allocations::{heap_bytes, peak_heap_bytes};
pub use corelog_os::cpu::CoreId;
pub use corelog_os::heap::{keep_freed_memory, map_large_buffers};
pub use corelog_os::memory::Memory as MachineMemory;
pub use corelog_os::preflight::Obstacle;
pub use corelog_os::ring::Backend;
pub use error::RunError;
pub use memory::budget::Charge;
pub use memory::budgets::Payer;
pub use peek::peek;
pub use peer::link::{HandshakeStep, PeerLink};
pub use peer::protocol::{PeerFuture, PeerProtocol, PeerSession};
pub use recording::{Digest, RecordedCall, Recording, ShardRecording};
pub use run::growth::Growth;
pub use run::host::{IoChoice, check_host};
pub use run::metadata_copy::metadata_copy;
pub use run::{Ready, run};
pub use runtime::log_rate::LogRate;
pub use settings::{
    CoreSettings, DirectIo, LoginLimits, MetadataSource, ObjectStore, Roles, Settings, ShardMemory,
    ShardSettings,
};
pub use shard::handle::{PendingReply, ShardHandle};
pub use shard::stop::Stop;
pub use shard::usage::{Crossings, MemoryUsage, Usage};
pub use storage::directory::needs_buffering;
pub use storage::file_system::{file_system_id, sync_directory, sync_new_directory};
pub use storage::format::{Formatted, format, replace_metadata_directory};
pub use storage::identity::{Identity, LogDirectory, random_id};
pub use storage::kept::{find_kept, kept_by_topic, kept_sets};
pub use storage::sweep::{deletion_backlog_bytes, find_deletion_backlog};
pub use threads::abort::current_event;
pub use threads::authentication::AuthQueue;
pub use threads::store::HelperCores;
pub use transport::tls::TlsSettings;
