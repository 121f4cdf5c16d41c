//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken.
//! A broker checks the connection and the rights; in a cluster it then forwards the first three.

use std::collections::BTreeSet;

use bytes::Bytes;
use corelog_config::security::TokenConfig;
use corelog_core::acl::{Operation, ResourceType};
use corelog_core::metadata::image::DelegationToken;
use corelog_core::metadata::security::{NewToken, SecurityCommand, SecurityOutcome, TokenUpdate};
use corelog_drive::{Answer, Close};
use corelog_security::principal::Principal;
use corelog_security::protocol::SecurityProtocol;
use corelog_security::sasl::token_hmac;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delegation_tokens::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, DescribedDelegationToken, ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse, RenewDelegationTokenRequest, RenewDelegationTokenResponse,
    TokenPrincipal,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;
use subtle::ConstantTimeEq;

use crate::api::Handler;
use crate::call::Call;
use crate::cost::{ADMIN_ELEMENTS, ElementLimit};
use crate::forwarding::{self, refusals::Refuse};
use crate::security_changes::{Change, Context, apply};
use crate::translate::ApiError;

/// Memory for a token in a response, without its principals; and for each of those.
const TOKEN_MEMORY: u64 = 512;
const PRINCIPAL_MEMORY: u64 = 128;

/// Refuses a client that has not proven its own identity. `protocol` is `None` for a forwarded
/// request, whose broker has checked it.
fn check_sender(protocol: Option<SecurityProtocol>, sender: &Principal) -> Result<(), ApiError> {
    let is_unknown = protocol == Some(SecurityProtocol::Plaintext)
        || (protocol == Some(SecurityProtocol::Ssl) && sender.is_anonymous());
    match is_unknown || sender.is_token_authenticated {
        true => Err(ErrorCode::DelegationTokenRequestNotAllowed.into()),
        false => Ok(()),
    }
}

fn config(cx: &Context) -> Result<&TokenConfig, ApiError> {
    cx.config.security.tokens.as_ref().ok_or_else(|| ErrorCode::DelegationTokenAuthDisabled.into())
}

fn hmac<'a>(token: &'a DelegationToken, config: &TokenConfig) -> &'a [u8] {
    token.hmac.get(|| token_hmac(config.secret_key.expose(), &token.id))
}

/// The requested time if it is positive, up to the configured one.
fn period(requested_ms: i64, max_ms: i64) -> i64 {
    if requested_ms > 0 { requested_ms.min(max_ms) } else { max_ms }
}

fn joined(principal: &TokenPrincipal) -> String {
    format!("{}:{}", principal.principal_type, principal.principal_name)
}

fn split(principal: &str) -> (Str, Str) {
    let (kind, name) = principal.split_once(':').unwrap_or(("", principal));
    (kind.into(), name.into())
}

fn changed(outcome: SecurityOutcome) -> DelegationToken {
    let SecurityOutcome::Token(token) = outcome else { unreachable!("{outcome:?}") };
    *token
}

/// Kafka gives -1 for the timestamps of a request that does not reach the controller's decision.
fn no_time(code: ErrorCode) -> i64 {
    use ErrorCode::*;
    match code {
        DelegationTokenRequestNotAllowed | DelegationTokenAuthorizationFailed => -1,
        InvalidPrincipalType => -1,
        _ => 0,
    }
}

/// A request that changes a token.
pub(crate) trait TokenChange: Change {
    /// The checks that a broker makes, and a controller again.
    fn check(&self, cx: &Context, protocol: Option<SecurityProtocol>) -> Result<(), ApiError> {
        check_sender(protocol, cx.access.principal())
    }
}

async fn handle_change<R: TokenChange>(request: R, call: Call) -> Result<Answer, Close> {
    let cx = Context::of(&call);
    match request.check(&cx, Some(call.client.protocol)) {
        Err(error) => call.respond_offloaded(move || request.failure(&cx, error)).await,
        Ok(()) if call.broker.is_clustered() => forwarding::forward_whole(call, request).await,
        Ok(()) => apply(request, call).await,
    }
}

fn owner(request: &CreateDelegationTokenRequest, sender: &Principal) -> Principal {
    match request.owner_principal_name.as_deref() {
        None | Some("") => sender.clone(),
        Some(name) => Principal::new(request.owner_principal_type.as_deref().unwrap_or(""), name),
    }
}

