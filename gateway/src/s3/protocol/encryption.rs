//! Server-side encryption, as requests ask for it and answers show it.
//!
//! | kind | an object's bytes need |
//! | --- | --- |
//! | SSE-S3, for every object without another kind | the key of its bucket |
//! | SSE-KMS | also a named key of the cluster |
//! | SSE-C | also a key that the client sends with each request |
//!
//! Uploads that name no kind get the [default of their bucket](super::default_encryption). The other key is mixed into the data keys
//! in the data path (`seal::binding`); here it is only read, checked and passed on.
//!
//! With another key, an ETag must not reveal the bytes. An object's ETag is random. A part's ETag is derived from its
//! checksum and that key, because a client may send a part twice and name either ETag.

use super::customer_key::{CustomerKey, OBJECT_KEY};
use super::error::refused_read;
use crate::error_details::invalid_argument;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderValue};
use s3s::{S3Error, S3Result, s3_error};
use std::collections::BTreeMap;
use types::encryption::{CLUSTER_KEY, MAX_CONTEXT_BYTES, NamedKeyUse, ObjectEncryption, key_name};

pub(crate) const METHOD: &str = "x-amz-server-side-encryption";
pub(crate) const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const CONTEXT: &str = "x-amz-server-side-encryption-context";
const BUCKET_KEY: &str = "x-amz-server-side-encryption-bucket-key-enabled";

/// What a request asks for.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Method {
    /// SSE-S3.
    Plain,
    Named(NamedKeyUse),
    /// The default of the bucket, perhaps with another choice of an S3 Bucket Key.
    Default {
        bucket_key: Option<bool>,
    },
}

/// Whether a request says how its object is encrypted.
pub(crate) fn is_named(headers: &HeaderMap) -> bool {
    headers.contains_key(METHOD) || headers.contains_key(OBJECT_KEY.algorithm)
}

/// Says how an object is encrypted. `customer` is the key in the request, if it has one.
pub(crate) fn insert_headers(
    encryption: Option<&ObjectEncryption>,
    customer: Option<&CustomerKey>,
    response: &mut HeaderMap,
) {
    let used = match encryption {
        Some(ObjectEncryption::Customer(_)) => {
            if let Some(customer) = customer {
                response.insert(OBJECT_KEY.algorithm, HeaderValue::from_static("AES256"));
                insert(response, OBJECT_KEY.md5, &customer.md5);
            }
            return;
        }
        Some(ObjectEncryption::Named(used)) => used,
        _ => return insert(response, "x-amz-server-side-encryption", "AES256"),
    };
    insert(response, "x-amz-server-side-encryption", "aws:kms");
    insert(
        response,
        "x-amz-server-side-encryption-aws-kms-key-id",
        &used.key,
    );
    if used.bucket_key {
        let name = "x-amz-server-side-encryption-bucket-key-enabled";
        insert(response, name, "true");
    }
}

/// The same for a request that has created an object or an upload: its answer also has the encryption context.
pub(crate) fn insert_headers_of_new(
    encryption: Option<&ObjectEncryption>,
    customer: Option<&CustomerKey>,
    response: &mut HeaderMap,
) {
    insert_headers(encryption, customer, response);
    if let Some(ObjectEncryption::Named(used)) = encryption
        && let Some(context) = &used.context
    {
        insert(response, "x-amz-server-side-encryption-context", context);
    }
}

fn insert(response: &mut HeaderMap, name: &'static str, value: &str) {
    // Names of keys and base64 are ASCII.
    if let Ok(value) = HeaderValue::try_from(value) {
        response.insert(name, value);
    }
}

/// Reads how a request wants its object to be encrypted.
pub(crate) fn parse_method(headers: &HeaderMap) -> S3Result<Method> {
    let text = |name| {
        let value = headers.get(name)?;
        Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
    };
    let (key, context) = (text(KEY_ID), text(CONTEXT));
    let bucket_key = match text(BUCKET_KEY).as_deref() {
        None => None,
        Some("true") => Some(true),
        Some("false") => Some(false),
        Some(_) => return Err(s3_error!(InvalidArgument, "{BUCKET_KEY} is true or false.")),
    };
    let Some(method) = text(METHOD) else {
        if key.is_some() || context.is_some() {
            return Err(s3_error!(
                InvalidArgument,
                "Server Side Encryption with AWS KMS managed key requires HTTP header x-amz-server-side-encryption : aws:kms"
            ));
        }
        return Ok(Method::Default { bucket_key });
    };
    if headers.contains_key(OBJECT_KEY.algorithm) {
        return Err(s3_error!(
            InvalidArgument,
            "Server Side Encryption with Customer provided key is incompatible with the encryption method specified"
        ));
    }
    match method.as_str() {
        "AES256" if key.is_some() || context.is_some() => Err(s3_error!(
            InvalidArgument,
            "Server Side Encryption with AWS KMS managed key requires HTTP header x-amz-server-side-encryption : aws:kms"
        )),
        "AES256" => Ok(Method::Plain),
        "aws:kms" => Ok(Method::Named(NamedKeyUse {
            key: known_key(key)?,
            context: context.map(checked_context).transpose()?,
            bucket_key: bucket_key.unwrap_or_default(),
        })),
        "aws:kms:dsse" => Err(dual_layer_error()),
        _ => Err(invalid_argument(
            "x-amz-server-side-encryption",
            "The encryption method specified is not supported",
        )),
    }
}

