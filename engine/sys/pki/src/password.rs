//! OpenSSL's password-based encryption and the MAC of PKCS12. A password of `None` has no bytes at
//! all, whereas PKCS12 encodes an empty one as two zero bytes.

use std::ffi::{c_char, c_int, c_long};
use std::ptr;
use std::sync::LazyLock;

use foreign_types::ForeignType;
use openssl::asn1::Asn1Object;
use openssl::cipher_ctx::CipherCtx;
use openssl::error::ErrorStack;
use openssl::lib_ctx::LibCtx;
use openssl::pkcs12::Pkcs12;
use openssl::provider::Provider;
use openssl_sys as ffi;

use crate::check;

unsafe extern "C" {
    fn PKCS12_verify_mac(store: *mut ffi::PKCS12, password: *const c_char, length: c_int) -> c_int;
    fn EVP_PBE_CipherInit_ex(
        algorithm: *mut ffi::ASN1_OBJECT,
        password: *const c_char,
        length: c_int,
        parameters: *mut ffi::ASN1_TYPE,
        cipher: *mut ffi::EVP_CIPHER_CTX,
        encrypts: c_int,
        library: *mut ffi::OSSL_LIB_CTX,
        query: *const c_char,
    ) -> c_int;
}

/// Java 8 and OpenSSL 1.1 encrypt certificates with RC2, which only the legacy provider has. It is
/// loaded into a context of its own, so that nothing else can use its algorithms.
static WITH_LEGACY: LazyLock<Option<(LibCtx, [Provider; 2])>> = LazyLock::new(|| {
    let library = LibCtx::new().ok()?;
    let load = |name| Provider::try_load(Some(&library), name, false).ok();
    let providers = [load("default")?, load("legacy")?];
    Some((library, providers))
});

fn text(password: Option<&str>) -> (*const c_char, c_int) {
    let length = |text: &str| c_int::try_from(text.len()).unwrap_or(c_int::MAX);
    password.map_or((ptr::null(), 0), |text| (text.as_ptr().cast(), length(text)))
}

/// Whether the store has a MAC that was made with this password.
#[must_use]
pub fn has_valid_mac(store: &Pkcs12, password: Option<&str>) -> bool {
    let (password, length) = text(password);
    // SAFETY: The store is alive, and the password is null or has at least `length` bytes.
    check(unsafe { PKCS12_verify_mac(store.as_ptr(), password, length) }).is_ok()
}

/// A cipher that decrypts. `algorithm` is an object identifier with dots, and `parameters` are DER.
///
/// # Errors
/// The system's OpenSSL lacks the algorithm, or the parameters are invalid.
pub fn password_cipher(
    algorithm: &str,
    parameters: &[u8],
    password: Option<&str>,
) -> Result<CipherCtx, ErrorStack> {
    let algorithm = Asn1Object::from_str(algorithm)?;
    let (password, length) = text(password);
    let with = |library: *mut ffi::OSSL_LIB_CTX| -> Result<CipherCtx, ErrorStack> {
        let cipher = CipherCtx::new()?;
        let (mut bytes, size) = (parameters.as_ptr(), parameters.len() as c_long);
        // SAFETY: `bytes` points at `size` bytes.
        let parameters = unsafe { ffi::d2i_ASN1_TYPE(ptr::null_mut(), &raw mut bytes, size) };
        check((!parameters.is_null()).into())?;
        let (object, context, query) = (algorithm.as_ptr(), cipher.as_ptr(), ptr::null());
        // SAFETY: All objects are alive, the library is null or static, and the password is null
        // or has at least `length` bytes.
        let status = unsafe {
            EVP_PBE_CipherInit_ex(object, password, length, parameters, context, 0, library, query)
        };
        // SAFETY: The cipher keeps no pointer to the parameters, and nothing else has one.
        unsafe { ffi::ASN1_TYPE_free(parameters) };
        check(status).map(|()| cipher)
    };
    with(ptr::null_mut()).or_else(|error| with(WITH_LEGACY.as_ref().ok_or(error)?.0.as_ptr()))
}
