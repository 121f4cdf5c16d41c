//! A mirror's login at the source, as one text that names no file: JSON, in gzip, in base64.
//!
//! The command reads the files. A node trusts no stored path: it replaces each by that of a file
//! in memory, with the stored content.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use corelog_client::{ClientSecurity, ClientSettings};
use corelog_config::mirror::MAX_CREDENTIALS_BYTES;
use corelog_security::endpoint::EndpointSettings;
use corelog_security::properties::{Properties, SettingError};
use corelog_security::protocol::SecurityProtocol;
use corelog_security::sasl::{LoginModule, Mechanism, SaslClient};
use corelog_security::secret::Secret;
use corelog_security::tls::{Reloadable, Stores, TlsClient};
use flate2::Compression;
use flate2::read::{GzDecoder, GzEncoder};
use rustix::fs::{MemfdFlags, Mode, fchmod, memfd_create};
use serde::{Deserialize, Serialize};

const JAAS: &str = "sasl.jaas.config";
const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";
const ALLOWED_URLS: &str = "sasl.oauthbearer.allowed.urls";
const KEYTAB: &str = "keyTab";
const MALFORMED: &str = "they are not as `corelog mirror create` stores them";

/// Bytes of a file, and of the JSON.
const MAX_EXPANDED: u64 = 8 << 20;

/// The node's [`ALLOWED_URLS`]. Like Java's system property, the list binds the whole process.
static URLS_OF_NODE: OnceLock<String> = OnceLock::new();

/// Later releases read this, so fields are only ever added.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    bootstrap: String,
    protocol: String,
    mechanism: String,
    settings: Values,
    /// The login module's class and options.
    module: Option<(String, Values)>,
}

type Values = BTreeMap<String, Value>;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Value {
    Text(String),
    /// The content of a text file, which compresses better than its base64.
    TextFile(String),
    /// That of another file, in base64.
    File(String),
}

/// Reads a `client.properties` and the files that it names. The result works only for `bootstrap`.
pub fn inline(file: &Path, bootstrap: &str) -> Result<Secret, String> {
    let in_file = |why: String| format!("{}: {why}", file.display());
    let client = ClientSettings::of_file(file.to_owned()).map_err(|why| {
        if !why.contains("AWS_MSK_IAM") && !why.contains("software.amazon.msk") {
            return why;
        }
        let why = "MSK's IAM login is signed by AWS's Java library, which Corelog cannot run; \
                   enable SASL/SCRAM or mutual TLS on the MSK cluster, and use that listener";
        in_file(why.to_owned())
    })?;
    check_portable(client.properties()).map_err(in_file)?;
    Stored::read(&client, bootstrap).and_then(|stored| stored.encode()).map_err(in_file)
}

/// Applies the node's `sasl.oauthbearer.allowed.urls` to the token endpoints of all mirrors.
pub fn restrict_urls(allowed: String) {
    URLS_OF_NODE.set(allowed).expect("a process serves one node");
}

/// The security of connections to `bootstrap`. An error has no part of the credentials.
pub(crate) fn load(credentials: &Secret, bootstrap: &str) -> Result<ClientSecurity, String> {
    let stored = Stored::decode(credentials).ok_or(MALFORMED)?;
    let is_known =
        |address: &str| stored.bootstrap.split(',').any(|it| it.trim() == address.trim());
    if !bootstrap.split(',').all(is_known) {
        return Err(format!("they were stored for another address than {bootstrap}"));
    }
    stored.load()
}

/// Refuses the settings that would have no effect on a node.
fn check_portable(properties: &Properties) -> Result<(), String> {
    let mut names = properties.names().filter(|name| is_security(name));
    if properties.text("security.protocol").is_none()
        && let Some(name) = names.next()
    {
        let wanted = if name.starts_with("sasl.") { "SASL_SSL or SASL_PLAINTEXT" } else { "SSL" };
        return Err(format!("the settings have no effect without security.protocol={wanted}"));
    }
    if properties.text("config.providers").is_some()
        && let Some(name) = names.find(|name| properties.get(name).unwrap_or("").contains("${"))
    {
        return Err(format!("{name:?} has a config provider's variable; write the value itself"));
    }
    if properties.text("java.security.krb5.conf").is_some() {
        let why = "each node uses its own krb5.conf; add the source's realm there, and remove \
                   java.security.krb5.conf here";
        return Err(why.to_owned());
    }
    Ok(())
}

