//! Assumes roles at a store's STS, with the same authorities and proxy as for its S3. At the addresses of S3, it
//! also avoids the same gateways.

use super::balancer::Balancer;
use super::credential_source::Role;
use super::response::{S3Answer, S3Refusal, element};
use super::signature::{AwsCredentials, Signable};
use super::store_settings::parse_endpoints;
use anyhow::{Context, Result, ensure};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use reqwest::header::{CONTENT_TYPE, HeaderValue};
use reqwest::{Method, Request};
use sha2::{Digest, Sha256};
use std::fs;
use std::path::Path;
use std::time::Duration;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use zeroize::Zeroizing;

/// Requests to S3 wait meanwhile.
const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_ANSWER_BYTES: usize = 64 << 10;
const FORM: &str = "application/x-www-form-urlencoded";

pub(super) struct Sts {
    store: Balancer,
    address: String,
    region: String,
}

/// How a caller proves who it is.
enum Proof<'a> {
    Signature(&'a AwsCredentials),
    WebToken(&'a str),
}

impl Sts {
    pub(super) fn new(store: Balancer, address: String, region: String) -> Self {
        Self {
            store,
            address,
            region,
        }
    }

    pub(super) async fn assume(
        &self,
        role: &Role,
        caller: &AwsCredentials,
    ) -> Result<AwsCredentials> {
        self.ask(role, Proof::Signature(caller)).await
    }

    /// Reads the file each time, because its provider replaces the token.
    pub(super) async fn assume_with_token(
        &self,
        role: &Role,
        file: &Path,
    ) -> Result<AwsCredentials> {
        let token =
            fs::read_to_string(host::working_folder::first().join(file)).map(Zeroizing::new);
        let token = token.with_context(|| format!("reading the token in {}", file.display()))?;
        self.ask(role, Proof::WebToken(token.trim())).await
    }

    async fn ask(&self, role: &Role, proof: Proof<'_>) -> Result<AwsCredentials> {
        let balancer = self.store.at(parse_endpoints(&self.address)?);
        let address = balancer.endpoints();
        let signer = match proof {
            Proof::Signature(caller) => Some((self.region.as_str(), caller)),
            Proof::WebToken(_) => None,
        };
        let answer = post(&balancer, form(role, &proof), signer, TIMEOUT).await;
        let credentials = answer.and_then(|answer| {
            credentials_in(&answer)
                .context("the answer has no credentials; does STS have another address?")
        });
        credentials.with_context(|| format!("assuming the role {} at {address}", role.arn))
    }
}

/// Sends a form to STS, and returns the document of a success. `signer` is a region and credentials.
pub(super) async fn post(
    balancer: &Balancer,
    form: String,
    signer: Option<(&str, &AwsCredentials)>,
    timeout: Duration,
) -> Result<Zeroizing<String>> {
    let url = balancer.endpoints().first();
    let sha256 = hex::encode(Sha256::digest(&form));
    let mut request = Request::new(Method::POST, url.clone());
    let kind = HeaderValue::from_static(FORM);
    request.headers_mut().insert(CONTENT_TYPE, kind);
    *request.body_mut() = Some(form.into());
    *request.timeout_mut() = Some(timeout);
    let path = percent_decode_str(url.path()).decode_utf8_lossy();
    let signable = Signable {
        service: "sts",
        region: signer.map_or("", |(region, _)| region),
        path: &path,
        query: &[],
        headers: &[("content-type", FORM)],
        body_sha256: Some(&sha256),
    };
    let signature = signer.map(|(_, caller)| (&signable, caller));
    let response = Box::pin(balancer.send(request, signature)).await?;
    let status = response.status();
    ensure!(
        !status.is_redirection(),
        "it answered {status}, and redirects are not followed"
    );
    if !status.is_success() {
        return Err(S3Refusal::read(response).await?.into());
    }
    let answer = S3Answer::read(response, Some(MAX_ANSWER_BYTES)).await?;
    Ok(String::from_utf8_lossy(&answer.body).into_owned().into())
}

/// The form of an action, with those of its fields that have a value.
pub(super) fn form_of(action: &str, fields: &[(&str, Option<&str>)]) -> String {
    let first = [("Action", Some(action)), ("Version", Some("2011-06-15"))];
    let pairs = first.iter().chain(fields).filter_map(|&(name, value)| {
        let value = utf8_percent_encode(value?, NON_ALPHANUMERIC);
        Some(format!("{name}={value}"))
    });
    pairs.collect::<Vec<_>>().join("&")
}

fn form(role: &Role, proof: &Proof<'_>) -> String {
    let (action, further) = match proof {
        Proof::Signature(_) => ("AssumeRole", ("ExternalId", role.external_id.as_deref())),
        Proof::WebToken(token) => (
            "AssumeRoleWithWebIdentity",
            ("WebIdentityToken", Some(*token)),
        ),
    };
    let unnamed = format!("strongroom-{}", OffsetDateTime::now_utc().unix_timestamp());
    let fields = [
        ("RoleArn", Some(role.arn.as_str())),
        (
            "RoleSessionName",
            role.session_name.as_deref().or(Some(&unnamed)),
        ),
        ("DurationSeconds", role.seconds.as_deref()),
        further,
    ];
    form_of(action, &fields)
}

fn credentials_in(document: &str) -> Option<AwsCredentials> {
    let field = |name| element(document, name).map(Zeroizing::new);
    let mut credentials = AwsCredentials::new(
        field("AccessKeyId")?.trim(),
        field("SecretAccessKey")?.trim(),
        Some(field("SessionToken")?.trim()),
    );
    credentials.expires = Some(OffsetDateTime::parse(field("Expiration")?.trim(), &Rfc3339).ok()?);
    Some(credentials)
}
