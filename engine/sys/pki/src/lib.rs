//! The functions of OpenSSL for certificates that the `openssl` crate does not bind.

mod validator;

pub use validator::{Lists, Refusal, Validator, has_signed};

/// Most functions of OpenSSL return 1 for success.
fn check(status: std::ffi::c_int) -> Result<(), openssl::error::ErrorStack> {
    if status == 1 { Ok(()) } else { Err(openssl::error::ErrorStack::get()) }
}
