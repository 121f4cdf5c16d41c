//! Reads `--add-scram`, in the syntax of `kafka-storage format`. No error repeats a part of the
//! argument, since any part may belong to a password.

use std::collections::BTreeMap;
use std::{fs, io};

use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use corelog_core::metadata::image::StoredCredential;
use corelog_core::metadata::security::check_credential;
use corelog_security::sasl::scram::{
    self, MAX_ITERATIONS, MIN_ITERATIONS, ScramCredential, ScramMechanism,
};

use crate::bootstrap;
use crate::refusal::Refusal;

const SYNTAX: &str = "write SCRAM-SHA-256=[name=NAME,password=PASSWORD], with a value in double \
                      quotes if it has a comma";
const KEYS: [&str; 5] = ["name", "password", "saltedpassword", "salt", "iterations"];
/// As in Java, padding is optional.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The credentials of all arguments. `@FILE` has one on each line, and `@-` is standard input.
///
/// # Errors
/// An argument is malformed, or its file cannot be read.
pub fn scram_credentials(arguments: &[String]) -> Result<Vec<StoredCredential>, Refusal> {
    let mut all = Vec::new();
    for (number, argument) in (1..).zip(arguments) {
        match argument.strip_prefix('@') {
            Some(path) => all.extend(parse_lines(path, &read(path)?)?),
            None => all.push(parse(argument).map_err(|why| {
                Refusal::new(format!("--add-scram number {number}: {why}"), SYNTAX)
            })?),
        }
    }
    Ok(all)
}

fn read(path: &str) -> Result<String, Refusal> {
    let text = if path == "-" { io::read_to_string(io::stdin()) } else { fs::read_to_string(path) };
    text.map_err(|error| {
        let fact = format!("--add-scram cannot read {path:?}: {error}");
        Refusal::new(fact, "name a UTF-8 file with one credential on each line")
    })
}

fn parse_lines(path: &str, text: &str) -> Result<Vec<StoredCredential>, Refusal> {
    let lines = (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let parsed = lines.map(|(number, line)| {
        parse(line).map_err(|why| Refusal::new(format!("{path:?}, line {number}: {why}"), SYNTAX))
    });
    match parsed.collect::<Result<Vec<_>, _>>()? {
        all if all.is_empty() => Err(Refusal::new(format!("{path:?} has no credential"), SYNTAX)),
        all => Ok(all),
    }
}

fn parse(text: &str) -> Result<StoredCredential, String> {
    let (mechanism, list) = text.trim().split_once('=').unwrap_or_default();
    let mechanism = ScramMechanism::parse(mechanism)
        .ok_or("the mechanism is neither SCRAM-SHA-256 nor SCRAM-SHA-512")?;
    let list = list.strip_prefix('[').and_then(|list| list.strip_suffix(']'));
    let values = values(list.ok_or("the values are not in square brackets")?)?;
    let bytes = |key: &str| {
        let decoded = values.get(key).map(|text| BASE64.decode(text));
        decoded.transpose().map_err(|_| format!("{key} is not Base64"))
    };
    let iterations =
        values.get("iterations").map_or(Some(MIN_ITERATIONS), |text| text.parse().ok());
    let iterations =
        iterations.filter(|count| (MIN_ITERATIONS..=MAX_ITERATIONS).contains(count)).ok_or(
            format!("iterations is not a number from {MIN_ITERATIONS} to {MAX_ITERATIONS}"),
        )?;
    let name = values.get("name").ok_or("name is missing")?;
    let credential = match (values.get("password"), bytes("saltedpassword")?, bytes("salt")?) {
        (Some(&""), ..) => return Err("password is empty".into()),
        (Some(password), _, salt) => {
            let salt = salt.unwrap_or_else(scram::random_salt);
            ScramCredential::from_password(mechanism, password, &salt, iterations)
        }
        (None, Some(salted), Some(salt)) => {
            ScramCredential::from_salted_password(mechanism, &salted, &salt, iterations)
        }
        (None, ..) => return Err("it needs password, or saltedpassword and salt".into()),
    };
    let credential = bootstrap::stored(name, mechanism, credential);
    check_credential(&credential).map_err(|why| why.to_string())?;
    Ok(credential)
}

/// The pairs of `key=value,key="value"`.
fn values(mut rest: &str) -> Result<BTreeMap<&str, &str>, String> {
    let mut values = BTreeMap::new();
    while !rest.is_empty() {
        let pair = rest.split_once('=').filter(|(key, _)| KEYS.contains(key));
        let (key, after) = pair.ok_or(format!("a key is not one of {}", KEYS.join(", ")))?;
        let quoted = after.strip_prefix('"').and_then(|inner| {
            inner.split_once("\",").or_else(|| Some((inner.strip_suffix('"')?, "")))
        });
        let (value, next) = quoted.or_else(|| after.split_once(',')).unwrap_or((after, ""));
        values.insert(key, value);
        rest = next;
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_forms_of_a_password_give_its_keys() {
        let salted = scram::salted_password(ScramMechanism::Sha256, "a,b", b"salt", 4096);
        let salted = BASE64.encode(salted);
        let keys = ScramCredential::from_password(ScramMechanism::Sha256, "a,b", b"salt", 4096);
        let expected = [bootstrap::stored("ann", ScramMechanism::Sha256, keys)];
        for text in [
            "SCRAM-SHA-256=[name=ann,salt=c2FsdA==,password=\"a,b\"]".to_owned(),
            format!("SCRAM-SHA-256=[name=\"ann\",salt=\"c2FsdA\",saltedpassword=\"{salted}\"]"),
            "\u{feff}# A\r\n\r\n SCRAM-SHA-256=[password=\"a,b\",salt=c2FsdA,name=ann]\r\n".into(),
        ] {
            assert_eq!(parse_lines("f", &text).expect("valid"), expected, "{text}");
        }
    }

    #[test]
    fn errors_name_the_cause_and_never_the_password() {
        for (text, cause) in [
            ("sesame", "mechanism"),
            ("SCRAM-SHA-1=[name=a,password=sesame]", "mechanism"),
            ("SCRAM-SHA-512=name=a,password=sesame", "square brackets"),
            ("SCRAM-SHA-512=[name=a,password=x,sesame=]", "a key is not one of"),
            ("SCRAM-SHA-512=[password=sesame]", "name is missing"),
            ("SCRAM-SHA-512=[name=,salt=AA,saltedpassword=AA]", "name is empty"),
            ("SCRAM-SHA-512=[name=a,password=]", "password is empty"),
            ("SCRAM-SHA-512=[name=a,saltedpassword=AA]", "saltedpassword and salt"),
            ("SCRAM-SHA-512=[name=a,salt=AA,saltedpassword=sesame!]", "not Base64"),
            ("SCRAM-SHA-512=[name=a,password=sesame,iterations=4095]", "4096 to 16384"),
            ("SCRAM-SHA-512=[name=a,password=sesame,iterations=16385]", "4096 to 16384"),
            ("# nothing", "has no credential"),
        ] {
            let error = parse_lines("f", text).expect_err(text).to_string();
            assert!(error.contains(cause) && !error.contains("sesame"), "{text}: {error}");
        }
    }
}
