//! Confluent's REST API.

mod dispatch;
mod openapi;
mod routes;

mod schemas;
mod server;
mod settings;
mod subjects;

mod call;
mod reply;

pub use dispatch::router;
