//! Checks signatures of requests to IAM and STS.
//!
//! Unlike for S3, the hash of the body is part of the signed text without being sent. So a body is read before its
//! signature can be checked: at most [`MAX_BODY_BYTES`], and only if its access key exists.

use super::answer::IamError;
use super::{Api, IamResult};
use crate::auth::authenticator::Authenticator;
use crate::auth::caller::Caller;
use crate::auth::signature::version_4::Claim;
use crate::auth::signature::{SECURITY_TOKEN, single_value};
use crate::http::limits::Limits;
use crate::http::request_body::RequestBody;
use crate::http::upload_body::{BodyEncoding, UploadBody};
use crate::query::Query;
use bytes::Bytes;
use http::Method;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http_body_util::{BodyExt, Limited};
use s3s::S3ErrorCode;
use s3s::crypto::{Checksum, Sha256};
use std::sync::Arc;

/// A policy of 20 KiB takes up to three times as much in a form.
const MAX_BODY_BYTES: usize = 72 << 10;

/// A request with a valid signature.
pub(super) struct SignedRequest {
    pub(super) caller: Arc<Caller>,
    pub(super) body: Bytes,
}

pub(super) async fn check(
    api: Api,
    parts: &Parts,
    body: RequestBody,
    authenticator: &Authenticator,
    limits: &Limits,
) -> IamResult<SignedRequest> {
    if parts.method != Method::POST || parts.uri.path() != "/" {
        let text = "Requests to IAM and STS are sent by POST to /.";
        return Err(IamError::invalid(text));
    }
    let incomplete = || {
        let text = "The Authorization header or the date of the request is missing or malformed.";
        IamError::signature("IncompleteSignature", text)
    };
    let claim = Claim::in_header(parts).map_err(|_| incomplete())?;
    claim.check(parts, api.service()).map_err(|error| match error.code() {
        S3ErrorCode::AccessDenied => error.into(),
        S3ErrorCode::RequestTimeTooSkewed => {
            let text = "The request was signed more than 15 minutes ago, or the clock of the client is wrong.";
            IamError::signature("SignatureDoesNotMatch", text)
        }
        _ => incomplete(),
    })?;
    let key = claim.credential.access_key_id;
    let token = single_value(&parts.headers, SECURITY_TOKEN).filter(|token| !token.is_empty());
    authenticator.check_token(key, token).await?;
    let caller = authenticator.caller(key).await?;
    let body = read(parts, body, limits).await?;
    let hash = hex::encode(Sha256::checksum(&body));
    let query = Query::parse(parts.uri.query());
    match claim.verify(parts, &query, &hash, caller.secret().expose()) {
        Ok(()) => Ok(SignedRequest { caller, body }),
        Err(_) => Err(IamError::signature(
            "SignatureDoesNotMatch",
            "The request signature we calculated does not match the signature you provided. Check your AWS Secret \
             Access Key and signing method.",
        )),
    }
}

pub(super) async fn read(parts: &Parts, body: RequestBody, limits: &Limits) -> IamResult<Bytes> {
    let too_large = || IamError::invalid("The body of the request is too large.");
    let length = single_value(&parts.headers, CONTENT_LENGTH.as_str());
    let length = length.and_then(|length| length.parse::<usize>().ok());
    if length.is_some_and(|length| length > MAX_BODY_BYTES) {
        return Err(too_large());
    }
    let body = Limited::new(
        UploadBody::new(body, limits, BodyEncoding::Plain),
        MAX_BODY_BYTES,
    );
    match body.collect().await {
        Ok(whole) => Ok(whole.to_bytes()),
        Err(error) if error.is::<http_body_util::LengthLimitError>() => Err(too_large()),
        Err(_) => Err(IamError::invalid("The body of the request did not arrive.")),
    }
}
