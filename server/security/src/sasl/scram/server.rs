//! The server's side of SCRAM, for users and delegation tokens.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use subtle::ConstantTimeEq;

use super::{MIN_ITERATIONS, NO_BINDING, ScramCredential, ScramMechanism};
use super::{base36, is_nonce, message, random_bytes, xor};
use crate::principal::Principal;
use crate::sasl::{AuthError, Credentials, ServerStep, UNKNOWN_USER};
use crate::sasl::{is_extension, quoted, split_gs2_header, token_hmac, unescape_name};
use crate::secret::Secret;

/// An exchange may end with a replaced credential for this long after its challenge. Without a
/// bound, a client could keep a re-authentication open to outlast a change of the password.
const REPLACED_CREDENTIAL_MS: u64 = 30_000;

/// An exchange after the server's first message.
pub(in crate::sasl) struct Challenged {
    mechanism: ScramMechanism,
    /// The name of a user, or the id of a token.
    user: String,
    is_token: bool,
    /// The client's GS2 header in Base64.
    binding: String,
    client_nonce: String,
    /// Both parts.
    nonce: String,
    /// The messages so far, as the proof covers them.
    transcript: String,
    salt: Vec<u8>,
    /// The user's credential when the challenge was sent, and that time.
    credential: Option<ScramCredential>,
    challenged_ms: i64,
}

/// The client's first message.
struct First<'a> {
    acts_as: String,
    /// All after the GS2 header.
    bare: &'a str,
    user: String,
    nonce: &'a str,
    is_token: bool,
}

impl<'a> First<'a> {
    fn parse(text: &'a str) -> Option<First<'a>> {
        let (acts_as, bare) = split_gs2_header(text)?;
        let mut fields = bare.split(',');
        let user = unescape_name(fields.next()?.strip_prefix("n=")?)?;
        let nonce = fields.next()?.strip_prefix("r=").filter(|nonce| is_nonce(nonce))?;
        let token_option = fields.clone().find_map(|field| field.strip_prefix("tokenauth="));
        let is_token = token_option.is_some_and(|value| value.eq_ignore_ascii_case("true"));
        fields.all(is_extension).then_some(First { acts_as, bare, user, nonce, is_token })
    }
}

/// The client's final message.
struct Final<'a> {
    without_proof: &'a str,
    binding: &'a str,
    nonce: &'a str,
    proof: Vec<u8>,
}

impl<'a> Final<'a> {
    fn parse(text: &'a str) -> Option<Final<'a>> {
        let (without_proof, proof) = text.rsplit_once(",p=")?;
        let mut fields = without_proof.split(',');
        let binding = fields.next()?.strip_prefix("c=")?;
        let nonce = fields.next()?.strip_prefix("r=")?;
        let proof = STANDARD.decode(proof).ok()?;
        fields.all(is_extension).then_some(Final { without_proof, binding, nonce, proof })
    }
}

impl Challenged {
    /// Answers the client's first message. An unknown user gets a challenge like any other.
    pub(in crate::sasl) fn new(
        mechanism: ScramMechanism,
        token: &[u8],
        credentials: &dyn Credentials,
        server_nonce: &str,
        now_ms: i64,
    ) -> Result<(Challenged, Vec<u8>), AuthError> {
        let invalid = |cause: &str| AuthError::invalid(mechanism, cause);
        let text = message(token).map_err(invalid)?;
        let first = First::parse(text).ok_or_else(|| invalid("the first message is malformed"))?;
        let First { acts_as, bare, user, nonce: client_nonce, is_token } = first;
        if !acts_as.is_empty() && acts_as != user {
            return Err(AuthError::impersonation(mechanism, None));
        }
        let decoy = decoy(mechanism, &user, is_token, credentials);
        let stored = if is_token { None } else { stored(mechanism, &user, credentials) };
        let ScramCredential { salt, iterations, .. } = stored.clone().unwrap_or(decoy);
        let nonce = format!("{client_nonce}{server_nonce}");
        let challenge = format!("r={nonce},s={},i={iterations}", STANDARD.encode(&salt));
        let exchange = Challenged {
            mechanism,
            user,
            is_token,
            binding: STANDARD.encode(&text[..text.len() - bare.len()]),
            client_nonce: client_nonce.to_owned(),
            nonce,
            transcript: format!("{bare},{challenge}"),
            salt,
            credential: stored,
            challenged_ms: now_ms,
        };
        Ok((exchange, challenge.into_bytes()))
    }

    /// The id of the delegation token, if the client has named one in place of a user.
    pub(in crate::sasl) fn token_id(&self) -> Option<&str> {
        self.is_token.then_some(self.user.as_str())
    }

    /// The credential for a user's proof, unless the user has been deleted. A proof depends on the
    /// challenge's salt, and storing even the same password again changes the salt.
    fn credential(&self, credentials: &dyn Credentials, now_ms: i64) -> Option<ScramCredential> {
        let current = stored(self.mechanism, &self.user, credentials)?;
        let is_recent = now_ms.abs_diff(self.challenged_ms) <= REPLACED_CREDENTIAL_MS;
        Some(self.credential.clone().filter(|_| is_recent).unwrap_or(current))
    }

