//! Buckets: ListBuckets, CreateBucket, HeadBucket, GetBucketLocation, DeleteBucket.

use crate::auth::action::{DELETE_BUCKET, GET_BUCKET_LOCATION, LIST_BUCKET};
use crate::auth::caller::Caller;
use crate::auth::region::DEFAULT_REGION;
use crate::s3::access::public_lists_not_allowed;
use crate::s3::bucket::ownership::{self, ObjectOwnership};
use crate::s3::error::{ToS3, invalid_argument};
use crate::s3::headers::timestamp;
use crate::s3::object::acl::store_bucket_list;
use crate::s3::object::tagging;
use crate::s3::request::acl::RequestedAcl;
use crate::s3::request::request_context::RequestContext;
use crate::s3::{Adapter, bucket_name};
use crate::xml;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client::{BucketError, NewBucket};
use http::Extensions;
use s3s::dto::{
    BucketLocationConstraint, CreateBucketInput, CreateBucketOutput, DeleteBucketInput,
    DeleteBucketOutput, GetBucketLocationInput, GetBucketLocationOutput, HeadBucketInput,
    HeadBucketOutput, ListBucketsInput, ListBucketsOutput,
};
use s3s::{S3ErrorCode, S3Request, S3Response, S3Result, s3_error};
use std::collections::BTreeMap;
use types::BucketName;
use types::acl::Acl;
use types::wire::metadata::{Bucket, BucketSetting};

/// Buckets on a page, unless the client asks for fewer.
const MAX_PAGE_BUCKETS: usize = 10_000;

pub(in crate::s3) async fn list(
    adapter: &Adapter,
    request: S3Request<ListBucketsInput>,
) -> S3Result<S3Response<ListBucketsOutput>> {
    let caller = adapter.caller(&request.extensions).await?;
    let (action, all) = ("s3:ListAllMyBuckets", "arn:aws:s3:::*");
    adapter.check_account_action(&request.extensions, &caller, action, all)?;
    let region = adapter.region(&request.extensions);
    let input = request.input;
    let is_configured = adapter.region.is_some();
    let requested = input.bucket_region.as_deref();
    let is_elsewhere = requested.is_some_and(|asked| !is_here(region, is_configured, asked));
    let mut named = BTreeMap::<_, Vec<_>>::new();
    for bucket in adapter.client.buckets().await.map_err(ToS3::to_s3)? {
        named.entry(bucket.name.clone()).or_default().push(bucket);
    }
    // Several buckets can have the same name. The one is shown that a request with this name would reach.
    let selected = named
        .into_values()
        .filter_map(|named| caller.select_bucket(named))
        .filter(|bucket| caller.owns(bucket));
    let (page, next) = page(
        selected.filter(|_| !is_elsewhere).collect(),
        input.prefix.as_deref().unwrap_or_default(),
        input.continuation_token.as_deref(),
        input.max_buckets,
    )?;
    let buckets = page.into_iter().map(|bucket| s3s::dto::Bucket {
        name: Some(bucket.name.into()),
        creation_date: Some(timestamp(bucket.created)),
        bucket_region: Some(region.to_owned()),
        ..Default::default()
    });
    Ok(S3Response::new(ListBucketsOutput {
        buckets: Some(buckets.collect()),
        continuation_token: next,
        owner: Some(caller.owner()),
        prefix: input.prefix,
    }))
}

