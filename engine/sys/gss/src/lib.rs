//! Kerberos through the GSS-API of MIT's library, which is loaded at run time.
//!
//! The published bindings link to the library, so a binary with them would neither build nor start
//! without it. This crate has only the calls that SASL needs. Errors are the library's messages.

mod ffi;

use std::ffi::{CStr, CString, c_int};
use std::ptr::null_mut;
use std::sync::OnceLock;

pub use ffi::Library;
use ffi::{Buffer, Handle, Oid, OidSet, Owned, Store};

const KERBEROS: Oid = Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02");
const PRINCIPAL_NAME: Oid = Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01");
const SERVICE_NAME: Oid = Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04");

const INITIATE: c_int = 1;
const ACCEPT: c_int = 2;
const CONTINUE_NEEDED: u32 = 1;
const MUTUAL: u32 = 2;
const SEQUENCE: u32 = 8;
const INTEGRITY: u32 = 32;
const ANONYMOUS: u32 = 64;

/// Makes the library read `path` instead of `/etc/krb5.conf`. Call it while the process starts.
///
/// # Errors
/// Another file has been set.
pub fn set_config_file(path: &str) -> Result<(), String> {
    static PATH: OnceLock<String> = OnceLock::new();
    let first = PATH.get_or_init(|| {
        // SAFETY: the GSS-API takes this path only from the environment. Rust's readers take the
        // same lock. C's readers do not, but this is the process's only change, and glibc frees
        // neither the initial environment nor a replaced value.
        unsafe { std::env::set_var("KRB5_CONFIG", path) };
        path.to_owned()
    });
    if first == path { Ok(()) } else { Err(format!("the process already uses {first}")) }
}

/// The name of a client or a server.
#[derive(Clone, Debug)]
pub enum Name {
    /// `primary/instance@REALM`; the instance and the realm are optional.
    Principal(String),
    /// `service@host`, subject to DNS; or `service` on any host.
    Service(String),
}

/// The keys of a server, or the tickets of a client.
pub struct Credential {
    library: &'static Library,
    owned: Owned,
}

impl Library {
    /// The realm of principals that name none, if one is configured.
    #[must_use]
    pub fn default_realm(&self) -> Option<String> {
        let (mut context, mut realm) = (null_mut(), null_mut());
        // SAFETY: each result is used only after its call has succeeded, and freed once.
        unsafe {
            if (self.krb5_init_context)(&raw mut context) != 0 {
                return None;
            }
            let is_set = (self.krb5_get_default_realm)(context, &raw mut realm) == 0;
            let name = is_set.then(|| CStr::from_ptr(realm).to_string_lossy().into_owned());
            if is_set {
                (self.krb5_free_default_realm)(context, realm);
            }
            (self.krb5_free_context)(context);
            name
        }
    }

    /// A server's credential from a keytab, or from the default one.
    ///
    /// # Errors
    /// The keytab has no key for `name`.
    pub fn acceptor(
        &'static self,
        name: &Name,
        keytab: Option<&str>,
    ) -> Result<Credential, String> {
        self.acquire(Some(name), ACCEPT, &[(c"keytab", keytab)])
    }

    /// A client's credential in a ticket cache. With a keytab, the library gets and renews the
    /// tickets itself. Each `None` stands for the library's default.
    ///
    /// # Errors
    /// There is neither a ticket nor a key.
    pub fn initiator(
        &'static self,
        name: Option<&Name>,
        keytab: Option<&str>,
        cache: Option<&str>,
    ) -> Result<Credential, String> {
        self.acquire(name, INITIATE, &[(c"client_keytab", keytab), (c"ccache", cache)])
    }

    fn acquire(
        &'static self,
        name: Option<&Name>,
        usage: c_int,
        options: &[(&CStr, Option<&str>)],
    ) -> Result<Credential, String> {
        let name = name.map_or_else(|| Ok(Owned::name(self)), |name| self.import(name))?;
        let mut given = Vec::new();
        for (key, value) in options.iter().filter_map(|(key, value)| Some((*key, (*value)?))) {
            given.push((key, CString::new(value).map_err(|error| error.to_string())?));
        }
        let pairs: Vec<_> = given.iter().map(|(key, text)| [key.as_ptr(), text.as_ptr()]).collect();
        let store = Store(pairs.len() as u32, pairs.as_ptr());
        let store = if pairs.is_empty() { std::ptr::null() } else { &raw const store };
        let (mechanism, mut owned) = (KERBEROS, Owned::credential(self));
        let (mechanisms, handle) = (OidSet(1, &raw const mechanism), &raw mut owned.handle);
        let (acquire, name) = (self.gss_acquire_cred_from, &name);
        // SAFETY: all inputs outlive the call, which copies them. The null outputs are optional.
        self.call(|minor, _| unsafe {
            let mechanisms = &raw const mechanisms;
            acquire(
                minor,
                name.handle,
                !0,
                mechanisms,
                usage,
                store,
                handle,
                null_mut(),
                null_mut(),
            )
        })?;
        Ok(Credential { library: self, owned })
    }

