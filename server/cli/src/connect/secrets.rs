//! Finds the secrets in a connector's config, and hides them in values, traces and messages.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::Regex;
use serde_json::Value;

use super::{CLASS, Config, headers};

/// In place of a secret, as in Kafka's own output.
pub(super) const HIDDEN: &str = "[hidden]";

/// With more secrets a text is hidden as a whole, since each secret costs a pass over the text.
const MOST_SECRETS: usize = 2000;
/// A shorter secret counts only as a word of its own.
const SHORTEST_IN_WORD: usize = 4;

const SECRET_WORDS: &str = "pass(?:word|wd|phrase)|pwd|secret|token|key|jaas|credential|\
                            user[._-]?info|authorization|signature|cookie";

/// Connect's own settings. A plugin cannot give them another meaning.
const PUBLIC: [&str; 11] = [
    "name",
    CLASS,
    "task.class",
    "tasks.max",
    "topics",
    "topics.regex",
    "key.converter",
    "value.converter",
    "header.converter",
    "transforms",
    "predicates",
];

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

static SECRET_NAME: LazyLock<Regex> =
    LazyLock::new(|| regex(&format!(r"(?i-u){SECRET_WORDS}|(?:^|[._-])(?:pass|sas)$|auth$")));

/// Names that say how a key or a secret is used, such as `ssl.keystore.type`.
static ABOUT_SECRET: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r"(?i-u)[._-](?:class|type|format|mode|strategy|algorithm|fields?|columns|location|ms",
        r"|(?:de)?serializer|version)$|credentials\.(?:source|provider)$|ssl\.client\.auth$"
    ))
});

