//! A target that takes events by POST, over http or https.

use reqwest::header::{CONTENT_TYPE, HeaderValue};
use reqwest::{Client, Url};
use rpc::direct_client;
use std::time::Duration;
use zeroize::Zeroizing;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(30);

/// Where events are sent.
pub struct Webhook {
    client: Client,
    address: Url,
    /// `Authorization`.
    authorization: Option<HeaderValue>,
}

/// Why a webhook cannot be used, or did not accept events.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WebhookError {
    /// The address is malformed, or has another scheme.
    #[error("the address of a webhook must begin with http:// or https://")]
    Address,
    /// The secret cannot be sent in a header.
    #[error("the secret of a webhook must be one line of text")]
    Secret,
    /// It could not be reached, or did not answer in time.
    #[error("no answer")]
    NoAnswer(#[source] reqwest::Error),
    /// It has answered with an error.
    #[error("the target has answered with status {0}")]
    Refused(u16),
}

impl Webhook {
    /// A webhook at this address. A secret is sent with each request, as `Authorization: Bearer SECRET`.
    ///
    /// # Errors
    /// The address or the secret is malformed.
    pub fn new(address: &str, secret: Option<&str>) -> Result<Self, WebhookError> {
        let address = Url::parse(address).map_err(|_| WebhookError::Address)?;
        if !matches!(address.scheme(), "http" | "https") || !address.has_host() {
            return Err(WebhookError::Address);
        }
        let authorization = secret.map(|secret| {
            let bearer = Zeroizing::new(format!("Bearer {}", secret.trim()));
            let value = HeaderValue::from_bytes(bearer.as_bytes());
            value.map(|mut value| {
                value.set_sensitive(true);
                value
            })
        });
        let client = direct_client()
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(TIMEOUT)
            .build();
        Ok(Self {
            client: client.map_err(WebhookError::NoAnswer)?,
            address,
            authorization: authorization
                .transpose()
                .map_err(|_| WebhookError::Secret)?,
        })
    }

    /// Sends a document with events. Any status of success accepts it.
    pub(super) async fn send(&self, events: Vec<u8>) -> Result<(), WebhookError> {
        let mut request = self.client.post(self.address.clone());
        request = request
            .header(CONTENT_TYPE, "application/json")
            .body(events);
        if let Some(authorization) = &self.authorization {
            request = request.header(reqwest::header::AUTHORIZATION, authorization.clone());
        }
        // Without the address, which may contain a secret.
        let answer = request.send().await;
        let answer = answer.map_err(|error| WebhookError::NoAnswer(error.without_url()))?;
        match answer.status() {
            status if status.is_success() => Ok(()),
            status => Err(WebhookError::Refused(status.as_u16())),
        }
    }
}