    /// The user or the token for the log, with its name if it exists.
    fn subject(&self, credentials: &dyn Credentials) -> String {
        let name = quoted(&self.user);
        match self.is_token {
            true if credentials.token(&self.user).is_some() => format!("delegation token {name}"),
            true => "a delegation token".to_owned(),
            false if is_user(&self.user, credentials) => format!("user {name}"),
            false => UNKNOWN_USER.to_owned(),
        }
    }

    /// Checks the client's proof.
    pub(in crate::sasl) fn finish(
        &self,
        token: &[u8],
        credentials: &dyn Credentials,
        token_key: Option<&Secret>,
        now_ms: i64,
    ) -> Result<ServerStep, AuthError> {
        let mechanism = self.mechanism;
        let invalid = |cause: &str| {
            AuthError::invalid(mechanism, format!("{}: {cause}", self.subject(credentials)))
        };
        let last = Final::parse(message(token).map_err(invalid)?);
        let last = last.ok_or_else(|| invalid("the final message is malformed"))?;
        // librdkafka before 2.6.1 repeats its own nonce in front. The proof still covers ours.
        let is_repeated = last.nonce.strip_prefix(&*self.client_nonce) == Some(&*self.nonce);
        if last.nonce != self.nonce && !is_repeated {
            return Err(invalid("the nonce is not that of this exchange"));
        }
        // Some clients send the constant even with an authorization id, and Kafka accepts that.
        if last.binding != self.binding && last.binding != NO_BINDING {
            return Err(invalid("channel binding is not supported"));
        }
        let (known, principal, expiry_ms) = if self.is_token {
            let key = token_key.ok_or_else(|| invalid("delegation.token.secret.key is not set"))?;
            let mut owner = credentials.token(&self.user).ok_or_else(|| invalid("unknown"))?;
            if owner.expiry_ms < now_ms {
                return Err(invalid("expired"));
            }
            let password = Secret::from(STANDARD.encode(token_hmac(key.expose(), &self.user)));
            let (password, salt) = (password.expose(), &self.salt);
            let derived = ScramCredential::from_password(mechanism, password, salt, MIN_ITERATIONS);
            owner.principal.is_token_authenticated = true;
            (Some(derived), owner.principal, Some(owner.expiry_ms))
        } else {
            let mut principal = Principal::user(&self.user);
            principal.login_salt = Some(self.salt[..].into());
            (self.credential(credentials, now_ms), principal, None)
        };
        let stored_key = known.as_ref().map_or(&[0; 32][..], |known| &known.stored_key[..]);
        let transcript = format!("{},{}", self.transcript, last.without_proof);
        let signature = mechanism.hmac(stored_key, &transcript);
        let is_equal = mechanism.hash(&xor(&last.proof, &signature)).ct_eq(stored_key);
        let known = known.ok_or_else(|| invalid("no credential for this mechanism"))?;
        if known.salt != self.salt {
            return Err(invalid("the credential has changed during the login"));
        }
        if !bool::from(is_equal) || last.proof.len() != signature.len() {
            return Err(invalid("wrong password"));
        }
        let verifier = STANDARD.encode(mechanism.hmac(&known.server_key, &transcript));
        Ok(ServerStep::Done { token: format!("v={verifier}").into_bytes(), principal, expiry_ms })
    }
}

/// Whether `password` is that of the user's credential. An unknown user takes as long.
pub(in crate::sasl) fn is_password(
    mechanism: ScramMechanism,
    user: &str,
    password: &str,
    credentials: &dyn Credentials,
) -> bool {
    let decoy = decoy(mechanism, user, false, credentials);
    let known = stored(mechanism, user, credentials).unwrap_or(decoy);
    let given = ScramCredential::from_password(mechanism, password, &known.salt, known.iterations);
    given.stored_key.ct_eq(&known.stored_key).into()
}

/// Whether the user has a credential for any mechanism.
pub(in crate::sasl) fn is_user(user: &str, credentials: &dyn Credentials) -> bool {
    ScramMechanism::ALL.into_iter().any(|mechanism| credentials.scram(user, mechanism).is_some())
}

fn stored(
    mechanism: ScramMechanism,
    user: &str,
    credentials: &dyn Credentials,
) -> Option<ScramCredential> {
    credentials.scram(user, mechanism).filter(|known| known.iterations >= MIN_ITERATIONS)
}

/// A credential that no password matches. Like a real salt, its salt is the same on every node and
/// after a restart, and differs from the one that a token of this name gets.
fn decoy(
    mechanism: ScramMechanism,
    name: &str,
    is_token: bool,
    credentials: &dyn Credentials,
) -> ScramCredential {
    /// Serves until the metadata have a key.
    static OWN_KEY: LazyLock<[u8; 32]> = LazyLock::new(random_bytes);
    let key = credentials.decoy_key().map_or(&OWN_KEY[..], str::as_bytes);
    let salt = base36(&mechanism.hmac(key, &format!("{is_token},{name}"))).into_bytes();
    let (stored_key, server_key) = (Vec::new(), Vec::new());
    ScramCredential { salt, stored_key, server_key, iterations: MIN_ITERATIONS }
}
