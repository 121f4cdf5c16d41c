//! Handshakes in memory between servers and clients with each kind of store.
