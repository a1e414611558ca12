//! Signs requests to S3 and STS with Signature Version 4.

use anyhow::{Result, ensure};
use percent_encoding::utf8_percent_encode;
use reqwest::Request;
use reqwest::header::{ACCEPT_ENCODING, AUTHORIZATION, HeaderName, HeaderValue};
use sigv4::{ALGORITHM, ENCODED, ENCODED_IN_PATHS, SigningKey, UNSIGNED_PAYLOAD};
use std::borrow::Cow;
use time::OffsetDateTime;
use time::macros::format_description;
use zeroize::Zeroizing;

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

/// Writes signed request heads, with credentials that it never renews.
#[derive(Clone)]
pub struct Signer {
    credentials: AwsCredentials,
    region: String,
}

impl Signer {
    pub fn new(key: &str, secret: &str, region: &str) -> Self {
        Self::of(AwsCredentials::new(key, secret, None), region)
    }

    pub(super) fn of(credentials: AwsCredentials, region: &str) -> Self {
        let region = region.to_owned();
        Self {
            credentials,
            region,
        }
    }

    /// The request line of HTTP/1.1 and the signed headers, without the empty line. Path and query are not encoded yet.
    /// `payload` is the value of `x-amz-content-sha256`.
    pub fn head(
        &self,
        method: &str,
        (host, path, query): (&str, &str, &[(&str, &str)]),
        headers: &[(&str, &str)],
        payload: &str,
    ) -> Result<String> {
        let mut head = format!("{method} {}", utf8_percent_encode(path, ENCODED_IN_PATHS));
        for (at, (name, value)) in query.iter().enumerate() {
            let [name, value] = [name, value].map(|text| utf8_percent_encode(text, ENCODED));
            head += &format!("{}{name}={value}", if at == 0 { '?' } else { '&' });
        }
        head += " HTTP/1.1\r\n";
        let signable = Signable {
            service: "s3",
            region: &self.region,
            path,
            query,
            headers,
            body_sha256: Some(payload),
        };
        signable.write_headers(method, host, &self.credentials, &mut |name, value| {
            ensure!(
                !value.contains(['\r', '\n']),
                "the value of {name} has several lines"
            );
            head.extend([name, ": ", value, "\r\n"]);
            Ok(())
        })?;
        Ok(head)
    }
}

impl Signable<'_> {
    /// Gives a request its headers, with the signature.
    pub(super) fn sign(&self, request: &mut Request, credentials: &AwsCredentials) -> Result<()> {
        let host = request.url().host_str().unwrap_or_default();
        let host = match request.url().port() {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        };
        let method = request.method().clone();
        self.write_headers(method.as_str(), &host, credentials, &mut |name, value| {
            let name = HeaderName::from_bytes(name.as_bytes())?;
            request
                .headers_mut()
                .insert(name, HeaderValue::from_bytes(value.as_bytes())?);
            Ok(())
        })
    }

    /// Passes each header to `write`, and the signature last.
    fn write_headers(
        &self,
        method: &str,
        host: &str,
        credentials: &AwsCredentials,
        write: &mut dyn FnMut(&str, &str) -> Result<()>,
    ) -> Result<()> {
        let format = format_description!("[year][month][day]T[hour][minute][second]Z");
        let date = OffsetDateTime::now_utc().format(format)?;
        let payload = self.body_sha256.unwrap_or(UNSIGNED_PAYLOAD);
        let mut headers = vec![
            ("host", host),
            ("x-amz-content-sha256", payload),
            ("x-amz-date", date.as_str()),
        ];
        if let Some(token) = &credentials.token {
            headers.push(("x-amz-security-token", token.as_str()));
        }
        headers.extend(self.headers);
        headers.sort_unstable();
        for (name, value) in &headers {
            write(name, value)?;
        }
        // Proxies in front of a store rewrite this header.
        headers.retain(|(name, _)| *name != ACCEPT_ENCODING.as_str());
        let names: Vec<&str> = headers.iter().map(|(name, _)| *name).collect();
        let request = sigv4::Request {
            method,
            path: &Cow::from(utf8_percent_encode(self.path, ENCODED_IN_PATHS)),
            query: self.query,
            headers: &headers,
            payload,
        };
        let key = SigningKey::new(&credentials.secret, &date[..8], self.region, self.service);
        let signature = key.sign_request(&date, &request);
        let authorization = format!(
            "{ALGORITHM} Credential={}/{}, SignedHeaders={}, Signature={signature}",
            credentials.key,
            key.scope(),
            names.join(";"),
        );
        write(AUTHORIZATION.as_str(), &authorization)
    }
}
