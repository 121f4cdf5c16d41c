//! OpenSSL's path validation, with the inputs that RFC 5280 and Java give it: any policy is
//! acceptable, key identifiers are only hints, and the trust anchor itself is not validated.

use std::ffi::c_int;
use std::mem;

use foreign_types::{ForeignType, ForeignTypeRef};
use openssl::asn1::Asn1Object;
use openssl::error::ErrorStack;
use openssl::stack::Stack;
use openssl::x509::store::{X509Store, X509StoreBuilder};
use openssl::x509::verify::{X509CheckFlags, X509VerifyFlags, X509VerifyParam};
use openssl::x509::{X509, X509CrlRef, X509Ref, X509StoreContext, X509StoreContextRef};
use openssl_sys as ffi;

use crate::check;

const ANY_POLICY: &str = "2.5.29.32.0";
/// 112 bits: no MD5, no SHA-1 and no RSA below 2048 bits.
const SECURITY_LEVEL: c_int = 2;

/// The errors that do not count for the trust anchor. None of them says that it is not trusted.
const NOT_FOR_ANCHORS: [c_int; 10] = [
    ffi::X509_V_ERR_CERT_NOT_YET_VALID,
    ffi::X509_V_ERR_CERT_HAS_EXPIRED,
    ffi::X509_V_ERR_PATH_LENGTH_EXCEEDED,
    ffi::X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION,
    ffi::X509_V_ERR_CERT_REVOKED,
    ffi::X509_V_ERR_UNABLE_TO_GET_CRL,
    ffi::X509_V_ERR_UNABLE_TO_GET_CRL_ISSUER,
    ffi::X509_V_ERR_DIFFERENT_CRL_SCOPE,
    ffi::X509_V_ERR_CRL_HAS_EXPIRED,
    ffi::X509_V_ERR_CRL_SIGNATURE_FAILURE,
];

type Context = *mut ffi::X509_STORE_CTX;
type Verify = unsafe extern "C" fn(c_int, Context) -> c_int;
type CheckIssued = unsafe extern "C" fn(Context, *mut ffi::X509, *mut ffi::X509) -> c_int;

unsafe extern "C" {
    fn X509_STORE_set_verify_cb(store: *mut ffi::X509_STORE, callback: Verify);
    fn X509_STORE_set_check_issued(store: *mut ffi::X509_STORE, callback: CheckIssued);
    fn X509_STORE_add_crl(store: *mut ffi::X509_STORE, list: *mut ffi::X509_CRL) -> c_int;
    fn X509_VERIFY_PARAM_add0_policy(
        parameters: *mut ffi::X509_VERIFY_PARAM,
        policy: *mut ffi::ASN1_OBJECT,
    ) -> c_int;
}

/// Revocation lists. Each certificate below the anchor needs one from its issuer.
pub struct Lists<'a> {
    /// In any order.
    pub all: Vec<&'a X509CrlRef>,
    /// Whether a list still counts after the time of its next update.
    pub allows_expired: bool,
}

/// Why there is no valid path.
#[derive(Debug)]
pub enum Refusal {
    /// No path leads to the anchor.
    UnknownIssuer,
    /// This certificate has expired, or is not valid yet.
    Period(X509),
    /// A key or a digest is too weak.
    Weak,
    /// A certificate is on its issuer's list.
    Revoked,
    /// No list covers a certificate.
    NoList,
    /// The list that covers a certificate has expired.
    ExpiredList,
    /// In OpenSSL's words, with the certificate at fault.
    Other(&'static str, Option<X509>),
}

impl From<ErrorStack> for Refusal {
    fn from(_: ErrorStack) -> Refusal {
        Refusal::Other("a key or an extension cannot be decoded", None)
    }
}

/// Validates paths to one trust anchor. It checks no purpose, no host name and no common name.
pub struct Validator(X509Store);

impl Validator {
    /// The anchor need not be self-signed. Its name constraints apply.
    ///
    /// # Errors
    /// OpenSSL has no memory.
    pub fn new(anchor: &X509Ref, lists: Option<Lists<'_>>) -> Result<Validator, ErrorStack> {
        let (mut store, mut parameters) = (X509StoreBuilder::new()?, X509VerifyParam::new()?);
        parameters.set_flags(X509VerifyFlags::PARTIAL_CHAIN | X509VerifyFlags::POLICY_CHECK)?;
        parameters.set_hostflags(X509CheckFlags::NEVER_CHECK_SUBJECT);
        parameters.set_auth_level(SECURITY_LEVEL);
        let policy = Asn1Object::from_str(ANY_POLICY)?;
        // SAFETY: Both objects are alive. After a success the parameters own the policy.
        check(unsafe { X509_VERIFY_PARAM_add0_policy(parameters.as_ptr(), policy.as_ptr()) })?;
        mem::forget(policy);
        let mut callback: Verify = verify::<false>;
        if let Some(Lists { all, allows_expired }) = lists {
            parameters.set_flags(X509VerifyFlags::CRL_CHECK | X509VerifyFlags::CRL_CHECK_ALL)?;
            for list in all {
                // SAFETY: Both objects are alive, and the store takes its own reference.
                check(unsafe { X509_STORE_add_crl(store.as_ptr(), list.as_ptr()) })?;
            }
            if allows_expired {
                callback = verify::<true>;
            }
        }
        store.set_param(&parameters)?;
        store.add_cert(anchor.to_owned())?;
        // SAFETY: The store is not shared yet, and the callbacks have OpenSSL's signatures.
        unsafe {
            X509_STORE_set_verify_cb(store.as_ptr(), callback);
            X509_STORE_set_check_issued(store.as_ptr(), check_issued);
        }
        Ok(Validator(store.build()))
    }

