//! The steps that ShareFetch and ShareAcknowledge are made of, and the view of a group's queues.

pub(crate) mod acknowledge;
pub(crate) mod acquire;
pub(crate) mod queues;
pub(crate) mod request;
