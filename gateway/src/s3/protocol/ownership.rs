//! Who owns the objects that others write into a bucket, and whether access control lists count there.
//!
//! | ownership | owner of a new object | lists |
//! | --- | --- | --- |
//! | `BucketOwnerEnforced`, also if nothing is set | the owner of the bucket | disabled |
//! | `BucketOwnerPreferred` | its writer; with the list `bucket-owner-full-control` the owner of the bucket | count |
//! | `ObjectWriter`, also if the setting was deleted | its writer | count |

use super::document::{DELETED_SETTING, Document, parse_document, write_document};
use s3s::dto::OwnershipControls;
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

/// The ownership of a bucket's objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectOwnership {
    BucketOwnerEnforced,
    BucketOwnerPreferred,
    ObjectWriter,
}

impl ObjectOwnership {
    /// Reads S3's name of it.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "BucketOwnerEnforced" => Self::BucketOwnerEnforced,
            "BucketOwnerPreferred" => Self::BucketOwnerPreferred,
            "ObjectWriter" => Self::ObjectWriter,
            _ => return None,
        })
    }

    /// Reads the setting as it is stored.
    pub(crate) fn of_setting(document: &str) -> Option<Self> {
        match document {
            DELETED_SETTING => Some(Self::ObjectWriter),
            _ => Self::of_controls(&parse_document(document.as_bytes()).ok()?),
        }
    }

    fn of_controls(controls: &OwnershipControls) -> Option<Self> {
        match controls.rules.as_slice() {
            [rule] => Self::parse(rule.object_ownership.as_str()),
            _ => None,
        }
    }

    /// The setting as it is stored.
    pub(crate) fn setting(self) -> String {
        let rule = format!("<Rule><ObjectOwnership>{self:?}</ObjectOwnership></Rule>");
        write_document("OwnershipControls", &rule)
    }
}

/// Checks a document of PutBucketOwnershipControls.
///
/// # Errors
/// It is malformed, or does not have exactly one rule.
pub(crate) fn check(document: &Document) -> S3Result<String> {
    let ownership = ObjectOwnership::of_controls(&document.parse()?);
    let ownership = ownership.ok_or(S3ErrorCode::MalformedXML)?;
    Ok(ownership.setting())
}

/// The answer to a list that gives something to others in a bucket without lists.
pub(crate) fn shares_without_lists() -> S3Error {
    let mut error = s3_error!(
        InvalidBucketAclWithObjectOwnership,
        "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting"
    );
    error.set_status_code(http::StatusCode::BAD_REQUEST);
    error
}
