//! ListObjectVersions: pages of the versions and delete markers of a bucket, by key, and the newest of a key first.
//!
//! In an unversioned bucket, each object is its own only version. So the metadata service lists the objects there.
//!
//! The marker of the next page is the id of the last version, also that of a null version. So the next page begins in
//! the right place after a client has deleted everything on this one.
//!
//! S3 writes versions and delete markers in the order of the listing, and clients of MinIO rely on it. s3s would write
//! all delete markers first. So the document is written here.

use super::entry::EntryFormat;
use super::list::ListRequest;
use crate::auth::action::LIST_BUCKET_VERSIONS;
use crate::error_details::invalid_argument;
use crate::s3::access_lists::Owners;
use crate::s3::call::Call;
use crate::s3::protocol::document::NAMESPACE;
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::paging::KeyEncoding;
use crate::s3::protocol::response::{self, Response};
use crate::s3::protocol::version::parse_version;
use crate::s3::protocol::version_headers::version_text;
use messages::metadata::{
    ListEntry, ListPage, ObjectVersion, VersionEntry, VersionPage, VersionPosition, Versioning,
};
use s3s::S3Result;
use s3s::dto::{ListObjectVersionsOutput, Object};
use s3s::xml::{SerResult, Serialize, SerializeContent, Serializer};
use std::io::Write;
use types::VersionId;

pub(crate) async fn list(call: &Call) -> S3Result<Response> {
    let (key_marker, version_marker) = (
        call.request.text("key-marker")?,
        call.request.text("version-id-marker")?,
    );
    let after = parse_markers(key_marker.as_deref(), version_marker.as_deref())?;
    let list = ListRequest::of(call, LIST_BUCKET_VERSIONS).await?;
    let (permit, encoding, limit) = (&list.permit, list.encoding, list.limit.unsigned_abs());
    let page = match permit.bucket().versioning {
        Versioning::Unversioned => permit
            .objects(after.map(|position| position.key), limit)
            .await
            .map(only_versions),
        _ => permit.versions(after, limit).await,
    };
    let page = page.map_err(ToS3::to_s3)?;
    let owners = Owners::find(permit, page.entries.iter().filter_map(owner_of).collect()).await?;
    let listing = Listing::new(page, encoding, &owners);
    let fields = ListObjectVersionsOutput {
        name: Some(permit.bucket().name.to_string()),
        prefix: Some(encoding.write(list.prefix())),
        delimiter: list.shown_delimiter(),
        key_marker: Some(encoding.write(key_marker.unwrap_or_default())),
        version_id_marker: Some(version_marker.unwrap_or_default()),
        max_keys: Some(list.limit),
        encoding_type: encoding.name(),
        ..listing.fields
    };
    response::xml(&Listing { fields, ..listing })
}

/// The document of a response.
struct Listing {
    /// All fields except the versions and delete markers.
    fields: ListObjectVersionsOutput,
    /// Versions and delete markers, in order.
    entries: Vec<ListedVersion>,
}

struct ListedVersion {
    /// The name of its element.
    element: &'static str,
    version: ObjectVersion,
    current: bool,
    /// The fields that listings of objects have, too. A delete marker has only some.
    object: Object,
}

impl Serialize for Listing {
    fn serialize<W: Write>(&self, xml: &mut Serializer<W>) -> SerResult {
        xml.content_with_ns("ListVersionsResult", NAMESPACE, self)
    }
}

impl SerializeContent for Listing {
    fn serialize_content<W: Write>(&self, xml: &mut Serializer<W>) -> SerResult {
        self.fields.serialize_content(xml)?;
        let mut entries = self.entries.iter();
        entries.try_for_each(|entry| xml.content(entry.element, entry))
    }
}

impl SerializeContent for ListedVersion {
    fn serialize_content<W: Write>(&self, xml: &mut Serializer<W>) -> SerResult {
        xml.content("IsLatest", &self.current)?;
        self.object.serialize_content(xml)?;
        xml.content("VersionId", &version_text(self.version))
    }
}

