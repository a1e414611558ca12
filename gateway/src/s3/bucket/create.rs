//! CreateBucket, with the settings that a new bucket can be given.

use crate::auth::action::{
    CREATE_BUCKET, PUT_BUCKET_ACL, PUT_BUCKET_OBJECT_LOCK_CONFIGURATION,
    PUT_BUCKET_OWNERSHIP_CONTROLS, PUT_BUCKET_TAGGING, PUT_BUCKET_VERSIONING,
};
use crate::auth::caller::Caller;
use crate::auth::region::{DEFAULT_REGION, is_here};
use crate::s3::access_lists::{ACL_HEADERS, public_lists_not_allowed, store_bucket_list};
use crate::s3::call::{Call, Payload};
use crate::s3::gate::{Access, Change, Permit, Whole};
use crate::s3::protocol::BUCKET_NAMESPACE;
use crate::s3::protocol::acl::RequestedAcl;
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::ownership::{self, ObjectOwnership};
use crate::s3::protocol::response::{Response, WithHeaders, ok};
use crate::s3::protocol::tags::{self, MAX_BUCKET_TAGS};
use crate::xml::documents::CreateBucketConfiguration;
use client::BucketError;
use http::header::LOCATION;
use messages::metadata::{BucketSetting, MetadataError, Tags};
use s3s::dto::Tagging;
use s3s::{S3ErrorCode, S3Result, s3_error};
use types::acl::Acl;

const OWNERSHIP_HEADER: &str = "x-amz-object-ownership";

pub(crate) async fn create(call: &Call, payload: Payload) -> S3Result<Response> {
    let (request, gate) = (&call.request, &call.gate);
    let name = request.bucket()?;
    if is_reserved(name.as_str()) {
        return Err(S3ErrorCode::InvalidBucketName.into());
    }
    let (new, change) = NewBucket::of(call, payload).await?;
    let further = [
        (new.acl != RequestedAcl::Default).then_some(PUT_BUCKET_ACL),
        request
            .header(OWNERSHIP_HEADER)?
            .map(|_| PUT_BUCKET_OWNERSHIP_CONTROLS),
        new.locked.then_some(PUT_BUCKET_OBJECT_LOCK_CONFIGURATION),
        new.locked.then_some(PUT_BUCKET_VERSIONING),
        new.tags.as_ref().map(|_| PUT_BUCKET_TAGGING),
    ];
    let further: Vec<_> = further.into_iter().flatten().collect();
    let permit = gate
        .permit_in_account(CREATE_BUCKET, Some(name.clone()), &change, &further)
        .await?;
    let acl = new.list(call, permit.caller.id())?;
    match permit.create(new.locked).await {
        Ok(created) => {
            if let Err(error) = new.store(&created, acl).await {
                // Without its settings the bucket is not the one that was asked for.
                let _ = created.delete().await;
                return Err(error);
            }
        }
        Err(BucketError::Exists { owner }) => {
            name_taken(&permit.caller, &owner, gate.configured_region())?;
            if new.locked || new.tags.is_some() {
                // The existing bucket may have no object lock, or other tags.
                return Err(S3ErrorCode::BucketAlreadyOwnedByYou.into());
            }
            reset_list(call, &change, acl).await?;
        }
        // The caller's user or role was removed after this gateway had read its credentials.
        Err(BucketError::Refused(MetadataError::NoSuchUser)) => {
            return Err(S3ErrorCode::InvalidAccessKeyId.into());
        }
        Err(error) => return Err(error.to_s3()),
    }
    Ok(ok().with(LOCATION, Some(format!("/{name}"))))
}

/// What CreateBucket asks for.
struct NewBucket {
    ownership: ObjectOwnership,
    acl: RequestedAcl,
    locked: bool,
    tags: Option<Tags>,
}

