//! Signs and verifies handshakes with OpenSSL. `ring` lacks P-521, Ed448 and RSA-PSS keys, and
//! rustls's own verification parses the certificate by webpki's rules.

use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{HasPublic, Id, PKey, Private};
use openssl::rsa::Padding;
use openssl::sign::{self, RsaPssSaltlen};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::sign::{Signer, SigningKey};
use rustls::{
    CertificateError, DigitallySignedStruct, Error, ProtocolVersion, SignatureAlgorithm,
    SignatureScheme as Code,
};

use super::certificate::Fields;

/// The strength of RSA with 2048 bits.
pub(super) const MIN_SECURITY_BITS: u32 = 112;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Method {
    /// With the curve that TLS 1.3 demands.
    Ecdsa(Nid),
    Eddsa(Id),
    Pss(Id),
    Pkcs1,
}

/// With its digest.
#[derive(Clone, Copy, Debug)]
struct Scheme(Code, Method, Option<Nid>);

/// In the order of preference.
const SCHEMES: [Scheme; 14] = [
    Scheme(Code::ECDSA_NISTP384_SHA384, Method::Ecdsa(Nid::SECP384R1), Some(Nid::SHA384)),
    Scheme(Code::ECDSA_NISTP256_SHA256, Method::Ecdsa(Nid::X9_62_PRIME256V1), Some(Nid::SHA256)),
    Scheme(Code::ED25519, Method::Eddsa(Id::ED25519), None),
    Scheme(Code::RSA_PSS_SHA512, Method::Pss(Id::RSA), Some(Nid::SHA512)),
    Scheme(Code::RSA_PSS_SHA384, Method::Pss(Id::RSA), Some(Nid::SHA384)),
    Scheme(Code::RSA_PSS_SHA256, Method::Pss(Id::RSA), Some(Nid::SHA256)),
    Scheme(Code::RSA_PKCS1_SHA512, Method::Pkcs1, Some(Nid::SHA512)),
    Scheme(Code::RSA_PKCS1_SHA384, Method::Pkcs1, Some(Nid::SHA384)),
    Scheme(Code::RSA_PKCS1_SHA256, Method::Pkcs1, Some(Nid::SHA256)),
    Scheme(Code::ECDSA_NISTP521_SHA512, Method::Ecdsa(Nid::SECP521R1), Some(Nid::SHA512)),
    Scheme(Code::ED448, Method::Eddsa(Id::ED448), None),
    Scheme(Code::Unknown(0x0809), Method::Pss(Id::RSA_PSS), Some(Nid::SHA256)),
    Scheme(Code::Unknown(0x080a), Method::Pss(Id::RSA_PSS), Some(Nid::SHA384)),
    Scheme(Code::Unknown(0x080b), Method::Pss(Id::RSA_PSS), Some(Nid::SHA512)),
];

impl Scheme {
    fn fits<T: HasPublic>(self, key: &PKey<T>) -> bool {
        let has_type = match self.1 {
            Method::Ecdsa(curve) => {
                key.ec_key().is_ok_and(|key| key.group().curve_name() == Some(curve))
            }
            Method::Eddsa(id) | Method::Pss(id) => key.id() == id,
            Method::Pkcs1 => key.id() == Id::RSA,
        };
        has_type && key.security_bits() >= MIN_SECURITY_BITS
    }

    fn digest(self) -> Option<MessageDigest> {
        self.2.map(|digest| MessageDigest::from_nid(digest).expect("OpenSSL has SHA-2"))
    }

