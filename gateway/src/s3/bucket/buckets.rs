//! Buckets: ListBuckets, HeadBucket, GetBucketLocation, DeleteBucket, and ReleaseBucket.

use crate::auth::action::{
    DELETE_BUCKET, GET_BUCKET_LOCATION, LIST_ALL_MY_BUCKETS, LIST_BUCKET, PUT_BUCKET_POLICY,
};
use crate::auth::region::{DEFAULT_REGION, is_here};
use crate::error_details::invalid_argument;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Change, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::response::{self, Response, WithHeaders, no_content, ok};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use messages::metadata::Bucket;
use s3s::S3Result;
use s3s::dto::{BucketLocationConstraint, GetBucketLocationOutput, ListBucketsOutput};

/// Buckets on a page, unless the client asks for fewer.
const MAX_PAGE_BUCKETS: usize = 10_000;

pub(crate) async fn list(call: &Call) -> S3Result<Response> {
    let (request, gate) = (&call.request, &call.gate);
    let permit = gate
        .permit_in_account(LIST_ALL_MY_BUCKETS, None, &Change::default(), &[])
        .await?;
    let (region, prefix) = (gate.region(), request.parameter("prefix")?);
    let is_elsewhere = |asked| !is_here(region, gate.configured_region().is_some(), asked);
    let own = match request
        .parameter("bucket-region")?
        .is_some_and(is_elsewhere)
    {
        true => Vec::new(),
        false => permit.own_buckets().await?,
    };
    let (token, max_buckets) = (
        request.parameter("continuation-token")?,
        request.parsed_parameter("max-buckets")?,
    );
    let (page, next) = page(own, prefix.unwrap_or_default(), token, max_buckets)?;
    let buckets = page.into_iter().map(|bucket| s3s::dto::Bucket {
        name: Some(bucket.name.into()),
        creation_date: Some(timestamp(bucket.created)),
        bucket_region: Some(region.to_owned()),
    });
    response::xml(&ListBucketsOutput {
        buckets: Some(buckets.collect()),
        continuation_token: next,
        owner: Some(permit.caller.owner()),
        prefix: prefix.map(|prefix| crate::xml::mask_control_characters(prefix.to_owned())),
    })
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

pub(crate) async fn head(call: &Call) -> S3Result<Response> {
    let permit = call.permit(Access::new(LIST_BUCKET, Whole)).await?;
    let profile = permit.bucket().profile;
    let profile = format!("{profile} {} {}", profile.class(), profile.cut());
    Ok(ok()
        .with("x-amz-bucket-region", Some(call.gate.region()))
        .with("x-strongroom-label-numbers", Some(&permit.bucket().label))
        .with("x-strongroom-profile", Some(profile.as_str())))
}

pub(crate) async fn location(call: &Call) -> S3Result<Response> {
    call.permit(Access::new(GET_BUCKET_LOCATION, Whole)).await?;
    let region = call.gate.region();
    let named = (region != DEFAULT_REGION).then(|| region.to_owned());
    response::xml(&GetBucketLocationOutput {
        location_constraint: named.map(BucketLocationConstraint::from),
    })
}

pub(crate) async fn delete(call: &Call) -> S3Result<Response> {
    let permit = call.permit(Access::new(DELETE_BUCKET, Whole)).await?;
    permit.delete().await.map_err(ToS3::to_s3)?;
    Ok(no_content())
}

/// Opens a bucket again that a restore has closed to everybody but its owner.
pub(crate) async fn release(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(PUT_BUCKET_POLICY.for_owner(), Whole))
        .await?;
    permit.release().await.map_err(ToS3::to_s3)?;
    Ok(no_content())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::s3::protocol::request::bucket_name;
    use messages::metadata::WallTime;
    use types::profile::DiskClass;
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
            has_marks: false,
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
}
