//! Signs requests to S3 and STS with Signature Version 4.

use anyhow::{Result, anyhow};
use reqwest::Request;
use reqwest::header::{ACCEPT_ENCODING, AUTHORIZATION, HeaderName, HeaderValue};
use s3s_sigv4::{AmzDate, Payload};
use time::OffsetDateTime;
use time::macros::format_description;
use zeroize::Zeroizing;

/// For a request without a signed body.
const UNSIGNED: &str = "UNSIGNED-PAYLOAD";

/// Who signs. Only tests can print it.
#[derive(Clone, PartialEq, Eq)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct AwsCredentials {
    key: String,
    secret: Zeroizing<String>,
    token: Option<Zeroizing<String>>,
    /// `None`: they do not expire, or their source does not say when.
    pub(super) expires: Option<OffsetDateTime>,
}

/// What a signature covers, beside the method and the host.
pub(super) struct Signable<'a> {
    pub(super) service: &'static str,
    pub(super) region: &'a str,
    /// Not encoded, like the query.
    pub(super) path: &'a str,
    pub(super) query: &'a [(&'a str, &'a str)],
    /// Their names are in lower case.
    pub(super) headers: &'a [(&'a str, &'a str)],
    /// In hex. `None`: the body is not signed.
    pub(super) body_sha256: Option<&'a str>,
}

impl AwsCredentials {
    pub(super) fn new(key: &str, secret: &str, token: Option<&str>) -> Self {
        let token = token.filter(|token| !token.is_empty());
        Self {
            key: key.to_owned(),
            secret: Zeroizing::new(secret.to_owned()),
            token: token.map(|token| Zeroizing::new(token.to_owned())),
            expires: None,
        }
    }
}

impl Signable<'_> {
    /// Gives a request its headers, with the signature.
    pub(super) fn sign(&self, request: &mut Request, credentials: &AwsCredentials) -> Result<()> {
        let format = format_description!("[year][month][day]T[hour][minute][second]Z");
        let date = OffsetDateTime::now_utc().format(format)?;
        let host = request.url().host_str().unwrap_or_default();
        let host = match request.url().port() {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        };
        let mut headers = vec![
            ("host", host.as_str()),
            ("x-amz-content-sha256", self.body_sha256.unwrap_or(UNSIGNED)),
            ("x-amz-date", date.as_str()),
        ];
        if let Some(token) = &credentials.token {
            headers.push(("x-amz-security-token", token.as_str()));
        }
        headers.extend(self.headers);
        headers.sort_unstable();
        for (name, value) in &headers {
            request.headers_mut().insert(
                HeaderName::from_bytes(name.as_bytes())?,
                HeaderValue::try_from(*value)?,
            );
        }
        // Proxies in front of a store rewrite this header.
        headers.retain(|(name, _)| *name != ACCEPT_ENCODING.as_str());
        let names: Vec<&str> = headers.iter().map(|(name, _)| *name).collect();
        let canonical = s3s_sigv4::create_canonical_request(
            request.method().as_str(),
            self.path,
            self.query,
            &headers,
            self.body_sha256
                .map_or(Payload::Unsigned, Payload::SingleChunk),
        );
        let day = AmzDate::parse(&date).map_err(|_| anyhow!("the clock is wrong: {date}"))?;
        let (region, service) = (self.region, self.service);
        let text = s3s_sigv4::create_string_to_sign(&canonical, &day, region, service);
        let secret = credentials.secret.as_bytes();
        let signature = s3s_sigv4::calculate_signature(&text, secret, &day, region, service);
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/{}/{region}/{service}/aws4_request, SignedHeaders={}, Signature={signature}",
            credentials.key,
            day.fmt_date(),
            names.join(";"),
        );
        let authorization = HeaderValue::try_from(authorization)?;
        request.headers_mut().insert(AUTHORIZATION, authorization);
        Ok(())
    }
}
