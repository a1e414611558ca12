//! What guards an object, for the decision about a request.

use crate::Client;
use crate::error::GetError;
use messages::metadata::{
    Bucket, LookupRange, MetadataError, ObjectGuards, ObjectVersion, Tags, Versioning,
};
use types::ObjectKey;

impl Client {
    /// The tags, the owner and the access control list of a version, or of the current one. `None`: there is no such
    /// object or version, or it is a delete marker.
    ///
    /// In a data set version they are the last ones that the object version had in its bucket. Metadata servers of an
    /// earlier build only know those from when the data set version was made.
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
        match metadata.call(ask).await {
            Err(MetadataError::NoSuchCall) => {}
            answer => return Ok(answer?),
        }
        match self.guards_by_lookup(bucket, key, version).await {
            Err(
                GetError::NoSuchObject | GetError::NoSuchVersion | GetError::DeleteMarker { .. },
            ) => Ok(None),
            found => found.map(Some),
        }
    }

    async fn guards_by_lookup(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
    ) -> Result<ObjectGuards, GetError> {
        let version = version.filter(|_| bucket.dataset.is_none());
        let head = self.head_version(bucket, key, version, LookupRange::Nothing);
        let head = head.await?;
        let tags = match bucket.versioning {
            _ if head.tags == 0 => Tags::default(),
            Versioning::Unversioned => self.tags(bucket, key).await?,
            _ => self.version_tags(bucket, key, head.name).await?.tags,
        };
        Ok(ObjectGuards {
            tags,
            owner: head.attributes.owner,
            acl: head.attributes.acl,
        })
    }
}
