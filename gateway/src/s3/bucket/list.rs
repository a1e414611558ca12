//! ListObjectsV2 and ListObjects: pages of a bucket, in byte order of the keys.
//!
//! The metadata service finds the entries. This file turns a request into a call, and its page into a
//! response. [`ContinuationTokens`] say where the next page begins.

use super::continuation_token::ContinuationTokens;
use super::entry::EntryFormat;
use crate::auth::action::{Action, LIST_BUCKET};
use crate::error_details::invalid_argument;
use crate::s3::access_lists::Owners;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Listing, Permit};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::paging::{KeyEncoding, MAX_PAGE_ENTRIES, page_limit};
use crate::s3::protocol::response::{self, Response};
use crate::xml;
use messages::metadata::{ListEntry, ListPage};
use s3s::S3Result;
use s3s::dto::{CommonPrefix, ListObjectsOutput, ListObjectsV2Output, Object};

/// The only optional attribute of S3. Nothing is archived here, so no object has it.
const RESTORE_STATUS: &str = "RestoreStatus";

/// A listing of objects or versions that is allowed.
pub(super) struct ListRequest {
    pub(super) permit: Permit<Listing>,
    pub(super) encoding: KeyEncoding,
    pub(super) limit: i32,
    /// A loader's indexes and states know a shard by the ETag from before any erasure.
    first_etags: bool,
}

/// What both operations answer.
struct ListResponse {
    objects: Vec<Object>,
    prefixes: Vec<CommonPrefix>,
    /// The last entry, if there are more pages.
    last: Option<String>,
}

pub(crate) async fn list_v2(call: &Call) -> S3Result<Response> {
    let request = &call.request;
    let (token, start_after) = (
        request.parameter("continuation-token")?,
        request.parameter("start-after")?,
    );
    let shows_owners = request.parsed_parameter("fetch-owner")?.unwrap_or(false);
    let list = ListRequest::of(call, LIST_BUCKET).await?;
    let (permit, encoding) = (&list.permit, list.encoding);
    let (
        bucket,
        Listing {
            prefix, delimiter, ..
        },
    ) = (permit.bucket(), permit.target());
    let delimiter = delimiter.as_deref().filter(|text| !text.is_empty());
    let tokens = ContinuationTokens::new(bucket.name.as_str(), prefix.as_deref(), delimiter);
    let after = match token {
        None | Some("") => request.text("start-after")?,
        Some(token) => Some(tokens.read(token)?),
    };
    let page = list.page(after, shows_owners).await?;
    let count = page.objects.len() + page.prefixes.len();
    let next_continuation_token = page.last.as_deref().map(|last| tokens.write(last));
    response::xml(&ListObjectsV2Output {
        name: Some(bucket.name.to_string()),
        prefix: Some(encoding.write(list.prefix())),
        delimiter: list.shown_delimiter(),
        max_keys: Some(list.limit),
        key_count: Some(i32::try_from(count).unwrap_or(MAX_PAGE_ENTRIES)),
        continuation_token: token.map(|token| xml::mask_control_characters(token.to_owned())),
        start_after: start_after.map(|text| encoding.write(text.to_owned())),
        encoding_type: encoding.name(),
        is_truncated: Some(page.last.is_some()),
        next_continuation_token,
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        ..Default::default()
    })
}

pub(crate) async fn list_v1(call: &Call) -> S3Result<Response> {
    let marker = call.request.text("marker")?;
    let list = ListRequest::of(call, LIST_BUCKET).await?;
    let page = list.page(marker.clone(), true).await?;
    let (encoding, delimiter) = (list.encoding, list.shown_delimiter());
    response::xml(&ListObjectsOutput {
        name: Some(list.permit.bucket().name.to_string()),
        prefix: Some(encoding.write_sparingly(list.prefix())),
        marker: Some(encoding.write(marker.unwrap_or_default())),
        max_keys: Some(list.limit),
        encoding_type: encoding.name(),
        is_truncated: Some(page.last.is_some()),
        // Without a delimiter, clients use the last key as marker, and S3 does not repeat it.
        next_marker: page
            .last
            .filter(|_| delimiter.is_some())
            .map(|last| encoding.write(last)),
        delimiter,
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        ..Default::default()
    })
}

impl ListRequest {
    pub(super) async fn of(call: &Call, action: Action) -> S3Result<Self> {
        let listing = call.listing("max-keys")?;
        check_optional_attributes(
            &call
                .request
                .header_list("x-amz-optional-object-attributes")?,
        )?;
        Ok(Self {
            encoding: KeyEncoding::of(call.request.parameter("encoding-type")?)?,
            limit: page_limit(listing.max_keys, "maxKeys")?,
            first_etags: call.request.header("x-strongroom-etags")? == Some("first"),
            permit: call.permit(Access::new(action, listing)).await?,
        })
    }

    pub(super) fn prefix(&self) -> String {
        self.permit.target().prefix.clone().unwrap_or_default()
    }

    pub(super) fn shown_delimiter(&self) -> Option<String> {
        let delimiter = self.permit.target().delimiter.clone();
        delimiter
            .filter(|text| !text.is_empty())
            .map(|text| self.encoding.write(text))
    }

    async fn page(&self, after: Option<String>, shows_owners: bool) -> S3Result<ListResponse> {
        let mut page = self
            .permit
            .objects(after, self.limit.unsigned_abs())
            .await
            .map_err(ToS3::to_s3)?;
        let owners = match shows_owners {
            true => Some(
                Owners::find(
                    &self.permit,
                    page.entries.iter().filter_map(owner_of).collect(),
                )
                .await?,
            ),
            false => None,
        };
        for entry in page.entries.iter_mut().filter(|_| self.first_etags) {
            if let ListEntry::Object {
                etag,
                first_etag: Some(first),
                ..
            } = entry
            {
                std::mem::swap(etag, first);
            }
        }
        Ok(to_response(page, self.encoding, owners.as_ref()))
    }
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
                storage_class,
                ..
            } => {
                let named = format.name(key, modified, owner.as_deref());
                objects.push(format.object(named, length, etag, &checksums, storage_class));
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
fn check_optional_attributes(names: &[&str]) -> S3Result<()> {
    if names.iter().all(|name| *name == RESTORE_STATUS) {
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
    use messages::metadata::WallTime;
    use types::ObjectKey;
    use types::size::ByteCount;

    fn object(key: &str) -> ListEntry {
        ListEntry::Object {
            key: ObjectKey::try_from(key.to_owned()).expect("a key"),
            length: ByteCount::new(3),
            modified: WallTime(1500),
            etag: "e".into(),
            first_etag: None,
            checksums: Vec::new(),
            owner: None,
            storage_class: Default::default(),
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
            let name = "x-amz-optional-object-attributes";
            let headers: Vec<_> = names.iter().map(|value| (name, *value)).collect();
            let request = crate::s3::protocol::request::Request::example("/", &headers);
            assert_eq!(
                check_optional_attributes(&request.header_list(name).expect("text")).is_ok(),
                known,
                "{names:?}"
            );
        }
    }
}
