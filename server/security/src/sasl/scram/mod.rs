//! SCRAM (RFC 5802) with SHA-256 and SHA-512: credentials and their keys.
//!
//! As in Kafka, a password is used as its UTF-8 bytes, without SASLprep.

pub(super) mod client;
pub(super) mod server;

use std::fmt;
use std::num::NonZeroU32;

use ring::rand::SystemRandom;
use ring::{digest, hmac, pbkdf2};

/// The fewest iterations that a credential may have, and the default.
pub const MIN_ITERATIONS: u32 = 4096;
/// The most iterations that Kafka stores.
pub const MAX_ITERATIONS: u32 = 16_384;
/// The longest message. Real ones have about 200 bytes.
const MAX_MESSAGE_BYTES: usize = 8192;
/// The channel binding attribute of a client without an authorization id: `n,,` in Base64.
const NO_BINDING: &str = "biws";

/// SCRAM's hash function. The discriminants are Kafka's ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScramMechanism {
    /// SCRAM-SHA-256
    Sha256 = 1,
    /// SCRAM-SHA-512
    Sha512 = 2,
}

impl ScramMechanism {
    /// Both mechanisms.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The mechanism with Kafka's id.
    #[must_use]
    pub fn from_id(id: i8) -> Option<ScramMechanism> {
        Self::ALL.into_iter().find(|mechanism| *mechanism as i8 == id)
    }

    /// The registered name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Reads the registered name, which is in upper case.
    #[must_use]
    pub fn parse(name: &str) -> Option<ScramMechanism> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    fn algorithm(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn hmac(self, key: &[u8], text: &str) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.algorithm(), key), text.as_bytes()).as_ref().to_vec()
    }

    fn hash(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.algorithm().digest_algorithm(), bytes).as_ref().to_vec()
    }
}

impl fmt::Display for ScramMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A server's record of a password. `Debug` shows only the iterations.
#[derive(Clone)]
pub struct ScramCredential {
    /// The salt of the password's hash.
    pub salt: Vec<u8>,
    /// Checks the client's proof.
    pub stored_key: Vec<u8>,
    /// Signs the server's last message.
    pub server_key: Vec<u8>,
    /// The iterations of the password's hash.
    pub iterations: u32,
}

impl ScramCredential {
    /// The credential for a result of [`salted_password`].
    #[must_use]
    pub fn from_salted_password(
        mechanism: ScramMechanism,
        salted: &[u8],
        salt: &[u8],
        iterations: u32,
    ) -> ScramCredential {
        let stored_key = mechanism.hash(&mechanism.hmac(salted, "Client Key"));
        let server_key = mechanism.hmac(salted, "Server Key");
        ScramCredential { salt: salt.to_vec(), stored_key, server_key, iterations }
    }

    /// The credential for a password.
    #[must_use]
    pub fn from_password(
        mechanism: ScramMechanism,
        password: &str,
        salt: &[u8],
        iterations: u32,
    ) -> ScramCredential {
        let salted = salted_password(mechanism, password, salt, iterations);
        ScramCredential::from_salted_password(mechanism, &salted, salt, iterations)
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("ScramCredential");
        fields.field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

/// A new salt.
#[must_use]
pub fn random_salt() -> Vec<u8> {
    random_nonce().into_bytes()
}

/// Hashes a password with PBKDF2. The default iterations take a few milliseconds.
#[must_use]
pub fn salted_password(
    mechanism: ScramMechanism,
    password: &str,
    salt: &[u8],
    iterations: u32,
) -> Vec<u8> {
    let (algorithm, mut salted) = match mechanism {
        ScramMechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, vec![0; 32]),
        ScramMechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, vec![0; 64]),
    };
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

pub(super) fn random_nonce() -> String {
    base36(&random_bytes())
}

fn random_bytes() -> [u8; 32] {
    ring::rand::generate(&SystemRandom::new()).expect("the kernel provides random bytes").expose()
}

/// 25 digits and letters with about 128 bits, the form of Kafka's salts and nonces.
fn base36(random: &[u8]) -> String {
    let digits = random.iter().filter_map(|byte| char::from_digit(u32::from(*byte) % 36, 36));
    digits.take(25).collect()
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}

fn message(token: &[u8]) -> Result<&str, &'static str> {
    if token.len() > MAX_MESSAGE_BYTES {
        return Err("a message is longer than the limit of 8 KiB");
    }
    str::from_utf8(token).map_err(|_| "a message is not UTF-8")
}

fn is_nonce(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}