/// A page of `buckets`, which are sorted by name: those that begin with `prefix`, after the entry in `token`. Also
/// returns the token for the next page.
fn page(
    mut buckets: Vec<Bucket>,
    prefix: &str,
    token: Option<&str>,
    max_buckets: Option<i32>,
) -> S3Result<(Vec<Bucket>, Option<String>)> {
    let limit = match max_buckets {
        None => MAX_PAGE_BUCKETS,
        Some(requested) => usize::try_from(requested)
            .ok()
            .filter(|limit| (1..=MAX_PAGE_BUCKETS).contains(limit))
            .ok_or_else(|| {
                invalid_argument(
                    "max-buckets",
                    "Argument max-buckets must be an integer between 1 and 10000.",
                )
            })?,
    };
    let after = token.map(|token| URL_SAFE_NO_PAD.decode(token));
    let after = after.transpose().map_err(|_| {
        invalid_argument(
            "continuation-token",
            "The continuation token provided is incorrect.",
        )
    })?;
    buckets.retain(|bucket| {
        let name = bucket.name.as_str();
        name.starts_with(prefix)
            && after
                .as_ref()
                .is_none_or(|after| name.as_bytes() > after.as_slice())
    });
    let more = buckets.len() > limit;
    buckets.truncate(limit);
    let last = buckets.last().filter(|_| more);
    let next = last.map(|last| URL_SAFE_NO_PAD.encode(last.name.as_str()));
    Ok((buckets, next))
}

pub(in crate::s3) async fn create(
    adapter: &Adapter,
    request: S3Request<CreateBucketInput>,
) -> S3Result<S3Response<CreateBucketOutput>> {
    let caller = adapter.caller(&request.extensions).await?;
    let input = request.input;
    let configuration = input.create_bucket_configuration.unwrap_or_default();
    if configuration.bucket.is_some()
        || configuration.location.is_some()
        || input.bucket_namespace.is_some()
    {
        return Err(s3_error!(
            NotImplemented,
            "Of a bucket's configuration only LocationConstraint and Tags are implemented."
        ));
    }
    let tags = configuration.tags.filter(|tags| !tags.is_empty());
    let tags = tags.map(tagging::parse_new_bucket).transpose()?;
    let here = adapter.region(&request.extensions);
    let location = configuration.location_constraint;
    let location = location.as_ref().map_or("", |location| location.as_str());
    if !is_here(here, adapter.region.is_some(), location) {
        let location = xml::mask_control_characters(location.to_owned());
        return Err(s3_error!(
            IllegalLocationConstraintException,
            "Buckets cannot be made in {location} here: the region of this gateway is {here}."
        ));
    }
    let name = bucket_name(input.bucket)?;
    if is_reserved(name.as_str()) {
        return Err(S3ErrorCode::InvalidBucketName.into());
    }
    let (action, resource) = ("s3:CreateBucket", format!("arn:aws:s3:::{name}"));
    adapter.check_account_action(&request.extensions, &caller, action, &resource)?;
    let sharing = NewBucketSharing::of(adapter, &request.extensions, input.object_ownership)?;
    let acl = sharing.resolve(adapter, &caller)?;
    let location = format!("/{name}");
    let new = NewBucket {
        tenant: caller.tenant(),
        owner: caller.id().to_owned(),
        name: name.clone(),
        label: caller.label().clone(),
        profile: None,
    };
    let locked = input.object_lock_enabled_for_bucket.unwrap_or(false);
    let created = match locked {
        true => adapter.client.create_locked_bucket(new).await,
        false => adapter.client.create_bucket(new).await,
    };
    match created {
        Ok(bucket) => {
            let mut stored = sharing.store(adapter, &bucket, acl).await;
            if stored.is_ok() && tags.is_some() {
                let tagged = adapter.client.set_bucket_tags(&bucket, tags).await;
                stored = tagged.map_err(ToS3::to_s3);
            }
            if let Err(error) = stored {
                // Without its settings the bucket is not the one that was asked for.
                let _ = adapter.client.delete_bucket(&bucket).await;
                return Err(error);
            }
        }
        Err(BucketError::Exists { owner }) => {
            name_taken(&caller, &owner, adapter.region.as_deref())?;
            if locked || tags.is_some() {
                // The existing bucket may have no object lock, or other tags.
                return Err(S3ErrorCode::BucketAlreadyOwnedByYou.into());
            }
            reset_list(adapter, &caller, &name, acl).await?;
        }
        Err(error) => return Err(error.to_s3()),
    }
    Ok(S3Response::new(CreateBucketOutput {
        location: Some(location),
        ..Default::default()
    }))
}

