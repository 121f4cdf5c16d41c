//! Chooses the credentials for a registry that has asked for some.

use corelog_client::ClientSettings;
use corelog_security::properties::Properties;
use corelog_security::secret::Secret;

use crate::http_client::is_sent_in_clear;
use crate::rest::{Endpoint, basic};

const SOURCE: &str = "basic.auth.credentials.source";
const USER_INFO: &str = "basic.auth.user.info";

/// The registry that asks.
pub(super) struct Asker<'a> {
    pub(super) endpoint: &'a Endpoint,
    /// Whether the connection has TLS or stays on this host.
    pub(super) is_private: bool,
    /// The addresses of the brokers, or nothing if the command knows none.
    pub(super) brokers: &'a str,
}

/// The value of the `Authorization` header, or why there is none.
pub(super) fn authorization(
    settings: &ClientSettings,
    asker: &Asker<'_>,
) -> Result<Secret, String> {
    let properties = settings.properties().with_prefix("schema.registry.");
    let inherits = properties.text(SOURCE).is_some_and(|source| source == "SASL_INHERIT");
    if !inherits && let Some(own) = own_login(&properties, asker)? {
        return Ok(own);
    }
    let Some(sasl) = &settings.security.sasl else {
        return Err(format!(
            "the registry requires a login; use --sasl-user, or {USER_INFO} in the file of \
             --command-config"
        ));
    };
    let is_clear = is_sent_in_clear(settings.security.protocol, sasl.mechanism());
    check_sharing(asker, inherits, is_clear)?;
    sasl.http_authorization().map_err(|error| error.to_string())
}

/// The credentials that are meant for a registry.
fn own_login(properties: &Properties, asker: &Asker<'_>) -> Result<Option<Secret>, String> {
    if let Some(info) = &asker.endpoint.user_info {
        return Ok(Some(basic(info.expose())));
    }
    let login = match (properties.text(USER_INFO), properties.text("bearer.auth.token")) {
        (Some(info), _) if info.contains(':') => basic(info),
        (Some(_), _) => return Err(format!("{USER_INFO} is not like USER:PASSWORD")),
        (None, Some(token)) => format!("Bearer {token}").into(),
        (None, None) => return Ok(None),
    };
    let urls = properties.text("schema.registry.url").and_then(|urls| Endpoint::list(urls).ok());
    let is_meant = |named: &Endpoint| {
        asker.endpoint.is_host_of(&format!("{}:", named.host))
            && (asker.is_private || !named.is_https)
    };
    match urls {
        Some(urls) if !urls.iter().any(is_meant) => Err(format!(
            "the file of --command-config has the credentials of {}, so they were not sent; use \
             another file",
            urls[0]
        )),
        None if !asker.is_private => Err(
            "the registry has no TLS, so the credentials were not sent; use https://, or confirm \
             this URL as schema.registry.url in the file of --command-config"
                .to_owned(),
        ),
        _ => Ok(Some(login)),
    }
}

/// Whether the registry may get the login to the brokers. `is_clear`: that login reveals the
/// secret to the network already.
fn check_sharing(asker: &Asker<'_>, inherits: bool, is_clear: bool) -> Result<(), String> {
    let is_trusted = inherits || asker.endpoint.is_host_of(asker.brokers);
    let is_only_server = asker.brokers.is_empty();
    if asker.is_private && (is_trusted || is_only_server) || is_clear && is_trusted {
        return Ok(());
    }
    Err(match asker.is_private || is_clear {
        true => format!(
            "the registry is on no bootstrap host, so the brokers' credentials were not sent; set \
             {USER_INFO} or {SOURCE}=SASL_INHERIT in the file of --command-config"
        ),
        false => "the registry has no TLS, so the brokers' credentials were not sent; use \
                  https://, or run this on the registry's host"
            .to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_brokers_login_reaches_no_stranger_and_no_open_wire() {
        for (url, is_private, brokers, inherits, is_clear, expected) in [
            ("https://b", true, "a:1,B:2", false, false, true),
            ("https://other", true, "b:1", false, false, false),
            ("https://other", true, "b:1", true, false, true),
            ("https://other", true, "", false, false, true),
            ("http://localhost", true, "127.0.0.1:1", false, false, true),
            ("http://localhost", true, "b:1", false, true, false),
            ("http://b", false, "b:1", true, false, false),
            ("http://b", false, "b:1", false, true, true),
            ("http://other", false, "b:1", false, true, false),
            ("http://other", false, "", false, true, false),
        ] {
            let endpoint = &Endpoint::list(url).expect(url)[0];
            let asker = Asker { endpoint, is_private, brokers };
            let is_shared = check_sharing(&asker, inherits, is_clear).is_ok();
            assert_eq!(is_shared, expected, "{url} {brokers} {inherits} {is_clear}");
        }
    }

    #[test]
    fn a_registrys_login_goes_to_that_registry() {
        for (url, is_private, in_file, expected) in [
            ("https://r", true, "", true),
            ("http://r", false, "", false),
            ("http://r", false, "http://q,http://r", true),
            ("http://r", false, "https://r", false),
            ("https://other", true, "https://r", false),
        ] {
            let pairs = [(USER_INFO, "a:b"), ("schema.registry.url", in_file)];
            let endpoint = &Endpoint::list(url).expect(url)[0];
            let asker = Asker { endpoint, is_private, brokers: "" };
            let login = own_login(&Properties::from_iter(pairs), &asker).ok().flatten();
            assert_eq!(login, expected.then(|| "Basic YTpi".into()), "{url} {in_file}");
        }
    }
}
