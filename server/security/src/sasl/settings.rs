//! Finds the settings and login modules of one mechanism, and refuses foreign Java classes.

use std::fs::File;
use std::io::{self, Read};

use zeroize::Zeroizing;

use super::Mechanism;
use super::jaas::{self, Module};
use crate::endpoint::EndpointSettings;
use crate::properties::{Properties, SettingError};
use crate::secret::Secret;

const JAAS: &str = "sasl.jaas.config";
const JAAS_FILE: &str = "java.security.auth.login.config";
const KAFKA: &str = "org.apache.kafka.common.security.";

/// The largest JAAS file, JWKS or token response.
pub(super) const MAX_DOCUMENT_BYTES: u64 = 4 << 20;

pub(super) const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
pub(super) const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const OAUTH_MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
const KERBEROS_MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule";

/// The settings that name a class, and Kafka's classes whose work is built in.
const CLASSES: [(&str, &[&str]); 6] = [
    (
        "sasl.server.callback.handler.class",
        &[
            "authenticator.SaslServerCallbackHandler",
            "plain.internals.PlainServerCallbackHandler",
            "scram.internals.ScramServerCallbackHandler",
            "oauthbearer.OAuthBearerValidatorCallbackHandler",
            "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
        ],
    ),
    (
        "sasl.client.callback.handler.class",
        &[
            "authenticator.SaslClientCallbackHandler",
            "kerberos.KerberosClientCallbackHandler",
            "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler",
        ],
    ),
    (
        "sasl.login.callback.handler.class",
        &[
            "authenticator.AbstractLogin$DefaultLoginCallbackHandler",
            "oauthbearer.OAuthBearerLoginCallbackHandler",
            "oauthbearer.secured.OAuthBearerLoginCallbackHandler",
        ],
    ),
    (
        "sasl.login.class",
        &[
            "authenticator.DefaultLogin",
            "kerberos.KerberosLogin",
            "oauthbearer.internals.OAuthBearerRefreshingLogin",
        ],
    ),
    (
        "sasl.oauthbearer.jwt.retriever.class",
        &[
            "oauthbearer.DefaultJwtRetriever",
            "oauthbearer.ClientCredentialsJwtRetriever",
            "oauthbearer.FileJwtRetriever",
        ],
    ),
    (
        "sasl.oauthbearer.jwt.validator.class",
        &[
            "oauthbearer.DefaultJwtValidator",
            "oauthbearer.BrokerJwtValidator",
            "oauthbearer.ClientJwtValidator",
        ],
    ),
];

/// The settings of one mechanism on one listener or client.
pub(super) struct Settings {
    pub(super) mechanism: Mechanism,
    /// With the mechanism's prefix removed.
    pub(super) properties: Properties,
    pub(super) modules: Vec<Module>,
    /// The setting that has the modules, or should have them.
    pub(super) source: String,
}

impl Settings {
    /// A node prefers the mechanism's `sasl.jaas.config`, then the JAAS file, then the setting
    /// without a prefix, which Kafka ignores there. Other clients prefer both settings to the file.
    pub(super) fn load(
        endpoint: &EndpointSettings,
        mechanism: Mechanism,
    ) -> Result<Settings, SettingError> {
        let prefix = format!("{}.", mechanism.name().to_ascii_lowercase());
        let all = &endpoint.properties;
        let properties = all.with_prefix(&prefix);
        check_classes(&properties)?;
        let is_node = !endpoint.listener.is_empty();
        let prefixed = format!("{prefix}{JAAS}");
        let wanted = if is_node { prefixed.as_str() } else { JAAS };
        let order =
            if is_node { [&*prefixed, JAAS_FILE, JAAS] } else { [&*prefixed, JAAS, JAAS_FILE] };
        let mut found = (wanted, Vec::new());
        for name in order {
            let Some(value) = all.text(name) else { continue };
            let modules = if name == JAAS_FILE {
                read_section(value, &endpoint.listener)?
            } else {
                let remedy = "write: CLASS required NAME=\"VALUE\" ...;";
                vec![jaas::parse_setting(value).map_err(|e| SettingError::new(name, e, remedy))?]
            };
            if !modules.is_empty() {
                found = (name, modules);
                break;
            }
        }
        let (source, modules) = (found.0.to_owned(), found.1);
        modules.iter().try_for_each(|module| check_module(&source, module))?;
        Ok(Settings { mechanism, properties, modules, source })
    }

