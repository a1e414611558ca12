//! What guards an object, for the decision about a request.

use crate::Client;
use crate::error::GetError;
use messages::metadata::{Bucket, ObjectGuards, ObjectVersion};
use types::ObjectKey;

impl Client {
    /// The tags, the owner and the access control list of a version, or of the current one. `None`: there is no such
    /// object or version, or it is a delete marker.
    ///
    /// In a data set version they are the last ones that the object version had in its bucket.
    ///
    /// # Errors
    /// When the bucket does not exist, or the metadata service does not answer.
    pub async fn object_guards(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
    ) -> Result<Option<ObjectGuards>, GetError> {
        let metadata = &self.context.metadata;
        let ask = || metadata.object_guards(bucket.id, key.clone(), version);
        Ok(metadata.call(ask).await?)
    }
}