/// Secrets inside a text. The only group of each pattern is the secret.
static INSIDE: LazyLock<[Regex; 7]> = LazyLock::new(|| {
    let name = format!(r"(?i-u:(?:{SECRET_WORDS})[\w.-]*|\bsig|\bpass)");
    let quoted = r#""(?:[^"\\]|\\.)*"|'[^']*'"#;
    [
        // A password may have an `@` or a `/` that is not encoded.
        regex(r"(?:://|:thin:|:oci:)(\S+)@"),
        regex(r"(?:://[^\s:/@]*:|:(?:thin|oci):[^\s/@]*/)([^\s@]+)@"),
        regex(&format!(r"{name} *= *({quoted}|\{{[^}}]*\}}|[^&;\s]+)")),
        regex(&format!(r#"{name}(?:["'] *:|: ) *({quoted})"#)),
        regex(r"(?:Bearer|Basic|(?i-u:api-?key|-token): ?) ?([A-Za-z0-9_.~+/=-]{8,})"),
        regex(r"(?:\b(?:Bearer|Basic) |(?i-u:api-?key|-token): ?)([A-Za-z0-9_.~+/=-]+)"),
        regex(r"(?i-u:cookie): *([^\r\n]+)"),
    ]
});

/// What the plugins say of a config's settings.
#[derive(Debug, Default)]
pub(super) struct Types {
    /// The settings of the type PASSWORD.
    pub(super) passwords: BTreeSet<String>,
    /// The prefixes of the settings whose plugin is unknown. Any of them may be a password.
    pub(super) unknown: Vec<String>,
}

impl Types {
    fn is_secret(&self, name: &str, value: &str) -> bool {
        if value.is_empty() || PUBLIC.contains(&name) {
            return false;
        }
        let own_name = name.strip_prefix("key.converter.").unwrap_or(name);
        let is_suspect = self.unknown.iter().any(|prefix| name.starts_with(prefix.as_str()))
            || (SECRET_NAME.is_match(own_name) && !ABOUT_SECRET.is_match(own_name));
        self.passwords.contains(name) || (is_suspect && !matches!(value, "true" | "false"))
    }
}

/// The secrets of one connector. It has no `Debug`.
#[derive(Default)]
pub(super) struct Secrets {
    names: BTreeSet<String>,
    values: BTreeSet<String>,
    /// Short values of headers that are numbers, such as `1`. An address has the same digits by
    /// chance, and would betray them if they were hidden in it.
    numbers: BTreeSet<String>,
}

impl Secrets {
    pub(super) fn learn(&mut self, config: &Config, types: &Types) {
        for (name, value) in config {
            let Some(value) = value else { continue };
            if types.is_secret(name, value) {
                self.names.insert(name.clone());
                value.lines().for_each(|line| self.add(line));
                // USER:PASSWORD
                value.split_once(':').into_iter().for_each(|(_, password)| self.add(password));
            }
            let is_plain = matches!(value.as_str(), "" | "true" | "false");
            if !is_plain && !PUBLIC.contains(&name.as_str()) && headers::is_setting(config, name) {
                self.names.insert(name.clone());
                self.add_headers(value);
            }
            headers::inside(value).for_each(|range| self.add_headers(&value[range]));
            for (start, end) in inside(value) {
                self.add(value[start..end].trim_matches(['"', '\'', '{', '}']));
            }
        }
    }

    fn add_headers(&mut self, text: &str) {
        for part in headers::parts(text).into_iter().filter(|it| !matches!(*it, "true" | "false")) {
            if part.len() >= SHORTEST_IN_WORD || !part.bytes().all(|byte| byte.is_ascii_digit()) {
                self.add(part);
            } else if !part.is_empty() {
                self.numbers.insert(part.to_owned());
            }
        }
    }

    /// Also as a program would print the secret after decoding or quoting it.
    fn add(&mut self, secret: &str) {
        let secret = secret.trim();
        if secret.is_empty() || self.values.len() > MOST_SECRETS {
            return;
        }
        let quoted = Value::from(secret).to_string();
        self.values.insert(quoted[1..quoted.len() - 1].to_owned());
        self.values.insert(percent_decode_str(secret).decode_utf8_lossy().into_owned());
        self.values.insert(secret.to_owned());
    }

    /// A config that has been learnt, as it may be shown.
    pub(super) fn hide_config(&self, config: &Config) -> Config {
        let hide = |name: &String, value: &str| match PUBLIC.contains(&name.as_str()) {
            true => value.to_owned(),
            false if self.names.contains(name) => HIDDEN.to_owned(),
            false => self.hide(value),
        };
        let entries = config.iter();
        entries.map(|(name, it)| (name.clone(), it.as_deref().map(|it| hide(name, it)))).collect()
    }

    /// Hides the secrets in all strings and numbers, and the fields that have headers.
    pub(super) fn hide_json(&self, json: &mut Value) {
        match json {
            Value::String(text) => *text = self.hide(text),
            Value::Number(number) => {
                let text = number.to_string();
                if self.values.contains(&text) || self.numbers.contains(&text) {
                    *json = HIDDEN.into();
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide_json(item)),
            Value::Object(fields) => {
                for (name, mut field) in std::mem::take(fields) {
                    match headers::is_named_in(&name) {
                        true => field = HIDDEN.into(),
                        false => self.hide_json(&mut field),
                    }
                    fields.insert(self.hide(&name), field);
                }
            }
            _ => {}
        }
    }

    /// Replaces the known secrets, and whatever looks like one.
    pub(super) fn hide(&self, text: &str) -> String {
        if self.values.len() + self.numbers.len() > MOST_SECRETS {
            return HIDDEN.to_owned();
        }
        let mut is_secret = vec![false; text.len()];
        let is_word = |c: Option<char>| c.is_some_and(char::is_alphanumeric);
        for secret in self.values.iter().chain(&self.numbers) {
            for (start, _) in text.match_indices(secret.as_str()) {
                let end = start + secret.len();
                let is_in_word = is_word(text[..start].chars().next_back())
                    || is_word(text[end..].chars().next())
                    || (!self.values.contains(secret) && is_in_number(text, start, end));
                if secret.len() >= SHORTEST_IN_WORD || !is_in_word {
                    is_secret[start..end].fill(true);
                }
            }
        }
        inside(text).for_each(|(start, end)| is_secret[start..end].fill(true));
        headers::inside(text).for_each(|range| is_secret[range].fill(true));
        let mut shown = String::with_capacity(text.len());
        for (at, character) in text.char_indices() {
            if !is_secret[at] {
                shown.push(character);
            } else if at == 0 || !is_secret[at - 1] {
                shown.push_str(HIDDEN);
            }
        }
        shown
    }
}

/// Whether these digits are a part of a longer number, such as `127.0.0.1:1`.
fn is_in_number(text: &str, start: usize, end: usize) -> bool {
    let (before, after) = text.as_bytes().split_at(start);
    matches!(before, [.., b'0'..=b'9', b'.' | b':'])
        || matches!(after[end - start..], [b'.' | b':', b'0'..=b'9', ..])
}

/// The start and the end of each secret that its surroundings give away.
fn inside(text: &str) -> impl Iterator<Item = (usize, usize)> {
    let captures = INSIDE.iter().flat_map(move |pattern| pattern.captures_iter(text));
    let groups = captures.filter_map(|found| found.get(1));
    let secrets = groups.filter(|group| !matches!(group.as_str(), "true" | "false"));
    secrets.map(|group| (group.start(), group.end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn learnt(pairs: &[(&str, &str)]) -> (Secrets, Config) {
        let config = pairs.iter().map(|&(name, it)| (name.to_owned(), Some(it.to_owned())));
        let config = Config::from_iter(config);
        let unknown = vec!["transforms.x.".to_owned()];
        let mut secrets = Secrets::default();
        secrets.learn(&config, &Types { passwords: ["pin.type".to_owned()].into(), unknown });
        (secrets, config)
    }

    #[test]
    fn values_are_hidden_by_type_name_and_content() {
        for (name, value, shown) in [
            ("pin.type", "1234", HIDDEN),
            ("transforms.x.salt", "1234", HIDDEN),
            ("database.Password", "x", HIDDEN),
            ("aws.secretAccessKey", "x", HIDDEN),
            ("gcs.credentials.json", "{}", HIDDEN),
            ("db.pass", "x", HIDDEN),
            ("http.Cookie", "x", HIDDEN),
            ("redis.auth", "x", HIDDEN),
            ("http.basicAuth", "x", HIDDEN),
            ("ssl.client.auth", "none", "none"),
            ("request", "Accept: a\nCookie: id=1; b=2", "Accept: a\nCookie: [hidden]"),
            ("consumer.override.sasl.jaas.config", "M required;", HIDDEN),
            ("key.converter.basic.auth.user.info", "a:b", HIDDEN),
            ("password", "", ""),
            ("key.ignore", "true", "true"),
            ("ssl.keystore.type", "PEM", "PEM"),
            ("key.converter", "a.StringConverter", "a.StringConverter"),
            ("key.converter.schema.registry.url", "http://keycloak:80", "http://keycloak:80"),
            ("uri", "mongodb://al:p@/w@db:1/x", "mongodb://[hidden]@db:1/x"),
            ("url", "jdbc:oracle:thin:al/tiger@db:1", "jdbc:oracle:thin:[hidden]@db:1"),
            (
                "url",
                "jdbc:x://db?user=al&password=p%21&a=1",
                "jdbc:x://db?user=al&password=[hidden]&a=1",
            ),
            ("url", "jdbc:x://db;PWD={a;b};ssl=true", "jdbc:x://db;PWD=[hidden];ssl=true"),
            ("url", "https://blob/x?sv=1&sig=abc", "https://blob/x?sv=1&sig=[hidden]"),
            ("body", r#"{"apiKey": "a\"b", "n": 1}"#, r#"{"apiKey": [hidden], "n": 1}"#),
            ("request", "with Bearer abcdefgh", "with Bearer [hidden]"),
            ("request", "with Bearer abc", "with Bearer [hidden]"),
            ("request", "with apikey:abc", "with apikey:[hidden]"),
            ("request", "X-Api-Key: abcdefgh", "X-Api-Key: [hidden]"),
        ] {
            let (secrets, config) = learnt(&[(name, value)]);
            assert_eq!(secrets.hide_config(&config)[name].as_deref(), Some(shown), "{name}");
        }
    }

    #[test]
    fn a_secret_is_hidden_wherever_a_text_repeats_it() {
        let (secrets, _) = learnt(&[
            ("password", "hunter2"),
            ("token", "ter2\u{e4}\"x"),
            ("pin.type", "42"),
            ("url", "x://al:p%40ss@db"),
            ("sasl.jaas.config", r#"M required username="al" password="s3 cret";"#),
            ("ssl.key", "first-line\nsecond-line"),
        ]);
        for (text, shown) in [
            ("login -phunter2 failed", "login -p[hidden] failed"),
            ("hunter2\u{e4}\"x!", "[hidden]!"),
            ("\"ter2\u{e4}\\\"x\"", "\"[hidden]\""),
            ("pin 42 in line 1420", "pin [hidden] in line 1420"),
            ("al with p@ss", "al with [hidden]"),
            ("bad s3 cret", "bad [hidden]"),
            ("near second-line", "near [hidden]"),
            ("unknown: secret=abc end", "unknown: secret=[hidden] end"),
            ("\tat a.KeyStore.load(KeyStore.java:7)", "\tat a.KeyStore.load(KeyStore.java:7)"),
        ] {
            assert_eq!(secrets.hide(text), shown);
        }
    }

    #[test]
    fn a_headers_value_is_hidden_in_its_setting_and_in_a_trace() {
        for (name, value) in [
            ("headers", "Authorization: Token @"),
            ("headers", "Accept:a|Tenant:@|B:c"),
            ("http.headers.additional", "X-Client-Secret: @, B: c"),
            ("HTTP_HEADERS", "A=b;Tenant=@"),
            ("requestHeaders", r#"{"Tenant": "@", "B": "c"}"#),
            ("headers", r#"[{"name": "Tenant", "value": "@"}]"#),
            ("headers", "Tenant @\r\nB c"),
            ("header.1.value", "@"),
            ("iceberg.catalog.header.Account-Type", "Token @"),
            ("header.converter.request.header.Tenant", "@"),
            ("transforms.a.value.literal", "@"),
            ("transforms.a.headers", "Tenant:@"),
            ("url", "jdbc:x://db?custom_http_headers=Tenant=@&a=b"),
            ("request", "{\"headers\": {\n\"Tenant\": \"@\"\n}}"),
            ("request", "GET /\nauthorization:Token @"),
            ("options", "X-Tenant=@"),
            ("command", "curl -H 'Tenant: @'"),
        ] {
            for secret in ["zq7", "zq7-of.some/length", "zq7AAA==", "zq7!\u{e4}#$"] {
                let (secrets, config) = learnt(&[(name, &value.replace('@', secret))]);
                let shown = format!("{:?}", secrets.hide_config(&config));
                assert!(!shown.contains("zq7"), "{shown}");
                assert_eq!(secrets.hide(&format!("bad <{secret}>")), "bad <[hidden]>", "{value}");
            }
        }
    }

    #[test]
    fn a_short_header_is_hidden_in_other_settings_and_in_offsets() {
        for secret in ["zq7-pin", "zq7", "471", "4711"] {
            let (header, url) = (format!("Tenant: {secret}"), format!("http://a/{secret}/b"));
            let (secrets, config) = learnt(&[("headers", &header), ("url", &url)]);
            assert_eq!(secrets.hide_config(&config)["url"].as_deref(), Some("http://a/[hidden]/b"));
            let own = secret.parse::<u32>().map_or(secret.into(), Value::from);
            let mut offset = serde_json::json!({ "url": url, "tenant": own, "page": 7, secret: 1 });
            secrets.hide_json(&mut offset);
            assert!(!offset.to_string().contains(secret) && offset["page"] == 7, "{offset}");
        }
    }

    #[test]
    fn a_header_that_no_config_has_is_hidden_in_a_trace() {
        for (text, shown) in [
            ("sent Authorization: Token a\n\tat b", "sent Authorization: [hidden]\n\tat b"),
            ("{X-Client-Secret=[a]}", "{X-Client-Secret=[hidden]"),
            ("client-secret: a", "client-secret: [hidden]"),
            ("Request{headers=[Tenant:a]}", "Request{headers=[hidden]"),
            ("Headers: {Tenant=a}", "Headers: [hidden]"),
            ("a.TopicAuthorizationException: b", "a.TopicAuthorizationException: b"),
            ("\tat a.Headers.add(Headers.java:7)", "\tat a.Headers.add(Headers.java:7)"),
        ] {
            assert_eq!(Secrets::default().hide(text), shown);
        }
    }

    #[test]
    fn settings_beside_headers_are_shown() {
        let (secrets, mut config) = learnt(&[
            ("headers", "Version: 1"),
            ("hosts", "x-db:5432,127.0.0.1:1"),
            ("header.separator", "|"),
            ("header.converter", "a.Converter"),
            ("header.converter.encoding", "UTF-8"),
            ("errors.deadletterqueue.context.headers.enable", "true"),
            ("transforms.header.type", "org.apache.kafka.connect.transforms.InsertHeader"),
            ("transforms.header.header", "Tenant"),
        ]);
        config.remove("headers");
        assert_eq!(secrets.hide_config(&config), config);
    }

    #[test]
    fn too_many_secrets_hide_everything() {
        let lines = Vec::from_iter((0..=MOST_SECRETS + 1).map(|line| format!("line-{line}")));
        assert_eq!(learnt(&[("key", &lines.join("\n"))]).0.hide("any text"), HIDDEN);
    }
}
