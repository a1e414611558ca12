//! Operations on the access control lists of buckets and objects, and GetObjectTorrent.
//!
//! Where lists are disabled, as in every new bucket, the owner of the bucket has full control and nobody else has any. A
//! client that asks for this list gets it. A client that asks for more is refused. If its list were ignored, the client
//! would believe that it shares an object.

use crate::auth::action::{
    GET_BUCKET_ACL, GET_OBJECT_ACL, GET_OBJECT_TORRENT, GET_OBJECT_VERSION_ACL, PUT_BUCKET_ACL,
    PUT_OBJECT_ACL, PUT_OBJECT_VERSION_ACL, versioned,
};
use crate::s3::access_lists::{
    ACL_HEADERS, check_disabled_list, check_new_list, shown_grants, store_bucket_list,
};
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Change, Object, Permit, Target, Whole};
use crate::s3::protocol::acl::RequestedAcl;
use crate::s3::protocol::document::Document;
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::ownership::ObjectOwnership;
use crate::s3::protocol::response::{Response, ok, xml};
use messages::metadata::LookupRange;
use s3s::dto::{AccessControlPolicy, GetBucketAclOutput};
use s3s::{S3ErrorCode, S3Result, s3_error};
use types::Attributes;
use types::acl::Acl;

pub(crate) async fn get_bucket(call: &Call) -> S3Result<Response> {
    let permit = call.permit(Access::new(GET_BUCKET_ACL, Whole)).await?;
    show(&permit, None, permit.access_settings().await?.bucket_list()).await
}

pub(crate) async fn get_object(call: &Call) -> S3Result<Response> {
    let object = call.object()?;
    let action = versioned(GET_OBJECT_ACL, GET_OBJECT_VERSION_ACL, object.version);
    let permit = call.permit(Access::new(action, object)).await?;
    let Attributes { owner, acl, .. } = find(&permit).await?;
    match permit.ownership().await? {
        ObjectOwnership::BucketOwnerEnforced => show(&permit, None, None).await,
        _ => show(&permit, owner.as_deref(), acl.as_ref()).await,
    }
}

pub(crate) async fn put_bucket(call: &Call, payload: Payload) -> S3Result<Response> {
    let change = Change::default().with_headers(&call.request, &ACL_HEADERS);
    let permit = call
        .permit(Access::new(PUT_BUCKET_ACL, Whole).writing(&change))
        .await?;
    let owner = &permit.bucket().owner;
    let requested = requested(call, &*call.document(payload).await?, owner)?;
    match permit.ownership().await? {
        ObjectOwnership::BucketOwnerEnforced => check_disabled_list(requested, owner)?,
        _ => store_bucket_list(&permit, requested.resolve(owner, owner)).await?,
    }
    Ok(ok())
}

pub(crate) async fn put_object(call: &Call, payload: Payload) -> S3Result<Response> {
    let (object, change) = (
        call.object()?,
        Change::default().with_headers(&call.request, &ACL_HEADERS),
    );
    let action = versioned(PUT_OBJECT_ACL, PUT_OBJECT_VERSION_ACL, object.version);
    let permit = call
        .permit(Access::new(action, object).writing(&change))
        .await?;
    let document = call.document(payload).await?;
    let (present, bucket_owner) = (find(&permit).await?, &permit.bucket().owner);
    if permit.ownership().await? == ObjectOwnership::BucketOwnerEnforced {
        check_disabled_list(requested(call, &document, bucket_owner)?, bucket_owner)?;
        return Ok(ok());
    }
    let owner = present.owner.as_deref().unwrap_or(bucket_owner);
    let acl = requested(call, &document, owner)?.resolve(owner, bucket_owner);
    if acl != present.acl {
        if let Some(acl) = &acl {
            check_new_list(&permit, acl).await?;
        }
        permit
            .set_acl(acl)
            .await
            .map_err(|error| error.to_s3_for(permit.version()))?;
    }
    Ok(ok())
}

/// There are no torrents; S3 creates none any more either. The object is looked up first, so that a caller who may not
/// read it learns nothing about it.
pub(crate) async fn torrent(call: &Call) -> S3Result<Response> {
    let object = Object::current(call.request.key()?);
    find(&call.permit(Access::new(GET_OBJECT_TORRENT, object)).await?).await?;
    Err(s3_error!(NoSuchKey, "The object has no torrent."))
}

/// The response with a list. `owner` is `None` for the owner of the bucket.
async fn show(
    permit: &Permit<impl Target>,
    owner: Option<&str>,
    acl: Option<&Acl>,
) -> S3Result<Response> {
    let owner = permit.owner(owner).await?;
    let grants = Some(shown_grants(permit, &owner, acl).await?);
    xml(&GetBucketAclOutput {
        grants,
        owner: Some(owner),
    })
}

/// The list in the headers or in the document of a request, for something that `owner` owns.
fn requested(call: &Call, document: &Document, owner: &str) -> S3Result<RequestedAcl> {
    match (
        RequestedAcl::of(call.request.headers())?,
        document.bytes.is_empty(),
    ) {
        (RequestedAcl::Default, true) => Err(S3ErrorCode::MissingSecurityHeader.into()),
        (RequestedAcl::Default, false) => {
            let list: S3Result<AccessControlPolicy> = document.parse();
            RequestedAcl::from_document(list.map_err(|_| S3ErrorCode::MalformedACLError)?, owner)
        }
        (in_headers, true) => Ok(in_headers),
        (_, false) => Err(S3ErrorCode::UnexpectedContent.into()),
    }
}

async fn find(permit: &Permit<Object>) -> S3Result<Attributes> {
    let head = permit.head(LookupRange::Nothing).await;
    Ok(head
        .map_err(|error| error.to_s3_for(permit.version()))?
        .attributes)
}
