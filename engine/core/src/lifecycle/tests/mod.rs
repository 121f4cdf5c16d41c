//! The lifecycle's machines against a model of Kafka's controller.

pub(crate) mod controller;
mod directories;
mod evenness;
mod health;
mod log_ends;
mod membership;
mod survey;
