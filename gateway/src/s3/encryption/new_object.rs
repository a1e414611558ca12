//! How a new object, upload or part is encrypted.
//!
//! ```text
//! headers of the request, else default of the bucket --> object or multipart upload
//! multipart upload, with the customer's key           --> part
//! ```

use super::answer::{insert_headers, insert_headers_of_new};
use super::customer_key::{CustomerKey, OBJECT_KEY};
use super::{refused_part, refused_read};
use crate::checksum::digest::{BodyDigests, Md5Use};
use crate::s3::Adapter;
use crate::s3::error::{ToS3, invalid_argument};
use crate::s3::request::request_context::RequestContext;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::GetError;
use http::{Extensions, HeaderMap};
use s3s::{S3Error, S3Result, s3_error};
use seal::binding::{BindingKey, digest_customer_key, part_tag};
use std::collections::BTreeMap;
use types::VersionId;
use types::attributes::Checksum;
use types::encryption::{CLUSTER_KEY, MAX_CONTEXT_BYTES, NamedKeyUse, ObjectEncryption, key_name};
use types::size::ByteCount;
use types::wire::metadata::Bucket;

const METHOD: &str = "x-amz-server-side-encryption";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const CONTEXT: &str = "x-amz-server-side-encryption-context";
const BUCKET_KEY: &str = "x-amz-server-side-encryption-bucket-key-enabled";

/// The encryption of a new object or part.
pub(in crate::s3) struct NewEncryption {
    /// What is stored with the object.
    pub(in crate::s3) stored: Option<ObjectEncryption>,
    binding: Option<BindingKey>,
    customer: Option<CustomerKey>,
}

/// What a request asks for.
#[derive(Clone, PartialEq, Eq)]
enum Method {
    /// SSE-S3.
    Plain,
    Named(NamedKeyUse),
    /// The default of the bucket, perhaps with another choice of an S3 Bucket Key.
    Default {
        bucket_key: Option<bool>,
    },
}

/// Whether a request says how its object is encrypted.
pub(in crate::s3) fn is_named(headers: &HeaderMap) -> bool {
    headers.contains_key(METHOD) || headers.contains_key(OBJECT_KEY.algorithm)
}

impl NewEncryption {
    /// The encryption of an object that a request creates, or of an upload that it begins. `request` are its extensions.
    ///
    /// # Errors
    /// The headers contradict each other, or a key cannot be used.
    pub(in crate::s3) async fn of_object(
        adapter: &Adapter,
        headers: &HeaderMap,
        request: &Extensions,
        bucket: &Bucket,
    ) -> S3Result<Self> {
        let method = parse_method(headers)?;
        let customer = CustomerKey::of(&OBJECT_KEY, headers, request)?;
        let default = adapter.encryption_defaults.of(adapter, bucket).await?;
        let stored = match (&customer, method) {
            (Some(_), _) if default.blocks_customer_keys => {
                return Err(s3_error!(
                    AccessDenied,
                    "The bucket does not accept uploads that are encrypted with customer-provided keys (SSE-C)."
                ));
            }
            (Some(customer), _) => Some(ObjectEncryption::Customer(digest_customer_key(
                &customer.key,
            ))),
            (None, Method::Plain) => None,
            (None, Method::Named(used)) => Some(ObjectEncryption::Named(used)),
            (None, Method::Default { bucket_key }) => default.named.map(|mut used| {
                used.bucket_key = bucket_key.unwrap_or(used.bucket_key);
                ObjectEncryption::Named(used)
            }),
        };
        Self::bound(adapter, bucket, stored, customer, refused_read).await
    }

    /// The encryption of an object in a fork, whose source is encrypted as in `source`.
    ///
    /// # Errors
    /// The object would lose the key of its source, or a key cannot be used.
    pub(in crate::s3) async fn of_fork(
        adapter: &Adapter,
        bucket: &Bucket,
        source: Option<&ObjectEncryption>,
    ) -> S3Result<Self> {
        let default = adapter.encryption_defaults.of(adapter, bucket).await?;
        let default = default.named.map(ObjectEncryption::Named);
        let stored = adapter.client.fork_encryption(bucket, source, default);
        let stored = stored.await.map_err(ToS3::to_s3)?;
        Self::bound(adapter, bucket, stored, None, refused_read).await
    }

