//! A certificate authority for development and tests. All its keys are ECDSA P-256.

use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use openssl::asn1::{Asn1Time, Asn1Type};
use openssl::bn::{BigNum, MsbOption};
use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{PKey, Private};
use openssl::x509::extension::{
    AuthorityKeyIdentifier, BasicConstraints, CrlNumber, ExtendedKeyUsage, KeyUsage,
    SubjectAlternativeName, SubjectKeyIdentifier,
};
use openssl::x509::{X509, X509Builder, X509CrlBuilder, X509Name, X509RevokedBuilder};

use crate::secret::Secret;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// A self-signed authority. Its key exists in memory only.
pub struct Authority {
    certificate: X509,
    key: PKey<Private>,
}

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
        let make = || -> Result<Authority, ErrorStack> {
            let (mut new, key) = begin(name, None, now - DAY, now + 3650 * DAY)?;
            new.append_extension(BasicConstraints::new().critical().ca().build()?)?;
            new.append_extension(KeyUsage::new().critical().key_cert_sign().crl_sign().build()?)?;
            new.sign(&key, MessageDigest::sha256())?;
            Ok(Authority { certificate: new.build(), key })
        };
        make().expect("a new key signs")
    }

    /// Its certificate as PEM: a truststore.
    #[must_use]
    pub fn certificate(&self) -> String {
        text(self.certificate.to_pem().expect("a valid certificate"))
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
        let make = || -> Result<Issued, ErrorStack> {
            let (mut new, key) = begin(common_name, Some(&self.certificate), from, until)?;
            let mut names = SubjectAlternativeName::new();
            for host in hosts {
                if host.parse::<IpAddr>().is_ok() {
                    names.ip(host)
                } else {
                    names.dns(host)
                };
            }
            if !hosts.is_empty() {
                new.append_extension(names.build(&new.x509v3_context(None, None))?)?;
            }
            let context = new.x509v3_context(Some(&self.certificate), None);
            new.append_extension(AuthorityKeyIdentifier::new().keyid(true).build(&context)?)?;
            new.append_extension(KeyUsage::new().critical().digital_signature().build()?)?;
            new.append_extension(ExtendedKeyUsage::new().server_auth().client_auth().build()?)?;
            new.sign(&self.key, MessageDigest::sha256())?;
            let key = text(key.private_key_to_pem_pkcs8()?).into();
            Ok(Issued { certificate: text(new.build().to_pem()?), key })
        };
        make().expect("the authority signs")
    }

    /// A revocation list as PEM, which expires at `until`. Each of `revoked` is PEM text with a
    /// certificate.
    #[must_use]
    pub fn revoke(&self, revoked: &[&str], until: SystemTime) -> String {
        let make = || -> Result<String, ErrorStack> {
            let (mut list, since) =
                (X509CrlBuilder::new()?, time(until.min(SystemTime::now()) - DAY)?);
            list.set_issuer_name(self.certificate.subject_name())?;
            list.set_last_update(&since)?;
            list.set_next_update(&*time(until)?)?;
            for certificate in revoked {
                let mut entry = X509RevokedBuilder::new()?;
                entry.set_serial_number(X509::from_pem(certificate.as_bytes())?.serial_number())?;
                entry.set_revocation_date(&since)?;
                list.add_revoked(entry.build())?;
            }
            let blank = X509::builder()?;
            let context = blank.x509v3_context(Some(&self.certificate), None);
            list.append_extension(AuthorityKeyIdentifier::new().keyid(true).build(&context)?)?;
            list.append_extension(CrlNumber::new(BigNum::from_u32(1)?)?.build()?)?;
            list.sign(&self.key, MessageDigest::sha256())?;
            Ok(text(list.build()?.to_pem()?))
        };
        make().expect("the authority signs")
    }
}

impl Issued {
    /// The key and the certificate: a file for `ssl.keystore.type=PEM`.
    #[must_use]
    pub fn keystore(&self) -> String {
        format!("{}{}", self.key.expose(), self.certificate)
    }
}

fn text(pem: Vec<u8>) -> String {
    String::from_utf8(pem).expect("PEM is ASCII")
}

fn time(time: SystemTime) -> Result<Asn1Time, ErrorStack> {
    Asn1Time::from_unix(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed())
}

/// A new key, and its certificate without usages and signature.
fn begin(
    name: &str,
    issuer: Option<&X509>,
    from: SystemTime,
    until: SystemTime,
) -> Result<(X509Builder, PKey<Private>), ErrorStack> {
    let (mut new, key) = (X509::builder()?, PKey::ec_gen("P-256")?);
    let (mut subject, mut serial) = (X509Name::builder()?, BigNum::new()?);
    subject.append_entry_by_nid_with_type(Nid::COMMONNAME, name, Asn1Type::UTF8STRING)?;
    let subject = subject.build();
    serial.rand(127, MsbOption::ONE, false)?;
    new.set_version(2)?;
    new.set_serial_number(&*serial.to_asn1_integer()?)?;
    new.set_subject_name(&subject)?;
    new.set_issuer_name(issuer.map_or(&*subject, |issuer| issuer.subject_name()))?;
    new.set_not_before(&*time(from)?)?;
    new.set_not_after(&*time(until)?)?;
    new.set_pubkey(&key)?;
    new.append_extension(SubjectKeyIdentifier::new().build(&new.x509v3_context(None, None))?)?;
    Ok((new, key))
}
