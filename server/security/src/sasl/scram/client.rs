//! The client's side of SCRAM.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use super::{MIN_ITERATIONS, NO_BINDING, ScramMechanism, is_nonce, message, salted_password, xor};
use crate::sasl::{ClientStep, quoted};
use crate::secret::Secret;

/// The most iterations that a server may demand: well above Kafka's, and under a second of work.
const ITERATION_LIMIT: u32 = 100_000;

/// One login.
pub(in crate::sasl) struct Client {
    mechanism: ScramMechanism,
    password: Secret,
    nonce: String,
    /// The first message without its GS2 header.
    bare: String,
    /// The signature that the server must send, once the proof has been sent.
    verifier: Option<Vec<u8>>,
}

impl Client {
    /// Also returns the first message.
    pub(in crate::sasl) fn new(
        mechanism: ScramMechanism,
        user: &str,
        password: Secret,
        is_token: bool,
        nonce: String,
    ) -> (Client, Vec<u8>) {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let bare = format!("n={user},r={nonce}{}", if is_token { ",tokenauth=true" } else { "" });
        let first = format!("n,,{bare}").into_bytes();
        (Client { mechanism, password, nonce, bare, verifier: None }, first)
    }

    pub(in crate::sasl) fn step(&mut self, challenge: &[u8]) -> Result<ClientStep, String> {
        let text = message(challenge)?;
        if let Some(error) = text.strip_prefix("e=") {
            return Err(format!("the server refused the login: {}", quoted(error)));
        }
        let Some(verifier) = &self.verifier else { return self.prove(text) };
        let signature = text.split(',').next().and_then(|field| field.strip_prefix("v="));
        match signature.and_then(|signature| STANDARD.decode(signature).ok()) {
            Some(signature) if bool::from(signature.ct_eq(verifier)) => Ok(ClientStep::Done),
            _ => Err("the server did not prove that it has this user's credential".to_owned()),
        }
    }

    fn prove(&mut self, challenge: &str) -> Result<ClientStep, String> {
        let (nonce, salt, iterations) =
            parse_challenge(challenge).ok_or("the server's first message is malformed")?;
        if nonce.strip_prefix(&*self.nonce).is_none_or(str::is_empty) {
            return Err("the server's nonce does not extend the client's".to_owned());
        }
        if !(MIN_ITERATIONS..=ITERATION_LIMIT).contains(&iterations) {
            return Err(format!(
                "the server demands {iterations} iterations, outside of {MIN_ITERATIONS} to \
                 {ITERATION_LIMIT}"
            ));
        }
        let mechanism = self.mechanism;
        let salted = salted_password(mechanism, self.password.expose(), &salt, iterations);
        let salted = Zeroizing::new(salted);
        let without_proof = format!("c={NO_BINDING},r={nonce}");
        let transcript = format!("{},{challenge},{without_proof}", self.bare);
        let client_key = Zeroizing::new(mechanism.hmac(&salted, "Client Key"));
        let proof = xor(&client_key, &mechanism.hmac(&mechanism.hash(&client_key), &transcript));
        self.verifier = Some(mechanism.hmac(&mechanism.hmac(&salted, "Server Key"), &transcript));
        Ok(ClientStep::Send(format!("{without_proof},p={}", STANDARD.encode(proof)).into_bytes()))
    }
}

/// The nonce, the salt and the iterations.
fn parse_challenge(text: &str) -> Option<(&str, Vec<u8>, u32)> {
    let mut fields = text.split(',');
    let nonce = fields.next()?.strip_prefix("r=").filter(|nonce| is_nonce(nonce))?;
    let salt = STANDARD.decode(fields.next()?.strip_prefix("s=")?).ok()?;
    Some((nonce, salt, fields.next()?.strip_prefix("i=")?.parse().ok()?))
}
