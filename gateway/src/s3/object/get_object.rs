//! GetObject and HeadObject.
//!
//! The first bytes are read before the response begins, so that an unreadable object is answered with an error status.
//! If a read fails later, the connection is closed: there is no other way to tell a client that bytes are missing.

use super::object_stream::start_stream;
use super::{expiration, lock, part_checksums};
use crate::auth::action::{
    GET_OBJECT, GET_OBJECT_TAGGING, GET_OBJECT_VERSION, GET_OBJECT_VERSION_TAGGING, versioned,
};
use crate::checksum;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Change, Object, Permit};
use crate::s3::protocol::condition::{IfRange, ReadConditions};
use crate::s3::protocol::customer_key::{CustomerKey, OBJECT_KEY};
use crate::s3::protocol::encryption::insert_headers;
use crate::s3::protocol::error::{ToS3, range_not_satisfiable};
use crate::s3::protocol::headers::{ResponseOverrides, response_headers, timestamp};
use crate::s3::protocol::part_number::parse_part_number;
use crate::s3::protocol::range::{clamp_range, content_range, requested_range};
use crate::s3::protocol::response::{Response, WithHeaders, empty};
use client::{Download, GetError, ObjectHead};
use http::StatusCode;
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, LAST_MODIFIED};
use messages::metadata::LookupRange;
use messages::metadata::MetadataError;
use s3s::{S3Error, S3Result, s3_error};
use std::ops::Range;
use types::size::{ByteCount, ByteOffset};

/// Which bytes a request selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Selection {
    Whole,
    Range(LookupRange),
    /// The part with this number.
    Part(u32),
}

/// A read that is allowed.
struct ReadRequest {
    permit: Permit<Object>,
    selection: Selection,
    if_range: Option<IfRange>,
    conditions: ReadConditions,
    overrides: ResponseOverrides,
    checksums: bool,
    customer: Option<CustomerKey>,
}

pub(crate) async fn get(call: &Call) -> S3Result<Response> {
    call.gate.allow_recall();
    loop {
        match get_once(call).await {
            Err(error) => call.gate.begin_again_after(error).await?,
            done => return done,
        }
    }
}

pub(crate) async fn head(call: &Call) -> S3Result<Response> {
    call.gate.allow_recall();
    loop {
        match head_once(call).await {
            Err(error) => call.gate.begin_again_after(error).await?,
            done => return done,
        }
    }
}

async fn get_once(call: &Call) -> S3Result<Response> {
    let mut read = ReadRequest::new(call).await?;
    let mut found = read.download().await;
    let excluded = match found.as_ref().map(|found| &found.head.attributes.etag) {
        Ok(etag) => read.range_excludes(etag),
        // The version that the client knows may be longer than the current one.
        Err(GetError::RangeNotSatisfiable { .. }) => Box::pin(read.range_excludes_current()).await,
        Err(_) => false,
    };
    if excluded {
        read.selection = Selection::Whole;
        found = read.download().await;
    }
    let found = found.and_then(|mut download| {
        read.as_pinned(&mut download.head, &download.range)
            .map(|()| download)
    });
    let download = match found {
        Ok(download) => download,
        Err(error) => return Err(Box::pin(read.error(error)).await),
    };
    let first = ByteOffset::new(download.range.start);
    let length = ByteOffset::new(download.range.end) - first;
    let mut response = read.response(call, &download.head, first, length).await?;
    *response.body_mut() = start_stream(download.body, length).await?.into();
    Ok(response)
}

async fn head_once(call: &Call) -> S3Result<Response> {
    let mut read = ReadRequest::new(call).await?;
    let wanted = match read.selection {
        Selection::Part(number) => LookupRange::Part(number),
        Selection::Whole | Selection::Range(_) => LookupRange::Nothing,
    };
    let found = read.permit.head(wanted).await;
    let head = match found.and_then(|mut head| read.as_pinned(&mut head, &(0..0)).map(|()| head)) {
        Ok(head) => head,
        Err(error) => return Err(read.error(error).await),
    };
    CustomerKey::check(read.customer.as_ref(), head.attributes.encryption.as_ref())?;
    if read.range_excludes(&head.attributes.etag) {
        read.selection = Selection::Whole;
    }
    let (first, length) = match read.selection {
        Selection::Whole => (ByteOffset::ZERO, head.length),
        Selection::Part(_) => (head.first, head.wanted),
        // An empty range is refused below, after the conditions were checked.
        Selection::Range(wanted) => {
            clamp_range(wanted, head.length).unwrap_or((ByteOffset::ZERO, ByteCount::ZERO))
        }
    };
    read.response(call, &head, first, length).await
}

