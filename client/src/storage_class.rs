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
    /// `NoDisks`, or the metadata service does not answer.
    pub async fn placed<'b>(
        &self,
        bucket: &'b Bucket,
        class: StorageClass,
    ) -> Result<Cow<'b, Bucket>, PutError> {
        let disks = class.disks(bucket.profile.class());
        if disks == bucket.profile.class() {
            return Ok(Cow::Borrowed(bucket));
        }
        let profile = Box::pin(self.context.groups.profile_of_class(disks)).await?;
        Ok(Cow::Owned(Bucket {
            profile: profile.ok_or(PutError::NoDisks(disks))?,
            ..bucket.clone()
        }))
    }
}
