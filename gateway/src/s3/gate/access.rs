//! What an operation will do: the only thing about a request, beside its caller and its connection, that a decision sees.

use crate::auth::action::Action;
use crate::s3::protocol::customer_key::OBJECT_KEY;
use crate::s3::protocol::request::{Request, joined_header};
use messages::metadata::{ObjectLock, ObjectVersion, Tags};
use serde::{Deserialize, Serialize};
use types::encryption::ObjectEncryption;
use types::{Attributes, ObjectKey, VersionId};

/// The change of an access that reads, or that says nothing about what it writes.
pub(super) static NO_CHANGE: Change = Change {
    tags: Tags(Vec::new()),
    lock: ObjectLock {
        retention: None,
        legal_hold: None,
    },
    values: Vec::new(),
};
/// A longer change is not kept with its upload, whose attributes have a limit. Its parts are judged by their encryption.
const MAX_KEPT_BYTES: usize = 6 << 10;

/// One action on one thing in a bucket.
pub(crate) struct Access<'a, T> {
    pub(super) action: Action,
    pub(super) target: T,
    pub(super) change: &'a Change,
}

/// The bucket itself, or one of its settings.
pub(crate) struct Whole;

/// Names in a bucket.
#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) prefix: Option<String>,
    pub(crate) delimiter: Option<String>,
    pub(crate) max_keys: Option<i32>,
}

/// An object, or one of its versions.
#[derive(Clone)]
pub(crate) struct Object {
    pub(crate) key: ObjectKey,
    /// As the request names it.
    pub(crate) version: Option<ObjectVersion>,
}

/// A multipart upload.
pub(crate) struct OpenUpload {
    pub(crate) key: ObjectKey,
    /// `None`: no upload can have the id that the request names.
    pub(crate) id: Option<VersionId>,
}

/// What an access can be about.
pub(crate) trait Target: Send + Sync {
    fn scope(&self) -> Scope<'_>;
}

/// A [`Target`] of any type.
#[derive(Clone, Copy)]
pub(crate) enum Scope<'t> {
    Whole,
    Listing(&'t Listing),
    Object(&'t Object),
    Upload(&'t OpenUpload),
}

/// What an access writes, as far as policies can ask for it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) tags: Tags,
    pub(crate) lock: ObjectLock,
    /// Further condition keys, in lower case and without `s3:`, and their values.
    values: Vec<(String, String)>,
}

/// What is needed for a further action that comes with an access.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Need {
    /// A grant, as for an access of its own.
    Grant,
    /// The same, or the permission to write by the bucket's access control list.
    GrantOrWriter,
    /// Only that no policy denies it. For what clients do by default, and for what a new bucket's owner may do anyway.
    NoDenial,
}

impl<T> Access<'static, T> {
    pub(crate) fn new(action: Action, target: T) -> Self {
        Self {
            action,
            target,
            change: &NO_CHANGE,
        }
    }

    pub(crate) fn writing(self, change: &Change) -> Access<'_, T> {
        let Self { action, target, .. } = self;
        Access {
            action,
            target,
            change,
        }
    }
}

impl Object {
    /// The current version of an object, or the one that will be written.
    pub(crate) fn current(key: ObjectKey) -> Self {
        Self { key, version: None }
    }
}

impl Change {
    /// Gives a condition key a value.
    pub(crate) fn with(mut self, key: &str, value: Option<impl ToString>) -> Self {
        self.values
            .extend(value.map(|value| (key.to_owned(), value.to_string())));
        self
    }

    /// Takes the values of headers that the operation applies. Their condition keys have the same names.
    pub(crate) fn with_headers(self, request: &Request, names: &[&str]) -> Self {
        let add =
            |change: Self, name: &&str| change.with(name, joined_header(request.headers(), name));
        names.iter().fold(self, add)
    }

    /// Says whether the operation makes an object visible. Beginning an upload and sending a part do not.
    pub(crate) fn creating(self, creates: bool) -> Self {
        self.with("objectcreationoperation", Some(creates))
    }

    /// Gives the keys for the tags of a new bucket their values.
    pub(crate) fn with_bucket_tags(self, tags: &Tags) -> Self {
        tags.0.iter().fold(self, |change, (name, value)| {
            let key = format!("aws:requesttag/{}", name.to_lowercase());
            change
                .with(&key, Some(value))
                .with("aws:tagkeys", Some(name))
        })
    }

    pub(super) fn values_of(&self, key: &str) -> Vec<String> {
        let named = self.values.iter().filter(|(known, _)| known == key);
        named.map(|(_, value)| value.clone()).collect()
    }

    /// The text that is kept with an upload.
    pub(crate) fn to_kept(&self) -> Option<String> {
        let text = serde_json::to_string(self).expect("texts and numbers");
        (text.len() <= MAX_KEPT_BYTES).then_some(text)
    }

    /// What an upload was begun with. If that was not kept, only the encryption is known.
    pub(super) fn of_upload(attributes: &Attributes) -> Self {
        let kept = attributes.begun_with.as_deref();
        let kept = kept.and_then(|text| serde_json::from_str(text).ok());
        kept.unwrap_or_else(|| Self::encrypting(attributes.encryption.as_ref()))
    }

    /// A change that asks for this encryption.
    pub(crate) fn encrypting(encryption: Option<&ObjectEncryption>) -> Self {
        let (change, method) = (Self::default(), "x-amz-server-side-encryption");
        match encryption {
            Some(ObjectEncryption::Customer(_)) => {
                change.with(OBJECT_KEY.algorithm, Some("AES256"))
            }
            Some(ObjectEncryption::Named(used)) => change.with(method, Some("aws:kms")).with(
                "x-amz-server-side-encryption-aws-kms-key-id",
                Some(&used.key),
            ),
            _ => change.with(method, Some("AES256")),
        }
    }
}

impl<'t> Scope<'t> {
    pub(super) fn key(self) -> Option<&'t ObjectKey> {
        match self {
            Self::Whole | Self::Listing(_) => None,
            Self::Object(Object { key, .. }) | Self::Upload(OpenUpload { key, .. }) => Some(key),
        }
    }

    pub(super) fn version(self) -> Option<ObjectVersion> {
        match self {
            Self::Object(object) => object.version,
            _ => None,
        }
    }
}

impl Target for Whole {
    fn scope(&self) -> Scope<'_> {
        Scope::Whole
    }
}

impl Target for Listing {
    fn scope(&self) -> Scope<'_> {
        Scope::Listing(self)
    }
}

impl Target for Object {
    fn scope(&self) -> Scope<'_> {
        Scope::Object(self)
    }
}

impl Target for OpenUpload {
    fn scope(&self) -> Scope<'_> {
        Scope::Upload(self)
    }
}
