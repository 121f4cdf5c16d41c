//! The console as a client of the provider, by the code flow with PKCE. Its calls block.

use std::borrow::Cow;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::http::header::AUTHORIZATION;
use corelog_security::clock::now_ms;
use corelog_security::endpoint::EndpointSettings;
use corelog_security::sasl::{IdToken, OpenIdProvider, ProviderError};
use corelog_security::secret::Secret;
use oauth2::basic::{
    BasicErrorResponse, BasicErrorResponseType, BasicRevocationErrorResponse,
    BasicTokenIntrospectionResponse, BasicTokenType,
};
use oauth2::url::form_urlencoded;
use oauth2::{
    AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointNotSet,
    EndpointSet, ExtraTokenFields, HttpRequest, HttpResponse, PkceCodeChallenge, PkceCodeVerifier,
    RedirectUrl, RefreshToken, RequestTokenError, Scope, StandardRevocableToken,
    StandardTokenResponse, TokenResponse, TokenUrl,
};
use serde::{Deserialize, Serialize};

use super::attempt::Attempt;
use crate::limits::shortened;

/// How long the provider's document and keys, or the failure to read them, are used again.
const DISCOVERY_TIME: Duration = Duration::from_secs(5);
/// Bytes of a provider's error that are repeated.
const ERROR_BYTES: usize = 500;
const NAME_CLAIM: &str = "sasl.oauthbearer.sub.claim.name";
pub(super) const GROUPS_CLAIM: &str = "sasl.oauthbearer.groups.claim.name";

/// The settings `console.oidc.*`.
#[derive(Clone, Debug)]
pub struct SsoSettings {
    /// The provider.
    pub issuer: String,
    /// The console's id there.
    pub client_id: String,
    /// Empty for a public client.
    pub client_secret: Secret,
    /// The scopes besides `openid`.
    pub scopes: Vec<String>,
    /// The console's listener, whose settings for OAUTHBEARER name the claims, the trusted
    /// certificates and the proxy.
    pub listener: EndpointSettings,
}

impl SsoSettings {
    /// The claim that one of the listener's settings names.
    pub(super) fn claim(&self, setting: &str) -> Option<String> {
        self.listener.properties.with_prefix("oauthbearer.").text(setting).map(str::to_owned)
    }
}

/// A checked response of the token endpoint. The access token is not used.
pub(super) struct Tokens {
    pub(super) id: IdToken,
    /// The ID token as it was sent.
    pub(super) encoded: Secret,
    pub(super) refresh: Option<Secret>,
    /// How long the ID token is still valid.
    pub(super) lifetime: Duration,
    pub(super) logout_url: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
struct OpenIdFields {
    id_token: Option<String>,
}

impl ExtraTokenFields for OpenIdFields {}

type Response = StandardTokenResponse<OpenIdFields, BasicTokenType>;
type Failure = RequestTokenError<ProviderError, BasicErrorResponse>;
type OAuth<Urls> = oauth2::Client<
    BasicErrorResponse,
    Response,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    Urls,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    Urls,
>;
type Discovery = Result<Arc<OpenIdProvider>, ProviderError>;

pub(super) struct Client {
    pub(super) settings: SsoSettings,
    /// Held during a discovery, so that those who wait share its result.
    discovered: Mutex<Option<(Instant, Discovery)>>,
}

impl Client {
    pub(super) fn new(settings: SsoSettings) -> Client {
        Client { settings, discovered: Mutex::default() }
    }