impl ReadRequest {
    async fn new(call: &Call) -> S3Result<Self> {
        let (request, object) = (&call.request, call.object()?);
        let range = requested_range(request.headers());
        let mode = request.header("x-amz-checksum-mode")?;
        let action = versioned(GET_OBJECT, GET_OBJECT_VERSION, object.version);
        let change = Change::default().with_headers(request, &[OBJECT_KEY.algorithm]);
        Ok(Self {
            selection: parse_selection(range, request.parsed_parameter("partNumber")?)?,
            if_range: IfRange::of(request.headers()),
            conditions: ReadConditions::of(request)?,
            overrides: ResponseOverrides::of(request)?,
            checksums: mode.is_some_and(|mode| mode.eq_ignore_ascii_case("enabled")),
            permit: call
                .permit(Access::new(action, object).writing(&change))
                .await?,
            customer: CustomerKey::of(&OBJECT_KEY, request)?,
        })
    }

    /// Locates the selected bytes, and begins to read them.
    async fn download(&self) -> Result<Download, GetError> {
        let wanted = match self.selection {
            Selection::Whole => LookupRange::All,
            Selection::Range(wanted) => wanted,
            Selection::Part(number) => LookupRange::Part(number),
        };
        self.permit
            .get(wanted, self.customer.as_ref().map(CustomerKey::secret))
            .await
    }

    /// A reader who pins the ETag from before an erasure expects the old bytes. It gets those of the other members, and
    /// never only zeros.
    fn as_pinned(&self, head: &mut ObjectHead, range: &Range<u64>) -> Result<(), GetError> {
        let attributes = &mut head.attributes;
        if let Some(former) = self.conditions.former_etag(attributes).cloned() {
            if let Some(erasure) = attributes.erased.as_ref().filter(|it| it.covers(range)) {
                return Err(GetError::Refused(MetadataError::Erased(
                    erasure.destruction,
                )));
            }
            (attributes.etag, attributes.checksums) = (former, Vec::new());
        }
        Ok(())
    }

    /// Whether `If-Range` excludes the version with this ETag from the range.
    fn range_excludes(&self, etag: &str) -> bool {
        let ranged = matches!(self.selection, Selection::Range(_));
        let version = self.if_range.as_ref().filter(|_| ranged);
        version.is_some_and(|version| !version.matches(etag))
    }

    /// The same for the version that is read now.
    async fn range_excludes_current(&self) -> bool {
        if self.if_range.is_none() {
            return false;
        }
        let head = self.permit.head(LookupRange::Nothing).await;
        head.is_ok_and(|head| self.range_excludes(&head.attributes.etag))
    }

    /// The head of the response for `length` bytes of an object, beginning at `first`.
    ///
    /// # Errors
    /// A condition does not hold, the range is empty, or an override is malformed.
    async fn response(
        mut self,
        call: &Call,
        head: &ObjectHead,
        first: ByteOffset,
        length: ByteCount,
    ) -> S3Result<Response> {
        let modified = timestamp(head.modified);
        self.conditions.check(&head.attributes.etag, &modified)?;
        let is_range = matches!(self.selection, Selection::Range(_));
        if is_range && length == ByteCount::ZERO {
            return Err(range_not_satisfiable(head.length));
        }
        // An object that was not uploaded in parts is its own part 1.
        let is_all = self.selection == Selection::Whole || head.parts == 0 && length == head.length;
        let checksums_of = (self.checksums && is_all).then_some(head.parts);
        let mut headers = response_headers(
            &head.attributes,
            std::mem::take(&mut self.overrides),
            checksums_of,
        )?;
        insert_headers(
            head.attributes.encryption.as_ref(),
            self.customer.as_ref(),
            &mut headers,
        );
        if self.checksums && !is_all && head.parts > 0 {
            Box::pin(self.insert_part_checksums(head, first, length, &mut headers)).await?;
        }
        headers.insert(CONTENT_LENGTH, length.get().into());
        let is_part = matches!(self.selection, Selection::Part(_));
        // An empty object has no range.
        let is_partial = is_range || (is_part && length > ByteCount::ZERO);
        let mut response = empty(if is_partial {
            StatusCode::PARTIAL_CONTENT
        } else {
            StatusCode::OK
        });
        *response.headers_mut() = headers;
        let permit = &self.permit;
        let tagging = versioned(
            GET_OBJECT_TAGGING,
            GET_OBJECT_VERSION_TAGGING,
            permit.target().version,
        );
        let shows_tags = head.tags > 0 && permit.may(tagging).await?;
        let response = response
            .with(
                CONTENT_RANGE,
                is_partial.then(|| content_range(first, length, head.length)),
            )
            .with_date(LAST_MODIFIED, Some(&modified))
            .with(
                "x-amz-mp-parts-count",
                (is_part && head.parts > 0).then_some(head.parts),
            )
            .with("x-amz-tagging-count", shows_tags.then_some(head.tags))
            .with(
                expiration::HEADER,
                expiration::of_current(call, permit, head).await,
            )
            .with_version(head.name);
        lock::show(permit, head.lock, response).await
    }

