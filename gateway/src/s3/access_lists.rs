//! Owners and access control lists, as operations accept and show them. What a list allows is decided at the gate.

use crate::auth::action::PUT_OBJECT_ACL;
use crate::auth::caller::Requester;
use crate::s3::gate::{Change, Listing, Need, Object, Permit, Target, Whole};
use crate::s3::protocol::acl::{CannedAcl, RequestedAcl, group_uri, permission_name};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::ownership::ObjectOwnership;
use messages::metadata::BucketSetting;
use s3s::dto::{Grant, Grantee as ShownGrantee, Owner, Permission as ShownPermission, Type};
use s3s::{S3Error, S3Result, s3_error};
use std::collections::HashMap;
use types::acl::{Acl, AclPermission, Grantee};

/// The headers with which a request names a list.
pub(crate) const ACL_HEADERS: [&str; 6] = [
    "x-amz-acl",
    "x-amz-grant-full-control",
    "x-amz-grant-read",
    "x-amz-grant-read-acp",
    "x-amz-grant-write",
    "x-amz-grant-write-acp",
];

/// The owners of the objects of one page.
pub(crate) struct Owners {
    bucket: Owner,
    /// Owners of objects that do not belong to the owner of the bucket, by their ids.
    others: HashMap<String, Owner>,
}

impl Owners {
    /// The owners of objects with these attributes.
    pub(crate) async fn find(permit: &Permit<Listing>, named: Vec<&str>) -> S3Result<Self> {
        let mut others = HashMap::new();
        if !named.is_empty() && permit.ownership().await? != ObjectOwnership::BucketOwnerEnforced {
            for id in named {
                if !others.contains_key(id) {
                    others.insert(id.to_owned(), permit.owner(Some(id)).await?);
                }
            }
        }
        Ok(Self {
            bucket: permit.owner(None).await?,
            others,
        })
    }

    /// The owner of an object with this attribute.
    pub(crate) fn of(&self, owner: Option<&str>) -> &Owner {
        let other = owner.and_then(|id| self.others.get(id));
        other.unwrap_or(&self.bucket)
    }

    /// One owner of everything.
    #[cfg(test)]
    pub(crate) fn only(bucket: Owner) -> Self {
        let others = HashMap::new();
        Self { bucket, others }
    }
}

/// Who owns a new object, and its list. Both are `None` where lists are disabled.
///
/// # Errors
/// The request asks for a list that it may not set, or that the bucket refuses.
pub(crate) async fn of_new_object(
    permit: &Permit<Object>,
    requested: RequestedAcl,
    change: &Change,
) -> S3Result<(Option<String>, Option<Acl>)> {
    let (bucket, ownership) = (permit.bucket(), permit.ownership().await?);
    if requested != RequestedAcl::Default {
        // Many clients send a list that gives nothing away with every upload.
        permit
            .require(PUT_OBJECT_ACL, change, Need::NoDenial)
            .await?;
    }
    if ownership == ObjectOwnership::BucketOwnerEnforced {
        if requested != RequestedAcl::Default {
            check_disabled_list(requested, &bucket.owner)?;
        }
        return Ok((None, None));
    }
    let gives_up = ownership == ObjectOwnership::BucketOwnerPreferred
        && requested == RequestedAcl::Canned(CannedAcl::BucketOwnerFullControl);
    let writer = match permit.requester() {
        Requester::User(caller) if !gives_up && !caller.owns(bucket) => {
            Some(caller.id().to_owned())
        }
        // Objects without a known writer belong to the owner of the bucket.
        _ => None,
    };
    let owner = writer.as_deref().unwrap_or(&bucket.owner);
    let acl = requested.resolve(owner, &bucket.owner);
    let is_usual = |(to, permission): &(Grantee, AclPermission)| {
        *permission == AclPermission::FullControl
            && matches!(to, Grantee::User(id) if id == owner || *id == bucket.owner)
    };
    if let Some(acl) = acl.as_ref().filter(|acl| !acl.0.iter().all(is_usual)) {
        check_new_list(permit, acl).await?;
        permit
            .require(PUT_OBJECT_ACL, change, Need::GrantOrWriter)
            .await?;
    }
    Ok((writer, acl))
}