    /// The URL at which the browser logs in.
    pub(super) fn login_url(&self, attempt: &Attempt) -> Result<String, ProviderError> {
        let oauth = self.oauth(&*self.provider()?)?;
        let scopes = self.settings.scopes.iter().flat_map(|scopes| scopes.split_whitespace());
        let scopes = ["openid"].into_iter().chain(scopes.filter(|scope| *scope != "openid"));
        let (url, _) = oauth
            .authorize_url(|| CsrfToken::new(attempt.state.expose().to_owned()))
            .add_scopes(scopes.map(|scope| Scope::new(scope.to_owned())))
            .add_extra_param("nonce", attempt.nonce.expose())
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier(attempt)))
            .set_redirect_uri(redirect_url(attempt)?)
            .url();
        Ok(url.into())
    }

    /// Exchanges the code of an attempt.
    pub(super) fn redeem(&self, attempt: &Attempt, code: String) -> Result<Tokens, ProviderError> {
        let provider = self.provider()?;
        let response = (self.oauth(&provider)?.exchange_code(AuthorizationCode::new(code)))
            .set_pkce_verifier(verifier(attempt))
            .set_redirect_uri(redirect_url(attempt)?)
            .request(&|request| send(&provider, &request));
        let tokens = checked(&provider, response).map_err(|error| self.explained(error))?;
        match tokens.id.nonce.as_deref() == Some(attempt.nonce.expose()) {
            true => Ok(tokens),
            false => Err(ProviderError::Refused("the token is that of another login".to_owned())),
        }
    }

    /// Exchanges a refresh token. Its successor replaces it, also if the ID token cannot be checked
    /// then: the provider may accept each only once.
    pub(super) fn refresh(&self, token: &mut Secret) -> Result<Tokens, ProviderError> {
        let (provider, old) = (self.provider()?, RefreshToken::new(token.expose().to_owned()));
        let response = (self.oauth(&provider)?.exchange_refresh_token(&old))
            .request(&|request| send(&provider, &request));
        if let Some(new) = response.as_ref().ok().and_then(TokenResponse::refresh_token) {
            *token = new.secret().as_str().into();
        }
        checked(&provider, response)
    }

    /// Adds the setting to the refusal of a token that lacks the user's name.
    fn explained(&self, error: ProviderError) -> ProviderError {
        let lack = self.settings.claim(NAME_CLAIM).map(|it| format!("the token has no {it} claim"));
        match error {
            ProviderError::Refused(why) if lack.as_ref() == Some(&why) => ProviderError::Refused(
                format!("{why}, which {NAME_CLAIM} asks for; check that and console.oidc.scopes"),
            ),
            other => other,
        }
    }

    /// The keys are at most some seconds old, so a revoked one is not known.
    fn provider(&self) -> Discovery {
        let mut last = self.discovered.lock().expect("a panic ends the process");
        last.take_if(|(at, _)| at.elapsed() >= DISCOVERY_TIME);
        let (_, found) = last.get_or_insert_with(|| {
            let SsoSettings { issuer, client_id, listener, .. } = &self.settings;
            let found = OpenIdProvider::discover(issuer, client_id, listener);
            (Instant::now(), found.map(Arc::new))
        });
        found.clone()
    }

    fn oauth(&self, provider: &OpenIdProvider) -> Result<OAuth<EndpointSet>, ProviderError> {
        let SsoSettings { client_id, client_secret, .. } = &self.settings;
        let method = if provider.takes_basic { AuthType::BasicAuth } else { AuthType::RequestBody };
        let client = OAuth::<EndpointNotSet>::new(ClientId::new(client_id.clone()))
            .set_auth_uri(AuthUrl::new(provider.authorization_url.clone()).map_err(malformed)?)
            .set_token_uri(TokenUrl::new(provider.token_url.clone()).map_err(malformed)?)
            .set_auth_type(method);
        Ok(match client_secret.expose() {
            "" => client,
            secret => client.set_client_secret(ClientSecret::new(secret.to_owned())),
        })
    }
}

fn verifier(attempt: &Attempt) -> PkceCodeVerifier {
    PkceCodeVerifier::new(attempt.verifier.expose().to_owned())
}

fn redirect_url(attempt: &Attempt) -> Result<Cow<'static, RedirectUrl>, ProviderError> {
    RedirectUrl::new(attempt.redirect_url.clone()).map(Cow::Owned).map_err(malformed)
}

fn malformed(error: oauth2::url::ParseError) -> ProviderError {
    ProviderError::Refused(format!("a URL of the provider or of this page is malformed: {error}"))
}

fn send(provider: &OpenIdProvider, request: &HttpRequest) -> Result<HttpResponse, ProviderError> {
    let authorization = request.headers().get(AUTHORIZATION).and_then(|it| it.to_str().ok());
    let fields = Vec::from_iter(form_urlencoded::parse(request.body()));
    let form = Vec::from_iter(fields.iter().map(|(name, value)| (&**name, &**value)));
    let (status, body) = provider.post(authorization, &form)?;
    let mut response = HttpResponse::new(body.as_bytes().to_vec());
    *response.status_mut() = status.try_into().expect("it was the status of a response");
    Ok(response)
}

fn checked(
    provider: &OpenIdProvider,
    response: Result<Response, Failure>,
) -> Result<Tokens, ProviderError> {
    let response = response.map_err(|failure| match failure {
        Failure::Request(error) => error,
        Failure::ServerResponse(error) => {
            let advice = match error.error() {
                BasicErrorResponseType::InvalidClient => {
                    "; check console.oidc.client.secret and console.oidc.client.id"
                }
                _ => "",
            };
            let error = shortened(&error.to_string(), ERROR_BYTES);
            ProviderError::Refused(format!("the provider has refused with {error:?}{advice}"))
        }
        // The parser's error may quote a token.
        Failure::Parse(..) | Failure::Other(_) => {
            ProviderError::Unavailable("the token endpoint's response is malformed".to_owned())
        }
    })?;
    let missing = || ProviderError::Refused("the provider has sent no ID token".to_owned());
    let encoded = response.extra_fields().id_token.as_deref().ok_or_else(missing)?;
    let id = provider.verify(encoded, now_ms())?;
    Ok(Tokens {
        lifetime: Duration::from_millis((id.expiry_ms - now_ms()).try_into().unwrap_or(0)),
        id,
        encoded: encoded.into(),
        refresh: response.refresh_token().map(|token| token.secret().as_str().into()),
        logout_url: provider.logout_url.clone(),
    })
}
