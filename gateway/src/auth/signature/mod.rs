//! Authenticates an S3 request: the one place where its signature is verified.
//!
//! ```text
//! a presigned URL, or a header    Version 4, or Version 2 if the operator accepts it
//! neither                         nobody, if the operator allows public buckets
//! ```
//!
//! A client without a valid signature learns nothing else, not even which operations exist. The signature of a form is
//! in its body, and is verified where that is read.

mod authorization;
mod body_encoding;
mod signing_date;
pub(crate) mod version_2;
pub(crate) mod version_4;

pub(crate) use authorization::Credential;
pub(crate) use signing_date::{SigningDate, single_value};

use super::authenticator::Authenticator;
use super::caller::{Caller, Requester};
use super::region::{is_region, wrong_region};
use crate::http::aws_chunks::SignatureChain;
use crate::http::upload_body::BodyEncoding;
use crate::query::Query;
use authorization::{QUERY_CREDENTIAL, QUERY_SIGNATURE};
use body_encoding::ContentSha256;
use http::header::AUTHORIZATION;
use http::request::Parts;
use s3s::{S3ErrorCode, S3Result, s3_error};
use std::sync::Arc;
use std::time::Duration;
use version_4::{CONTENT_SHA256, Claim};

/// The header with the token of a session. Presigned URLs have it as a parameter.
pub(crate) const SECURITY_TOKEN: &str = "x-amz-security-token";

/// Who makes a request, and how that was proven.
pub(crate) struct Identity {
    pub(crate) requester: Requester,
    /// `None`: the request is not signed.
    pub(crate) signature: Option<Signature>,
}

/// A signature that was verified.
#[derive(Clone)]
pub(crate) struct Signature {
    pub(crate) place: SignaturePlace,
    /// `None`: it is of Version 2, which names neither.
    pub(crate) scope: Option<SignatureScope>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignaturePlace {
    Header,
    Query,
    Form,
}

/// For where a signature of Version 4 was made, and how long ago.
#[derive(Clone)]
pub(crate) struct SignatureScope {
    pub(crate) region: String,
    pub(crate) age: Duration,
}

/// Verifies signatures by the settings of a gateway.
pub(crate) struct Verifier {
    pub(crate) authenticator: Authenticator,
    /// [`GatewayConfig::region`](crate::GatewayConfig::region).
    pub(crate) region: Option<String>,
    /// [`SharingConfig::public_buckets`](crate::SharingConfig::public_buckets).
    pub(crate) accepts_unsigned: bool,
    /// [`GatewayConfig::signature_v2`](crate::GatewayConfig::signature_v2).
    pub(crate) accepts_version_2: bool,
    /// The same, or [`GatewayConfig::signature_v2_forms`](crate::GatewayConfig::signature_v2_forms).
    pub(crate) accepts_version_2_forms: bool,
}

impl Verifier {
    /// Finds who makes a request, and how its body is sent. `host_bucket` is the bucket that its host names.
    pub(crate) async fn authenticate(
        &self,
        parts: &mut Parts,
        query: &Query,
        host_bucket: Option<&str>,
    ) -> S3Result<(Identity, BodyEncoding)> {
        let is_token = |(name, _): &&(String, String)| name.eq_ignore_ascii_case(SECURITY_TOKEN);
        let token = query
            .pairs()
            .iter()
            .find(is_token)
            .map(|(_, token)| token.as_str());
        let token = token.or_else(|| single_value(&parts.headers, SECURITY_TOKEN));
        let (identity, chain) = if let Some(claim) = version_2::Claim::find(parts, query) {
            (
                self.version_2(claim, parts, query, host_bucket, token)
                    .await?,
                None,
            )
        } else if query.has(QUERY_SIGNATURE) {
            let claim = Claim::in_query(query)?;
            self.version_4(claim, SignaturePlace::Query, parts, query, token)
                .await?
        } else if parts.headers.contains_key(AUTHORIZATION) {
            let claim = Claim::in_header(parts)?;
            self.version_4(claim, SignaturePlace::Header, parts, query, token)
                .await?
        } else if query.has(QUERY_CREDENTIAL) || query.has("X-Amz-Algorithm") {
            return Err(S3ErrorCode::AccessDenied.into());
        } else {
            (self.unsigned(token)?, None)
        };
        Ok((identity, body_encoding::of(&mut parts.headers, chain)?))
    }

    /// The identity of a request without a signature.
    pub(crate) fn unsigned(&self, token: Option<&str>) -> S3Result<Identity> {
        match (self.accepts_unsigned, token.unwrap_or_default()) {
            (false, _) => Err(S3ErrorCode::AccessDenied.into()),
            (true, "") => Ok(Identity {
                requester: Requester::Anonymous,
                signature: None,
            }),
            (true, _) => Err(S3ErrorCode::InvalidToken.into()),
        }
    }

