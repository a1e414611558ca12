//! How an object is encrypted if its data keys alone do not open it.
//!
//! Every object is encrypted under data keys that are wrapped under the key of its bucket. That is SSE-S3. With SSE-C and
//! SSE-KMS, the segments are sealed under keys that are derived from the data keys and from another key (`seal::binding`).
//! Here is what is stored about that other key, as a part of the object's attributes.

use crate::name::is_plain_name;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The named key that always exists: the cluster's own keys. An object under it is encrypted as with SSE-S3.
pub const CLUSTER_KEY: &str = "aws/s3";
/// The longest name of a named key.
pub const MAX_KEY_NAME: usize = 64;
/// The longest encryption context, as base64.
pub const MAX_CONTEXT_BYTES: usize = 8 << 10;

/// Which key an object needs besides its data keys. Objects without this value need none: SSE-S3.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ObjectEncryption {
    /// SSE-C: a key that the customer sends with each request. It is stored nowhere.
    Customer(CustomerKeyDigest),
    /// SSE-KMS: a named key of the cluster.
    Named(NamedKeyUse),
}

/// Recognises a customer's key. Nobody can compute the key from it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomerKeyDigest {
    /// Random, so that equal keys have different digests.
    #[serde(with = "serde_bytes")]
    pub salt: [u8; 16],
    /// Derived from salt and key.
    #[serde(with = "serde_bytes")]
    pub digest: [u8; 32],
}

/// The use of a named key by an object.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedKeyUse {
    /// The key as the request has named it: see [`key_name`].
    pub key: String,
    /// The encryption context, base64 as it was sent. The object's bytes open only with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// Whether the request asked for an S3 Bucket Key. It is only shown: a bucket always has a key of its own.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub bucket_key: bool,
}

impl ObjectEncryption {
    /// Whether the bytes need a key besides the data keys.
    pub fn is_bound(&self) -> bool {
        match self {
            Self::Customer(_) => true,
            Self::Named(used) => used.name() != Some(CLUSTER_KEY),
        }
    }

    /// Whether an object that is encrypted as in `to` can refer to bytes that are encrypted as in `from`. Only bytes that
    /// need no other key, or the same named key with the same context, can be shared.
    pub fn can_share(from: Option<&Self>, to: Option<&Self>) -> bool {
        let bound = |of: Option<&Self>| of.is_some_and(Self::is_bound);
        match (from, to) {
            (Some(Self::Named(from)), Some(Self::Named(to))) => {
                let both_open = from.name() == Some(CLUSTER_KEY) && to.name() == Some(CLUSTER_KEY);
                both_open || from.name() == to.name() && from.context == to.context
            }
            (from, to) => !bound(from) && !bound(to),
        }
    }
}

impl NamedKeyUse {
    pub fn name(&self) -> Option<&str> {
        key_name(&self.key)
    }
}

/// The name of a key in one of the forms that S3 accepts: `NAME`, `alias/NAME`, or an ARN that ends with `:key/NAME` or
/// `:alias/NAME`. `None`: no key can have such a name.
pub fn key_name(text: &str) -> Option<&str> {
    let resource = match text.strip_prefix("arn:") {
        // arn:aws:kms:REGION:ACCOUNT:key/NAME
        Some(rest) => {
            let mut fields = rest.splitn(5, ':');
            let is_kms = fields.nth(1) == Some("kms");
            let resource = fields.nth(2).filter(|_| is_kms)?;
            resource
                .strip_prefix("key/")
                .or(resource.strip_prefix("alias/"))?
        }
        None => text.strip_prefix("alias/").unwrap_or(text),
    };
    (resource == CLUSTER_KEY || is_key_name(resource)).then_some(resource)
}

/// Whether a text is allowed as the name of a new key: 1 to 64 letters, digits, `_`, `.` and `-`.
pub fn is_key_name(name: &str) -> bool {
    is_plain_name(name, MAX_KEY_NAME, b"_.-")
}

/// Names of keys and contexts are written by users, so they are never printed.
impl fmt::Debug for ObjectEncryption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Customer(_) => "Customer(..)",
            Self::Named(_) => "Named(..)",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key is found by its name, its alias and its ARN.
    /// Method: a table of texts.
    #[test]
    fn keys_have_names() {
        for (text, name) in [
            ("payroll", Some("payroll")),
            ("1234abcd-12ab-34cd", Some("1234abcd-12ab-34cd")),
            ("alias/payroll", Some("payroll")),
            ("aws/s3", Some("aws/s3")),
            ("alias/aws/s3", Some("aws/s3")),
            ("arn:aws:kms:eu-central-1:1234:key/payroll", Some("payroll")),
            ("arn:aws:kms:::alias/aws/s3", Some("aws/s3")),
            ("arn:aws:s3:::key/payroll", None),
            ("arn:aws:kms:::payroll", None),
            ("arn:aws:kms", None),
            ("a/b", None),
            ("", None),
            ("ä", None),
        ] {
            assert_eq!(key_name(text), name, "{text}");
        }
    }

    /// Bytes are shared only between objects that open with the same keys.
    /// Method: each pair of encryptions.
    #[test]
    fn only_bytes_under_the_same_key_are_shared() {
        let named = |key: &str, context: Option<&str>| {
            Some(ObjectEncryption::Named(NamedKeyUse {
                key: key.to_owned(),
                context: context.map(str::to_owned),
                bucket_key: false,
            }))
        };
        let customer = Some(ObjectEncryption::Customer(CustomerKeyDigest {
            salt: [1; 16],
            digest: [2; 32],
        }));
        let (open, a, b) = (named("aws/s3", None), named("a", None), named("b", None));
        let context = named("a", Some("e30="));
        for (from, to, shared) in [
            (&None, &None, true),
            (&None, &open, true),
            (&open, &named("aws/s3", Some("e30=")), true),
            (&None, &a, false),
            (&a, &None, false),
            (&a, &named("alias/a", None), true),
            (&a, &b, false),
            (&a, &context, false),
            (&context, &context, true),
            (&a, &open, false),
            (&customer, &customer, false),
            (&customer, &None, false),
            (&None, &customer, false),
        ] {
            let can = ObjectEncryption::can_share(from.as_ref(), to.as_ref());
            assert_eq!(can, shared, "{from:?} {to:?}");
        }
    }
}
