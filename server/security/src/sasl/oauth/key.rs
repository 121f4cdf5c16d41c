//! A public key of a JWKS (RFC 7517), and its signatures (RFC 7518, RFC 8037). No shared secret
//! is a key: whoever can read the JWKS could sign with it.

use openssl::bn::BigNum;
use openssl::ec::{EcGroup, EcKey};
use openssl::ecdsa::EcdsaSig;
use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{Id, PKey, Public};
use openssl::rsa::{Padding, Rsa};
use openssl::sign::{RsaPssSaltlen, Verifier};
use openssl::x509::X509;
use serde_json::Value;

use super::jws::{Jws, decode, first_mistyped};

const MIN_RSA_BITS: u32 = 2048;
const THUMBPRINTS: [&str; 2] = ["x5t", "x5t#S256"];

/// The values of `alg` for which a key can be used.
type Algorithms = &'static [&'static str];

/// A public key for signatures.
pub(super) struct Key {
    id: Value,
    /// The algorithm that the JWKS names for it.
    intended: Value,
    thumbprints: [Option<Vec<u8>>; 2],
    algorithms: Algorithms,
    public: PKey<Public>,
}

impl Key {
    /// `None` for a shared secret, a key for encryption, a weak key, or an unknown type.
    pub(super) fn parse(jwk: &Value) -> Option<Key> {
        let verifies = match &jwk["key_ops"] {
            Value::Array(operations) => operations.iter().any(|name| name == "verify"),
            other => other.is_null(),
        };
        let is_usable = verifies
            && (jwk["use"].is_null() || jwk["use"] == "sig")
            && first_mistyped(jwk, &["kid", "alg", "x5t", "x5t#S256"]).is_none();
        let (public, algorithms) = public_key(jwk).filter(|_| is_usable)?;
        let mut thumbprints = THUMBPRINTS.map(|name| decode(jwk[name].as_str()?));
        if let Some(certificate) = jwk["x5c"][0].as_str() {
            let certificate = X509::from_der(&decode(certificate)?).ok()?;
            certificate.public_key().ok().filter(|certified| certified.public_eq(&public))?;
            let digests = [MessageDigest::sha1(), MessageDigest::sha256()];
            for (thumbprint, digest) in thumbprints.iter_mut().zip(digests) {
                thumbprint.get_or_insert(certificate.digest(digest).ok()?.to_vec());
            }
        }
        let (id, intended) = (jwk["kid"].clone(), jwk["alg"].clone());
        Some(Key { id, intended, thumbprints, algorithms, public })
    }

    /// The keys that may have signed a token with this header. As in Kafka, a key's own `alg` only
    /// chooses among several.
    pub(super) fn select<'a>(keys: &'a [Key], header: &Value) -> Vec<&'a Key> {
        let mut fitting = Vec::from_iter(keys.iter().filter(|key| key.fits(header)));
        if fitting.len() > 1 {
            fitting.retain(|key| key.intended.is_null() || key.intended == header["alg"]);
        }
        fitting
    }

    fn fits(&self, header: &Value) -> bool {
        (header["kid"].is_null() || header["kid"] == self.id)
            && self.algorithms.iter().any(|name| header["alg"] == *name)
            && THUMBPRINTS.iter().zip(&self.thumbprints).all(|(name, own)| {
                own.is_none() || header[*name].as_str().is_none_or(|named| decode(named) == *own)
            })
    }

    pub(super) fn has_signed(&self, token: &Jws) -> bool {
        let algorithm = self.algorithms.iter().find(|name| token.header["alg"] == **name);
        algorithm.is_some_and(|algorithm| self.verify(algorithm, token).unwrap_or(false))
    }

    fn verify(&self, algorithm: &str, token: &Jws) -> Result<bool, ErrorStack> {
        let (scheme, hash) = algorithm.split_at(2);
        let mut verifier = match hash {
            "256" => Verifier::new(MessageDigest::sha256(), &self.public)?,
            "384" => Verifier::new(MessageDigest::sha384(), &self.public)?,
            "512" => Verifier::new(MessageDigest::sha512(), &self.public)?,
            _ => Verifier::new_without_digest(&self.public)?,
        };
        let mut signature = token.signature.clone();
        if scheme == "PS" {
            verifier.set_rsa_padding(Padding::PKCS1_PSS)?;
            verifier.set_rsa_pss_saltlen(RsaPssSaltlen::DIGEST_LENGTH)?;
        } else if scheme == "ES" {
            let half = self.public.bits().div_ceil(8) as usize;
            if signature.len() != 2 * half {
                return Ok(false);
            }
            let (r, s) = signature.split_at(half);
            let (r, s) = (BigNum::from_slice(r)?, BigNum::from_slice(s)?);
            signature = EcdsaSig::from_private_components(r, s)?.to_der()?;
        }
        verifier.verify_oneshot(&signature, token.signed.as_bytes())
    }
}

fn public_key(jwk: &Value) -> Option<(PKey<Public>, Algorithms)> {
    let bytes = |name: &str| decode(jwk[name].as_str()?);
    let number = |name: &str| BigNum::from_slice(&bytes(name)?).ok();
    let edwards = |curve: Id| PKey::public_key_from_raw_bytes(&bytes("x")?, curve).ok();
    let nist = |curve: Nid| {
        let (group, x, y) = (EcGroup::from_curve_name(curve).ok()?, number("x")?, number("y")?);
        EcKey::from_public_key_affine_coordinates(&group, &x, &y).and_then(PKey::from_ec_key).ok()
    };
    let rsa = || {
        // With the exponent 1, anybody can sign.
        let exponent = number("e").filter(|exponent| exponent.num_bits() > 1)?;
        let key = Rsa::from_public_components(number("n")?, exponent).and_then(PKey::from_rsa);
        key.ok().filter(|key| key.bits() >= MIN_RSA_BITS)
    };
    let (key, algorithms): (_, Algorithms) = match (jwk["kty"].as_str()?, jwk["crv"].as_str()) {
        ("RSA", _) => (rsa(), &["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"]),
        ("EC", Some("P-256")) => (nist(Nid::X9_62_PRIME256V1), &["ES256"]),
        ("EC", Some("P-384")) => (nist(Nid::SECP384R1), &["ES384"]),
        ("EC", Some("P-521")) => (nist(Nid::SECP521R1), &["ES512"]),
        ("OKP", Some("Ed25519")) => (edwards(Id::ED25519), &["EdDSA"]),
        ("OKP", Some("Ed448")) => (edwards(Id::ED448), &["EdDSA"]),
        _ => return None,
    };
    Some((key?, algorithms))
}
