//! A certificate authority for development and tests. All its keys are ECDSA P-256.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
};

use crate::secret::Secret;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// A self-signed authority. Its key exists in memory only.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its key.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The certificate as PEM.
    pub certificate: String,
    /// The key as PEM.
    pub key: Secret,
}

impl Authority {
    /// An authority with the subject `CN=name`, valid for ten years.
    #[must_use]
    pub fn new(name: &str) -> Authority {
        let now = SystemTime::now();
        let mut parameters = parameters(name, &[], now - DAY, now + 3650 * DAY);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Authority(CertifiedIssuer::self_signed(parameters, new_key()).expect("a new key signs"))
    }

    /// Its certificate as PEM: a truststore.
    #[must_use]
    pub fn certificate(&self) -> String {
        self.0.pem()
    }

    /// A certificate for servers and clients, valid for a year. `hosts` are ASCII names or
    /// addresses.
    #[must_use]
    pub fn issue(&self, common_name: &str, hosts: &[&str]) -> Issued {
        let now = SystemTime::now();
        self.issue_between(common_name, hosts, now - DAY, now + 365 * DAY)
    }

    /// The same with another period of validity.
    #[must_use]
    pub fn issue_between(
        &self,
        common_name: &str,
        hosts: &[&str],
        from: SystemTime,
        until: SystemTime,
    ) -> Issued {
        let mut parameters = parameters(common_name, hosts, from, until);
        parameters.use_authority_key_identifier_extension = true;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = new_key();
        let certificate = parameters.signed_by(&key, &self.0).expect("the authority signs");
        Issued { certificate: certificate.pem(), key: key.serialize_pem().into() }
    }
}

impl Issued {
    /// The key and the certificate: a file for `ssl.keystore.type=PEM`.
    #[must_use]
    pub fn keystore(&self) -> String {
        format!("{}{}", self.key.expose(), self.certificate)
    }
}

fn new_key() -> KeyPair {
    KeyPair::generate().expect("the system has random numbers")
}

fn parameters(
    name: &str,
    hosts: &[&str],
    from: SystemTime,
    until: SystemTime,
) -> CertificateParams {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let mut parameters = CertificateParams::new(hosts).expect("host names are ASCII");
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    (parameters.not_before, parameters.not_after) = (from.into(), until.into());
    parameters
}
