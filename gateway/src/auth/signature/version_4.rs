//! Signature Version 4, in a header or in a presigned URL. The crate `sigv4` does the arithmetic.

use super::authorization::{Authorization, Credential, QUERY_SIGNATURE, is_hex_digest};
use super::signing_date::{self, SigningDate, single_value};
use crate::http::aws_chunks::SignatureChain;
use crate::query::{Query, percent_decode};
use http::header::AUTHORIZATION;
use http::request::Parts;
use percent_encoding::utf8_percent_encode;
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use sigv4::{ALGORITHM, ENCODED_IN_PATHS};
use std::borrow::Cow;
use std::time::Duration;
use subtle::ConstantTimeEq;

/// The header with the hash of the body, or with the kind of its chunks.
pub(crate) const CONTENT_SHA256: &str = "x-amz-content-sha256";
/// How far the time of signing may be from the gateway's clock, as on S3.
const MAX_SKEW: Duration = Duration::from_secs(15 * 60);
/// How long a presigned URL or a form is valid at most: a week, as on S3.
pub(crate) const MAX_LIFETIME_SECONDS: u32 = 604_800;

/// A signature that is well-formed, and not verified yet.
pub(crate) struct Claim<'r> {
    pub(crate) credential: Credential<'r>,
    date: SigningDate,
    signed_headers: Vec<&'r str>,
    signature: &'r str,
    /// How long a presigned URL is valid. `None`: the signature is in a header.
    lifetime: Option<Duration>,
}

impl<'r> Claim<'r> {
    /// Reads the `Authorization` header.
    pub(crate) fn in_header(parts: &'r Parts) -> S3Result<Self> {
        let header = single_value(&parts.headers, AUTHORIZATION.as_str());
        let given = Authorization::in_header(header.ok_or(S3ErrorCode::AccessDenied)?);
        let given = given.ok_or_else(|| {
            s3_error!(
                AuthorizationHeaderMalformed,
                "The authorization header that you provided is not valid."
            )
        })?;
        if !is_hex_digest(given.signature) {
            return Err(mismatch());
        }
        check_algorithm(given.algorithm)?;
        Ok(Self {
            credential: given.credential,
            date: signing_date::in_headers(&parts.headers)?,
            signed_headers: given.signed_headers.split(';').collect(),
            signature: given.signature,
            lifetime: None,
        })
    }

    /// Reads the query of a presigned URL.
    pub(super) fn in_query(query: &'r Query) -> S3Result<Self> {
        match query.get("X-Amz-Expires").map(str::parse::<i64>) {
            Some(Ok(..=0)) => return Err(expired()),
            Some(Ok(seconds)) if seconds > i64::from(MAX_LIFETIME_SECONDS) => {
                return Err(s3_error!(
                    AccessDenied,
                    "X-Amz-Expires must be less than a week (in seconds)."
                ));
            }
            _ => {}
        }
        let date = query.single("X-Amz-Date").and_then(SigningDate::parse);
        let seconds = query.single("X-Amz-Expires").map(str::parse::<u32>);
        let (Some(given), Some(date), Some(Ok(seconds))) =
            (Authorization::in_query(query), date, seconds)
        else {
            return Err(S3ErrorCode::AuthorizationQueryParametersError.into());
        };
        check_algorithm(given.algorithm)?;
        Ok(Self {
            credential: given.credential,
            date,
            signed_headers: given.signed_headers.split(';').collect(),
            signature: given.signature,
            lifetime: Some(Duration::from_secs(seconds.into())),
        })
    }

    /// Checks what needs no secret: the service, the time, and that the signature covers every header with a meaning.
    /// Whoever holds a presigned URL or forwards a request can change the others. Returns the age of the signature.
    pub(crate) fn check(&self, parts: &Parts, service: &str) -> S3Result<Duration> {
        if self.credential.service != service {
            return Err(s3_error!(
                NotImplemented,
                "The credential's scope must name the service '{service}'."
            ));
        }
        if self.credential.day != self.date.day() {
            return Err(s3_error!(
                SignatureDoesNotMatch,
                "credential scope date does not match x-amz-date"
            ));
        }
        let has_meaning =
            |name: &&str| *name == "host" || name.starts_with("x-amz-") && *name != CONTENT_SHA256;
        let is_signed = |name: &str| {
            self.signed_headers
                .iter()
                .any(|signed| signed.eq_ignore_ascii_case(name))
        };
        let names = parts.headers.keys().map(|name| name.as_str());
        if !names.filter(has_meaning).all(is_signed) {
            return Err(s3_error!(
                AccessDenied,
                "There were headers present in the request which were not signed"
            ));
        }
        age(&self.date, self.lifetime)
    }

