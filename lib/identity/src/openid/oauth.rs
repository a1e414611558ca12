//! The requests of a client to its provider (RFC 6749 and RFC 8628), and what their answers mean.
//!
//! Providers say in different ways that a code or a refresh token is no longer valid:
//!
//! | provider | answer |
//! | --- | --- |
//! | the standard, Keycloak | `invalid_grant`; for a code also `expired_token` or `access_denied` |
//! | Entra | also `interaction_required`, `authorization_declined` or `bad_verification_code` |
//! | dex | `invalid_request` |
//! | glewlwyd | status 400 without a body, which it also sends for a wrong client secret |
//!
//! The last two count only if the provider then accepts the client. An operator's mistake must not end every login.

use super::discovery::{Discovery, missing};
use super::http::{self, Object, Response, https_address, quoted, text};
use crate::error::IdentityError;
use messages::accounts::AccessKeySecret;
use messages::directories::LoginClient;
use messages::sign_in::DeviceLogin;
use messages::sign_in::SignInRefusal::{LoginEnded, Pending, TooFast};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{StatusCode, Url};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The longest device code. Those of Entra have about a thousand bytes.
pub(super) const MAX_CODE_BYTES: usize = 4096;
/// How many logins may be begun at once, and how many polled. Anybody can ask for both.
pub(super) const MAX_ANONYMOUS: usize = 16;
const MAX_RENEWALS: usize = 32;
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

pub(super) struct OAuthClient {
    pub(super) id: String,
    secret: Option<AccessKeySecret>,
    scope: String,
    discovery: Arc<Discovery>,
    /// Each kind of request has its own limit, so that a flood of one leaves the others alone.
    pub(super) beginnings: Limiter,
    pub(super) polls: Limiter,
    pub(super) renewals: Limiter,
}

/// Limits the requests that are under way. A further one waits for a while, and is then refused.
pub(super) struct Limiter {
    permits: Semaphore,
    wait: Duration,
}

impl Limiter {
    fn new(most: usize, wait: Duration) -> Self {
        let permits = Semaphore::new(most);
        Self { permits, wait }
    }

    pub(super) async fn enter(&self) -> Option<SemaphorePermit<'_>> {
        let permit = tokio::time::timeout(self.wait, self.permits.acquire());
        permit.await.ok()?.ok()
    }
}

impl OAuthClient {
    pub(super) fn new(
        login: &LoginClient,
        secret: Option<AccessKeySecret>,
        discovery: Arc<Discovery>,
    ) -> Self {
        // Without `openid` there is no ID token.
        let others = login.scopes.iter().map(String::as_str);
        let mut scopes = vec!["openid"];
        scopes.extend(others.filter(|scope| *scope != "openid"));
        let anonymous = || Limiter::new(MAX_ANONYMOUS, Duration::from_millis(500));
        Self {
            id: login.id.clone(),
            secret,
            scope: scopes.join(" "),
            discovery,
            beginnings: anonymous(),
            polls: anonymous(),
            // Most of the deadline has to remain, or the answer with the next refresh token could be lost.
            renewals: Limiter::new(MAX_RENEWALS, Duration::from_secs(2)),
        }
    }

    pub(super) async fn probe(&self) -> Result<(), IdentityError> {
        if self.discovery.endpoints().await?.token.is_none() {
            return Err(missing("token_endpoint"));
        }
        self.authorize_device().await.map(drop)
    }

    /// Asks for a device code, and for what its person needs to confirm it.
    pub(super) async fn authorize_device(&self) -> Result<DeviceLogin, IdentityError> {
        let endpoints = self.discovery.endpoints().await?;
        let address = endpoints.device.as_ref();
        let address = address.ok_or_else(|| missing("device_authorization_endpoint"))?;
        let form = [("scope", &*self.scope)];
        let response = self.post(address, endpoints.takes_secret_in_form, &form);
        let response = response.await?;
        if !response.status.is_success() || error_code(&response).is_some() {
            return Err(failure(&response));
        }
        device_login(&response.object()?)
            .map_err(|field| response.problem(&format!("answers with no valid {field}")))
    }