fn creation(
    owner: &Principal,
    sender: &Principal,
    code: ErrorCode,
) -> CreateDelegationTokenResponse {
    CreateDelegationTokenResponse {
        error_code: code,
        principal_type: owner.kind().into(),
        principal_name: owner.name().into(),
        token_requester_principal_type: sender.kind().into(),
        token_requester_principal_name: sender.name().into(),
        issue_timestamp_ms: no_time(code),
        expiry_timestamp_ms: no_time(code),
        max_timestamp_ms: no_time(code),
        ..Default::default()
    }
}

impl Refuse for CreateDelegationTokenRequest {
    fn refuse(self, error: ApiError) -> CreateDelegationTokenResponse {
        creation(&Principal::anonymous(), &Principal::anonymous(), error.code)
    }
}

impl TokenChange for CreateDelegationTokenRequest {
    fn check(&self, cx: &Context, protocol: Option<SecurityProtocol>) -> Result<(), ApiError> {
        let sender = cx.access.principal();
        check_sender(protocol, sender)?;
        let owner = owner(self, sender);
        let is_own = owner.as_str() == sender.as_str();
        // A delegation token has no groups, so it would pass a DENY for one of them.
        if is_own && !sender.groups.is_empty() {
            Err(ErrorCode::DelegationTokenRequestNotAllowed.into())
        } else if !is_own
            && !cx.access.allows(Operation::CreateTokens, ResourceType::User, owner.as_str())
        {
            Err(ErrorCode::DelegationTokenAuthorizationFailed.into())
        } else if owner.kind().is_empty()
            || self.renewers.iter().any(|one| one.principal_type != "User")
        {
            Err(ErrorCode::InvalidPrincipalType.into())
        } else {
            Ok(())
        }
    }
}

impl Change for CreateDelegationTokenRequest {
    fn command(&self, cx: &Context) -> Result<SecurityCommand, ApiError> {
        let (config, sender, mut id) = (config(cx)?, cx.access.principal(), cx.random);
        // An id that began with a dash would look like a flag.
        id[0] &= 0x7f;
        Ok(SecurityCommand::CreateToken(Box::new(NewToken {
            id: Uuid(id).to_string(),
            owner: owner(self, sender).to_string(),
            requester: sender.to_string(),
            login_salt: sender.login_salt.as_deref().map(Vec::from),
            renewers: self.renewers.iter().map(joined).collect(),
            now: cx.now,
            lifetime_ms: period(self.max_lifetime_ms, config.max_lifetime_ms),
            period_ms: config.expiry_ms,
        })))
    }

    fn response(&self, cx: &Context, outcome: SecurityOutcome) -> CreateDelegationTokenResponse {
        let (token, sender) = (changed(outcome), cx.access.principal());
        CreateDelegationTokenResponse {
            issue_timestamp_ms: token.issued.0,
            expiry_timestamp_ms: token.expiry.0,
            max_timestamp_ms: token.max.0,
            token_id: token.id.as_str().into(),
            hmac: Bytes::copy_from_slice(hmac(&token, config(cx).expect("tokens are enabled"))),
            ..creation(&owner(self, sender), sender, ErrorCode::None)
        }
    }

    fn failure(&self, cx: &Context, error: ApiError) -> CreateDelegationTokenResponse {
        let sender = cx.access.principal();
        creation(&owner(self, sender), sender, error.code)
    }
}

impl Handler for CreateDelegationTokenRequest {
    const ELEMENTS: Option<ElementLimit<Self>> = Some(ElementLimit {
        max: |_| ADMIN_ELEMENTS,
        code: ErrorCode::PolicyViolation,
        refuse: |request, _, error| request.refuse(error),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        handle_change(self, call).await
    }
}

fn update(cx: &Context, sent: &[u8], period_ms: i64) -> Result<Box<TokenUpdate>, ApiError> {
    let config = config(cx)?;
    let token = cx.image.tokens().find(|token| hmac(token, config).ct_eq(sent).into());
    let (id, principal) = (token.map(|token| token.id.clone()), cx.access.principal().to_string());
    Ok(Box::new(TokenUpdate { id, principal, now: cx.now, period_ms }))
}

impl Refuse for RenewDelegationTokenRequest {
    fn refuse(self, ApiError { code, .. }: ApiError) -> RenewDelegationTokenResponse {
        let expiry_timestamp_ms = no_time(code);
        RenewDelegationTokenResponse { error_code: code, expiry_timestamp_ms, throttle_time_ms: 0 }
    }
}

impl TokenChange for RenewDelegationTokenRequest {}

impl Change for RenewDelegationTokenRequest {
    fn command(&self, cx: &Context) -> Result<SecurityCommand, ApiError> {
        let period_ms = period(self.renew_period_ms, config(cx)?.expiry_ms);
        update(cx, &self.hmac, period_ms).map(SecurityCommand::RenewToken)
    }

