//! Delegation tokens on a single node. `credentials` has them in a cluster.

use base64::prelude::{BASE64_STANDARD, Engine};
use corelog_client::Connection;
use corelog_security::protocol::SecurityProtocol::{Plaintext, SaslPlaintext};
use corelog_wire::error_code::ErrorCode as Code;
use corelog_wire::messages::acls::AclCreation;
use corelog_wire::messages::delegation_tokens::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    ExpireDelegationTokenRequest, RenewDelegationTokenRequest, TokenPrincipal,
};
use corelog_wire::messages::metadata::MetadataRequest;

use super::credentials::login_with;
use super::{ADMIN, Site, acls};
use crate::broker::BrokerProcess;
use crate::waits::wait_for;

pub(super) const SETTINGS: [&str; 2] =
    ["delegation.token.secret.key=the-key", "delegation.token.expiry.check.interval.ms=100"];

pub(super) type Token = CreateDelegationTokenResponse;

/// `renewers` are written `Type:name`.
pub(super) fn create(
    client: &mut Connection,
    owner: Option<&str>,
    renewers: &[&str],
    max_lifetime_ms: i64,
) -> Result<Token, Code> {
    let renewers = renewers.iter().filter_map(|text| text.split_once(':')).map(|(kind, name)| {
        TokenPrincipal { principal_type: kind.into(), principal_name: name.into() }
    });
    let request = CreateDelegationTokenRequest {
        owner_principal_type: owner.map(|_| "User".into()),
        owner_principal_name: owner.map(Into::into),
        renewers: renewers.collect(),
        max_lifetime_ms,
    };
    let token = client.call(&request).expect("a response");
    if token.error_code == Code::None { Ok(token) } else { Err(token.error_code) }
}

fn renew(client: &mut Connection, token: &Token) -> Code {
    let request = RenewDelegationTokenRequest { hmac: token.hmac.clone(), renew_period_ms: -1 };
    client.call(&request).expect("a response").error_code
}

pub(super) fn expire(client: &mut Connection, token: &Token, expiry_time_period_ms: i64) -> Code {
    let request = ExpireDelegationTokenRequest { hmac: token.hmac.clone(), expiry_time_period_ms };
    client.call(&request).expect("a response").error_code
}

/// The owners of the tokens that the client may see.
pub(super) fn owners(client: &mut Connection) -> Result<Vec<String>, Code> {
    let response = client.call(&DescribeDelegationTokenRequest::default()).expect("a response");
    let mut owners =
        Vec::from_iter(response.tokens.iter().map(|one| one.principal_name.to_string()));
    owners.sort();
    if response.error_code == Code::None { Ok(owners) } else { Err(response.error_code) }
}

pub(super) fn login(broker: &BrokerProcess, token: &Token) -> Option<Connection> {
    let (id, hmac) = (&token.token_id, BASE64_STANDARD.encode(&token.hmac));
    login_with(broker, &format!("username=\"{id}\" password=\"{hmac}\" tokenauth=\"true\""))
}

#[test]
fn a_token_has_its_owners_rights_until_it_expires() {
    let secured = Site::new().start(&[SaslPlaintext], &SETTINGS);
    acls::create(&mut secured.connect(ADMIN), vec![acls::may_list("alice")]);
    let token = create(&mut secured.connect("alice"), None, &["User:bob"], -1).expect("a token");
    let day = 24 * 3_600_000;
    let times = [token.expiry_timestamp_ms, token.max_timestamp_ms];
    assert_eq!(times.map(|ms| ms - token.issue_timestamp_ms), [day, 7 * day]);

    let secured = acls::crash(secured, &SETTINGS);
    let mut by_token = login(&secured.broker, &token).expect("a login");
    assert!(acls::list(&mut by_token, None).is_ok());
    let refused = Code::DelegationTokenRequestNotAllowed;
    assert_eq!(create(&mut by_token, None, &[], -1), Err(refused));
    assert_eq!((renew(&mut by_token, &token), owners(&mut by_token)), (refused, Err(refused)));
    let (mut admin, mut bob) = (secured.connect(ADMIN), secured.connect("bob"));
    assert_eq!(renew(&mut admin, &token), Code::DelegationTokenOwnerMismatch);
    assert_eq!(renew(&mut bob, &token), Code::None);
    assert_eq!(expire(&mut bob, &token, -1), Code::None);
    assert_eq!(renew(&mut bob, &token), Code::DelegationTokenNotFound);
    assert!(login(&secured.broker, &token).is_none());
    wait_for("the change", || by_token.call(&MetadataRequest::default()).err());

    create(&mut bob, None, &[], 1).expect("a token");
    wait_for("the change", || (owners(&mut admin) == Ok(Vec::new())).then_some(()));
    let (_, log, _) = secured.stop();
    assert!(!log.contains(&BASE64_STANDARD.encode(&token.hmac)) && !log.contains("the-key"));
}

#[test]
fn the_tokens_of_others_need_rights_on_their_user() {
    let secured = Site::new().start(&[SaslPlaintext], &SETTINGS);
    let [mut admin, mut alice, mut bob] = [ADMIN, "alice", "bob"].map(|user| secured.connect(user));
    let mut allow = |user, operation| {
        let (resource_type, resource_name) = (7, "User:joe".into());
        let acl = AclCreation { resource_type, resource_name, operation, ..acls::may_list(user) };
        assert_eq!(acls::create(&mut admin, vec![acl]), [Code::None]);
    };
    assert_eq!(
        create(&mut alice, Some("joe"), &[], -1),
        Err(Code::DelegationTokenAuthorizationFailed)
    );
    assert_eq!(create(&mut alice, None, &["Group:g"], -1), Err(Code::InvalidPrincipalType));
    allow("alice", 13);
    for owner in ["joe", "alice"] {
        create(&mut alice, Some(owner), &[], -1).expect("a token");
    }
    assert_eq!(owners(&mut alice).expect("allowed"), ["alice", "joe"]);
    assert_eq!(owners(&mut bob), Ok(Vec::new()));
    allow("bob", 14);
    assert_eq!(owners(&mut bob).expect("allowed"), ["joe"]);
}

#[test]
fn tokens_need_a_secret_key_and_an_authenticated_client() {
    let secured = Site::new().start(&[SaslPlaintext, Plaintext], &[]);
    let anonymous = secured.try_connect(Plaintext, secured.site.client(Plaintext, ""));
    for (mut client, code) in [
        (secured.connect(ADMIN), Code::DelegationTokenAuthDisabled),
        (anonymous.expect("a connection"), Code::DelegationTokenRequestNotAllowed),
    ] {
        assert_eq!(
            (create(&mut client, None, &[], -1), owners(&mut client)),
            (Err(code), Err(code))
        );
        assert_eq!(
            [renew(&mut client, &Token::default()), expire(&mut client, &Token::default(), -1)],
            [code; 2]
        );
    }
}