/// Reads where a listing goes on.
///
/// # Errors
/// A version is named without its key, or no version can have its id.
fn parse_markers(key: Option<&str>, version: Option<&str>) -> S3Result<Option<VersionPosition>> {
    match (key, parse_version(version)?) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(invalid_argument(
            "version-id-marker",
            "A version-id marker cannot be specified without a key marker.",
        )),
        (Some(key), version) => Ok(Some(VersionPosition {
            key: key.to_owned(),
            version,
        })),
    }
}

/// The owner of a version, if it is not the owner of the bucket.
fn owner_of(entry: &VersionEntry) -> Option<&str> {
    match entry {
        VersionEntry::Object { owner, .. } => owner.as_deref(),
        _ => None,
    }
}

/// The objects of an unversioned bucket as versions.
fn only_versions(page: ListPage) -> VersionPage {
    let entries = page.entries.into_iter().map(|entry| match entry {
        ListEntry::CommonPrefix(prefix) => VersionEntry::CommonPrefix(prefix),
        ListEntry::Object {
            key,
            length,
            modified,
            etag,
            checksums,
            owner,
            storage_class,
            ..
        } => VersionEntry::Object {
            key,
            version: ObjectVersion::Null,
            current: true,
            length,
            modified,
            etag,
            checksums,
            owner,
            storage_class,
        },
    });
    VersionPage {
        entries: entries.collect(),
        truncated: page.truncated,
        last: None,
    }
}

impl Listing {
    /// The entries of a page, and the fields that depend on it.
    fn new(page: VersionPage, encoding: KeyEncoding, owners: &Owners) -> Self {
        let last = page.entries.last().filter(|_| page.truncated);
        let (next_key, next_version) = match last.and_then(|last| position(last, page.last)) {
            Some(VersionPosition { key, version }) => (Some(encoding.write(key)), version),
            None => (None, None),
        };
        let format = EntryFormat {
            encoding,
            owners: Some(owners),
        };
        let mut entries = Vec::new();
        let mut prefixes = Vec::new();
        for entry in page.entries {
            match entry {
                VersionEntry::CommonPrefix(prefix) => prefixes.push(format.common_prefix(prefix)),
                VersionEntry::DeleteMarker {
                    key,
                    version,
                    current,
                    modified,
                } => entries.push(ListedVersion {
                    element: "DeleteMarker",
                    version,
                    current,
                    object: format.name(key, modified, None),
                }),
                VersionEntry::Object {
                    key,
                    version,
                    current,
                    length,
                    modified,
                    etag,
                    checksums,
                    owner,
                    storage_class,
                } => {
                    let named = format.name(key, modified, owner.as_deref());
                    entries.push(ListedVersion {
                        element: "Version",
                        version,
                        current,
                        object: format.object(named, length, etag, &checksums, storage_class),
                    });
                }
                _ => {}
            }
        }
        let fields = ListObjectVersionsOutput {
            is_truncated: Some(page.truncated),
            next_key_marker: next_key,
            next_version_id_marker: next_version.map(version_text),
            common_prefixes: Some(prefixes),
            ..Default::default()
        };
        Self { fields, entries }
    }
}

