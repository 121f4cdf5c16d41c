//! The security variables that the start scripts of Kafka's container images interpret.

use std::fs;

use corelog_security::properties::SettingError;

use super::entry::Entry;
use super::image_variables::value;
use super::notice::Notice;
use super::origin::Origin;
use super::problem::{Problem, Wrong};
use super::security_names as names;
use super::value::Raw;

/// The directory of the files that the variables of `STORES` name.
pub(super) const SECRETS: &str = "/etc/kafka/secrets";

/// The variables of Apache's and Confluent's images, and their settings. A password is the
/// content of the file.
const STORES: [(&str, &str); 5] = [
    ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
    ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"),
];

/// The faults of variables, each with the name of its setting.
type Faults = Vec<(&'static str, Problem)>;

/// Adds the settings of `STORES`, with their files in `directory`, to the entries of the other
/// `KAFKA_*` variables.
pub(super) fn add_stores(
    entries: &mut Vec<Entry>,
    environment: &[(String, String)],
    directory: &str,
) -> (Vec<Notice>, Faults) {
    let (mut notices, mut faults) = (Vec::new(), Faults::new());
    for (variable, name) in STORES {
        let Some(file) = value(environment, variable) else { continue };
        let origin = Origin::Environment(variable.to_owned());
        // Templates leave a variable empty when they have no value for it.
        entries.retain(|entry| entry.name != name || !entry.raw.to_string().trim().is_empty());
        if let Some(at) = entries.iter().position(|entry| entry.name == name) {
            let why = |winner: &Origin| format!("ignored, as by Kafka's image: {winner} is set");
            if !is_read_by_image(name, environment) {
                notices.push(Notice::new(origin, name, why(&entries[at].origin)));
                continue;
            }
            notices.push(Notice::new(entries.remove(at).origin, name, why(&origin)));
        }
        let path = format!("{directory}/{file}");
        let text = if names::is_secret(name) { fs::read_to_string(path) } else { Ok(path) };
        match text {
            Ok(text) => {
                let raw = Raw::Plain(text.trim_end_matches(['\r', '\n']).to_owned());
                entries.push(Entry { name: name.to_owned(), raw, origin });
            }
            // The value is not shown, since it may be the password instead of a file's name.
            Err(error) if !is_read_by_image(name, environment) => {
                let why = format!(
                    "ignored, as by Kafka's image: its file in {directory} cannot be read: {error}"
                );
                notices.push(Notice::warning(origin, name, why));
            }
            Err(error) => {
                let fault = format!("its file in {directory} cannot be read: {error}");
                let remedy = "name a file there that holds the password";
                let wrong = Wrong::Security(SettingError::new(name, fault, remedy));
                faults.push((name, Problem { origin, wrong }));
            }
        }
    }
    (notices, faults)
}

/// Whether the image's script would replace the setting's own variable.
fn is_read_by_image(name: &str, environment: &[(String, String)]) -> bool {
    let client_auth = value(environment, "KAFKA_SSL_CLIENT_AUTH").unwrap_or_default();
    let asks_clients = client_auth.contains("required") || client_auth.contains("requested");
    value(environment, "KAFKA_ADVERTISED_LISTENERS").unwrap_or_default().contains("SSL://")
        && (asks_clients || !name.starts_with("ssl.truststore."))
}
