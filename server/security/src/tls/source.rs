//! Finds the stores that the settings name, and reads their files.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use ring::digest::{Context, SHA256};
use zeroize::Zeroizing;

use super::stores::Stores;
use crate::properties::{Properties, SettingError};

/// The size of a store. Debian's whole bundle of authorities has 220 KiB.
const MAX_BYTES: u64 = 16 << 20;

/// The settings that can hold the key: Kafka's, then librdkafka's.
const KEY: &[&str] =
    &["ssl.keystore.key", "ssl.keystore.location", "ssl.key.pem", "ssl.key.location"];
const CHAIN: &[&str] =
    &["ssl.keystore.certificate.chain", "ssl.certificate.pem", "ssl.certificate.location"];
const TRUST: &[&str] =
    &["ssl.truststore.certificates", "ssl.truststore.location", "ssl.ca.pem", "ssl.ca.location"];
/// Names the store that counts if no truststore is set, as the JVM's default truststore does.
pub const DEFAULT_TRUST: &str = "ssl.default.truststore.location";
pub(super) const CRL: &str = "ssl.crl.location";

/// A hash of the `ssl.*` settings and of the files that they name.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Fingerprint([u8; 32]);

/// Reads the files. An error has a fingerprint too.
#[must_use]
pub fn fingerprint(properties: &Properties) -> Fingerprint {
    match Sources::read(properties) {
        Ok(sources) => sources.fingerprint(),
        Err(error) => hash([error.to_string().as_bytes()].into_iter()),
    }
}

fn hash<'a>(parts: impl Iterator<Item = &'a [u8]>) -> Fingerprint {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&part.len().to_be_bytes());
        context.update(part);
    }
    Fingerprint(context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes"))
}

/// The content of one store.
pub(super) struct Source {
    pub(super) setting: &'static str,
    /// `None` if the content is the setting's value.
    pub(super) path: Option<String>,
    pub(super) bytes: Zeroizing<Vec<u8>>,
}

/// Everything that a configuration is made from, read once.
pub(super) struct Sources<'a> {
    pub(super) properties: &'a Properties,
    pub(super) key: Option<Source>,
    /// Present if the certificates are apart from the key.
    pub(super) chain: Option<Source>,
    pub(super) trust: Option<Source>,
    /// Revocation lists.
    pub(super) lists: Option<Source>,
}

impl Sources<'_> {
    pub(super) fn read(properties: &Properties) -> Result<Sources<'_>, SettingError> {
        Sources::find(properties, None)
    }

    /// The same from contents that were read before.
    pub(super) fn of_stores(stores: &Stores) -> Result<Sources<'_>, SettingError> {
        Sources::find(&stores.properties, Some(stores))
    }

    /// A copy of the settings and of the files' contents.
    pub(super) fn to_stores(&self) -> Stores {
        let all = [&self.key, &self.chain, &self.trust, &self.lists].into_iter().flatten();
        let files = all.filter(|store| store.path.is_some());
        let files = files.map(|store| (store.setting.to_owned(), store.bytes.clone())).collect();
        Stores { properties: self.properties.clone(), files }
    }

    fn find<'a>(
        properties: &'a Properties,
        stores: Option<&Stores>,
    ) -> Result<Sources<'a>, SettingError> {
        let read = |names: &[&'static str]| Source::read(properties, names, stores);
        let [key, chain, trust] = [KEY, CHAIN, TRUST].map(read);
        let (key, chain) = (key?, chain?);
        let trust = match trust? {
            // `ssl.ca.location=probe` asks for the system's authorities.
            None if properties.text("ssl.ca.location").is_none() => read(&[DEFAULT_TRUST])?,
            own => own,
        };
        Ok(Sources { properties, key, chain, trust, lists: read(&[CRL])? })
    }

    /// The authorities that are trusted for lack of a truststore, in words.
    pub(super) fn implied_trust(&self) -> Option<&'static str> {
        match &self.trust {
            None => Some("any public authority"),
            Some(store) if store.setting == DEFAULT_TRUST => {
                Some("any authority in the default truststore")
            }
            Some(_) => None,
        }
    }

    pub(super) fn fingerprint(&self) -> Fingerprint {
        let names = self.properties.names().filter(|name| name.starts_with("ssl."));
        let settings = names.flat_map(|name| [name, self.properties.get(name).unwrap_or_default()]);
        let stores = [&self.key, &self.chain, &self.trust, &self.lists].into_iter().flatten();
        hash(settings.map(str::as_bytes).chain(stores.map(|store| &store.bytes[..])))
    }
}

