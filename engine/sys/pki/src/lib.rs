//! The functions of OpenSSL for certificates and keystores that the `openssl` crate does not bind.

mod password;
mod validator;

pub use password::{has_valid_mac, password_cipher};
pub use validator::{Lists, Refusal, Validator, has_signed};

/// Most functions of OpenSSL return 1 for success.
fn check(status: std::ffi::c_int) -> Result<(), openssl::error::ErrorStack> {
    if status == 1 { Ok(()) } else { Err(openssl::error::ErrorStack::get()) }
}
