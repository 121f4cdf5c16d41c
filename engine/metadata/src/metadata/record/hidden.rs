//! Secrets in records, which no output may show.

use std::fmt;

/// The text that stands for a secret.
pub const HIDDEN: &str = "[hidden]";

/// Bytes that `Debug` does not print: a salt or a key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hidden(pub Vec<u8>);

impl From<Vec<u8>> for Hidden {
    fn from(bytes: Vec<u8>) -> Hidden {
        Hidden(bytes)
    }
}

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

/// Whether the value of a config may be a secret: Kafka's type `PASSWORD`, also after a listener's
/// prefix, and the like in the configs of plugins.
#[must_use]
pub fn is_secret_config(name: &str) -> bool {
    // The user chooses the name of a mirror.
    let of_mirror = name.strip_prefix("mirror.").and_then(|rest| rest.get(rest.find('.')?..));
    let name = of_mirror.unwrap_or(name);
    let endings = [".key", "jaas.config", "certificate.chain", "truststore.certificates"];
    name.contains("password")
        || name.contains("secret")
        || name.contains(".credentials")
        || endings.iter().any(|ending| name.ends_with(ending))
}
