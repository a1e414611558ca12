//! What guards an object: its tags, its owner and its access control list. No data key is opened for it.

use super::Objects;
use messages::metadata::{MetadataError, ObjectGuards, ObjectVersion, Tags};
use metadata_core::errors::report_damaged;
use metadata_state::queries::guards::find_guards;
use types::Attributes;
use types::id::BucketId;
use types::name::ObjectKey;

impl Objects {
    pub(crate) async fn object_guards(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        version: Option<ObjectVersion>,
    ) -> Result<Option<ObjectGuards>, MetadataError> {
        let asked = (bucket, key.clone());
        let found = self
            .core
            .read_few(move |store| find_guards(store, &asked, version));
        let Some(found) = found.await?? else {
            return Ok(None);
        };
        let (bucket, version, row) = (found.bucket, found.version, found.row);
        let opener = self.core.opener(bucket, &row.attributes).await?;
        let attributes: Attributes = opener
            .open_attributes(&key, version, &row.attributes)
            .map_err(|error| report_damaged("the attributes of an object", bucket, error))?;
        let tags = match row.tags {
            None => Tags::default(),
            Some(sealed) => self.open_tags(bucket, &key, version, &sealed).await?,
        };
        Ok(Some(ObjectGuards {
            tags,
            owner: attributes.owner,
            acl: attributes.acl,
        }))
    }
}
