//! The C interface of `libgssapi_krb5.so.2` (RFC 2744), and owners for its objects.

use std::ffi::{c_char, c_int, c_void};
use std::ptr::null_mut;
use std::sync::OnceLock;

pub(crate) type Handle = *mut c_void;
type Minor = *mut u32;
type Release = unsafe extern "C" fn(Minor, *mut Handle) -> u32;

/// The bits of a major status that mean failure. The others are remarks.
const ERROR_BITS: u32 = 0xffff_0000;
/// The major status whose cause is in the minor one.
const FAILURE: u32 = 13 << 16;

/// `gss_buffer_desc`
#[repr(C)]
pub(crate) struct Buffer {
    length: usize,
    value: *mut u8,
}

impl Buffer {
    /// For input. It must not outlive `bytes`.
    pub(crate) fn of(bytes: &mut [u8]) -> Buffer {
        Buffer { length: bytes.len(), value: bytes.as_mut_ptr() }
    }
}

/// `gss_OID_desc`
#[repr(C)]
pub(crate) struct Oid(u32, *const u8);

impl Oid {
    pub(crate) const fn new(der: &'static [u8]) -> Oid {
        Oid(der.len() as u32, der.as_ptr())
    }
}

/// `gss_OID_set_desc`
#[repr(C)]
pub(crate) struct OidSet(pub(crate) usize, pub(crate) *const Oid);

/// `gss_key_value_set_desc`
#[repr(C)]
pub(crate) struct Store(pub(crate) u32, pub(crate) *const [*const c_char; 2]);

macro_rules! library {
    ($($name:ident($($argument:ty),*) -> $result:ty;)*) => {
        /// The loaded library. It is never unloaded.
        pub struct Library {
            $(pub(crate) $name: unsafe extern "C" fn($($argument),*) -> $result,)*
        }

        fn open() -> Result<Library, libloading::Error> {
            // SAFETY: the library's initialisers have no preconditions. The signatures are those of
            // its headers, and the pointers stay valid because the library is never closed.
            unsafe {
                let file = libloading::Library::new("libgssapi_krb5.so.2")?;
                let library = Library { $($name: *file.get(stringify!($name))?,)* };
                std::mem::forget(file);
                Ok(library)
            }
        }
    };
}

library! {
    gss_import_name(Minor, *mut Buffer, *const Oid, *mut Handle) -> u32;
    gss_display_name(Minor, Handle, *mut Buffer, Handle) -> u32;
    gss_release_name(Minor, *mut Handle) -> u32;
    gss_acquire_cred_from(
        Minor, Handle, u32, *const OidSet, c_int, *const Store, *mut Handle, Handle, *mut u32
    ) -> u32;
    gss_release_cred(Minor, *mut Handle) -> u32;
    gss_accept_sec_context(
        Minor, *mut Handle, Handle, *mut Buffer, Handle, *mut Handle, Handle, *mut Buffer, *mut u32,
        *mut u32, *mut Handle
    ) -> u32;
    gss_init_sec_context(
        Minor, Handle, *mut Handle, Handle, *const Oid, u32, u32, Handle, *mut Buffer, Handle,
        *mut Buffer, *mut u32, *mut u32
    ) -> u32;
    gss_delete_sec_context(Minor, *mut Handle, *mut Buffer) -> u32;
    gss_wrap(Minor, Handle, c_int, u32, *mut Buffer, *mut c_int, *mut Buffer) -> u32;
    gss_unwrap(Minor, Handle, *mut Buffer, *mut Buffer, *mut c_int, *mut u32) -> u32;
    gss_release_buffer(Minor, *mut Buffer) -> u32;
    gss_display_status(Minor, u32, c_int, *const Oid, *mut u32, *mut Buffer) -> u32;
    krb5_init_context(*mut Handle) -> i32;
    krb5_get_default_realm(Handle, *mut *mut c_char) -> i32;
    krb5_free_default_realm(Handle, *mut c_char) -> ();
    krb5_free_context(Handle) -> ();
}

impl Library {
    /// Loads the library on the first call.
    ///
    /// # Errors
    /// It is not installed.
    pub fn load() -> Result<&'static Library, String> {
        static LIBRARY: OnceLock<Result<Library, String>> = OnceLock::new();
        let explain = |error: libloading::Error| {
            std::error::Error::source(&error).map_or_else(|| error.to_string(), |e| e.to_string())
        };
        LIBRARY.get_or_init(|| open().map_err(explain)).as_ref().map_err(String::clone)
    }

    /// Makes a call, giving it a minor status and an output buffer. Returns its major status and
    /// the buffer's bytes, or the library's message.
    pub(crate) fn call(
        &self,
        function: impl FnOnce(Minor, *mut Buffer) -> u32,
    ) -> Result<(u32, Vec<u8>), String> {
        let mut minor = 0;
        let (major, bytes) = self.with_output(|output| function(&raw mut minor, output));
        match major & ERROR_BITS {
            0 => Ok((major, bytes)),
            _ if minor == 0 => Err(self.status_text(major, 1)),
            FAILURE => Err(self.status_text(minor, 2)),
            _ => {
                let cause = self.status_text(minor, 2);
                Err(format!("{}: {cause}", self.status_text(major, 1)))
            }
        }
    }

    fn with_output(&self, function: impl FnOnce(*mut Buffer) -> u32) -> (u32, Vec<u8>) {
        let mut output = Buffer { length: 0, value: null_mut() };
        let major = function(&raw mut output);
        if output.value.is_null() {
            return (major, Vec::new());
        }
        // SAFETY: the library has allocated `length` bytes, which are copied and released once.
        unsafe {
            let bytes = std::slice::from_raw_parts(output.value, output.length).to_vec();
            (self.gss_release_buffer)(&mut 0, &raw mut output);
            (major, bytes)
        }
    }

    /// `kind` is 1 for a major status and 2 for a minor one.
    fn status_text(&self, status: u32, kind: c_int) -> String {
        // SAFETY: all pointers are valid for the call, and the mechanism may be null.
        let (_, text) = self.with_output(|output| unsafe {
            (self.gss_display_status)(&mut 0, status, kind, std::ptr::null(), &mut 0, output)
        });
        String::from_utf8_lossy(&text).trim_end_matches('\0').to_owned()
    }
}

/// A name or a credential, or null. Dropping it releases it.
pub(crate) struct Owned {
    pub(crate) handle: Handle,
    release: Release,
}

impl Owned {
    pub(crate) fn name(library: &Library) -> Owned {
        Owned { handle: null_mut(), release: library.gss_release_name }
    }

    pub(crate) fn credential(library: &Library) -> Owned {
        Owned { handle: null_mut(), release: library.gss_release_cred }
    }
}

// SAFETY: the library's objects are not tied to a thread, and this is the only owner.
unsafe impl Send for Owned {}

impl Drop for Owned {
    fn drop(&mut self) {
        if !self.handle.is_null() {
            // SAFETY: the library made the object, and `release` is the function for its type.
            unsafe { (self.release)(&mut 0, &raw mut self.handle) };
        }
    }
}