    /// The path from `leaf` to the anchor, with both, at the current time.
    ///
    /// # Errors
    /// The first fault of the only path that OpenSSL tries.
    pub fn validate(&self, leaf: &X509Ref, others: &[&X509Ref]) -> Result<Vec<X509>, Refusal> {
        let mut stack = Stack::new()?;
        others.iter().try_for_each(|&one| stack.push(one.to_owned()))?;
        X509StoreContext::new()?.init(&self.0, leaf, &stack, |context| {
            if !context.verify_cert()? {
                return Ok(Err(refusal(context)));
            }
            Ok(Ok(context.chain().expect("a valid path").iter().map(X509Ref::to_owned).collect()))
        })?
    }
}

fn refusal(context: &X509StoreContextRef) -> Refusal {
    let depth = context.error_depth() as usize;
    let at_fault = context.chain().and_then(|path| path.get(depth)).map(X509Ref::to_owned);
    match context.error().as_raw() {
        ffi::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT
        | ffi::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
        | ffi::X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT
        | ffi::X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN => Refusal::UnknownIssuer,
        ffi::X509_V_ERR_CERT_NOT_YET_VALID | ffi::X509_V_ERR_CERT_HAS_EXPIRED => {
            at_fault.map_or(Refusal::UnknownIssuer, Refusal::Period)
        }
        ffi::X509_V_ERR_EE_KEY_TOO_SMALL
        | ffi::X509_V_ERR_CA_KEY_TOO_SMALL
        | ffi::X509_V_ERR_CA_MD_TOO_WEAK => Refusal::Weak,
        ffi::X509_V_ERR_CERT_REVOKED => Refusal::Revoked,
        ffi::X509_V_ERR_UNABLE_TO_GET_CRL
        | ffi::X509_V_ERR_DIFFERENT_CRL_SCOPE
        | ffi::X509_V_ERR_CRL_SIGNATURE_FAILURE => Refusal::NoList,
        ffi::X509_V_ERR_CRL_HAS_EXPIRED => Refusal::ExpiredList,
        _ => Refusal::Other(context.error().error_string(), at_fault),
    }
}

/// Whether `child` has the name and the signature of `issuer`, be that an authority or not.
#[must_use]
pub fn has_signed(issuer: &X509Ref, child: &X509Ref) -> bool {
    issuer.subject_name().try_cmp(child.issuer_name()).is_ok_and(|order| order.is_eq())
        && issuer.public_key().and_then(|key| child.verify(&key)).unwrap_or(false)
}

/// OpenSSL's own test goes by key identifiers and serial numbers, which a renewal may change.
unsafe extern "C" fn check_issued(
    _: Context,
    child: *mut ffi::X509,
    issuer: *mut ffi::X509,
) -> c_int {
    // SAFETY: OpenSSL passes two certificates that outlive the call.
    unsafe { has_signed(X509Ref::from_ptr(issuer), X509Ref::from_ptr(child)) }.into()
}

unsafe extern "C" fn verify<const ALLOWS_EXPIRED: bool>(status: c_int, context: Context) -> c_int {
    // SAFETY: OpenSSL passes the context of the running validation.
    let context = unsafe { X509StoreContextRef::from_ptr(context) };
    let (error, depth) = (context.error().as_raw(), context.error_depth() as usize);
    let is_anchor = depth > 0 && context.chain().is_some_and(|path| path.len() == depth + 1);
    let goes_on = status > 0
        || (is_anchor && NOT_FOR_ANCHORS.contains(&error))
        || (ALLOWS_EXPIRED && error == ffi::X509_V_ERR_CRL_HAS_EXPIRED)
        // The issuer's clock may be ahead.
        || error == ffi::X509_V_ERR_CRL_NOT_YET_VALID;
    goes_on.into()
}
