//! Uploads from a browser: `POST /bucket` with a form (S3 calls it PostObject).
//!
//! The signature is in the form and covers a *policy*, which says what the form may contain. So the fields are read
//! first, and little else is done until they are checked:
//!
//! ```text
//! fields.rs     reads the fields before the file, 20 KiB at most
//! signature.rs  finds who signed the policy
//! policy.rs     compares the form with the policy
//! upload.rs     turns the fields into the headers of a PUT
//! answer.rs     turns the answer to the PUT into the one that the form asks for
//! ```
//!
//! Then it is a PUT like any other: permissions, checksums, quotas, tags and limits are those of PutObject. The
//! file is streamed into it. Its length is not known before it ends, so the range of the policy is checked as the bytes
//! arrive.
//!
//! Invariants: nothing is stored unless the whole file arrived and the form satisfies its policy. A form without a
//! signature is a PUT without one.

mod answer;
mod fields;
mod parts;
mod policy;
mod signature;
mod upload;

pub(super) use answer::FormAnswer;

use crate::auth::signature::{Identity, Verifier};
use crate::http::upload_body::UploadBody;
use crate::query::Query;
use crate::s3::call::Payload;
use crate::s3::protocol::request::Request;
use fields::Form;
use http::request::Parts;
use http::{Method, header};
use policy::Policy;
use s3s::{Body, S3ErrorCode, S3Result, s3_error};
use std::time::SystemTime;

/// Whether a request is an upload by form.
pub(super) fn is_form(parts: &Parts) -> bool {
    let kind = parts.headers.get(header::CONTENT_TYPE);
    let kind = kind.filter(|_| parts.method == Method::POST);
    kind.is_some_and(|kind| {
        let kind = kind.as_bytes();
        let form = b"multipart/form-data";
        kind.len() >= form.len() && kind[..form.len()].eq_ignore_ascii_case(form)
    })
}

/// Reads and checks a form, and gives its request the key and the headers of the PUT that it stands for. `named_key`
/// gets the access key that the form names.
///
/// # Errors
/// The form is malformed, its signature is wrong, or its policy forbids it.
pub(super) async fn accept(
    verifier: &Verifier,
    request: &mut Request,
    body: UploadBody,
    named_key: &mut String,
) -> S3Result<(Identity, Payload, FormAnswer)> {
    request.target.check(&request.parts)?;
    let (Some(bucket), None) = (request.target.bucket.clone(), &request.target.key) else {
        return Err(S3ErrorCode::MethodNotAllowed.into());
    };
    if request.headers().contains_key(header::AUTHORIZATION) {
        return Err(s3_error!(
            InvalidArgument,
            "Only one auth mechanism allowed: a form is signed in its fields, not in the Authorization header."
        ));
    }
    let (form, file) = Form::read(fields::boundary(request.headers())?, body).await?;
    request.target.key = form.get("key").map(str::to_owned);
    signature::named_key(&form).clone_into(named_key);
    let identity = signature::identity(&form, verifier).await?;
    let allowed = match identity.signature {
        Some(_) => Policy::parse(form.get("policy").unwrap_or_default())?.check(
            &form,
            &bucket,
            SystemTime::now(),
        )?,
        None => policy::ANY_LENGTH,
    };
    let key = upload::key(&form)?;
    request.parts.headers = upload::put_headers(request.headers(), &form)?;
    // No policy of a form covers its query.
    request.query = Query::default();
    let answer = FormAnswer::new(request, &form, &bucket, key);
    Ok((
        identity,
        Payload::file(Body::http_body(file), allowed),
        answer,
    ))
}
