//! Tests of the authorizer.