    fn import(&self, name: &Name) -> Result<Owned, String> {
        let (mut text, kind) = match name {
            Name::Principal(text) => (text.clone().into_bytes(), PRINCIPAL_NAME),
            Name::Service(text) => (text.clone().into_bytes(), SERVICE_NAME),
        };
        let (mut input, mut name) = (Buffer::of(&mut text), Owned::name(self));
        // SAFETY: all inputs outlive the call, which copies them.
        self.call(|minor, _| unsafe {
            (self.gss_import_name)(minor, &raw mut input, &raw const kind, &raw mut name.handle)
        })?;
        Ok(name)
    }
}

/// A security context between a client and a server.
pub struct Context {
    handle: Handle,
    credential: Credential,
    /// The server's name for a client, and the client's for a server.
    peer: Owned,
}

// SAFETY: the library's objects are not tied to a thread, and this is the only owner.
unsafe impl Send for Context {}

impl Context {
    /// Checks a client's first token and records it in the replay cache. Returns the client's
    /// principal, and a reply if the client asked for one.
    ///
    /// # Errors
    /// The ticket is not valid, anonymous or replayed.
    pub fn accept(
        credential: Credential,
        token: &[u8],
    ) -> Result<(Context, String, Vec<u8>), String> {
        let library = credential.library;
        let mut context = Context { handle: null_mut(), credential, peer: Owned::name(library) };
        let (mut token, mut flags) = (token.to_vec(), 0);
        let mut input = Buffer::of(&mut token);
        // SAFETY: the credential and the token are valid. The null arguments are optional, and
        // `context` releases both new objects.
        let (status, reply) = library.call(|minor, output| unsafe {
            (library.gss_accept_sec_context)(
                minor,
                &raw mut context.handle,
                context.credential.owned.handle,
                &raw mut input,
                null_mut(),
                &raw mut context.peer.handle,
                null_mut(),
                output,
                &raw mut flags,
                null_mut(),
                null_mut(),
            )
        })?;
        if status != 0 || flags & ANONYMOUS != 0 {
            return Err("the token is not a Kerberos ticket of a named client".to_owned());
        }
        // SAFETY: the complete context has set the name. Its type is an optional output.
        let (_, name) = library.call(|minor, output| unsafe {
            (library.gss_display_name)(minor, context.peer.handle, output, null_mut())
        })?;
        let name = String::from_utf8(name).map_err(|_| "the client's name is not UTF-8")?;
        Ok((context, name, reply))
    }

    /// Makes a client's first token, which asks the server to prove its identity. May block on the
    /// KDC and on DNS.
    ///
    /// # Errors
    /// No ticket can be had.
    pub fn initiate(credential: Credential, server: &Name) -> Result<(Context, Vec<u8>), String> {
        let peer = credential.library.import(server)?;
        let mut context = Context { handle: null_mut(), credential, peer };
        let (_, token) = context.initiator_step(&[])?;
        Ok((context, token))
    }

    /// Checks the server's reply to a client's first token.
    ///
    /// # Errors
    /// The server does not have the key of its name.
    pub fn verify_server(&mut self, reply: &[u8]) -> Result<(), String> {
        match self.initiator_step(reply)? {
            (status, _) if status & CONTINUE_NEEDED == 0 => Ok(()),
            _ => Err("the server did not prove its identity".to_owned()),
        }
    }

    fn initiator_step(&mut self, token: &[u8]) -> Result<(u32, Vec<u8>), String> {
        let (library, mechanism, mut token) = (self.credential.library, KERBEROS, token.to_vec());
        let mut input = Buffer::of(&mut token);
        // SAFETY: the credential, the name and the token are valid, and the context is null or
        // valid. The null arguments are optional.
        library.call(|minor, output| unsafe {
            (library.gss_init_sec_context)(
                minor,
                self.credential.owned.handle,
                &raw mut self.handle,
                self.peer.handle,
                &raw const mechanism,
                MUTUAL | SEQUENCE | INTEGRITY,
                0,
                null_mut(),
                &raw mut input,
                null_mut(),
                output,
                null_mut(),
                null_mut(),
            )
        })
    }

    /// Signs a message, without encrypting it.
    ///
    /// # Errors
    /// The context is incomplete.
    pub fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, String> {
        let (library, mut message) = (self.credential.library, message.to_vec());
        let mut input = Buffer::of(&mut message);
        // SAFETY: the message is valid, and the library refuses a null or incomplete context.
        let (_, token) = library.call(|minor, output| unsafe {
            (library.gss_wrap)(minor, self.handle, 0, 0, &raw mut input, null_mut(), output)
        })?;
        Ok(token)
    }

    /// The message in a token of the peer. Sequence numbers are not compared, as gokrb5 sends 0.
    ///
    /// # Errors
    /// The token is malformed or has a wrong signature.
    pub fn unwrap(&mut self, token: &[u8]) -> Result<Vec<u8>, String> {
        let (library, mut token) = (self.credential.library, token.to_vec());
        let mut input = Buffer::of(&mut token);
        // SAFETY: the token is valid, and the library refuses a null or incomplete context.
        let (_, message) = library.call(|minor, output| unsafe {
            (library.gss_unwrap)(minor, self.handle, &raw mut input, output, null_mut(), null_mut())
        })?;
        Ok(message)
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        if !self.handle.is_null() {
            let delete = self.credential.library.gss_delete_sec_context;
            // SAFETY: the library made the context. The output token is optional.
            unsafe { delete(&mut 0, &raw mut self.handle, null_mut()) };
        }
    }
}
