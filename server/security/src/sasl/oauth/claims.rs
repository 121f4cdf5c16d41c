//! The claims that a token needs. `tests/verdicts.txt` compares these rules with Kafka's.

use std::collections::BTreeSet;
use std::slice;

use serde_json::Value;

use super::group_claim::groups;
use super::jws::first_mistyped;
use crate::principal::Principal;
use crate::properties::{Properties, SettingError};
use crate::sasl::quoted;

const ISSUER: &str = "sasl.oauthbearer.expected.issuer";
const AUDIENCE: &str = "sasl.oauthbearer.expected.audience";
const GROUPS: &str = "sasl.oauthbearer.groups.claim.name";

/// A listener's settings for claims.
pub(super) struct ClaimRules {
    /// `None` allows any.
    issuer: Option<String>,
    /// Empty allows any.
    audiences: Vec<String>,
    /// The settings that have those two.
    sources: [&'static str; 2],
    skew_seconds: i64,
    subject_claim: String,
    scope_claim: String,
    /// `None` if groups do not count.
    groups_claim: Option<String>,
}

impl ClaimRules {
    fn read(properties: &Properties) -> Result<ClaimRules, SettingError> {
        let claim = |name: &str| {
            let setting = format!("sasl.oauthbearer.{name}.claim.name");
            properties.text(&setting).unwrap_or(name).to_owned()
        };
        Ok(ClaimRules {
            issuer: properties.text(ISSUER).map(str::to_owned),
            audiences: properties.list(AUDIENCE).into_iter().map(str::to_owned).collect(),
            sources: [ISSUER, AUDIENCE],
            skew_seconds: properties.parse("sasl.oauthbearer.clock.skew.seconds", 30_u32)?.into(),
            subject_claim: claim("sub"),
            scope_claim: claim("scope"),
            groups_claim: properties.text(GROUPS).map(str::to_owned),
        })
    }

    /// The same rules with another issuer and one audience, each after the name of its setting.
    pub(super) fn of_client(
        properties: &Properties,
        [issuer, audience]: [(&'static str, &str); 2],
    ) -> Result<ClaimRules, SettingError> {
        Ok(ClaimRules {
            issuer: Some(issuer.1.to_owned()),
            audiences: vec![audience.1.to_owned()],
            sources: [issuer.0, audience.0],
            ..ClaimRules::read(properties)?
        })
    }

    pub(super) fn new(properties: &Properties) -> Result<ClaimRules, SettingError> {
        let rules = ClaimRules::read(properties)?;
        for (claim, setting) in rules.unverified() {
            let waiver = setting.replace("expected", "allow.unverified");
            if !properties.parse(&waiver, false)? {
                let remedy = format!(
                    "set it to the {claim} claim of the tokens for this cluster, or accept any \
                     with {waiver}=true"
                );
                return Err(SettingError::new(setting, "OAUTHBEARER requires it", remedy));
            }
        }
        Ok(rules)
    }

    /// The claims that may have any value, each with the setting that would restrict it.
    pub(super) fn unverified(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let issuer = self.issuer.is_none().then_some(("iss", ISSUER));
        issuer.into_iter().chain(self.audiences.is_empty().then_some(("aud", AUDIENCE)))
    }

    /// The subject, and the expiry in milliseconds.
    pub(super) fn check(&self, claims: &Value, now_ms: i64) -> Result<(Principal, i64), String> {
        if let Some(name) = first_mistyped(claims, &["iss", "sub", "jti", &self.subject_claim]) {
            return Err(format!("the token's {name} claim is not a string"));
        }
        if self.issuer.as_ref().is_some_and(|issuer| claims["iss"] != *issuer) {
            return Err(unexpected(claims, "iss", self.sources[0]));
        }
        if !self.audiences.is_empty() && !self.has_audience(&claims["aud"]) {
            return Err(unexpected(claims, "aud", self.sources[1]));
        }
        let subject = name(&claims[&self.subject_claim]);
        let subject =
            subject.ok_or_else(|| format!("the token has no {} claim", self.subject_claim))?;
        let fault = |fault: String| format!("the token of {} {fault}", quoted(subject));
        let expiry_ms = self.check_times(claims, now_ms / 1000).map_err(fault)?;
        let mut seen = BTreeSet::new();
        let scope = &claims[&self.scope_claim];
        // Providers write an empty text for a client without scopes.
        if scope.as_str() != Some("")
            && !items(scope).iter().all(|scope| name(scope).is_some_and(|scope| seen.insert(scope)))
        {
            let claim = &self.scope_claim;
            return Err(fault(format!(
                "has a malformed {claim} claim: empty, repeated or no text"
            )));
        }
        let groups = self.groups_claim.as_ref().map(|name| groups(claims, name)).transpose();
        let groups = groups.map_err(fault)?.unwrap_or_default();
        Ok((Principal::user(subject).in_groups(groups), expiry_ms))
    }

    /// The claim with the user's name.
    pub(super) fn subject_claim(&self) -> &str {
        &self.subject_claim
    }

    fn has_audience(&self, claim: &Value) -> bool {
        let named = items(claim);
        named.iter().all(|one| one.is_string() || one.is_null())
            && named.iter().any(|one| self.audiences.iter().any(|own| one == own))
    }

    /// Compares whole seconds, and returns the expiry in milliseconds.
    fn check_times(&self, claims: &Value, now: i64) -> Result<i64, String> {
        let time = |name: &str, min: i64| {
            let seconds = claims[name].as_f64().map(|seconds| seconds as i64);
            let seconds = seconds.filter(|seconds| (min..=i64::MAX / 1000).contains(seconds));
            seconds.ok_or_else(|| format!("has no valid {name} claim"))
        };
        let (expiry, issued) = (time("exp", 0)?, time("iat", 0)?);
        let start = if claims["nbf"].is_null() { 0 } else { time("nbf", i64::MIN)? };
        if now - self.skew_seconds >= expiry {
            return Err(format!("expired {} s ago", now - expiry));
        }
        if now + self.skew_seconds < start {
            return Err("is not valid yet; compare the clocks".to_owned());
        }
        if expiry < issued.max(start) {
            return Err("has an exp claim before its iat or nbf claim".to_owned());
        }
        Ok(expiry * 1000)
    }
}

/// The values of a claim that is a string or a list.
fn items(claim: &Value) -> &[Value] {
    match claim {
        Value::Array(items) => items,
        Value::String(_) => slice::from_ref(claim),
        _ => &[],
    }
}

/// A string that is not blank, trimmed as by Java: `admin` with a no-break space is another user.
fn name(claim: &Value) -> Option<&str> {
    Some(claim.as_str()?.trim_matches(|c: char| c <= ' ')).filter(|name| !name.is_empty())
}

fn unexpected(claims: &Value, claim: &str, setting: &str) -> String {
    let value = match &claims[claim] {
        Value::Null => return format!("the token has no {claim} claim, which {setting} asks for"),
        Value::String(text) => quoted(text),
        other => quoted(&other.to_string()),
    };
    format!("the token's {claim} claim {value} is not {setting}")
}
