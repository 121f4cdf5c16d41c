//! Clients: accepting them, reading their requests, sending the responses.

pub(crate) mod accept;
pub(crate) mod close;
pub(crate) mod connection_task;
pub(crate) mod context;
pub(crate) mod frame_reader;
pub(crate) mod framing;
pub(crate) mod handoff;
pub(crate) mod lent;
pub(crate) mod local;
pub(crate) mod login;
pub(crate) mod registry;
pub(crate) mod response_queue;
pub(crate) mod response_sender;
pub(crate) mod service;
pub(crate) mod state;