fn is_security(name: &str) -> bool {
    name.starts_with("ssl.") || name.starts_with("sasl.")
}

/// The file that a setting or an option of the login module names.
fn path_in(name: &str, text: &str) -> Option<String> {
    let path = text.trim();
    match name {
        TOKEN_URL => {
            let path = path.strip_prefix("file:")?;
            Some(path.strip_prefix("//").unwrap_or(path).replace("%20", " "))
        }
        KEYTAB => Some(text.trim_start_matches("file:").trim_start_matches("FILE:").to_owned()),
        "ssl.ca.location" if path == "probe" => None,
        _ => (name.ends_with(".location") && !path.is_empty()).then(|| path.to_owned()),
    }
}

impl Stored {
    fn read(client: &ClientSettings, bootstrap: &str) -> Result<Stored, String> {
        let ClientSecurity { protocol, tls, sasl } = &client.security;
        let mechanism = sasl.as_ref().map_or("", |sasl| sasl.mechanism().name());
        let all = client.properties().with_prefix(&format!("{}.", mechanism.to_ascii_lowercase()));
        let is_used = |name: &&str| match name.split_once('.') {
            Some(("ssl", rest)) => tls.is_some() || rest.starts_with("default."),
            Some(("sasl", _)) => sasl.is_some() && *name != JAAS,
            _ => false,
        };
        let settings = all.names().filter(is_used).filter_map(|name| Some((name, all.get(name)?)));
        let stores = tls.as_ref().map(|tls| tls.stores()).unwrap_or_default();
        let module = sasl.as_ref().and_then(|sasl| sasl.module()).map(|module| {
            let options = module.options.iter().map(|(name, text)| (name.as_str(), text.expose()));
            read_values(options, &Stores::default()).map(|values| (module.class.clone(), values))
        });
        let stored = Stored {
            bootstrap: bootstrap.to_owned(),
            protocol: protocol.to_string(),
            mechanism: mechanism.to_owned(),
            settings: read_values(settings, &stores)?,
            module: module.transpose()?,
        };
        stored.check_keytab().map(|()| stored)
    }

    /// Without a keytab of its own, Kerberos would take the node's keytab or tickets.
    fn check_keytab(&self) -> Result<(), String> {
        let option = |name: &str| self.module.as_ref()?.1.get(name);
        let has_keytab = match (option("useKeyTab"), option(KEYTAB)) {
            (Some(Value::Text(flag)), Some(_)) => flag.eq_ignore_ascii_case("true"),
            _ => false,
        };
        if self.mechanism == Mechanism::Gssapi.name() && !has_keytab {
            let why = "a mirror cannot use a ticket cache or a default keytab; give the login \
                       module useKeyTab=true keyTab=\"FILE\" principal=\"NAME@REALM\"";
            return Err(why.to_owned());
        }
        Ok(())
    }

    fn encode(&self) -> Result<Secret, String> {
        let (json, mut packed) = (serde_json::to_vec(self).expect("keys are strings"), Vec::new());
        let mut encoder = GzEncoder::new(&json[..], Compression::default());
        encoder.read_to_end(&mut packed).expect("the input is in memory");
        let text = STANDARD.encode(packed);
        if text.len() > MAX_CREDENTIALS_BYTES || json.len() as u64 > MAX_EXPANDED {
            return Err(format!(
                "the settings and their files exceed {MAX_CREDENTIALS_BYTES} bytes when stored, \
                 or 8 MiB before compression; use a truststore with only the source's authority"
            ));
        }
        Ok(text.into())
    }

    fn decode(text: &Secret) -> Option<Stored> {
        let (packed, mut json) = (STANDARD.decode(text.expose()).ok()?, Vec::new());
        GzDecoder::new(&packed[..]).take(MAX_EXPANDED).read_to_end(&mut json).ok()?;
        serde_json::from_slice(&json).ok()
    }

