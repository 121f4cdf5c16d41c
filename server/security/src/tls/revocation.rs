//! Reads the certificate revocation lists of `ssl.crl.location`.

use std::collections::HashSet;

use corelog_pki::{Lists, has_signed};
use openssl::x509::{CrlStatus, X509Crl};
use rustls::pki_types::UnixTime;

use super::certificate::{Certificate, Fields, seconds};
use super::der::{EXPLICIT, Element, SEQUENCE};
use super::explain::warn;
use super::source::{CRL, Sources};
use super::{pem, subject};
use crate::properties::SettingError;

pub(super) const REQUIRED: &str = "ssl.crl.required";
const ALLOW_EXPIRED: &str = "ssl.crl.allow.expired";
const DELTA_INDICATOR: &str = "2.5.29.27";

pub(super) struct Revocations {
    lists: Vec<List>,
    allows_expired: bool,
}

struct List {
    crl: X509Crl,
    issuer: String,
    serials: HashSet<Vec<u8>>,
    is_delta: bool,
}

impl List {
    fn parse(der: &[u8]) -> Option<List> {
        let (crl, fields) =
            (X509Crl::from_der(der).ok()?, Element::parse(der)?.at(&[0])?.fields()?);
        // The algorithm, the issuer, and the entries if there are any.
        let mut sequences = fields.iter().filter(|field| field.tag == SEQUENCE);
        let issuer = subject::print(*sequences.nth(1)?)?;
        let entries = sequences.next().map_or(Some(Vec::new()), |all| all.fields())?;
        let serials = entries.iter().map(|entry| Some(entry.at(&[0])?.content.to_vec()));
        let extensions = fields.iter().find(|field| field.tag == EXPLICIT);
        let extensions = extensions.map_or(Some(Vec::new()), |all| all.at(&[0])?.fields())?;
        let is_delta = extensions.iter().any(|one| one.has_type(DELTA_INDICATOR));
        // The first search sorts the entries, which must not happen beside another search.
        if let Some(entry) = crl.get_revoked().and_then(|all| all.get(0)) {
            crl.get_by_serial(entry.serial_number());
        }
        Some(List { crl, issuer, serials: serials.collect::<Option<_>>()?, is_delta })
    }

    fn names(&self, one: &Certificate) -> bool {
        matches!(self.crl.get_by_cert(&one.x509), CrlStatus::Revoked(_))
    }

    fn is_signed_by(&self, issuer: &Certificate) -> bool {
        issuer.x509.public_key().and_then(|key| self.crl.verify(&key)).unwrap_or(false)
    }
}

impl Revocations {
    /// `None` if revocation is not checked.
    pub(super) fn load(sources: &Sources) -> Result<Option<Revocations>, SettingError> {
        let Some(source) = &sources.lists else {
            let fault = "revocation checks are asked for, and neither OCSP responders nor \
                         distribution points are contacted";
            let remedy = format!("keep the authorities' revocation lists in the file of {CRL}");
            return match sources.properties.parse(REQUIRED, false)? {
                true => Err(SettingError::new(REQUIRED, fault, remedy)),
                false => Ok(None),
            };
        };
        let lists: Option<Vec<List>> = match List::parse(&source.bytes) {
            Some(list) => Some(vec![list]),
            None => {
                let blocks = pem::blocks(source)?.into_iter().filter(|one| one.label == "X509 CRL");
                blocks.map(|block| List::parse(&block.der)).collect()
            }
        };
        let lists = lists.filter(|lists| !lists.is_empty()).ok_or_else(|| {
            let remedy = "give it one list as DER, or any number as PEM in UTF-8";
            source.error("has no revocation list, or a damaged one", remedy)
        })?;
        if let Some(List { issuer, .. }) = lists.iter().find(|list| list.is_delta) {
            return Err(source.error(format!("has a delta list of {issuer:?}"), "use full lists"));
        }
        let allows_expired = sources.properties.parse(ALLOW_EXPIRED, false)?;
        let (all, now) = (Revocations { lists, allows_expired }, UnixTime::now().as_secs());
        for (issuer, _) in all.next_updates().filter(|(_, due)| *due < now.cast_signed()) {
            warn(source.error(format!("has an expired list of {issuer:?}"), "replace that list"));
        }
        Ok(Some(all))
    }

    /// The lists for paths to `anchor`: all but those of another authority with the same name.
    pub(super) fn under(&self, anchor: &Certificate) -> Lists<'_> {
        let fits =
            |list: &&List| !anchor.has_name(list.crl.issuer_name()) || list.is_signed_by(anchor);
        let all = self.lists.iter().filter(fits).map(|list| &*list.crl);
        Lists { all: all.collect(), allows_expired: self.allows_expired }
    }

    /// Whether any list of `issuer` names the certificate. OpenSSL reads only one of those lists.
    pub(super) fn is_revoked_by(&self, one: &Certificate, issuer: &Certificate) -> bool {
        self.lists.iter().any(|list| list.names(one) && list.is_signed_by(issuer))
    }

    /// The certificates of a truststore that a list names, or whose issuers there are all revoked.
    pub(super) fn revoked_among(&self, trusted: &[Certificate]) -> Vec<Certificate> {
        // A root may share its issuer and serial number with a leaf.
        let is_named = |one: &Certificate| {
            !one.is_issuer_of(one) && self.lists.iter().any(|list| list.names(one))
        };
        let (mut revoked, mut rest): (Vec<_>, Vec<_>) = trusted.iter().cloned().partition(is_named);
        let has_issuer = |one: &Certificate, among: &[Certificate]| {
            among.iter().any(|issuer| has_signed(&issuer.x509, &one.x509))
        };
        while let Some(index) =
            rest.iter().position(|one| has_issuer(one, &revoked) && !has_issuer(one, &rest))
        {
            revoked.push(rest.swap_remove(index));
        }
        revoked
    }

    /// Whether a list of any issuer has this certificate's serial number. It takes a microsecond.
    pub(super) fn may_name(&self, certificate: &[u8]) -> bool {
        let has = |serial| self.lists.iter().any(|list| list.serials.contains::<[u8]>(serial));
        Fields::parse(certificate).is_some_and(|fields| has(fields.serial))
    }

    /// Each list's issuer, and when the list expires, in seconds since 1970.
    pub(super) fn next_updates(&self) -> impl Iterator<Item = (&str, i64)> {
        self.lists.iter().filter_map(|list| Some((&*list.issuer, seconds(list.crl.next_update()?))))
    }
}
