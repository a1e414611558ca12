//! The header `x-amz-storage-class`, and the names of classes in documents.

use s3s::{S3Error, S3Result, s3_error};
use types::StorageClass;
use types::profile::DiskClass;

pub(crate) const HEADER: &str = "x-amz-storage-class";

/// The classes of S3 that do not exist here. Clients do not read the first two without a restore.
const OTHER_CLASSES: [&str; 6] = [
    "DEEP_ARCHIVE",
    "GLACIER",
    "FSX_ONTAP",
    "FSX_OPENZFS",
    "INTELLIGENT_TIERING",
    "REDUCED_REDUNDANCY",
];

/// Reads the value of the header.
pub(crate) fn parse(name: &str) -> S3Result<StorageClass> {
    StorageClass::named(name).ok_or_else(|| match OTHER_CLASSES.contains(&name) {
        true => s3_error!(
            NotImplemented,
            "The storage class {name} is not implemented. Use STANDARD for the bucket's own disks, EXPRESS_ONEZONE for flash, or STANDARD_IA, ONEZONE_IA or GLACIER_IR for spinning disks."
        ),
        false => s3_error!(
            InvalidStorageClass,
            "The storage class you specified is not valid"
        ),
    })
}

/// The value of the header in a response. As on S3, there is none for `STANDARD`.
pub(crate) fn shown(class: StorageClass) -> Option<&'static str> {
    (class != StorageClass::Standard).then(|| class.name())
}

/// The answer if the cluster lacks the disks for a class.
pub(crate) fn no_disks(disks: DiskClass) -> S3Error {
    s3_error!(
        InvalidStorageClass,
        "This storage class needs {disks} disks, and the cluster has none in use. Use STANDARD, or ask its operator to add some."
    )
}