    /// The holder of an access key and its token. Clients send an empty token if a variable is set to nothing.
    pub(crate) async fn caller(&self, key: &str, token: Option<&str>) -> S3Result<Arc<Caller>> {
        let token = token.filter(|token| !token.is_empty());
        self.authenticator.check_token(key, token).await?;
        self.authenticator.caller(key).await
    }

    /// Checks the region for which something is signed.
    pub(crate) fn check_region(&self, signed: &str, place: SignaturePlace) -> S3Result<()> {
        match &self.region {
            Some(here) if here != signed => {
                Err(wrong_region(signed, here, place == SignaturePlace::Header))
            }
            None if !signed.is_empty() && !is_region(signed) => Err(s3_error!(
                InvalidRequest,
                "The credential's region is malformed."
            )),
            _ => Ok(()),
        }
    }

    async fn version_4(
        &self,
        claim: Claim<'_>,
        place: SignaturePlace,
        parts: &Parts,
        query: &Query,
        token: Option<&str>,
    ) -> S3Result<(Identity, Option<SignatureChain>)> {
        let region = claim.credential.region;
        self.check_region(region, place)?;
        let age = claim.check(parts, "s3")?;
        let (payload, signs_chunks) = match place {
            SignaturePlace::Header => signed_payload(parts)?,
            // Whoever holds a presigned URL can add this header, so it may only restrict the body.
            _ if declared_by_signer(parts)?.is_some_and(|kind| kind.is_chunked()) => {
                return Err(s3_error!(
                    NotImplemented,
                    "A presigned URL cannot have a body in aws-chunks."
                ));
            }
            _ => (sigv4::UNSIGNED_PAYLOAD, false),
        };
        let caller = self.caller(claim.credential.access_key_id, token).await?;
        let secret = caller.secret().expose();
        claim.verify(parts, query, payload, secret)?;
        let chain = signs_chunks.then(|| claim.chain(secret));
        let scope = SignatureScope {
            region: region.to_owned(),
            age,
        };
        Ok((Identity::signed(caller, place, Some(scope)), chain))
    }

    async fn version_2(
        &self,
        claim: version_2::Claim<'_>,
        parts: &Parts,
        query: &Query,
        host_bucket: Option<&str>,
        token: Option<&str>,
    ) -> S3Result<Identity> {
        if !self.accepts_version_2 {
            return Err(version_2::refusal("request"));
        }
        let caller = self.caller(claim.key, token).await?;
        version_2::verify(&claim, parts, query, host_bucket, caller.secret().expose())?;
        let place = if claim.is_in_query {
            SignaturePlace::Query
        } else {
            SignaturePlace::Header
        };
        Ok(Identity::signed(caller, place, None))
    }
}

impl Identity {
    /// The identity of a request whose signature is right.
    pub(crate) fn signed(
        caller: Arc<Caller>,
        place: SignaturePlace,
        scope: Option<SignatureScope>,
    ) -> Self {
        Self {
            requester: Requester::User(caller),
            signature: Some(Signature { place, scope }),
        }
    }
}

/// The id of the access key that a request names. It proves nothing.
pub(crate) fn named_key<'r>(parts: &'r Parts, query: &'r Query) -> &'r str {
    let in_header = || {
        Some(
            parts
                .headers
                .get(AUTHORIZATION)?
                .to_str()
                .ok()?
                .split_once("Credential=")?
                .1,
        )
    };
    let credential = query.get(QUERY_CREDENTIAL).or_else(in_header);
    let credential = credential.or_else(|| Some(version_2::Claim::find(parts, query)?.key));
    credential
        .and_then(|text| text.split('/').next())
        .unwrap_or_default()
}

/// What a signature in a header says about the body, and whether its chunks are signed.
fn signed_payload(parts: &Parts) -> S3Result<(&str, bool)> {
    let missing = |name| s3_error!(InvalidRequest, "missing header: {name}");
    let sent =
        single_value(&parts.headers, CONTENT_SHA256).ok_or_else(|| missing(CONTENT_SHA256))?;
    if sent.starts_with("STREAMING-AWS4-ECDSA") {
        return Err(s3_error!(
            NotImplemented,
            "AWS4-ECDSA-P256-SHA256 is not implemented."
        ));
    }
    let has_trailer = declared_by_signer(parts)?.is_some() && sent.ends_with("-TRAILER");
    if has_trailer && !parts.headers.contains_key("x-amz-trailer") {
        return Err(missing("x-amz-trailer"));
    }
    // The signed text has the header as it is sent.
    Ok((sent, sent.starts_with("STREAMING-AWS4-HMAC")))
}

fn declared_by_signer(parts: &Parts) -> S3Result<Option<ContentSha256>> {
    let declared = body_encoding::declared(&parts.headers);
    declared.map_err(|_| s3_error!(SignatureDoesNotMatch, "invalid header: {CONTENT_SHA256}"))
}
