//! The host names of a certificate. As in Java, its common name is one if it has no other.

use std::net::IpAddr;

use rustls::CertificateError;
use rustls::pki_types::ServerName;

use super::certificate::Certificate;
use super::der::{EXPLICIT, Element};
use super::explain::refused;
use super::subject;

pub(super) const NAME_CONSTRAINTS: &str = "2.5.29.30";
const ALTERNATIVE_NAMES: &str = "2.5.29.17";
/// The tags of alternative names.
const DNS: u8 = 0x82;
const ADDRESS: u8 = 0x87;

pub(super) fn alternatives(certificate: &Certificate) -> Vec<Element<'_>> {
    let names = certificate.extension(ALTERNATIVE_NAMES);
    names.and_then(|names| names.at(&[0])?.fields()).unwrap_or_default()
}

/// An alternative name for a message, which must escape it.
pub(super) fn print(name: &Element) -> String {
    let address = <[u8; 4]>::try_from(name.content).map(IpAddr::from);
    match address.or(<[u8; 16]>::try_from(name.content).map(IpAddr::from)) {
        Ok(address) if name.tag == ADDRESS => format!("IP:{address}"),
        _ if name.tag == DNS => format!("DNS:{}", String::from_utf8_lossy(name.content)),
        _ => String::from_utf8_lossy(name.content).into_owned(),
    }
}

/// The tag and the content of a host as an alternative name.
fn encode(host: &str) -> (u8, Vec<u8>) {
    match host.parse() {
        Ok(IpAddr::V4(address)) => (ADDRESS, address.octets().into()),
        Ok(IpAddr::V6(address)) => (ADDRESS, address.octets().into()),
        Err(_) => (DNS, host.trim_end_matches('.').to_ascii_lowercase().into()),
    }
}

/// Checks that a valid path is for `host`. Under public authorities the common name does not
/// count, and a wildcard is the whole first label.
pub(super) fn verify(
    path: &[Certificate],
    host: &ServerName<'_>,
    is_public: bool,
) -> Result<(), CertificateError> {
    let (names, (tag, wanted)) = (alternatives(&path[0]), encode(&host.to_str()));
    let common_name = subject::common_name(path[0].fields().subject);
    let mut own = Vec::from_iter(names.iter().filter(|one| one.tag == tag).map(|one| one.content));
    if own.is_empty() && tag == DNS && !is_public {
        own.extend(common_name.as_deref().map(str::as_bytes));
    }
    let fits = |name: &[u8]| match (tag, str::from_utf8(name), str::from_utf8(&wanted)) {
        (DNS, Ok(pattern), Ok(host)) => matches(&pattern.to_ascii_lowercase(), host, is_public),
        _ => name == wanted,
    };
    if own.into_iter().any(fits) && path[1..].iter().all(|issuer| permits(issuer, tag, &wanted)) {
        return Ok(());
    }
    let mut presented = Vec::from_iter(names.iter().map(print));
    presented.extend(common_name.filter(|_| names.is_empty()).map(|name| format!("CN={name}")));
    Err(CertificateError::NotValidForNameContext { expected: host.to_owned(), presented })
}

fn matches(pattern: &str, host: &str, is_public: bool) -> bool {
    let count = pattern.split('.').count();
    let fits = |(index, (pattern, label)): (usize, (&str, &str))| match pattern.split_once('*') {
        None => pattern == label,
        Some(_) if is_public => pattern == "*" && index == 0 && count > 2,
        Some((start, end)) => {
            index + 1 < count && label.strip_prefix(start).is_some_and(|rest| rest.ends_with(end))
        }
    };
    count == host.split('.').count()
        && pattern.split('.').zip(host.split('.')).enumerate().all(fits)
}

/// Applies the constraints of intermediate authorities to a common name that could be a host's.
/// OpenSSL would pass over a name without a dot, such as `admin`.
pub(super) fn check_common_name(
    one: &Certificate,
    issuers: &[Certificate],
) -> Result<(), CertificateError> {
    let Some(name) = subject::common_name(one.fields().subject) else { return Ok(()) };
    let is_label = |label: &str| {
        label.starts_with(|c: char| c.is_ascii_alphanumeric())
            && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    let (tag, host) = encode(&name);
    let counts = (tag == ADDRESS || name.split('.').all(is_label))
        && alternatives(one).iter().all(|other| other.tag != tag);
    match issuers.iter().find(|issuer| counts && !permits(issuer, tag, &host)) {
        None => Ok(()),
        Some(issuer) => Err(refused(
            format!("is refused: {name:?} is outside the name constraints of {:?}", issuer.subject),
            "issue it with a permitted common name or alternative name",
        )),
    }
}

fn permits(issuer: &Certificate, tag: u8, host: &[u8]) -> bool {
    let covers = |base: &Element| match tag {
        DNS => host.strip_suffix(&base.content.to_ascii_lowercase()[..]).is_some_and(|start| {
            matches!(start, [] | [.., b'.']) || matches!(base.content, [] | [b'.', ..])
        }),
        _ => {
            let (network, mask) = base.content.split_at(base.content.len() / 2);
            network.len() == host.len()
                && (0..host.len()).all(|index| (host[index] ^ network[index]) & mask[index] == 0)
        }
    };
    let is_met = |subtrees: &Element| {
        let bases = subtrees.fields()?.into_iter().map(|subtree| subtree.at(&[0]));
        let mut bases = bases.collect::<Option<Vec<_>>>()?;
        bases.retain(|base| base.tag == tag);
        let are_permitted = subtrees.tag == EXPLICIT;
        Some(bases.is_empty() || bases.iter().any(covers) == are_permitted)
    };
    issuer.extension(NAME_CONSTRAINTS).is_none_or(|value| {
        let lists = value.at(&[0]).and_then(Element::fields);
        lists.is_some_and(|lists| lists.iter().all(|list| is_met(list) == Some(true)))
    })
}