/// Checks a list that a request wants to set.
///
/// # Errors
/// It names an unknown user, or grants something to everybody where that is not possible.
pub(crate) async fn check_new_list(permit: &Permit<impl Target>, acl: &Acl) -> S3Result<()> {
    for (to, _) in &acl.0 {
        if let Grantee::User(id) = to
            && *id != permit.bucket().owner
            && permit.user_name(id).await?.is_none()
        {
            return Err(s3_error!(InvalidArgument, "Invalid id"));
        }
    }
    if !acl.is_public() {
        return Ok(());
    }
    let public = permit.access_settings().await?.public;
    if !public.is_allowed {
        return Err(public_lists_not_allowed());
    }
    if public.blocks_acls {
        return Err(s3_error!(
            AccessDenied,
            "This ACL grants something to everybody, and the bucket's setting BlockPublicAcls refuses that."
        ));
    }
    Ok(())
}

/// Checks and stores the list of a bucket. `None`: only its owner has a permission.
pub(crate) async fn store_bucket_list(permit: &Permit<Whole>, acl: Option<Acl>) -> S3Result<()> {
    let kind = BucketSetting::Acl;
    match &acl {
        Some(acl) => check_new_list(permit, acl).await?,
        None if permit.bucket().setting(kind).is_none() => return Ok(()),
        None => {}
    }
    let text = acl.map(|acl| serde_json::to_string(&acl).expect("lists can be written"));
    permit.set_setting(kind, text).await.map_err(ToS3::to_s3)
}

/// A list as S3 shows it. `None`: only `owner` has a permission.
pub(crate) async fn shown_grants(
    permit: &Permit<impl Target>,
    owner: &Owner,
    acl: Option<&Acl>,
) -> S3Result<Vec<Grant>> {
    let Some(acl) = acl else {
        return Ok(vec![shown_grant(
            Some(owner.clone()),
            None,
            AclPermission::FullControl,
        )]);
    };
    let mut grants = Vec::with_capacity(acl.0.len());
    for (to, permission) in &acl.0 {
        let user = match to {
            Grantee::User(id) => Some(permit.owner(Some(id)).await?),
            _ => None,
        };
        grants.push(shown_grant(user, group_uri(to), *permission));
    }
    Ok(grants)
}

/// Accepts only lists that say what holds anyway.
///
/// # Errors
/// `AccessControlListNotSupported`.
pub(crate) fn check_disabled_list(requested: RequestedAcl, bucket_owner: &str) -> S3Result<()> {
    match requested.gives_all_to(bucket_owner) {
        true => Ok(()),
        false => {
            let mut error = s3_error!(
                AccessControlListNotSupported,
                "The bucket does not allow ACLs"
            );
            error.set_status_code(http::StatusCode::BAD_REQUEST);
            Err(error)
        }
    }
}

/// The answer to a public list if the operator does not allow public buckets.
pub(crate) fn public_lists_not_allowed() -> S3Error {
    s3_error!(
        AccessDenied,
        "This ACL grants something to everybody, and the operator of this cluster has not allowed public buckets."
    )
}

fn shown_grant(
    user: Option<Owner>,
    group: Option<&'static str>,
    permission: AclPermission,
) -> Grant {
    let kind = match group {
        Some(_) => Type::GROUP,
        None => Type::CANONICAL_USER,
    };
    let (id, display_name) = user.map_or((None, None), |user| (user.id, user.display_name));
    Grant {
        grantee: Some(ShownGrantee {
            display_name,
            email_address: None,
            id,
            type_: Type::from_static(kind),
            uri: group.map(str::to_owned),
        }),
        permission: Some(ShownPermission::from_static(permission_name(permission))),
    }
}