impl Source {
    fn read(
        p: &Properties,
        names: &[&'static str],
        stores: Option<&Stores>,
    ) -> Result<Option<Source>, SettingError> {
        let mut set = names.iter().filter_map(|name| Some((*name, p.text(name)?)));
        let Some((setting, value)) = set.next() else { return Ok(None) };
        if let Some((other, _)) = set.next() {
            return Err(SettingError::new(setting, format!("{other} is set too"), "remove one"));
        }
        if !setting.ends_with(".location") {
            return Ok(Some(Source {
                setting,
                path: None,
                bytes: value.as_bytes().to_vec().into(),
            }));
        }
        if value.contains("-----BEGIN") {
            let inline = if setting == DEFAULT_TRUST { TRUST[0] } else { names[0] };
            let remedy = match setting {
                CRL => "name a file".to_owned(),
                _ => format!("name a file, or move the text to {inline}"),
            };
            return Err(SettingError::new(setting, "the value is PEM text, not a path", remedy));
        }
        let path = Path::new(value);
        let bytes = match setting {
            "ssl.ca.location" if value == "probe" => return Ok(None),
            _ if let Some(stores) = stores => {
                let kept = stores.files.get(setting).map(|bytes| bytes.to_vec());
                kept.ok_or_else(|| io::Error::other("its content was not passed on"))
            }
            "ssl.ca.location" if path.is_dir() => read_directory(path),
            _ => read_file(path),
        };
        let bytes = bytes.map_err(|error| {
            let remedy = "name a file that the user of this process may read";
            SettingError::new(setting, format!("{value:?} cannot be read: {error}"), remedy)
        })?;
        Ok(Some(Source { setting, path: Some(value.to_owned()), bytes: bytes.into() }))
    }

    /// An error about this store. `fault` continues a sentence that starts with its name.
    pub(super) fn error(&self, fault: impl AsRef<str>, remedy: impl AsRef<str>) -> SettingError {
        let name = self.path.as_ref().map_or("the value".to_owned(), |path| format!("{path:?}"));
        SettingError::new(self.setting, format!("{name} {}", fault.as_ref()), remedy.as_ref())
    }

    pub(super) fn is_readable_by_all(&self) -> bool {
        let metadata = self.path.as_ref().and_then(|path| fs::metadata(path).ok());
        metadata.is_some_and(|metadata| metadata.permissions().mode() & 0o004 != 0)
    }
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a pipe would block.
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::with_capacity(metadata.len().min(MAX_BYTES) as usize);
    File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    check_size(&bytes)?;
    Ok(bytes)
}

/// All files of a directory such as `/etc/ssl/certs`, one after the other.
fn read_directory(path: &Path) -> io::Result<Vec<u8>> {
    let mut paths: Vec<_> = fs::read_dir(path)?.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    let mut bytes = Vec::new();
    for path in paths.iter().filter(|path| path.is_file()) {
        bytes.extend(read_file(path)?);
        check_size(&bytes)?;
    }
    Ok(bytes)
}

fn check_size(bytes: &[u8]) -> io::Result<()> {
    match bytes.len() as u64 {
        0..=MAX_BYTES => Ok(()),
        _ => Err(io::Error::other(format!("it is larger than {} MiB", MAX_BYTES >> 20))),
    }
}
