//! Tests through the `Schema` trait. Their JSON has single quotes, to stay readable.

mod columns;
mod compatibility;
mod limits;
mod mutation;
mod parsing;
mod records;
mod support;