    fn signer(self, key: &PKey<Private>) -> Result<sign::Signer<'_>, ErrorStack> {
        let Some(digest) = self.digest() else { return sign::Signer::new_without_digest(key) };
        let mut signer = sign::Signer::new(digest, key)?;
        if let Method::Pss(_) = self.1 {
            signer.set_rsa_padding(Padding::PKCS1_PSS)?;
            signer.set_rsa_pss_saltlen(RsaPssSaltlen::DIGEST_LENGTH)?;
        }
        Ok(signer)
    }

    fn verifier<T: HasPublic>(self, key: &PKey<T>) -> Result<sign::Verifier<'_>, ErrorStack> {
        let Some(digest) = self.digest() else { return sign::Verifier::new_without_digest(key) };
        let mut verifier = sign::Verifier::new(digest, key)?;
        if let Method::Pss(_) = self.1 {
            verifier.set_rsa_padding(Padding::PKCS1_PSS)?;
            verifier.set_rsa_pss_saltlen(RsaPssSaltlen::DIGEST_LENGTH)?;
        }
        Ok(verifier)
    }
}

pub(super) fn schemes() -> Vec<Code> {
    SCHEMES.iter().map(|scheme| scheme.0).collect()
}

/// Verifies that the peer has the key of its certificate.
pub(super) fn verify(
    version: ProtocolVersion,
    message: &[u8],
    leaf: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let key = Fields::parse(leaf).and_then(|leaf| PKey::public_key_from_der(leaf.public_key).ok());
    let key = key.ok_or(CertificateError::BadEncoding)?;
    let is_allowed = |scheme: &Scheme| match (scheme.1, version) {
        (Method::Ecdsa(_), ProtocolVersion::TLSv1_2) => {
            key.id() == Id::EC && SCHEMES.iter().any(|other| other.fits(&key))
        }
        (Method::Pkcs1, ProtocolVersion::TLSv1_3) => false,
        _ => scheme.fits(&key),
    };
    let scheme = SCHEMES.into_iter().find(|scheme| scheme.0 == signed.scheme).filter(is_allowed);
    match scheme.map(|scheme| scheme.verifier(&key)?.verify_oneshot(signed.signature(), message)) {
        Some(Ok(true)) => Ok(HandshakeSignatureValid::assertion()),
        _ => Err(CertificateError::BadSignature.into()),
    }
}

/// The methods that rustls's verifiers of servers and of clients have in common.
macro_rules! verifier_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            leaf: &rustls::pki_types::CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            $crate::tls::signature::verify(rustls::ProtocolVersion::TLSv1_2, message, leaf, signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            leaf: &rustls::pki_types::CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            $crate::tls::signature::verify(rustls::ProtocolVersion::TLSv1_3, message, leaf, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            $crate::tls::signature::schemes()
        }
    };
}
pub(super) use verifier_methods;

/// A private key with at least one scheme. It signs with the first.
#[derive(Debug)]
pub(super) struct Key(PKey<Private>, Vec<Scheme>);

impl Key {
    /// `None` for an unsupported type or size.
    pub(super) fn new(key: &PKey<Private>) -> Option<Key> {
        // An RSA-PSS key may be restricted to one digest.
        let usable = SCHEMES.into_iter().filter(|one| one.fits(key) && one.signer(key).is_ok());
        Some(Key(key.clone(), usable.collect())).filter(|key| !key.1.is_empty())
    }
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[Code]) -> Option<Box<dyn Signer>> {
        let scheme = self.1.iter().find(|scheme| offered.contains(&scheme.0))?;
        Some(Box::new(Key(self.0.clone(), vec![*scheme])))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match self.1[0].1 {
            Method::Ecdsa(_) => SignatureAlgorithm::ECDSA,
            Method::Eddsa(Id::ED448) => SignatureAlgorithm::ED448,
            Method::Eddsa(_) => SignatureAlgorithm::ED25519,
            Method::Pss(_) | Method::Pkcs1 => SignatureAlgorithm::RSA,
        }
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signed = self.1[0].signer(&self.0).and_then(|mut one| one.sign_oneshot_to_vec(message));
        signed.map_err(|error| Error::General(format!("the key cannot sign: {error}")))
    }

    fn scheme(&self) -> Code {
        self.1[0].0
    }
}
