//! Access control lists of buckets and objects.

use serde::{Deserialize, Serialize};
use std::fmt;

/// What a list grants, and to whom. An owner always has full control, whatever the list says.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Acl(pub Vec<(Grantee, AclPermission)>);

/// The longest list, as on S3.
pub const MAX_GRANTS: usize = 100;

/// Whom a grant is for.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Grantee {
    /// The user with this id.
    User(String),
    /// Everybody, also without a signature.
    AllUsers,
    /// Everybody who signs requests.
    AuthenticatedUsers,
}

/// What is granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AclPermission {
    /// All of the others.
    FullControl,
    /// To list a bucket, or to read an object.
    Read,
    /// To write and delete objects of a bucket.
    Write,
    /// To read the list.
    ReadAcp,
    /// To change the list.
    WriteAcp,
}

impl Acl {
    /// Whether it grants anything to everybody, or to everybody who signs requests.
    pub fn is_public(&self) -> bool {
        let is_group = |(to, _): &(Grantee, AclPermission)| !matches!(to, Grantee::User(_));
        self.0.iter().any(is_group)
    }
}

/// Who works with whom may be classified, so lists are never printed.
impl fmt::Debug for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Acl({})", self.0.len())
    }
}
