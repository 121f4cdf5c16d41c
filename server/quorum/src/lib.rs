//! The controllers' consensus: storage, transport and voter changes around openraft, and the driver
//! of the core's controller.
#![allow(unused_variables, dead_code)]

pub mod host;
pub mod options;

pub use host::{Handle, Running, Service, start};
pub use options::{Founding, Options};
