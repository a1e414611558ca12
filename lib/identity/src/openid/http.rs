//! Requests to a provider. Responses have a bound, and errors repeat nothing of them, since they may contain tokens.

use crate::error::{IdentityError, SettingsError};
use reqwest::{Client, RequestBuilder, StatusCode, Url};
use rpc::direct_client;
use serde_json::{Map, Value};
use std::time::Duration;

/// The longest response or file. The keys of large providers have some thousand bytes.
pub(super) const MAX_BYTES: usize = 256 << 10;
/// How long a provider has for its keys or its discovery document.
pub(super) const DOCUMENT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) type Object = Map<String, Value>;

pub(super) struct Response {
    /// The address, as errors name it.
    pub(super) source: String,
    pub(super) status: StatusCode,
    pub(super) body: Vec<u8>,
}

/// A client that trusts only the certificates in `authority`, or without it those of the host.
pub(super) fn client(authority: Option<&[u8]>) -> Result<Client, SettingsError> {
    // Each request has its own connection. One that has died while it was idle would cost a refresh token.
    let mut builder = direct_client().http1_only().pool_max_idle_per_host(0);
    if authority.is_some() {
        builder = builder
            .tls_backend_preconfigured(crate::tls::config(authority).map_err(SettingsError)?);
    }
    builder.user_agent("strongroom").build().map_err(|error| {
        let what = match authority {
            Some(_) => "the certificates of the authority cannot be used",
            None => "this host's certificates cannot be used, so name an authority",
        };
        SettingsError(IdentityError::unreachable(what, &error).to_string())
    })
}

/// The address in a text, if it is one for TLS, without a password.
pub(super) fn https_address(text: &str) -> Option<Url> {
    let address = Url::parse(text).ok()?;
    let has_user = !address.username().is_empty() || address.password().is_some();
    (address.scheme() == "https" && !has_user).then_some(address)
}

/// Fetches keys or a discovery document.
pub(super) async fn get_document(
    client: &Client,
    address: &Url,
    bearer: Option<&str>,
) -> Result<Response, IdentityError> {
    let mut request = client.get(address.clone()).timeout(DOCUMENT_TIMEOUT);
    if let Some(token) = bearer {
        request = request.bearer_auth(token);
    }
    let response = send(address, request).await?;
    let is_denied = matches!(response.status.as_u16(), 401 | 403);
    let hint = match bearer {
        _ if response.status.is_success() => return Ok(response),
        _ if response.status.is_redirection() => "; redirects are not followed",
        Some(_) if is_denied => "; the bearer token has expired, or may not read this",
        None if is_denied => "; it got no bearer token",
        _ => "",
    };
    Err(response.problem(&format!("answers {}{hint}", response.status)))
}

pub(super) async fn send(
    address: &Url,
    request: RequestBuilder,
) -> Result<Response, IdentityError> {
    // A password or a query in the address may be secret.
    let source = address.origin().ascii_serialization() + address.path();
    let failed = |error: reqwest::Error| IdentityError::unreachable(&source, &error.without_url());
    let mut response = request.send().await.map_err(failed)?;
    let mut body = Vec::new();
    while let Some(piece) = response.chunk().await.map_err(failed)? {
        if body.len() + piece.len() > MAX_BYTES {
            return Err(too_long(&source));
        }
        body.extend_from_slice(&piece);
    }
    Ok(Response {
        status: response.status(),
        source,
        body,
    })
}

impl Response {
    pub(super) fn object(&self) -> Result<Object, IdentityError> {
        serde_json::from_slice(&self.body).map_err(|_| self.problem("answers with no JSON object"))
    }

    pub(super) fn problem(&self, problem: &str) -> IdentityError {
        IdentityError::Unreachable(format!("{} {problem}", self.source))
    }
}

pub(super) fn too_long(source: &str) -> IdentityError {
    IdentityError::Unreachable(format!("{source} has more than {} KiB", MAX_BYTES >> 10))
}

/// The field of an object, if it is a text that is not empty.
pub(super) fn text<'o>(object: &'o Object, name: &str) -> Option<&'o str> {
    object.get(name)?.as_str().filter(|text| !text.is_empty())
}

/// A provider's text for the log: short, quoted, and with control characters escaped.
pub(super) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(200).collect::<String>())
}