    fn response(&self, _: &Context, outcome: SecurityOutcome) -> RenewDelegationTokenResponse {
        let expiry_timestamp_ms = changed(outcome).expiry.0;
        RenewDelegationTokenResponse { expiry_timestamp_ms, ..Default::default() }
    }
}

impl Handler for RenewDelegationTokenRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        handle_change(self, call).await
    }
}

impl Refuse for ExpireDelegationTokenRequest {
    fn refuse(self, ApiError { code, .. }: ApiError) -> ExpireDelegationTokenResponse {
        let expiry_timestamp_ms = no_time(code);
        ExpireDelegationTokenResponse { error_code: code, expiry_timestamp_ms, throttle_time_ms: 0 }
    }
}

impl TokenChange for ExpireDelegationTokenRequest {}

impl Change for ExpireDelegationTokenRequest {
    fn command(&self, cx: &Context) -> Result<SecurityCommand, ApiError> {
        update(cx, &self.hmac, self.expiry_time_period_ms).map(SecurityCommand::ExpireToken)
    }

    fn response(&self, _: &Context, outcome: SecurityOutcome) -> ExpireDelegationTokenResponse {
        let expiry_timestamp_ms = changed(outcome).expiry.0;
        ExpireDelegationTokenResponse { expiry_timestamp_ms, ..Default::default() }
    }
}

impl Handler for ExpireDelegationTokenRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        handle_change(self, call).await
    }
}

fn principals(token: &DelegationToken) -> impl Iterator<Item = &String> {
    [&token.owner, &token.requester].into_iter().chain(&token.renewers)
}

/// The ids of the tokens that the sender asks for and may see, and their memory in a response.
fn visible(cx: &Context, owners: Option<Vec<TokenPrincipal>>) -> (Vec<String>, u64) {
    let wanted = owners.map(|all| all.iter().map(joined).collect::<BTreeSet<_>>());
    let (access, mut ids, mut bytes) = (&cx.access, Vec::new(), 0);
    for token in cx.image.tokens() {
        if wanted.as_ref().is_none_or(|wanted| principals(token).any(|one| wanted.contains(one)))
            && (principals(token).any(|one| one == access.principal().as_str())
                || access.allows_quietly(
                    Operation::Describe,
                    ResourceType::DelegationToken,
                    &token.id,
                )
                || access.allows_quietly(
                    Operation::DescribeTokens,
                    ResourceType::User,
                    &token.owner,
                ))
        {
            let sizes = principals(token).map(|one| PRINCIPAL_MEMORY + 2 * one.len() as u64);
            bytes += TOKEN_MEMORY + sizes.sum::<u64>();
            ids.push(token.id.clone());
        }
    }
    (ids, bytes)
}

fn describe(token: &DelegationToken, config: &TokenConfig) -> DescribedDelegationToken {
    let (owner, requester) = (split(&token.owner), split(&token.requester));
    let renewers = token.renewers.iter().map(|renewer| {
        let (principal_type, principal_name) = split(renewer);
        TokenPrincipal { principal_type, principal_name }
    });
    DescribedDelegationToken {
        principal_type: owner.0,
        principal_name: owner.1,
        token_requester_principal_type: requester.0,
        token_requester_principal_name: requester.1,
        issue_timestamp: token.issued.0,
        expiry_timestamp: token.expiry.0,
        max_timestamp: token.max.0,
        token_id: token.id.as_str().into(),
        hmac: Bytes::copy_from_slice(hmac(token, config)),
        renewers: renewers.collect(),
    }
}

impl Handler for DescribeDelegationTokenRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let cx = Context::of(&call);
        let allowed = check_sender(Some(call.client.protocol), cx.access.principal());
        if let Err(ApiError { code: error_code, .. }) = allowed.and(config(&cx)) {
            let response = move || {
                drop(self);
                DescribeDelegationTokenResponse { error_code, ..Default::default() }
            };
            return call.respond_offloaded(response).await;
        }
        let (mut call, ((ids, bytes), cx)) =
            call.offload(move || (visible(&cx, self.owners), cx)).await;
        call.grow(bytes).await;
        call.respond_offloaded(move || {
            let config = config(&cx).expect("tokens are enabled");
            let tokens = ids.iter().filter_map(|id| cx.image.token(id));
            let tokens = tokens.map(|token| describe(token, config)).collect();
            DescribeDelegationTokenResponse { tokens, ..Default::default() }
        })
        .await
    }
}
