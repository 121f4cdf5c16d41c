//! Tests of the whole module, by subject.

mod alter;
mod changes;
mod decide;
mod directories;
mod foreign;
mod grow;
mod holding;
mod record;
mod register;
mod replay;
mod snapshot;
mod tiering;
