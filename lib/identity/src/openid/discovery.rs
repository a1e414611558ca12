//! The discovery document, in which an issuer names its keys and endpoints.

use super::cached::{Cached, PAUSE};
use super::http::{self, Response, https_address, quoted, text};
use crate::error::IdentityError;
use messages::accounts::AccessKeySecret;
use reqwest::{Client, Url};
use serde_json::Value;
use std::sync::Arc;

pub(super) struct Discovery {
    issuer: String,
    address: Url,
    pub(super) client: Client,
    bearer: Option<AccessKeySecret>,
    cached: Cached<Endpoints>,
}

/// All of them use TLS. Kubernetes names only its keys.
pub(super) struct Endpoints {
    pub(super) keys: Option<Url>,
    pub(super) device: Option<Url>,
    pub(super) token: Option<Url>,
    pub(super) userinfo: Option<Url>,
    /// Whether a client may put its secret into the form. Otherwise it goes into a header.
    pub(super) takes_secret_in_form: bool,
}

impl Discovery {
    /// `address` is the issuer, parsed.
    pub(super) fn new(
        issuer: &str,
        mut address: Url,
        client: Client,
        bearer: Option<AccessKeySecret>,
    ) -> Self {
        let folder = address.path().trim_end_matches('/');
        address.set_path(&format!("{folder}/.well-known/openid-configuration"));
        Self {
            issuer: issuer.to_owned(),
            address,
            client,
            bearer,
            cached: Cached::new("discovery document", issuer),
        }
    }

    pub(super) async fn endpoints(&self) -> Result<Arc<Endpoints>, IdentityError> {
        self.cached.get(|_| true, PAUSE, self.read()).await
    }

    pub(super) async fn refresh(&self) -> Result<Arc<Endpoints>, IdentityError> {
        self.cached.refresh(self.read()).await
    }

    /// Fetches the keys that the document names. The bearer token does not leave the issuer's origin.
    pub(super) async fn get_keys(&self) -> Result<Response, IdentityError> {
        let endpoints = self.endpoints().await?;
        let address = (endpoints.keys.as_ref()).ok_or_else(|| missing("jwks_uri"))?;
        let is_issuer = address.origin() == self.address.origin();
        let bearer = self.bearer().filter(|_| is_issuer);
        match http::get_document(&self.client, address, bearer).await {
            Err(reason) if self.bearer.is_some() && !is_issuer => {
                Err(IdentityError::Unreachable(format!(
                    "{reason}; the token goes to another host than the issuer only if the settings name the address of the keys"
                )))
            }
            answer => answer,
        }
    }

    fn bearer(&self) -> Option<&str> {
        self.bearer.as_ref().map(AccessKeySecret::expose)
    }

    async fn read(&self) -> Result<Endpoints, IdentityError> {
        let response = http::get_document(&self.client, &self.address, self.bearer()).await?;
        let document = response.object()?;
        let named = text(&document, "issuer").unwrap_or_default();
        if named != self.issuer {
            let (named, own) = (quoted(named), quoted(&self.issuer));
            return Err(response.problem(&format!("names the issuer {named}, not {own}")));
        }
        let endpoint = |name: &str| {
            let problem = || response.problem(&format!("names a {name} that is not https"));
            let address = text(&document, name).map(|it| https_address(it).ok_or_else(problem));
            address.transpose()
        };
        let methods = document.get("token_endpoint_auth_methods_supported");
        let mut methods = methods.and_then(Value::as_array).into_iter().flatten();
        Ok(Endpoints {
            keys: endpoint("jwks_uri")?,
            device: endpoint("device_authorization_endpoint")?,
            token: endpoint("token_endpoint")?,
            userinfo: endpoint("userinfo_endpoint")?,
            takes_secret_in_form: methods.any(|method| method == "client_secret_post"),
        })
    }
}

pub(super) fn missing(endpoint: &str) -> IdentityError {
    IdentityError::Unreachable(format!(
        "the provider's discovery document names no {endpoint}"
    ))
}
