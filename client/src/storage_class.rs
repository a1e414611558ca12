//! Which profile an object of a storage class gets.

use crate::Client;
use crate::error::PutError;
use messages::metadata::Bucket;
use std::borrow::Cow;
use types::StorageClass;

impl Client {
    /// The bucket as [`Self::put`] and [`Self::put_part`] need it for an object of a class: with its own profile if that
    /// is for the right disks, and otherwise with the cluster's profile for those.
    ///
    /// # Errors
    /// `NoDisks`; the feature level allows no storage classes; the metadata service does not answer.
    pub async fn placed<'b>(
        &self,
        bucket: &'b Bucket,
        class: StorageClass,
    ) -> Result<Cow<'b, Bucket>, PutError> {
        if class == StorageClass::Standard {
            return Ok(Cow::Borrowed(bucket));
        }
        let disks = class.disks(bucket.profile.class());
        // Also for the bucket's own disks, since the answer proves the feature level.
        let profile = Box::pin(self.context.groups.profile_of_class(disks)).await?;
        let profile = profile.ok_or(PutError::NoDisks(disks))?;
        Ok(match disks == bucket.profile.class() {
            true => Cow::Borrowed(bucket),
            false => Cow::Owned(Bucket {
                profile,
                ..bucket.clone()
            }),
        })
    }
}
