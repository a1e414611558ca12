//! Finds who signed the policy of a form.
//!
//! | field | Signature Version 4 | Version 2 |
//! | --- | --- | --- |
//! | access key | `x-amz-credential`, with day, region and service | `AWSAccessKeyId` |
//! | time | `x-amz-date` | |
//! | signature | `x-amz-signature`: HMAC-SHA-256 in hexadecimal | `signature`: HMAC-SHA-1 in base64 |
//!
//! Both cover the policy as it stands in the form, in base64. Version 2 is refused unless the gateway is configured to
//! accept it: AWS keeps it for old regions only, and a key that signs with it is protected less well.

use super::fields::Form;
use crate::auth::signature::version_4::{MAX_LIFETIME_SECONDS, age, compare};
use crate::auth::signature::{
    Credential, Identity, SECURITY_TOKEN, SignaturePlace, SignatureScope, SigningDate, Verifier,
    version_2,
};
use s3s::{S3Error, S3Result, s3_error};
use sigv4::ALGORITHM;
use std::time::Duration;

/// The id of the access key that a form names. It proves nothing.
pub(super) fn named_key(form: &Form) -> &str {
    let credential = form
        .get("x-amz-credential")
        .or_else(|| form.get("awsaccesskeyid"));
    credential
        .and_then(|text| text.split('/').next())
        .unwrap_or_default()
}

/// Checks the signature of a form, unless it has neither a signature nor a policy.
///
/// # Errors
/// A field is missing, the access key is unknown or disabled, or the signature is wrong.
pub(super) async fn identity(form: &Form, verifier: &Verifier) -> S3Result<Identity> {
    let signed = ["policy", "x-amz-signature", "signature"];
    if signed.iter().all(|name| form.get(name).is_none()) {
        return verifier.unsigned(form.get(SECURITY_TOKEN));
    }
    let policy = required(form, "policy")?;
    match form.get("signature") {
        Some(_) if form.get("x-amz-signature").is_some() => Err(s3_error!(
            InvalidArgument,
            "Only one auth mechanism allowed: the form has signatures of two versions."
        )),
        Some(_) if !verifier.accepts_version_2_forms => Err(version_2::refusal("form")),
        Some(signature) => {
            let caller = verifier
                .caller(required(form, "AWSAccessKeyId")?, form.get(SECURITY_TOKEN))
                .await?;
            compare(
                &version_2::sign(caller.secret().expose(), policy),
                signature,
            )?;
            Ok(Identity::signed(caller, SignaturePlace::Form, None))
        }
        None => version_4(form, policy, verifier).await,
    }
}

async fn version_4(form: &Form, policy: &str, verifier: &Verifier) -> S3Result<Identity> {
    let signature = required(form, "X-Amz-Signature")?;
    if required(form, "X-Amz-Algorithm")? != ALGORITHM {
        return Err(s3_error!(
            InvalidArgument,
            "X-Amz-Algorithm only supports \"AWS4-HMAC-SHA256\""
        ));
    }
    let credential = Credential::parse(required(form, "X-Amz-Credential")?);
    let credential = credential.ok_or_else(|| {
        credential_error("expecting \"<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request\".")
    })?;
    let date = SigningDate::parse(required(form, "X-Amz-Date")?);
    let date = date.ok_or_else(|| {
        s3_error!(
            InvalidArgument,
            "X-Amz-Date must be formatted via ISO8601 Long format"
        )
    })?;
    if credential.day != date.day() {
        return Err(credential_error("its day is not that of X-Amz-Date."));
    }
    if credential.service != "s3" {
        return Err(credential_error("incorrect service; expecting 's3'."));
    }
    let region = credential.region;
    verifier.check_region(region, SignaturePlace::Form)?;
    let age = age(
        &date,
        Some(Duration::from_secs(MAX_LIFETIME_SECONDS.into())),
    )?;
    let caller = verifier
        .caller(credential.access_key_id, form.get(SECURITY_TOKEN))
        .await?;
    compare(
        &credential
            .signing_key(caller.secret().expose())
            .sign(policy),
        signature,
    )?;
    let scope = SignatureScope {
        region: region.to_owned(),
        age,
    };
    Ok(Identity::signed(caller, SignaturePlace::Form, Some(scope)))
}

/// The value of a field without which a signature cannot be checked.
fn required<'f>(form: &'f Form, name: &str) -> S3Result<&'f str> {
    let value = form.get(&name.to_ascii_lowercase());
    value.ok_or_else(|| missing_field(name))
}

/// The error for a form without this field.
pub(super) fn missing_field(name: &str) -> S3Error {
    s3_error!(
        InvalidArgument,
        "Bucket POST must contain a field named '{name}'.  If it is specified, please check the order of the fields."
    )
}

fn credential_error(what: &str) -> S3Error {
    s3_error!(
        AuthorizationQueryParametersError,
        "Error parsing the X-Amz-Credential parameter; {what}"
    )
}
