//! What the decision about a request needs to know of an object.

use super::Tags;
use serde::{Deserialize, Serialize};
use types::acl::Acl;

/// The tags, the owner and the access control list of an object version. In a data set version they are the last ones
/// that the object version had in its bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectGuards {
    pub tags: Tags,
    /// As in [`Attributes::owner`](types::Attributes::owner).
    pub owner: Option<String>,
    /// As in [`Attributes::acl`](types::Attributes::acl).
    pub acl: Option<Acl>,
}
