//! Signs the tokens of `verdicts.txt`, and expects the verdicts that Kafka gives.

use std::collections::BTreeMap;

use openssl::bn::{BigNum, BigNumContext};
use openssl::ec::{EcGroup, EcKey};
use openssl::ecdsa::EcdsaSig;
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{Id, PKey, Private};
use openssl::rsa::{Padding, Rsa};
use openssl::sign::{RsaPssSaltlen, Signer};

use super::*;

type Row = BTreeMap<String, String>;
type Made<T> = Result<T, openssl::error::ErrorStack>;

const SECRET: [u8; 32] = [7; 32];

fn generate(kind: &str) -> Made<PKey<Private>> {
    let curve = |name| PKey::from_ec_key(EcKey::generate(&*EcGroup::from_curve_name(name)?)?);
    match kind {
        "P-256" => curve(Nid::X9_62_PRIME256V1),
        "P-384" => curve(Nid::SECP384R1),
        "P-521" => curve(Nid::SECP521R1),
        "Ed25519" => PKey::generate_ed25519(),
        "Ed448" => PKey::generate_ed448(),
        "oct" => PKey::hmac(&SECRET),
        bits => PKey::from_rsa(Rsa::generate(bits.parse().unwrap())?),
    }
}

fn base64(style: &str, bytes: &[u8]) -> String {
    match style {
        "url" => encode(bytes),
        "standard" => STANDARD.encode(bytes),
        _ => STANDARD.encode(bytes) + "\r\n",
    }
}

fn public(key: &PKey<Private>, row: &Row) -> Made<Value> {
    let (kind, text) = (&row["type"], |bytes: Vec<u8>| base64(&row["jwks64"], &bytes));
    Ok(match key.id() {
        _ if kind == "oct" => json!({"kty": "oct", "k": encode(SECRET)}),
        Id::RSA => json!({"kty": "RSA", "n": text(key.rsa()?.n().to_vec()), "e": "AQAB"}),
        Id::EC => {
            let (key, mut x, mut y) = (key.ec_key()?, BigNum::new()?, BigNum::new()?);
            let mut context = BigNumContext::new()?;
            key.public_key().affine_coordinates_gfp(key.group(), &mut x, &mut y, &mut context)?;
            json!({"kty": "EC", "crv": kind, "x": text(x.to_vec()), "y": text(y.to_vec())})
        }
        _ => json!({"kty": "OKP", "crv": kind, "x": text(key.raw_public_key()?)}),
    })
}

fn sign(key: &PKey<Private>, row: &Row, header: &str, payload: &str) -> Made<String> {
    let (algorithm, text) = (&row["sign"], |bytes: &[u8]| base64(&row["token64"], bytes));
    let signed = format!("{}.{}", text(header.as_bytes()), text(payload.as_bytes()));
    let mut signer = match MessageDigest::from_name(&format!("SHA{}", &algorithm[2..])) {
        Some(digest) => Signer::new(digest, key)?,
        None => Signer::new_without_digest(key)?,
    };
    if algorithm.starts_with("PS") {
        signer.set_rsa_padding(Padding::PKCS1_PSS)?;
        signer.set_rsa_pss_saltlen(RsaPssSaltlen::DIGEST_LENGTH)?;
    }
    let mut signature = signer.sign_oneshot_to_vec(signed.as_bytes())?;
    if algorithm.starts_with("ES") {
        let (parts, half) = (EcdsaSig::from_der(&signature)?, key.bits().div_ceil(8) as i32);
        signature = [parts.r().to_vec_padded(half)?, parts.s().to_vec_padded(half)?].concat();
    }
    match &*row["signature"] {
        "zero" => signature.fill(0),
        "flipped" => signature[9] ^= 1,
        "empty" => signature.clear(),
        _ => {}
    }
    Ok(format!("{signed}.{}", text(&signature)))
}

fn part<'a>(row: &'a Row, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a String)> {
    let own = row.iter().filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value)));
    own.filter(|(_, value)| !value.is_empty())
}

fn object(row: &Row, prefix: &str) -> String {
    let members = part(row, prefix).map(|(name, value)| format!("\"{name}\":{value}"));
    format!("{{{}}}", Vec::from_iter(members).join(","))
}

fn verdict(mut row: Row, key: &PKey<Private>) -> Made<Value> {
    let algorithm = format!("\"{}\"", row["sign"]);
    row.entry("h.alg".to_owned()).or_insert(algorithm);
    for (name, value) in public(key, &row)?.as_object().unwrap() {
        row.entry(format!("k.{name}")).or_insert_with(|| value.to_string());
    }
    let mut token = sign(key, &row, &object(&row, "h."), &object(&row, "c."))?;
    if let Some(header) = row.get("outer").cloned() {
        row.insert("signature".to_owned(), "right".to_owned());
        token = sign(key, &row, &header, &token)?;
    }
    let (directory, mut settings) = (Directory::new(), settings(&[]));
    let keys = format!("{{\"keys\":[{}{}]}}", row["before"], object(&row, "k."));
    settings.properties.set(jwks::URL, format!("file:{}", directory.write("jwks", keys)));
    for (name, value) in part(&row, "s.") {
        settings.properties.set(format!("sasl.oauthbearer.{name}"), value.as_str());
    }
    token += &row["suffix"];
    let validator = Validator::new(&settings).ok();
    let accepted = validator.and_then(|it| it.check(&token, 1_800_000_000_000).ok());
    Ok(accepted.map_or(Value::Null, |(principal, _)| principal.name().into()))
}

#[test]
fn tokens_get_kafkas_verdict() {
    let lines = include_str!("verdicts.txt").lines();
    let lines = Vec::from_iter(lines.filter(|line| !line.is_empty() && !line.starts_with('#')));
    let (defaults, rows): (Vec<&str>, Vec<&str>) =
        lines.into_iter().partition(|line| line.starts_with("default"));
    let (mut keys, mut wrong) = (BTreeMap::new(), Vec::new());
    for line in rows {
        let words = defaults.iter().chain([&line]).flat_map(|line| line.split(' '));
        let pairs = words.filter_map(|word| word.split_once('='));
        let row: Row = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let expected = row.get("corelog").map_or(line.split(' ').next().unwrap(), String::as_str);
        let expected: Value = serde_json::from_str(expected).unwrap();
        let key = keys.entry(row["type"].clone()).or_insert_with_key(|it| generate(it).unwrap());
        if verdict(row, key).expect(line) != expected {
            wrong.push(line);
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
