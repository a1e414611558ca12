//! Tells [`crate::events`] who changes an object.

use crate::events::object_events::{EventOrigin, ObjectEvents};
use crate::s3::Adapter;
use crate::s3::request::request_context::RequestContext;
use crate::s3::route::error_document::HOST_ID;
use s3s::S3Result;
use types::ObjectKey;
use types::wire::metadata::Bucket;

impl Adapter {
    /// Prepares to report what a request does to an object. Must be called before the change.
    ///
    /// # Errors
    /// The events of the change could not be kept.
    pub(in crate::s3) async fn object_events(
        &self,
        context: Option<&RequestContext>,
        bucket: &Bucket,
        key: &ObjectKey,
    ) -> S3Result<ObjectEvents> {
        let rules = self.notification_rules.get(&self.client, bucket).await?;
        let caller = match context.and_then(RequestContext::signer) {
            Some(signer) if rules.is_some() => Some(self.authenticator.caller(signer).await?),
            _ => None,
        };
        let origin = EventOrigin {
            user_id: caller.as_ref().map(|caller| caller.id()),
            request_id: context.map_or("", RequestContext::request_id),
            host_id: &HOST_ID,
            address: context.and_then(|context| context.facts()?.client_address()),
        };
        self.notifications.object_events(rules, origin, bucket, key)
    }
}
