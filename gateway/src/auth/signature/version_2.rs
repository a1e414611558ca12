//! Signature Version 2, with which boto3 and the AWS command line presign URLs if only an endpoint is configured.
//!
//! This signature covers the method, the path, the `x-amz-*` headers and a fixed list of parameters. Whoever holds the
//! request can add any other parameter, so no other parameter may select the operation ([`covers`]).

use super::signing_date::{self, single_value};
use super::version_4::{age, compare, expired};
use crate::query::Query;
use aws_lc_rs::hmac;
use base64::prelude::{BASE64_STANDARD, Engine};
use http::request::Parts;
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

const ACCESS_KEY: &str = "AWSAccessKeyId";
/// The parameters that botocore signs.
const SIGNED_PARAMETERS: &str = "\
    accelerate acl analytics cors defaultObjectAcl delete inventory lifecycle location logging metrics notification \
    object-lock partNumber policy replication requestPayment response-cache-control response-content-disposition \
    response-content-encoding response-content-language response-content-type response-expires restore select \
    select-type storageClass tagging torrent uploadId uploads versionId versioning versions website";

/// A signature that is not verified yet.
pub(super) struct Claim<'r> {
    pub(super) key: &'r str,
    signature: &'r str,
    pub(super) is_in_query: bool,
}

impl<'r> Claim<'r> {
    /// Finds such a signature in a request.
    pub(super) fn find(parts: &'r Parts, query: &'r Query) -> Option<Self> {
        let header = single_value(&parts.headers, "authorization")
            .and_then(|text| text.strip_prefix("AWS "));
        let (key, signature) = match header {
            Some(header) => header.split_once(':').unwrap_or((header, "")),
            None => query.get(ACCESS_KEY).zip(query.get("Signature"))?,
        };
        Some(Self {
            key,
            signature,
            is_in_query: header.is_none(),
        })
    }
}

/// The answer to Signature Version 2 where it is not accepted.
pub(crate) fn refusal(what: &str) -> S3Error {
    s3_error!(
        InvalidRequest,
        "This {what} is signed with Signature Version 2, which is not supported. Please use AWS4-HMAC-SHA256: \
         signature_version=\"s3v4\" in the Config of boto3, or `aws configure set s3.signature_version s3v4`. The \
         operator can accept Version 2 with STRONGROOM_S3_SIGNATURE_V2."
    )
}

/// Whether the signature covers a parameter with this name.
pub(crate) fn covers(parameter: &str) -> bool {
    SIGNED_PARAMETERS.split(' ').any(|name| name == parameter)
}

/// The signature of a string to sign, or of the policy of a form.
pub(crate) fn sign(secret: &str, text: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
    BASE64_STANDARD.encode(hmac::sign(&key, text.as_bytes()))
}

/// Verifies the signature. `bucket` is the one that the host names.
pub(super) fn verify(
    claim: &Claim<'_>,
    parts: &Parts,
    query: &Query,
    bucket: Option<&str>,
    secret: &str,
) -> S3Result<()> {
    let date = if claim.is_in_query {
        let expires = query
            .get("Expires")
            .and_then(|text| text.parse::<u64>().ok());
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        expires
            .filter(|expires| *expires >= now)
            .ok_or_else(expired)?;
        query.get("Expires")
    } else {
        age(&signing_date::in_headers(&parts.headers)?, None)?;
        // `x-amz-date` replaces `Date`, and is signed among the headers.
        single_value(&parts.headers, "date")
            .filter(|_| single_value(&parts.headers, "x-amz-date").is_none())
    };
    // Signers do not agree on the signed text of a repeated parameter.
    if query.pairs().windows(2).any(|pair| pair[0].0 == pair[1].0) {
        return Err(S3ErrorCode::SignatureDoesNotMatch.into());
    }
    let mut headers = Vec::new();
    for (name, value) in &parts.headers {
        let value = std::str::from_utf8(value.as_bytes());
        headers.push((
            name.as_str(),
            value.map_err(|_| S3ErrorCode::SignatureDoesNotMatch)?,
        ));
    }
    // Signers move headers into the query, and sign them as headers.
    for (name, value) in query.pairs() {
        let is_header =
            name.starts_with("x-amz-") || ["content-md5", "content-type"].contains(&name.as_str());
        if is_header && !parts.headers.contains_key(name) {
            headers.push((name, value));
        } else if !is_header && name.to_ascii_lowercase().starts_with("x-amz-") {
            return Err(S3ErrorCode::SignatureDoesNotMatch.into());
        }
    }
    let head = signed_head(parts.method.as_str(), date.unwrap_or_default(), &headers);
    let host = bucket.map(|name| format!("/{name}")).unwrap_or_default();
    let parameters = signed_parameters(query);
    let fits = |path: &str| {
        let text = format!("{head}{host}{path}{parameters}");
        compare(&sign(secret, &text), claim.signature)
    };
    let path = parts.uri.path();
    // botocore signs the path of a bucket with a slash at its end.
    let is_bucket = bucket.is_none() && path.matches('/').count() == 1;
    match fits(path) {
        Err(_) if is_bucket => fits(&format!("{path}/")),
        verified => verified,
    }
}

/// The lines of the signed text before the path.
fn signed_head(method: &str, date: &str, headers: &[(&str, &str)]) -> String {
    let mut by_name = BTreeMap::<&str, Vec<&str>>::new();
    for (name, value) in headers {
        by_name.entry(name).or_default().push(value.trim());
    }
    let [md5, kind] = ["content-md5", "content-type"]
        .map(|name| by_name.remove(name).unwrap_or_default().join(","));
    let mut text = format!("{method}\n{md5}\n{kind}\n{date}\n");
    for (name, values) in by_name {
        if name.starts_with("x-amz-") {
            text.extend([name, ":", &values.join(","), "\n"]);
        }
    }
    text
}

/// The signed text after the path.
fn signed_parameters(query: &Query) -> String {
    let mut text = String::new();
    for (name, value) in query.pairs().iter().filter(|(name, _)| covers(name)) {
        let before = if text.is_empty() { "?" } else { "&" };
        let equals = if value.is_empty() { "" } else { "=" };
        text.extend([before, name, equals, value]);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The signed text has the content headers, every `x-amz-*` header and the listed parameters, in order.
    #[test]
    fn the_signed_text_is_canonical() {
        let headers = [
            ("x-amz-b", " 2 "),
            ("host", "h"),
            ("content-type", "t"),
            ("x-amz-a", ""),
            ("x-amz-b", "1"),
            ("content-type", "u"),
        ];
        assert_eq!(
            signed_head("PUT", "9", &headers),
            "PUT\n\nt,u\n9\nx-amz-a:\nx-amz-b:2,1\n"
        );
        let query = Query::parse(Some("versionId=a%2Fb&prefix=c&tagging="));
        assert_eq!(signed_parameters(&query), "?tagging&versionId=a/b");
    }
}
