//! The actions of S3, by the names that policies use.

use messages::metadata::ObjectVersion;

/// What an operation does to a bucket or to its objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ActionKind {
    Read,
    /// Change or delete.
    Write,
}

/// An action of S3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Action {
    /// Its name in policies.
    pub(crate) name: &'static str,
    /// Whether it changes anything.
    pub(crate) kind: ActionKind,
    /// Whether only the owner of a bucket may do it, whatever policies allow to others.
    pub(crate) is_for_owner: bool,
}

impl Action {
    /// An action that reads.
    pub(crate) const fn read(name: &'static str) -> Self {
        Self {
            name,
            kind: ActionKind::Read,
            is_for_owner: false,
        }
    }

    /// An action that changes something.
    pub(crate) const fn write(name: &'static str) -> Self {
        Self {
            name,
            kind: ActionKind::Write,
            is_for_owner: false,
        }
    }

    /// The same action, for the owner of a bucket alone.
    pub(crate) const fn for_owner(self) -> Self {
        Self {
            is_for_owner: true,
            ..self
        }
    }

    /// Whether it reads or changes the policy of a bucket.
    pub(crate) fn manages_policy(self) -> bool {
        let managing = [GET_BUCKET_POLICY, PUT_BUCKET_POLICY, DELETE_BUCKET_POLICY];
        managing.iter().any(|action| action.name == self.name)
    }

    /// Whether it takes away a policy, or the data set version that one guards.
    pub(crate) fn undoes_policy(self) -> bool {
        [
            PUT_BUCKET_POLICY.name,
            DELETE_BUCKET_POLICY.name,
            DELETE_BUCKET.name,
        ]
        .contains(&self.name)
    }
}

/// The action for a request that may name a version: `current` or `version`.
pub(crate) fn versioned(current: Action, version: Action, named: Option<ObjectVersion>) -> Action {
    match named {
        Some(_) => version,
        None => current,
    }
}

macro_rules! actions {
    ($($access:ident $constant:ident = $name:literal;)*) => {
        $(#[doc = $name] pub(crate) const $constant: Action = Action::$access(concat!("s3:", $name));)*

        /// All of them.
        #[cfg(test)]
        pub(crate) const ALL_ACTIONS: &[Action] = &[$($constant),*];
    };
}

actions! {
    write ABORT_MULTIPART_UPLOAD = "AbortMultipartUpload";
    write CREATE_BUCKET = "CreateBucket";
    write DELETE_BUCKET = "DeleteBucket";
    write DELETE_BUCKET_POLICY = "DeleteBucketPolicy";
    write DELETE_OBJECT = "DeleteObject";
    write DELETE_OBJECT_TAGGING = "DeleteObjectTagging";
    write DELETE_OBJECT_VERSION = "DeleteObjectVersion";
    write DELETE_OBJECT_VERSION_TAGGING = "DeleteObjectVersionTagging";
    read GET_BUCKET_ACL = "GetBucketAcl";
    read GET_BUCKET_LOCATION = "GetBucketLocation";
    read GET_BUCKET_LOGGING = "GetBucketLogging";
    read GET_BUCKET_POLICY = "GetBucketPolicy";
    read GET_BUCKET_POLICY_STATUS = "GetBucketPolicyStatus";
    read GET_BUCKET_TAGGING = "GetBucketTagging";
    read GET_BUCKET_VERSIONING = "GetBucketVersioning";
    read GET_OBJECT = "GetObject";
    read GET_OBJECT_ACL = "GetObjectAcl";
    read GET_OBJECT_ATTRIBUTES = "GetObjectAttributes";
    read GET_OBJECT_TAGGING = "GetObjectTagging";
    read GET_OBJECT_TORRENT = "GetObjectTorrent";
    read GET_OBJECT_VERSION = "GetObjectVersion";
    read GET_OBJECT_VERSION_ACL = "GetObjectVersionAcl";
    read GET_OBJECT_VERSION_ATTRIBUTES = "GetObjectVersionAttributes";
    read GET_OBJECT_VERSION_TAGGING = "GetObjectVersionTagging";
    read LIST_ALL_MY_BUCKETS = "ListAllMyBuckets";
    read LIST_BUCKET = "ListBucket";
    read LIST_BUCKET_MULTIPART_UPLOADS = "ListBucketMultipartUploads";
    read LIST_BUCKET_VERSIONS = "ListBucketVersions";
    read LIST_MULTIPART_UPLOAD_PARTS = "ListMultipartUploadParts";
    write PUT_BUCKET_ACL = "PutBucketAcl";
    write PUT_BUCKET_OWNERSHIP_CONTROLS = "PutBucketOwnershipControls";
    write PUT_BUCKET_POLICY = "PutBucketPolicy";
    write PUT_BUCKET_TAGGING = "PutBucketTagging";
    write PUT_BUCKET_VERSIONING = "PutBucketVersioning";
    write PUT_OBJECT = "PutObject";
    write PUT_OBJECT_ACL = "PutObjectAcl";
    write PUT_OBJECT_TAGGING = "PutObjectTagging";
    write PUT_OBJECT_VERSION_ACL = "PutObjectVersionAcl";
    write PUT_OBJECT_VERSION_TAGGING = "PutObjectVersionTagging";
    write BYPASS_GOVERNANCE_RETENTION = "BypassGovernanceRetention";
    read GET_BUCKET_OBJECT_LOCK_CONFIGURATION = "GetBucketObjectLockConfiguration";
    read GET_OBJECT_LEGAL_HOLD = "GetObjectLegalHold";
    read GET_OBJECT_RETENTION = "GetObjectRetention";
    write PUT_BUCKET_OBJECT_LOCK_CONFIGURATION = "PutBucketObjectLockConfiguration";
    write PUT_OBJECT_LEGAL_HOLD = "PutObjectLegalHold";
    write PUT_OBJECT_RETENTION = "PutObjectRetention";
}
