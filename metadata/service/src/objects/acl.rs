//! Access control lists of objects. A list is one of the attributes, which are sealed together.

use super::Objects;
use super::conditional_writes::{WriteTarget, changed_version};
use crate::limits::bounded_attributes;
use messages::metadata::{MetadataError, ObjectVersion, SetObjectAcl};
use metadata_state::command::request_digest::RequestDigest;
use metadata_state::command::{self, NamespaceCommand};
use metadata_state::tables::HeadRow;

impl Objects {
    pub(crate) async fn set_object_acl(
        &self,
        request: SetObjectAcl,
        version: Option<ObjectVersion>,
    ) -> Result<Option<ObjectVersion>, MetadataError> {
        let bucket = request.bucket;
        let target = WriteTarget {
            request: request.request,
            asked: RequestDigest::set_attributes(bucket, &request.key),
            bucket,
            key: request.key.clone(),
        };
        let request = &request;
        let seal = |head: HeadRow| async move {
            let mut attributes = self.attributes(bucket, &request.key, &head).await?;
            attributes.acl.clone_from(&request.acl);
            bounded_attributes(&attributes)?;
            let row = self.core.bucket_row(bucket).await?;
            let sealer = self.core.bucket_key(bucket, row.kek_version).await?;
            Ok(NamespaceCommand::SetAttributes(command::SetAttributes {
                request: request.request,
                bucket,
                key: request.key.clone(),
                version: head.version,
                kek_version: row.kek_version,
                attributes: sealer.seal_attributes(&request.key, head.version, &attributes),
            }))
        };
        let set = self.propose_for_version(target, version, seal).await;
        changed_version(&set?)
    }
}