    /// The encryption of a part: that of its upload, with the key that the client has to send again.
    ///
    /// # Errors
    /// The customer's key is missing, wrong or not needed, or the named key cannot be used.
    pub(in crate::s3) async fn of_part(
        adapter: &Adapter,
        headers: &HeaderMap,
        request: &Extensions,
        bucket: &Bucket,
        upload: Option<&ObjectEncryption>,
    ) -> S3Result<Self> {
        let customer = CustomerKey::of(&OBJECT_KEY, headers, request)?;
        Self::bound(adapter, bucket, upload.cloned(), customer, refused_part).await
    }

    async fn bound(
        adapter: &Adapter,
        bucket: &Bucket,
        stored: Option<ObjectEncryption>,
        customer: Option<CustomerKey>,
        refused: fn(client::KeyRefusal) -> S3Error,
    ) -> S3Result<Self> {
        let key = customer.as_ref().map(|customer| &customer.key);
        let binding = adapter.client.binding_key(bucket, stored.as_ref(), key);
        let binding = binding.await.map_err(|error| match error {
            GetError::Key(refusal) => refused(refusal),
            error => error.to_s3(),
        })?;
        Ok(Self {
            stored,
            binding,
            customer,
        })
    }

    /// What the data keys are bound to.
    pub(in crate::s3) fn binding(&self) -> Option<&BindingKey> {
        self.binding.as_ref()
    }

    /// Whether the ETag is the MD5 of the bytes. Under SSE-C and SSE-KMS it is not, as on S3, so none is computed.
    pub(in crate::s3) fn md5(&self) -> Md5Use {
        match self.stored {
            None => Md5Use::Computed,
            Some(_) => Md5Use::OnlyDeclared,
        }
    }

    /// The ETag of a new object.
    ///
    /// # Panics
    /// When the system has no randomness to give.
    pub(in crate::s3) fn etag(&self, digests: &BodyDigests) -> String {
        match (&self.stored, digests.md5) {
            (None, Some(md5)) => hex::encode(md5),
            _ => {
                let mut random = [0; 16];
                getrandom::fill(&mut random).expect("the system has randomness");
                hex::encode(random)
            }
        }
    }

    /// The ETag of a new part. A part that is sent again with the same bytes has the same ETag, because clients may name
    /// either when they complete the upload.
    pub(in crate::s3) fn part_etag(
        &self,
        digests: &BodyDigests,
        (upload, number): (VersionId, u32),
        length: ByteCount,
        checksum: &Checksum,
    ) -> String {
        if let (None, Some(md5)) = (&self.stored, digests.md5) {
            return hex::encode(md5);
        }
        let facts = [
            &upload.as_bytes()[..],
            &number.to_be_bytes(),
            &length.get().to_be_bytes(),
            &checksum.value,
        ];
        hex::encode(part_tag(self.binding(), &facts.concat()))
    }

    /// Says in the answer to a part how it is encrypted.
    pub(in crate::s3) fn insert_headers(&self, response: &mut HeaderMap) {
        insert_headers(self.stored.as_ref(), self.customer.as_ref(), response);
    }

    /// Says in the answer to a new object or upload how it is encrypted.
    pub(in crate::s3) fn insert_headers_of_new(&self, response: &mut HeaderMap) {
        insert_headers_of_new(self.stored.as_ref(), self.customer.as_ref(), response);
    }

    /// The same for a copy, whose answer may begin before it is made. `request` are the extensions of the request.
    pub(in crate::s3) fn announce(&self, request: &Extensions) {
        if let Some(context) = request.get::<RequestContext>() {
            let mut headers = HeaderMap::new();
            self.insert_headers_of_new(&mut headers);
            context.set_success_headers(headers);
        }
    }
}

fn parse_method(headers: &HeaderMap) -> S3Result<Method> {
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