/// What CreateBucket says about sharing.
struct NewBucketSharing {
    ownership: ObjectOwnership,
    acl: RequestedAcl,
}

impl NewBucketSharing {
    fn of(
        adapter: &Adapter,
        request: &Extensions,
        ownership: Option<s3s::dto::ObjectOwnership>,
    ) -> S3Result<Self> {
        let facts = request.get().and_then(RequestContext::facts);
        let ownership = match ownership {
            Some(named) => ObjectOwnership::parse(named.as_str())
                .ok_or_else(|| s3_error!(InvalidArgument, "There is no such object ownership."))?,
            None if adapter.sharing.acls => ObjectOwnership::ObjectWriter,
            None => ObjectOwnership::BucketOwnerEnforced,
        };
        let acl = facts.map_or(Ok(RequestedAcl::Default), RequestedAcl::of)?;
        Ok(Self { ownership, acl })
    }

    /// The list of the new bucket. `None`: only its owner has a permission.
    ///
    /// # Errors
    /// The bucket cannot have the requested list.
    fn resolve(&self, adapter: &Adapter, caller: &Caller) -> S3Result<Option<Acl>> {
        let acl = self.acl.clone().resolve(caller.id(), caller.id());
        if self.ownership == ObjectOwnership::BucketOwnerEnforced {
            return match self.acl.clone().gives_all_to(caller.id()) {
                true => Ok(None),
                false => Err(ownership::shares_without_lists()),
            };
        }
        match acl.as_ref().is_some_and(Acl::is_public) && !adapter.sharing.public_buckets {
            true => Err(public_lists_not_allowed()),
            false => Ok(acl),
        }
    }

    async fn store(&self, adapter: &Adapter, bucket: &Bucket, acl: Option<Acl>) -> S3Result<()> {
        if self.ownership == ObjectOwnership::BucketOwnerEnforced {
            return Ok(());
        }
        if let Some(acl) = &acl {
            adapter.check_new_list(bucket, acl).await?;
        }
        let setting = Some(self.ownership.setting());
        let kind = BucketSetting::Ownership;
        let set = adapter.client.set_bucket_setting(bucket, kind, setting);
        set.await.map_err(ToS3::to_s3)?;
        store_bucket_list(adapter, bucket, acl).await
    }
}