    /// Exchanges a device code or a refresh token for tokens.
    pub(super) async fn exchange(&self, grant: &[(&str, &str)]) -> Result<Object, IdentityError> {
        let endpoints = self.discovery.endpoints().await?;
        let address = (endpoints.token.as_ref()).ok_or_else(|| missing("token_endpoint"))?;
        let response = self.post(address, endpoints.takes_secret_in_form, grant);
        let response = response.await?;
        let (status, code) = (response.status, error_code(&response));
        let is_unclear = code.as_deref() == Some("invalid_request") || response.body.is_empty();
        // Otherwise the status says little: dex sends 401 for a pending login.
        let is_outage = status.is_server_error();
        let refusal = match code.as_deref() {
            None if status.is_success() => return response.object(),
            _ if is_outage => return Err(failure(&response)),
            Some("authorization_pending") => Pending,
            Some("slow_down") => TooFast,
            _ if status == StatusCode::TOO_MANY_REQUESTS => return Err(failure(&response)),
            Some(
                "invalid_grant"
                | "expired_token"
                | "access_denied"
                | "interaction_required"
                | "authorization_declined"
                | "bad_verification_code",
            ) => LoginEnded,
            _ if is_unclear && status == StatusCode::BAD_REQUEST => {
                self.authorize_device().await?;
                LoginEnded
            }
            _ => return Err(failure(&response)),
        };
        Err(refusal.into())
    }

    /// What the provider says now about the person of an access token. `None`: it has no endpoint for that, or it refuses as
    /// AD FS does, and the answer is not `needed`.
    pub(super) async fn userinfo(
        &self,
        tokens: &Object,
        needed: bool,
    ) -> Result<Option<Object>, IdentityError> {
        let endpoints = self.discovery.endpoints().await?;
        let (Some(address), Some(token)) = (&endpoints.userinfo, text(tokens, "access_token"))
        else {
            return Ok(None);
        };
        let request = self.discovery.client.get(address.clone());
        let request = request.bearer_auth(token);
        let response = http::send(address, request.header(ACCEPT, "application/json")).await?;
        match response.status.is_success() {
            true => response.object().map(Some),
            false if !needed && matches!(response.status.as_u16(), 401 | 403) => Ok(None),
            false => Err(response.problem(&format!("answers {}", response.status))),
        }
    }

    /// The secret goes into the form if the provider allows that, because dex looks only there when a login begins.
    async fn post(
        &self,
        address: &Url,
        takes_secret_in_form: bool,
        fields: &[(&str, &str)],
    ) -> Result<Response, IdentityError> {
        let encoded = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
        let mut request = self.discovery.client.post(address.clone());
        let mut form = format!("client_id={}", encoded(&self.id));
        match self.secret.as_ref().map(|secret| encoded(secret.expose())) {
            Some(secret) if takes_secret_in_form => form += &format!("&client_secret={secret}"),
            Some(secret) => request = request.basic_auth(encoded(&self.id), Some(secret)),
            None => {}
        }
        for (name, value) in fields {
            form += &format!("&{name}={}", encoded(value));
        }
        let request = request
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json");
        http::send(address, request.body(form)).await
    }
}

fn error_code(response: &Response) -> Option<String> {
    text(&response.object().ok()?, "error").map(str::to_owned)
}

/// The provider's description of an error is left out. It may name a person, or repeat a token.
fn failure(response: &Response) -> IdentityError {
    let code = error_code(response);
    let hint = match code.as_deref() {
        Some("invalid_client" | "unauthorized_client") => {
            "; check the client's id and secret, and that it may use the device flow, refresh tokens and client_secret_post"
        }
        _ => "",
    };
    let code = code.map(|code| format!(" with the error {}", quoted(&code)));
    let (status, code) = (response.status, code.unwrap_or_default());
    response.problem(&format!("answers {status}{code}{hint}"))
}

/// Reads the answer that begins a login. A terminal shows its texts. The error is the field that is missing or wrong.
fn device_login(answer: &Object) -> Result<DeviceLogin, &'static str> {
    // Parsing encodes all that is not printable ASCII.
    let address = |name: &str| {
        let address = String::from(https_address(text(answer, name)?)?);
        (address.len() <= 2048).then_some(address)
    };
    // Some providers send numbers as texts.
    let seconds = |name: &str| {
        let field = answer.get(name)?;
        let number = field.as_u64().or_else(|| field.as_str()?.parse().ok())?;
        Some(u32::try_from(number).unwrap_or(u32::MAX))
    };
    let is_printable = |it: char| it.is_alphanumeric() || it.is_ascii_graphic() || it == ' ';
    let device_code = text(answer, "device_code").filter(|it| it.len() <= MAX_CODE_BYTES);
    let user_code = text(answer, "user_code");
    let user_code = user_code.filter(|it| it.len() <= 64 && it.chars().all(is_printable));
    // The second name is Google's.
    let plain = address("verification_uri").or_else(|| address("verification_url"));
    Ok(DeviceLogin {
        device_code: AccessKeySecret::new(device_code.ok_or("device_code")?.to_owned()),
        user_code: user_code.ok_or("user_code")?.to_owned(),
        address: plain.ok_or("verification_uri")?,
        complete_address: address("verification_uri_complete"),
        interval_seconds: seconds("interval").unwrap_or(5).clamp(1, 300),
        expires_in_seconds: seconds("expires_in").ok_or("expires_in")?.min(3600),
    })
}
