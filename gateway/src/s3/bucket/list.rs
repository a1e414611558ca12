//! ListObjectsV2 and ListObjects: pages of a bucket, in byte order of the keys.
//!
//! The metadata service finds the entries. This file turns a request into a [`ListObjects`] call, and its page into a
//! response. [`ContinuationTokens`] say where the next page begins.

use super::continuation_token::{ContinuationTokens, TokenVersion};
use super::entry::EntryFormat;
use crate::auth::action::LIST_BUCKET;
use crate::s3::Adapter;
use crate::s3::access::Owners;
use crate::s3::error::{ToS3, invalid_argument};
use crate::s3::paging::{KeyEncoding, MAX_PAGE_ENTRIES, page_limit};
use http::Extensions;
use s3s::dto::{
    CommonPrefix, ListObjectsInput, ListObjectsOutput, ListObjectsV2Input, ListObjectsV2Output,
    Object, OptionalObjectAttributes,
};
use s3s::{S3Request, S3Response, S3Result};
use types::wire::metadata::{Bucket, ListEntry, ListObjects, ListPage};

/// The only optional attribute of S3. Nothing is archived here, so no object has it.
const RESTORE_STATUS: &str = "RestoreStatus";

/// What both operations ask for.
struct ListRequest {
    prefix: Option<String>,
    delimiter: Option<String>,
    after: Option<String>,
    limit: i32,
}

/// What both operations answer.
struct ListResponse {
    objects: Vec<Object>,
    prefixes: Vec<CommonPrefix>,
    /// The last entry, if there are more pages.
    last: Option<String>,
}