impl NewBucket {
    /// Reads the request. Also returns what policies can ask about it.
    async fn of(call: &Call, payload: Payload) -> S3Result<(Self, Change)> {
        let (request, gate) = (&call.request, &call.gate);
        gate.check_signed()?;
        let document = call.document(payload).await?;
        let configuration: CreateBucketConfiguration = match document.bytes.is_empty() {
            true => Default::default(),
            false => document.parse()?,
        };
        if configuration.bucket.is_some() || configuration.location.is_some() {
            return Err(s3_error!(
                NotImplemented,
                "Of a bucket's configuration only LocationConstraint and Tags are implemented."
            ));
        }
        let here = gate.region();
        let location = configuration.location_constraint.as_deref();
        if let Some(location) =
            location.filter(|asked| !is_here(here, gate.configured_region().is_some(), asked))
        {
            return Err(s3_error!(
                IllegalLocationConstraintException,
                "Buckets cannot be made in {location} here: the region of this gateway is {here}."
            ));
        }
        let change = Change::default().with(
            "locationconstraint",
            location.filter(|name| !name.is_empty()),
        );
        let change = change
            .with_headers(request, &ACL_HEADERS)
            .with_headers(request, &[OWNERSHIP_HEADER, BUCKET_NAMESPACE]);
        let ownership = match request.header(OWNERSHIP_HEADER)? {
            Some(named) => ObjectOwnership::parse(named)
                .ok_or_else(|| s3_error!(InvalidArgument, "There is no such object ownership."))?,
            None if gate.sharing().acls => ObjectOwnership::ObjectWriter,
            None => ObjectOwnership::BucketOwnerEnforced,
        };
        let tags = configuration.tags.filter(|tags| !tags.is_empty());
        let new = Self {
            ownership,
            acl: RequestedAcl::of(request.headers())?,
            locked: request.flag("x-amz-bucket-object-lock-enabled")?,
            tags: tags
                .map(|tag_set| tags::parse_document(Tagging { tag_set }, MAX_BUCKET_TAGS))
                .transpose()?,
        };
        let change = change.with_bucket_tags(&new.tags.clone().unwrap_or_default());
        Ok((new, change))
    }

    /// The list of the new bucket. `None`: only its owner has a permission.
    ///
    /// # Errors
    /// The bucket cannot have the requested list.
    fn list(&self, call: &Call, owner: &str) -> S3Result<Option<Acl>> {
        let acl = self.acl.clone().resolve(owner, owner);
        if self.ownership == ObjectOwnership::BucketOwnerEnforced {
            return match self.acl.clone().gives_all_to(owner) {
                true => Ok(None),
                false => Err(ownership::shares_without_lists()),
            };
        }
        match acl.as_ref().is_some_and(Acl::is_public) && !call.gate.sharing().public_buckets {
            true => Err(public_lists_not_allowed()),
            false => Ok(acl),
        }
    }

    /// Gives a bucket that was just created its settings.
    async fn store(self, created: &Permit<Whole>, acl: Option<Acl>) -> S3Result<()> {
        if self.ownership != ObjectOwnership::BucketOwnerEnforced {
            let set = created.set_setting(BucketSetting::Ownership, Some(self.ownership.setting()));
            set.await.map_err(ToS3::to_s3)?;
            store_bucket_list(created, acl).await?;
        }
        match self.tags {
            Some(tags) => created.set_tags(Some(tags)).await.map_err(ToS3::to_s3),
            None => Ok(()),
        }
    }
}

/// Gives a bucket the list with which its owner creates it again, as S3 does in its default region.
async fn reset_list(call: &Call, change: &Change, acl: Option<Acl>) -> S3Result<()> {
    let bucket = call.bucket().await?;
    if acl.is_none() && !bucket.has_setting(BucketSetting::Acl) {
        return Ok(());
    }
    let permit = call
        .gate
        .permit(&bucket, Access::new(PUT_BUCKET_ACL, Whole).writing(change))
        .await?;
    if acl.is_some() && permit.ownership().await? == ObjectOwnership::BucketOwnerEnforced {
        return Err(ownership::shares_without_lists());
    }
    store_bucket_list(&permit, acl).await
}

/// Whether S3 reserves a name. SDKs treat such a bucket differently, or send its requests to another host. Existing
/// buckets with such a name keep working.
fn is_reserved(name: &str) -> bool {
    let prefixes = ["xn--", "sthree-", "amzn-s3-demo-"];
    let suffixes = ["-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3"];
    prefixes.iter().any(|prefix| name.starts_with(prefix))
        || suffixes.iter().any(|suffix| name.ends_with(suffix))
}

/// The answer if a bucket of this name exists. Names are unique per label, so that bucket has the caller's label. In
/// the default region a client can create its own bucket twice, as on S3. If the bucket belongs to another user, the
/// caller learns only that the name is in use.
fn name_taken(caller: &Caller, owner: &str, region: Option<&str>) -> S3Result<()> {
    if owner != caller.id() {
        Err(S3ErrorCode::BucketAlreadyExists.into())
    } else if region.is_none_or(|region| region == DEFAULT_REGION) {
        Ok(())
    } else {
        Err(S3ErrorCode::BucketAlreadyOwnedByYou.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Exactly the names that S3 reserves are refused.
    /// Method: a name of each kind, and similar names.
    #[test]
    fn reserved_names() {
        for name in [
            "xn--a",
            "sthree-a",
            "amzn-s3-demo-a",
            "a-s3alias",
            "a--ol-s3",
            "a.mrap",
            "a--x-s3",
            "a--table-s3",
        ] {
            assert!(is_reserved(name), "{name}");
        }
        for name in [
            "imagenet-v2",
            "a-xn--a",
            "s3alias",
            "a-x-s3",
            "mrap",
            "a-an",
        ] {
            assert!(!is_reserved(name), "{name}");
        }
    }
}
