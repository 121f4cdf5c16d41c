//! The password-based encryption and integrity check of PKCS12 and PKCS#8. In PKCS12, an empty
//! password and none give different keys.

use std::ffi::{c_char, c_int, c_long, c_void};
use std::sync::OnceLock;
use std::{ptr, slice};

use foreign_types::{ForeignType, ForeignTypeRef};
use openssl::error::ErrorStack;
use openssl::pkcs12::Pkcs12Ref;
use openssl::provider::Provider;
use openssl::x509::X509Algorithm;
use openssl_sys::{PKCS12, X509_ALGOR};

use crate::check;

unsafe extern "C" {
    fn PKCS12_verify_mac(store: *mut PKCS12, password: *const c_char, length: c_int) -> c_int;
    fn d2i_X509_ALGOR(
        reused: *mut *mut X509_ALGOR,
        input: *mut *const u8,
        length: c_long,
    ) -> *mut X509_ALGOR;
    fn PKCS12_pbe_crypt(
        algorithm: *const X509_ALGOR,
        password: *const c_char,
        password_length: c_int,
        input: *const u8,
        input_length: c_int,
        output: *mut *mut u8,
        output_length: *mut c_int,
        encrypts: c_int,
    ) -> *mut u8;
    fn CRYPTO_clear_free(memory: *mut c_void, length: usize, file: *const c_char, line: c_int);
}

fn length(bytes: &[u8]) -> c_int {
    bytes.len().try_into().expect("stores and passwords are far below 2 GiB")
}

fn raw(password: Option<&str>) -> (*const c_char, c_int) {
    password.map_or((ptr::null(), 0), |text| (text.as_ptr().cast(), length(text.as_bytes())))
}

/// Whether the store has a MAC that fits its content and the password.
#[must_use]
pub fn has_valid_mac(store: &Pkcs12Ref, password: Option<&str>) -> bool {
    let (password, length) = raw(password);
    // SAFETY: The call only reads the store, and `length` bytes of the password.
    check(unsafe { PKCS12_verify_mac(store.as_ptr(), password, length) }).is_ok()
}

/// Decrypts `input`. `algorithm` is an AlgorithmIdentifier in DER.
///
/// # Errors
/// The algorithm is unknown, or the padding shows that the password is wrong.
pub fn decrypt(
    algorithm: &[u8],
    input: &[u8],
    password: Option<&str>,
) -> Result<Vec<u8>, ErrorStack> {
    // Java 8 and OpenSSL 1 encrypt certificates with RC2.
    static LEGACY: OnceLock<Option<Provider>> = OnceLock::new();
    openssl::init();
    LEGACY.get_or_init(|| Provider::try_load(None, "legacy", true).ok());
    // SAFETY: The call reads within the slice, and returns null or an object that we own.
    let algorithm = unsafe {
        let new =
            d2i_X509_ALGOR(ptr::null_mut(), &mut algorithm.as_ptr(), length(algorithm).into());
        check((!new.is_null()).into())?;
        X509Algorithm::from_ptr(new)
    };
    let (password, password_length) = raw(password);
    let mut size = 0;
    // SAFETY: Each pointer comes with its length. The result is null or `size` bytes that we own,
    // and these are copied before they are freed.
    unsafe {
        let output = PKCS12_pbe_crypt(
            algorithm.as_ptr(),
            password,
            password_length,
            input.as_ptr(),
            length(input),
            ptr::null_mut(),
            &mut size,
            0,
        );
        check((!output.is_null()).into())?;
        let plain = slice::from_raw_parts(output, size.try_into().expect("a length")).to_vec();
        CRYPTO_clear_free(output.cast(), plain.len(), c"".as_ptr(), 0);
        Ok(plain)
    }
}