    /// The class of the mechanism's login module.
    pub(super) fn class(&self) -> &'static str {
        match self.mechanism {
            Mechanism::Plain => PLAIN_MODULE,
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => SCRAM_MODULE,
            Mechanism::OauthBearer => OAUTH_MODULE,
            Mechanism::Gssapi => KERBEROS_MODULE,
        }
    }

    /// An option's text as Java reads it from a UTF-8 file: as Latin-1, except from a JAAS file.
    pub(super) fn as_java_reads(&self, text: &str) -> Secret {
        match self.source == JAAS_FILE {
            true => text.into(),
            false => String::from_iter(text.bytes().map(char::from)).into(),
        }
    }

    /// The mechanism's first login module.
    pub(super) fn module(&self) -> Option<&Module> {
        self.modules.iter().find(|module| module.class == self.class())
    }

    /// A setting, or else an option of the login module.
    pub(super) fn setting_or_option(&self, setting: &str, option: &str) -> Option<&str> {
        self.properties.text(setting).or_else(|| self.module()?.option(option))
    }

    /// An error in the login module, with an example of its options.
    pub(super) fn module_error(&self, fault: &str, options: &str) -> SettingError {
        let remedy = format!("configure the login module: {} required {options};", self.class());
        SettingError::new(&self.source, fault, remedy)
    }
}

/// Reads the name of a mechanism in a setting, in any case.
pub(super) fn mechanism(setting: &str, name: &str) -> Result<Mechanism, SettingError> {
    Mechanism::parse(&name.to_ascii_uppercase()).ok_or_else(|| {
        let remedy = format!("use one of {}", Mechanism::ALL.map(Mechanism::name).join(", "));
        SettingError::new(setting, format!("the mechanism {name:?} is not supported"), remedy)
    })
}

/// Reads a text file of bounded size, without its byte order mark.
pub(super) fn read_file(path: &str) -> io::Result<Zeroizing<String>> {
    let mut bytes = Zeroizing::new(Vec::new());
    File::open(path)?.take(MAX_DOCUMENT_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_DOCUMENT_BYTES {
        return Err(io::Error::other("the file is larger than 4 MiB"));
    }
    match str::from_utf8(&bytes) {
        Ok(text) if !text.contains('\0') => {
            Ok(Zeroizing::new(text.trim_start_matches('\u{feff}').to_owned()))
        }
        _ => Err(io::Error::other("the file is not UTF-8 text")),
    }
}

fn check_classes(properties: &Properties) -> Result<(), SettingError> {
    for (setting, known) in CLASSES {
        let Some(class) = properties.text(setting) else { continue };
        if !class.strip_prefix(KAFKA).is_some_and(|name| known.contains(&name)) {
            let fault = format!("Corelog cannot run the Java class {class:?}");
            let remedy = "remove the setting and use a built-in mechanism (docs/reference/sasl.md)";
            return Err(SettingError::new(setting, fault, remedy));
        }
    }
    Ok(())
}

fn check_module(source: &str, module: &Module) -> Result<(), SettingError> {
    let known = [PLAIN_MODULE, SCRAM_MODULE, OAUTH_MODULE, KERBEROS_MODULE];
    if known.contains(&&*module.class) {
        return Ok(());
    }
    let fault = format!("Corelog cannot run the login module {:?}", module.class);
    Err(SettingError::new(source, fault, format!("use one of {}", known.join(", "))))
}

/// The modules of the listener's section, or of a client's. None if the file lacks the section.
fn read_section(path: &str, listener: &str) -> Result<Vec<Module>, SettingError> {
    // Java also takes a URL, and "=" to exclude its other configurations.
    let path = path.trim_start_matches('=');
    let path = path.strip_prefix("file:").unwrap_or(path);
    let error = |fault: String| {
        SettingError::new(JAAS_FILE, format!("{path}: {fault}"), "correct the JAAS file")
    };
    let text = read_file(path).map_err(|e| error(e.to_string()))?;
    let mut sections = jaas::parse_file(&text).map_err(error)?;
    let own = format!("{}.KafkaServer", listener.to_ascii_lowercase());
    let names: &[&str] =
        if listener.is_empty() { &["KafkaClient"] } else { &[&own, "KafkaServer"] };
    let mut modules = names.iter().find_map(|name| sections.remove(*name)).unwrap_or_default();
    for (name, value) in modules.iter_mut().flat_map(|module| &mut module.options) {
        let fault = || error(format!("the option {name:?} refers to an unknown Java property"));
        *value = expand(value.expose()).ok_or_else(fault)?.into();
    }
    Ok(modules)
}

/// Replaces the `${...}` of a JAAS file. Only properties that do not depend on a JVM are known.
fn expand(mut value: &str) -> Option<String> {
    let mut expanded = String::new();
    while let Some((before, rest)) = value.split_once("${") {
        let Some((name, after)) = rest.split_once('}') else { break };
        expanded += before;
        expanded += &match name {
            "/" | "file.separator" => "/".to_owned(),
            "user.home" => std::env::var("HOME").ok()?,
            "user.name" => std::env::var("USER").ok()?,
            "user.dir" => std::env::current_dir().ok()?.to_str()?.to_owned(),
            _ => return None,
        };
        value = after;
    }
    Some(expanded + value)
}