    /// Verifies the signature. `payload` is what it says about the body.
    pub(crate) fn verify(
        &self,
        parts: &Parts,
        query: &Query,
        payload: &str,
        secret: &str,
    ) -> S3Result<()> {
        let headers = self.header_values(parts).ok_or_else(mismatch)?;
        let (method, sent) = (parts.method.as_str(), parts.uri.path());
        let query = query
            .pairs()
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let query: Vec<_> = query
            .filter(|(name, _)| self.lifetime.is_none() || *name != QUERY_SIGNATURE)
            .collect();
        let key = self.credential.signing_key(secret);
        let fits = |path: &str| {
            let request = sigv4::Request {
                method,
                path,
                query: &query,
                headers: &headers,
                payload,
            };
            compare(
                &key.sign_request(self.date.as_str(), &request),
                self.signature,
            )
        };
        let path = percent_decode(sent);
        let canonical = fits(&Cow::from(utf8_percent_encode(&path, ENCODED_IN_PATHS)));
        // Some clients leave characters such as `=` unescaped, and sign the path as they send it.
        let is_escaped = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~/%".contains(&byte);
        // A path that is no UTF-8 has no canonical form. It is refused later, by name.
        let is_text = !path.contains(char::REPLACEMENT_CHARACTER);
        if canonical.is_ok() || is_text && sent.bytes().all(is_escaped) {
            return canonical;
        }
        fits(sent)
    }

    /// Begins the chain of chunk signatures with this one.
    pub(super) fn chain(&self, secret: &str) -> SignatureChain {
        SignatureChain {
            key: self.credential.signing_key(secret),
            time: self.date.as_str().to_owned(),
            last: self.signature.to_owned(),
        }
    }

    /// The values of the signed headers. `None`: one is missing, is named twice or is not UTF-8.
    fn header_values<'p>(&'p self, parts: &'p Parts) -> Option<Vec<(&'p str, &'p str)>> {
        let mut headers: Vec<(&str, &str)> = Vec::with_capacity(self.signed_headers.len());
        for name in &self.signed_headers {
            // Each repetition would copy the value, so a head of 64 KiB could take gigabytes.
            if headers.iter().any(|(it, _)| it.eq_ignore_ascii_case(name)) {
                return None;
            }
            let before = headers.len();
            for value in parts.headers.get_all(*name) {
                headers.push((*name, std::str::from_utf8(value.as_bytes()).ok()?));
            }
            if headers.len() == before {
                return None;
            }
        }
        Some(headers)
    }
}

/// How long ago something was signed. Without a `lifetime` it must have been signed just now.
pub(crate) fn age(signed: &SigningDate, lifetime: Option<Duration>) -> S3Result<Duration> {
    let signed = signed
        .time()
        .ok_or_else(|| s3_error!(InvalidRequest, "invalid amz date"))?;
    match (signed.elapsed(), lifetime) {
        (Err(ahead), _) if ahead.duration() <= MAX_SKEW => Ok(Duration::ZERO),
        (Ok(age), None) if age <= MAX_SKEW => Ok(age),
        (Ok(age), Some(lifetime)) if age <= lifetime => Ok(age),
        (Ok(_), Some(_)) => Err(expired()),
        _ => Err(S3ErrorCode::RequestTimeTooSkewed.into()),
    }
}

/// Compares signatures in constant time.
pub(crate) fn compare(expected: &str, given: &str) -> S3Result<()> {
    match expected.as_bytes().ct_eq(given.as_bytes()).into() {
        true => Ok(()),
        false => Err(mismatch()),
    }
}

pub(super) fn expired() -> S3Error {
    s3_error!(AccessDenied, "Request has expired")
}

fn mismatch() -> S3Error {
    S3ErrorCode::SignatureDoesNotMatch.into()
}

fn check_algorithm(name: &str) -> S3Result<()> {
    match name == ALGORITHM {
        true => Ok(()),
        false => Err(s3_error!(
            NotImplemented,
            "Of the algorithms of signatures only {ALGORITHM} is implemented."
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::SystemTime;

    /// A signature counts from a quarter of an hour before its time, and for its lifetime or a quarter of an hour after it.
    /// Method: times a minute on each side of these limits.
    #[test]
    fn signatures_count_for_a_while() {
        let (week, minute) = (i64::from(MAX_LIFETIME_SECONDS), 60);
        let lifetime = Some(Duration::from_secs(week.unsigned_abs()));
        for (ago, lifetime, expected) in [
            (0, None, ""),
            (14 * minute, None, ""),
            (16 * minute, None, "RequestTimeTooSkewed"),
            (-14 * minute, lifetime, ""),
            (-16 * minute, lifetime, "RequestTimeTooSkewed"),
            (week - minute, lifetime, ""),
            (week + minute, lifetime, "AccessDenied"),
        ] {
            let then = SystemTime::now() - Duration::from_secs((ago + week).unsigned_abs())
                + Duration::from_secs(week.unsigned_abs());
            let date = httpdate::fmt_http_date(then).try_into().expect("a date");
            let signed =
                signing_date::in_headers(&http::HeaderMap::from_iter([(http::header::DATE, date)]));
            let error = age(&signed.expect("a date"), lifetime).err();
            assert_eq!(
                error.as_ref().map_or("", |error| error.code().as_str()),
                expected,
                "{ago}"
            );
        }
    }
}