    /// Adds the checksums of a part, if the selected bytes are exactly one.
    async fn insert_part_checksums(
        &self,
        head: &ObjectHead,
        first: ByteOffset,
        length: ByteCount,
        headers: &mut http::HeaderMap,
    ) -> S3Result<()> {
        let number = match self.selection {
            Selection::Part(number) => Some(number),
            _ => part_checksums::part_at(&self.permit, head, first, length).await,
        };
        if let Some(number) = number {
            let sums = part_checksums::of_part(&self.permit, head, number).await?;
            let kind = head.attributes.checksums.first().map(|sum| sum.kind);
            checksum::insert_part_headers(&sums, kind.unwrap_or_default(), headers);
        }
        Ok(())
    }

    /// The answer for a failed read. A condition that does not hold is reported before a missing range or part.
    async fn error(&self, error: GetError) -> S3Error {
        let version = self.permit.version();
        let comes_second = matches!(
            error,
            GetError::RangeNotSatisfiable { .. } | GetError::NoSuchPart { .. }
        );
        if comes_second && self.conditions.any() {
            let checked = match self.permit.head(LookupRange::Nothing).await {
                Ok(head) => self
                    .conditions
                    .check(&head.attributes.etag, &timestamp(head.modified)),
                Err(error) => Err(error.to_s3_for(version)),
            };
            if let Err(error) = checked {
                return error;
            }
        }
        error.to_s3_for(version)
    }
}

/// Reads which bytes a request selects.
///
/// # Errors
/// It names both a range and a part, or the number of the part is wrong.
fn parse_selection(range: Option<LookupRange>, part: Option<i32>) -> S3Result<Selection> {
    match (range, part) {
        (None, None) => Ok(Selection::Whole),
        (Some(range), None) => Ok(Selection::Range(range)),
        (Some(_), Some(_)) => Err(s3_error!(
            InvalidRequest,
            "Cannot specify both Range header and partNumber query parameter"
        )),
        (None, Some(number)) => parse_part_number(number).map(Selection::Part),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request selects the whole object, a range or a part, never two of these.
    /// Method: a table of ranges and part numbers.
    #[test]
    fn selections_are_one() {
        let range = LookupRange::From(ByteOffset::ZERO);
        for (range, part, expected) in [
            (None, None, Ok(Selection::Whole)),
            (None, Some(1), Ok(Selection::Part(1))),
            (None, Some(10_000), Ok(Selection::Part(10_000))),
            (None, Some(0), Err("InvalidArgument")),
            (None, Some(-1), Err("InvalidArgument")),
            (None, Some(10_001), Err("InvalidArgument")),
            (Some(range), Some(1), Err("InvalidRequest")),
            (
                Some(range),
                None,
                Ok(Selection::Range(LookupRange::From(ByteOffset::ZERO))),
            ),
        ] {
            let told = parse_selection(range, part).map_err(|e| e.code().as_str().to_owned());
            assert_eq!(told, expected.map_err(str::to_owned), "{range:?} {part:?}");
        }
    }
}