/// The position after which the next page begins, if this entry is the last of its page and has this id.
fn position(entry: &VersionEntry, id: Option<VersionId>) -> Option<VersionPosition> {
    match entry {
        VersionEntry::CommonPrefix(prefix) => Some(VersionPosition {
            key: prefix.clone(),
            version: None,
        }),
        VersionEntry::Object { key, version, .. }
        | VersionEntry::DeleteMarker { key, version, .. } => Some(VersionPosition {
            key: key.as_str().to_owned(),
            version: Some(id.map_or(*version, ObjectVersion::Id)),
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::s3::protocol::document::serialize;
    use messages::metadata::WallTime;
    use s3s::dto::Owner;
    use types::ObjectKey;
    use types::size::ByteCount;

    const ID: ObjectVersion = ObjectVersion::Id(VersionId::new([0xab; 16]));

    fn key(text: &str) -> ObjectKey {
        ObjectKey::try_from(text.to_owned()).expect("a key")
    }

    fn object(text: &str, version: ObjectVersion) -> VersionEntry {
        VersionEntry::Object {
            key: key(text),
            version,
            current: false,
            length: ByteCount::new(3),
            modified: WallTime(1500),
            etag: "e".into(),
            checksums: Vec::new(),
            owner: None,
            storage_class: Default::default(),
        }
    }

    fn marker(text: &str, version: ObjectVersion) -> VersionEntry {
        VersionEntry::DeleteMarker {
            key: key(text),
            version,
            current: true,
            modified: WallTime(1500),
        }
    }

    /// The markers of a truncated page lead to the position after its last entry.
    /// Method: pages that end with each kind of entry, with and without its id; send their markers back.
    #[test]
    fn truncated_pages_name_their_last_entry() {
        let owner = Owners::only(Owner::default());
        let null = ObjectVersion::Null;
        let id = VersionId::new([0xcd; 16]);
        for (last, id, key, version) in [
            (object("b", ID), None, "b", Some(ID)),
            (object("b", null), None, "b", Some(null)),
            (
                object("b", null),
                Some(id),
                "b",
                Some(ObjectVersion::Id(id)),
            ),
            (marker("b", ID), None, "b", Some(ID)),
            (
                marker("b", null),
                Some(id),
                "b",
                Some(ObjectVersion::Id(id)),
            ),
            (VersionEntry::CommonPrefix("b/".into()), None, "b/", None),
        ] {
            let page = |truncated| VersionPage {
                entries: vec![object("a", ID), last.clone()],
                truncated,
                last: id,
            };
            let output = Listing::new(page(true), KeyEncoding::Plain, &owner).fields;
            let next = output.next_key_marker.as_deref();
            let position = parse_markers(next, output.next_version_id_marker.as_deref());
            let position = position.expect("well-formed").expect("there is more");
            assert_eq!((position.key.as_str(), position.version), (key, version));
            let output = Listing::new(page(false), KeyEncoding::Plain, &owner).fields;
            assert_eq!(output.next_key_marker, None);
            assert_eq!(output.next_version_id_marker, None);
        }
    }

    /// The document has versions and delete markers in the order of the page.
    /// Method: a version between two delete markers, and a common prefix.
    #[test]
    fn entries_stay_in_order() {
        let page = VersionPage {
            entries: vec![
                marker("a b", ID),
                object("a b", ObjectVersion::Null),
                marker("c", ObjectVersion::Null),
                VersionEntry::CommonPrefix("d e/".into()),
            ],
            truncated: false,
            last: None,
        };
        let document = serialize(&Listing::new(
            page,
            KeyEncoding::Url,
            &Owners::only(Owner::default()),
        ));
        let document = String::from_utf8(document.expect("XML").into()).expect("text");
        let id = "<VersionId>abababababababababababababababab</VersionId>";
        let mut at = 0;
        for piece in [
            "<ListVersionsResult xmlns=",
            "<CommonPrefixes><Prefix>d%20e/</Prefix></CommonPrefixes>",
            "<DeleteMarker><IsLatest>true</IsLatest><Key>a%20b</Key>",
            id,
            "</DeleteMarker><Version>",
            "<Key>a%20b</Key>",
            "<VersionId>null</VersionId></Version><DeleteMarker>",
            "<Key>c</Key>",
            "</DeleteMarker></ListVersionsResult>",
        ] {
            let found = document[at..].find(piece);
            at += found.unwrap_or_else(|| panic!("{piece} is missing in {document}"));
        }
    }

    /// A listing goes on after a key, or after one of its versions.
    /// Method: a table of markers.
    #[test]
    fn markers_are_checked() {
        for (key, version, fits) in [
            (None, None, true),
            (Some("k"), None, true),
            (Some("k"), Some("null"), true),
            (Some("k"), Some("abababababababababababababababab"), true),
            (None, Some("null"), false),
            (Some("k"), Some("3HL4kqtJvjVBH40Nrjfkd"), false),
        ] {
            let parsed = parse_markers(key, version);
            assert_eq!(parsed.is_ok(), fits, "{key:?} {version:?}");
        }
    }
}