pub(in crate::s3) async fn list_v2(
    adapter: &Adapter,
    request: S3Request<ListObjectsV2Input>,
) -> S3Result<S3Response<ListObjectsV2Output>> {
    let input = request.input;
    let encoding = KeyEncoding::of(input.encoding_type.as_ref())?;
    let limit = page_limit(input.max_keys, "maxKeys")?;
    check_optional_attributes(input.optional_object_attributes.as_deref())?;
    let bucket = adapter
        .bucket(
            &request.extensions,
            LIST_BUCKET.on_bucket(),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    let shows_owners = (input.fetch_owner == Some(true)).then_some(&request.extensions);
    let delimiter = input.delimiter.filter(|text| !text.is_empty());
    let named = (bucket.id, bucket.name.as_str());
    let tokens = ContinuationTokens::new(named, input.prefix.as_deref(), delimiter.as_deref());
    let after = match input.continuation_token.as_deref() {
        None | Some("") => input.start_after.clone(),
        Some(token) => Some(tokens.read(token, TokenVersion::in_use(adapter).await?)?),
    };
    let query = ListRequest {
        prefix: input.prefix.clone(),
        delimiter: delimiter.clone(),
        after,
        limit,
    };
    let page = list_page(adapter, &bucket, query, encoding, shows_owners).await?;
    let count = page.objects.len() + page.prefixes.len();
    let next_continuation_token = match &page.last {
        Some(last) => Some(tokens.write(last, TokenVersion::in_use(adapter).await?)),
        None => None,
    };
    Ok(S3Response::new(ListObjectsV2Output {
        name: Some(bucket.name.into()),
        prefix: Some(encoding.write(input.prefix.unwrap_or_default())),
        delimiter: delimiter.map(|text| encoding.write(text)),
        max_keys: Some(limit),
        key_count: Some(i32::try_from(count).unwrap_or(MAX_PAGE_ENTRIES)),
        continuation_token: input.continuation_token,
        start_after: input.start_after.map(|text| encoding.write(text)),
        encoding_type: input.encoding_type,
        is_truncated: Some(page.last.is_some()),
        next_continuation_token,
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        ..Default::default()
    }))
}

pub(in crate::s3) async fn list_v1(
    adapter: &Adapter,
    request: S3Request<ListObjectsInput>,
) -> S3Result<S3Response<ListObjectsOutput>> {
    let input = request.input;
    let encoding = KeyEncoding::of(input.encoding_type.as_ref())?;
    let limit = page_limit(input.max_keys, "maxKeys")?;
    check_optional_attributes(input.optional_object_attributes.as_deref())?;
    let bucket = adapter
        .bucket(
            &request.extensions,
            LIST_BUCKET.on_bucket(),
            input.bucket,
            input.expected_bucket_owner,
        )
        .await?;
    let delimiter = input.delimiter.filter(|text| !text.is_empty());
    let query = ListRequest {
        prefix: input.prefix.clone(),
        delimiter: delimiter.clone(),
        after: input.marker.clone(),
        limit,
    };
    let shows_owners = Some(&request.extensions);
    let page = list_page(adapter, &bucket, query, encoding, shows_owners).await?;
    // Without a delimiter, clients use the last key as marker, and S3 does not repeat it.
    let truncated = page.last.is_some();
    let next = page.last.filter(|_| delimiter.is_some());
    Ok(S3Response::new(ListObjectsOutput {
        name: Some(bucket.name.into()),
        prefix: Some(encoding.write_sparingly(input.prefix.unwrap_or_default())),
        marker: Some(encoding.write(input.marker.unwrap_or_default())),
        delimiter: delimiter.map(|text| encoding.write(text)),
        max_keys: Some(limit),
        encoding_type: input.encoding_type,
        is_truncated: Some(truncated),
        next_marker: next.map(|last| encoding.write(last)),
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        ..Default::default()
    }))
}

/// `shows_owners`: the extensions of a request that wants to see the owners of the objects.
async fn list_page(
    adapter: &Adapter,
    bucket: &Bucket,
    query: ListRequest,
    encoding: KeyEncoding,
    shows_owners: Option<&Extensions>,
) -> S3Result<ListResponse> {
    let some = |text: Option<String>| text.filter(|text| !text.is_empty());
    let page = adapter
        .client
        .list(ListObjects {
            bucket: bucket.id,
            prefix: query.prefix.unwrap_or_default(),
            delimiter: query.delimiter,
            after: some(query.after),
            limit: query.limit.unsigned_abs(),
        })
        .await
        .map_err(ToS3::to_s3)?;
    let owners = match shows_owners {
        Some(request) => {
            let named = page.entries.iter().filter_map(owner_of);
            Some(adapter.owners(request, bucket, named).await?)
        }
        None => None,
    };
    Ok(to_response(page, encoding, owners.as_ref()))
}

fn to_response(page: ListPage, encoding: KeyEncoding, owners: Option<&Owners>) -> ListResponse {
    let last = page.entries.last().filter(|_| page.truncated);
    let last = last.map(|entry| match entry {
        ListEntry::Object { key, .. } => key.as_str().to_owned(),
        ListEntry::CommonPrefix(prefix) => prefix.clone(),
    });
    let format = EntryFormat { encoding, owners };
    let mut objects = Vec::new();
    let mut prefixes = Vec::new();
    for entry in page.entries {
        match entry {
            ListEntry::CommonPrefix(prefix) => prefixes.push(format.common_prefix(prefix)),
            ListEntry::Object {
                key,
                length,
                modified,
                etag,
                checksums,
                owner,
            } => {
                let named = format.name(key, modified, owner.as_deref());
                objects.push(format.object(named, length, etag, &checksums));
            }
        }
    }
    ListResponse {
        objects,
        prefixes,
        last,
    }
}

/// The owner of an object, if it is not the owner of the bucket.
fn owner_of(entry: &ListEntry) -> Option<&str> {
    match entry {
        ListEntry::Object { owner, .. } => owner.as_deref(),
        ListEntry::CommonPrefix(_) => None,
    }
}

/// Checks the names of optional attributes.
pub(super) fn check_optional_attributes(
    asked: Option<&[OptionalObjectAttributes]>,
) -> S3Result<()> {
    let names = asked.unwrap_or_default().iter();
    let mut names = names.flat_map(|names| names.as_str().split(','));
    if names.all(|name| name.trim() == RESTORE_STATUS) {
        return Ok(());
    }
    Err(invalid_argument(
        "x-amz-optional-object-attributes",
        "Invalid attribute name specified",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::ObjectKey;
    use types::size::ByteCount;
    use types::wire::metadata::WallTime;

    fn object(key: &str) -> ListEntry {
        ListEntry::Object {
            key: ObjectKey::try_from(key.to_owned()).expect("a key"),
            length: ByteCount::new(3),
            modified: WallTime(1500),
            etag: "e".into(),
            checksums: Vec::new(),
            owner: None,
        }
    }

    /// A truncated page names its last entry, after which the next page begins.
    /// Method: pages that end with an object and with a common prefix; the last page of a listing.
    #[test]
    fn truncated_pages_name_their_last_entry() {
        for last in ["a\u{1}/ä+%2F", "🗄", "x"] {
            for entry in [object(last), ListEntry::CommonPrefix(last.to_owned())] {
                let page = ListPage {
                    entries: vec![object("a"), entry],
                    truncated: true,
                };
                let page = to_response(page, KeyEncoding::Url, None);
                assert_eq!(page.last.as_deref(), Some(last));
            }
        }
        let page = ListPage {
            entries: vec![object("a")],
            truncated: false,
        };
        assert!(to_response(page, KeyEncoding::Plain, None).last.is_none());
    }

    /// Unknown optional attributes are refused.
    /// Method: a table of headers.
    #[test]
    fn optional_attributes_are_known() {
        for (names, known) in [
            (&[][..], true),
            (&["RestoreStatus"], true),
            (&["RestoreStatus", "RestoreStatus"], true),
            (&["RestoreStatus, RestoreStatus"], true),
            (&["Colour"], false),
            (&["RestoreStatus,Colour"], false),
        ] {
            let asked = names
                .iter()
                .map(|name| OptionalObjectAttributes::from_static(name));
            let asked: Vec<_> = asked.collect();
            assert_eq!(
                check_optional_attributes(Some(&asked)).is_ok(),
                known,
                "{names:?}"
            );
        }
    }
}