/// Gives a bucket the list with which its owner creates it again, as S3 does in its default region.
async fn reset_list(
    adapter: &Adapter,
    caller: &Caller,
    name: &BucketName,
    acl: Option<Acl>,
) -> S3Result<()> {
    let named = adapter.client.buckets_named(name).await;
    let named = named.map_err(ToS3::to_s3)?.into_iter();
    let mut own = named.filter(|bucket| caller.owns(bucket) && bucket.label == *caller.label());
    let Some(bucket) = own.next() else {
        return Ok(());
    };
    if acl.is_some() && adapter.ownership(&bucket).await? == ObjectOwnership::BucketOwnerEnforced {
        return Err(ownership::shares_without_lists());
    }
    if let Some(acl) = &acl {
        adapter.check_new_list(&bucket, acl).await?;
    }
    store_bucket_list(adapter, &bucket, acl).await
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

/// Whether `location` is the region of this gateway. If no region is configured, the default region is also accepted.
/// `EU` is an older name of `eu-west-1`.
fn is_here(region: &str, is_configured: bool, location: &str) -> bool {
    let location = match location {
        "EU" if region == "eu-west-1" => region,
        location => location,
    };
    location.is_empty() || location == region || (!is_configured && location == DEFAULT_REGION)
}

pub(in crate::s3) async fn head(
    adapter: &Adapter,
    request: S3Request<HeadBucketInput>,
) -> S3Result<S3Response<HeadBucketOutput>> {
    let input = request.input;
    adapter
        .bucket(
            &request.extensions,
            LIST_BUCKET.on_bucket(),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    Ok(S3Response::new(HeadBucketOutput {
        bucket_region: Some(adapter.region(&request.extensions).to_owned()),
        ..Default::default()
    }))
}

pub(in crate::s3) async fn location(
    adapter: &Adapter,
    request: S3Request<GetBucketLocationInput>,
) -> S3Result<S3Response<GetBucketLocationOutput>> {
    let input = request.input;
    adapter
        .bucket(
            &request.extensions,
            GET_BUCKET_LOCATION.on_bucket(),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    let region = adapter.region(&request.extensions);
    let named = (region != DEFAULT_REGION).then(|| region.to_owned());
    Ok(S3Response::new(GetBucketLocationOutput {
        location_constraint: named.map(BucketLocationConstraint::from),
    }))
}

pub(in crate::s3) async fn delete(
    adapter: &Adapter,
    request: S3Request<DeleteBucketInput>,
) -> S3Result<S3Response<DeleteBucketOutput>> {
    let input = request.input;
    let bucket = adapter
        .bucket(
            &request.extensions,
            DELETE_BUCKET.on_bucket(),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    adapter
        .client
        .delete_bucket(&bucket)
        .await
        .map_err(ToS3::to_s3)?;
    Ok(S3Response::new(DeleteBucketOutput {}))
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::profile::DiskClass;
    use types::wire::metadata::WallTime;
    use types::{BucketId, Label, Profile, TenantId};

    fn buckets(names: &[&str]) -> Vec<Bucket> {
        let bucket = |(id, name): (u64, &&str)| Bucket {
            id: BucketId::new(id),
            tenant: TenantId::new(1),
            owner: "o".into(),
            name: bucket_name((*name).to_owned()).expect("a name"),
            label: Label::default(),
            profile: Profile::new(4, 2, DiskClass::Flash).expect("a profile"),
            created: WallTime(0),
            versioning: Default::default(),
            settings: Vec::new(),
            lock: None,
            dataset: None,
            owner_only: false,
        };
        (1..).zip(names).map(bucket).collect()
    }

    /// Every bucket is on exactly one page.
    /// Method: read all pages, for each page size, with and without a prefix.
    #[test]
    fn pages_cover_all_buckets_once() {
        let names = ["aab", "aac", "bbb", "bbc", "bbd"];
        for prefix in ["", "bb", "x"] {
            for size in 1..=6 {
                let mut seen = Vec::new();
                let mut token: Option<String> = None;
                loop {
                    let all = buckets(&names);
                    let (found, next) =
                        page(all, prefix, token.as_deref(), Some(size)).expect("valid");
                    seen.extend(found.into_iter().map(|b| b.name.as_str().to_owned()));
                    token = next;
                    if token.is_none() {
                        break;
                    }
                }
                let expected: Vec<_> = names.iter().filter(|n| n.starts_with(prefix)).collect();
                assert_eq!(seen.iter().collect::<Vec<_>>(), expected);
            }
        }
        assert!(page(buckets(&names), "", None, Some(0)).is_err());
        assert!(page(buckets(&names), "", Some("?"), None).is_err());
    }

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

    /// A bucket is created only if the client asks for the region of this gateway.
    /// Method: a table of locations.
    #[test]
    fn locations_must_be_ours() {
        for (region, is_configured, location, accepted) in [
            ("eu-1", true, "", true),
            ("eu-1", true, "eu-1", true),
            ("eu-1", true, "us-east-1", false),
            ("eu-1", false, "us-east-1", true),
            ("eu-1", false, "eu-2", false),
            ("us-east-1", false, "eu-1", false),
            ("eu-west-1", true, "EU", true),
            ("eu-1", true, "EU", false),
        ] {
            assert_eq!(
                is_here(region, is_configured, location),
                accepted,
                "{region} {location}"
            );
        }
    }
}