    fn load(self) -> Result<ClientSecurity, String> {
        let protocol = SecurityProtocol::parse(&self.protocol).ok_or(MALFORMED)?;
        if (protocol.uses_sasl() && Mechanism::parse(&self.mechanism).is_none())
            || self.settings.keys().any(|name| !is_security(name) || name == JAAS)
        {
            return Err(MALFORMED.to_owned());
        }
        self.check_keytab()?;
        let mut files = Vec::new();
        let mut properties = Properties::from_iter(restore(self.settings, &mut files)?);
        properties.set("sasl.mechanism", self.mechanism);
        // The command has checked the stored list. A `file:` token is stored, and needs no URL.
        let is_fetched = properties.text(TOKEN_URL).is_some_and(|url| !url.starts_with("file:"));
        let allowed = URLS_OF_NODE.get().filter(|_| is_fetched);
        properties.set(ALLOWED_URLS, allowed.cloned().unwrap_or_default());
        if let Some((class, options)) = self.module {
            let options = restore(options, &mut files)?;
            properties.set(JAAS, LoginModule { class, options }.to_setting());
        }
        let settings = EndpointSettings { listener: String::new(), protocol, properties };
        let told = |error: SettingError| error.to_string();
        let tls = protocol.uses_tls().then(|| TlsClient::new(&settings.properties));
        let sasl = protocol.uses_sasl().then(|| SaslClient::new(&settings));
        Ok(ClientSecurity {
            protocol,
            tls: tls.transpose().map_err(told)?.map(Arc::new),
            sasl: sasl.transpose().map_err(told)?.map(|sasl| Arc::new(sasl.keeping(files))),
        })
    }
}

/// Replaces each path by its file's content, which `stores` may have already.
fn read_values<'a>(
    pairs: impl Iterator<Item = (&'a str, &'a str)>,
    stores: &Stores,
) -> Result<Values, String> {
    let read = |name: &str, path: &str| -> io::Result<Value> {
        let mut bytes = Vec::new();
        match stores.files.get(name) {
            Some(content) => bytes.extend_from_slice(content),
            None => _ = File::open(path)?.take(MAX_EXPANDED).read_to_end(&mut bytes)?,
        }
        Ok(match String::from_utf8(bytes) {
            Ok(text) => Value::TextFile(text),
            Err(binary) => Value::File(STANDARD.encode(binary.as_bytes())),
        })
    };
    let mut values = Values::new();
    for (name, text) in pairs {
        let value = match path_in(name, text) {
            Some(path) => read(name, &path)
                .map_err(|error| format!("{name}: {path:?} cannot be read: {error}"))?,
            None => Value::Text(text.to_owned()),
        };
        values.insert(name.to_owned(), value);
    }
    Ok(values)
}

/// Replaces each content by a path, which is valid while `files` are open.
fn restore(values: Values, files: &mut Vec<File>) -> Result<BTreeMap<String, Secret>, String> {
    let mut restored = BTreeMap::new();
    for (name, value) in values {
        let content = match value {
            Value::Text(text) if path_in(&name, &text).is_some() => return Err(MALFORMED.into()),
            Value::Text(text) => {
                restored.insert(name, text.into());
                continue;
            }
            Value::TextFile(text) => text.into_bytes(),
            Value::File(text) => STANDARD.decode(text).map_err(|_| MALFORMED)?,
        };
        let file = in_memory(&content).map_err(|error| {
            format!("the node must be allowed the system call memfd_create, which failed: {error}")
        })?;
        let scheme = if name == TOKEN_URL { "file:" } else { "" };
        restored.insert(name, format!("{scheme}/proc/self/fd/{}", file.as_raw_fd()).into());
        files.push(file);
    }
    Ok(restored)
}

/// Kerberos takes a keytab only by its path.
fn in_memory(content: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("mirror", MemfdFlags::CLOEXEC)?);
    fchmod(&file, Mode::RUSR)?;
    file.write_all(content)?;
    Ok(file)
}

#[cfg(test)]
mod tests;
