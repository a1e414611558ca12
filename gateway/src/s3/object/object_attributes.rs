//! GetObjectAttributes: the size, ETag, checksums and parts of an object.

use crate::auth::action::{
    GET_OBJECT, GET_OBJECT_ATTRIBUTES, GET_OBJECT_VERSION, GET_OBJECT_VERSION_ATTRIBUTES, versioned,
};
use crate::error_details::invalid_argument;
use crate::s3::call::{Call, MAX_ATTEMPTS};
use crate::s3::gate::{Access, Change, Need};
use crate::s3::protocol::checksum_fields::{write_object_checksums, write_part_checksums};
use crate::s3::protocol::customer_key::{CustomerKey, OBJECT_KEY};
use crate::s3::protocol::document::{NAMESPACE, XmlWriter};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::paging::page_limit;
use crate::s3::protocol::part_number::parse_part_marker;
use crate::s3::protocol::response::{Response, WithHeaders, xml_with};
use client::{GetError, ObjectHead};
use http::header::LAST_MODIFIED;
use messages::metadata::{LookupRange, PartPage};
use s3s::dto::ObjectAttributes;
use s3s::xml::SerResult;
use s3s::{S3ErrorCode, S3Result, s3_error};

/// The attributes that a request asks for.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
struct RequestedAttributes {
    checksum: bool,
    etag: bool,
    parts: bool,
    size: bool,
    storage_class: bool,
}

/// The parts that a request asks for.
#[derive(Clone, Copy)]
struct PartsRange {
    after: u32,
    limit: i32,
}

pub(crate) async fn get(call: &Call) -> S3Result<Response> {
    let (request, object) = (&call.request, call.object()?);
    let requested = RequestedAttributes::parse(&request.header_list("x-amz-object-attributes")?)?;
    let page = PartsRange {
        after: parse_part_marker(request.parsed_header("x-amz-part-number-marker")?)?,
        limit: page_limit(request.parsed_header("x-amz-max-parts")?, "max-parts")?,
    };
    let reading = versioned(GET_OBJECT, GET_OBJECT_VERSION, object.version);
    let own = versioned(
        GET_OBJECT_ATTRIBUTES,
        GET_OBJECT_VERSION_ATTRIBUTES,
        object.version,
    );
    let permit = call.permit(Access::new(reading, object)).await?;
    permit
        .require(own, &Change::default(), Need::NoDenial)
        .await?;
    let customer = CustomerKey::of(&OBJECT_KEY, request)?;
    for _ in 0..MAX_ATTEMPTS {
        let head = permit.head(LookupRange::Nothing).await;
        let head = head.map_err(|error| error.to_s3_for(permit.version()))?;
        CustomerKey::check(customer.as_ref(), head.attributes.encryption.as_ref())?;
        let parts = match requested.parts && head.parts > 0 {
            false => None,
            true => match permit
                .parts(&head, page.after, page.limit.unsigned_abs())
                .await
            {
                Ok(listed) => Some((listed, page)),
                // Only the number of parts is known of an older version.
                Err(GetError::NoSuchUpload) if permit.version().is_some() => None,
                Err(GetError::NoSuchUpload) => continue,
                Err(error) => return Err(error.to_s3()),
            },
        };
        let response = xml_with(|xml| {
            xml.element_with_ns("GetObjectAttributesResponse", NAMESPACE, |xml| {
                requested.write(xml, &head, parts)
            })
        })?;
        return Ok(response
            .with_date(LAST_MODIFIED, Some(&timestamp(head.modified)))
            .with_version(head.name));
    }
    Err(S3ErrorCode::OperationAborted.into())
}

fn write_parts(
    xml: &mut XmlWriter<'_>,
    listed: &PartPage,
    head: &ObjectHead,
    page: PartsRange,
) -> SerResult {
    let last = listed.parts.last().map_or(page.after, |part| part.number);
    xml.content("IsTruncated", &listed.truncated)?;
    xml.content("MaxParts", &page.limit)?;
    xml.content("NextPartNumberMarker", &i64::from(last))?;
    xml.content("PartNumberMarker", &i64::from(page.after))?;
    // A part can have more checksums than the object. Only those are shown that the object has, too.
    let checksums = &head.attributes.checksums;
    let object_has = |algorithm| checksums.iter().any(|sum| sum.algorithm == algorithm);
    listed.parts.iter().try_for_each(|part| {
        xml.element("Part", |xml| {
            let checksums = part.checksums.iter();
            write_part_checksums(xml, checksums.filter(|sum| object_has(sum.algorithm)))?;
            xml.content("PartNumber", &i64::from(part.number))?;
            xml.content("Size", &part.length.get().to_string())
        })
    })
}

impl RequestedAttributes {
    /// Reads the names in `x-amz-object-attributes`.
    fn parse(names: &[&str]) -> S3Result<Self> {
        if names.is_empty() {
            return Err(s3_error!(
                InvalidRequest,
                "The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty"
            ));
        }
        let mut requested = Self::default();
        for name in names {
            let field = match *name {
                ObjectAttributes::CHECKSUM => &mut requested.checksum,
                ObjectAttributes::ETAG => &mut requested.etag,
                ObjectAttributes::OBJECT_PARTS => &mut requested.parts,
                ObjectAttributes::OBJECT_SIZE => &mut requested.size,
                ObjectAttributes::STORAGE_CLASS => &mut requested.storage_class,
                _ => {
                    return Err(invalid_argument(
                        "x-amz-object-attributes",
                        "Invalid attribute name specified.",
                    ));
                }
            };
            *field = true;
        }
        Ok(requested)
    }

    fn write(
        self,
        xml: &mut XmlWriter<'_>,
        head: &ObjectHead,
        parts: Option<(PartPage, PartsRange)>,
    ) -> SerResult {
        let sums = &head.attributes.checksums;
        if self.checksum && !sums.is_empty() {
            xml.element("Checksum", |xml| {
                write_object_checksums(xml, sums, head.parts)
            })?;
        }
        if self.etag {
            // Without quotes, unlike in all other documents.
            xml.content("ETag", &head.attributes.etag)?;
        }
        if self.parts && head.parts > 0 {
            xml.element("ObjectParts", |xml| {
                if let Some((listed, page)) = parts {
                    write_parts(xml, &listed, head, page)?;
                }
                xml.content("PartsCount", &i64::from(head.parts))
            })?;
        }
        if self.size {
            xml.content("ObjectSize", &head.length.get().to_string())?;
        }
        if self.storage_class {
            xml.content("StorageClass", head.attributes.storage_class.name())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Attributes are read however the list is sent. An unknown name is refused.
    /// Method: a table of headers.
    #[test]
    fn attributes_are_listed() {
        let of = |headers: &[&'static str]| {
            let name = "x-amz-object-attributes";
            let headers: Vec<_> = headers.iter().map(|value| (name, *value)).collect();
            let request = crate::s3::protocol::request::Request::example("/", &headers);
            RequestedAttributes::parse(&request.header_list(name).expect("text")).ok()
        };
        let both = RequestedAttributes {
            etag: true,
            size: true,
            ..RequestedAttributes::default()
        };
        assert_eq!(of(&["ETag,ObjectSize"]), Some(both));
        assert_eq!(of(&["ObjectSize, ETag"]), Some(both));
        assert_eq!(of(&["ETag", "ObjectSize"]), Some(both));
        for bad in ["", "etag", "ETag,,ObjectSize", "ETag,Owner"] {
            assert_eq!(of(&[bad]), None, "{bad}");
        }
    }
}