/// The key that a request names, or the key that always exists.
///
/// # Errors
/// No key can have that name.
pub(super) fn known_key(named: Option<String>) -> S3Result<String> {
    let key = named.unwrap_or_else(|| CLUSTER_KEY.to_owned());
    match key_name(&key) {
        Some(_) => Ok(key),
        None => Err(refused_read(client::KeyRefusal::NoNamedKey)),
    }
}

/// The answer to a request or a document that asks for two layers of encryption.
pub(super) fn dual_layer_error() -> S3Error {
    s3_error!(
        NotImplemented,
        "Dual-layer encryption (aws:kms:dsse) is not implemented. Use aws:kms."
    )
}

/// Checks an encryption context: the base64 of a JSON object whose values are strings.
fn checked_context(context: String) -> S3Result<String> {
    let json = STANDARD.decode(&context).unwrap_or_default();
    let pairs: Result<BTreeMap<String, String>, _> = serde_json::from_slice(&json);
    if pairs.is_err() || context.len() > MAX_CONTEXT_BYTES {
        return Err(s3_error!(
            InvalidArgument,
            "The header 'x-amz-server-side-encryption-context' shall be Base64-encoded UTF-8 string holding JSON which represents a string-string map of at most {MAX_CONTEXT_BYTES} characters"
        ));
    }
    Ok(context)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    /// Headers that contradict each other, and methods that do not exist, are refused.
    /// Method: a table of headers.
    #[test]
    fn methods_are_read() {
        let customer = "x-amz-server-side-encryption-customer-algorithm";
        let named = |key: &str, context: Option<&str>, bucket_key| {
            Ok(Method::Named(NamedKeyUse {
                key: key.to_owned(),
                context: context.map(str::to_owned),
                bucket_key,
            }))
        };
        let default = |bucket_key| Ok(Method::Default { bucket_key });
        type Headers<'a> = &'a [(&'a str, &'a str)];
        let cases: [(Headers<'_>, Result<Method, &str>); 17] = [
            (&[], default(None)),
            (&[(BUCKET_KEY, "true")], default(Some(true))),
            (&[(BUCKET_KEY, "maybe")], Err("InvalidArgument")),
            (&[(METHOD, "AES256")], Ok(Method::Plain)),
            (&[(METHOD, "aws:kms")], named("aws/s3", None, false)),
            (
                &[(METHOD, "aws:kms"), (KEY_ID, "k"), (BUCKET_KEY, "true")],
                named("k", None, true),
            ),
            (
                &[(METHOD, "aws:kms"), (CONTEXT, "eyJhIjoiYiJ9")],
                named("aws/s3", Some("eyJhIjoiYiJ9"), false),
            ),
            (
                &[(METHOD, "aws:kms"), (CONTEXT, "eyJhIjoxfQ==")],
                Err("InvalidArgument"),
            ),
            (
                &[(METHOD, "aws:kms"), (CONTEXT, "{}")],
                Err("InvalidArgument"),
            ),
            (
                &[(METHOD, "aws:kms"), (KEY_ID, "a b")],
                Err("KMS.NotFoundException"),
            ),
            (&[(METHOD, "aws:kms:dsse")], Err("NotImplemented")),
            (&[(METHOD, "aes:kms")], Err("InvalidArgument")),
            (&[(METHOD, "AES192")], Err("InvalidArgument")),
            (&[(KEY_ID, "k")], Err("InvalidArgument")),
            (&[(METHOD, "AES256"), (KEY_ID, "k")], Err("InvalidArgument")),
            (
                &[(METHOD, "aws:kms"), (customer, "AES256")],
                Err("InvalidArgument"),
            ),
            (&[(customer, "AES256")], default(None)),
        ];
        for (pairs, expected) in cases {
            let mut headers = HeaderMap::new();
            for (name, value) in pairs {
                let name = http::HeaderName::try_from(*name).expect("a name");
                headers.insert(name, HeaderValue::try_from(*value).expect("ASCII"));
            }
            let read = parse_method(&headers).map_err(|error| error.code().as_str().to_owned());
            assert!(read == expected.map_err(str::to_owned), "{pairs:?}");
        }
    }
}
