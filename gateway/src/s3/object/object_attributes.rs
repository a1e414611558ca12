//! GetObjectAttributes: the size, ETag, checksums and parts of an object.

use crate::auth::action::{
    GET_OBJECT, GET_OBJECT_ATTRIBUTES, GET_OBJECT_VERSION, GET_OBJECT_VERSION_ATTRIBUTES, versioned,
};
use crate::checksum;
use crate::error_details::invalid_argument;
use crate::s3::call::{Call, MAX_ATTEMPTS};
use crate::s3::gate::{Access, Change, Need};
use crate::s3::protocol::checksum_fields::fill_checksums;
use crate::s3::protocol::customer_key::{CustomerKey, OBJECT_KEY};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::timestamp;
use crate::s3::protocol::paging::page_limit;
use crate::s3::protocol::part_number::parse_part_marker;
use crate::s3::protocol::response::{Response, WithHeaders, xml};
use client::{GetError, ObjectHead};
use http::header::LAST_MODIFIED;
use messages::metadata::{LookupRange, PartPage};
use s3s::dto::{
    Checksum as ShownChecksum, ChecksumType, ETag, GetObjectAttributesOutput,
    GetObjectAttributesParts, ObjectAttributes, ObjectPart, StorageClass,
};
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
                Ok(listed) => Some(parts_output(listed, &head, page)),
                // Only the number of parts is known of an older version.
                Err(GetError::NoSuchUpload) if permit.version().is_some() => {
                    Some(GetObjectAttributesParts {
                        total_parts_count: i32::try_from(head.parts).ok(),
                        ..Default::default()
                    })
                }
                Err(GetError::NoSuchUpload) => continue,
                Err(error) => return Err(error.to_s3()),
            },
        };
        let response = xml(&requested.output(&head, parts))?;
        return Ok(response
            .with_date(LAST_MODIFIED, Some(&timestamp(head.modified)))
            .with_version(head.name));
    }
    Err(S3ErrorCode::OperationAborted.into())
}

fn parts_output(listed: PartPage, head: &ObjectHead, page: PartsRange) -> GetObjectAttributesParts {
    let last = listed.parts.last().map_or(page.after, |part| part.number);
    // A part can have more checksums than the object. Only those are shown that the object has, too.
    let checksums = &head.attributes.checksums;
    let object_has = |algorithm| checksums.iter().any(|sum| sum.algorithm == algorithm);
    let parts = listed.parts.iter().map(|part| {
        let mut shown = ObjectPart {
            part_number: i32::try_from(part.number).ok(),
            size: i64::try_from(part.length.get()).ok(),
            ..Default::default()
        };
        let checksums = part.checksums.iter();
        fill_checksums(
            &mut shown,
            checksums.filter(|sum| object_has(sum.algorithm)),
            0,
        );
        shown
    });
    GetObjectAttributesParts {
        is_truncated: Some(listed.truncated),
        max_parts: Some(page.limit),
        part_number_marker: i32::try_from(page.after).ok(),
        next_part_number_marker: i32::try_from(last).ok(),
        parts: Some(parts.collect()),
        total_parts_count: i32::try_from(head.parts).ok(),
    }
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

    fn output(
        self,
        head: &ObjectHead,
        object_parts: Option<GetObjectAttributesParts>,
    ) -> GetObjectAttributesOutput {
        let sums = &head.attributes.checksums;
        let checksum = sums.first().filter(|_| self.checksum).map(|first| {
            let mut shown = ShownChecksum {
                checksum_type: Some(ChecksumType::from_static(checksum::kind_name(first.kind))),
                ..Default::default()
            };
            fill_checksums(&mut shown, sums, head.parts);
            shown
        });
        let class = || StorageClass::from_static(head.attributes.storage_class.name());
        GetObjectAttributesOutput {
            checksum,
            object_size: self
                .size
                .then(|| i64::try_from(head.length.get()).unwrap_or(i64::MAX)),
            e_tag: self
                .etag
                .then(|| ETag::Strong(head.attributes.etag.clone())),
            storage_class: self.storage_class.then(class),
            object_parts,
            ..Default::default()
        }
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
