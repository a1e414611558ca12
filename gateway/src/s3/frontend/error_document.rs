//! The response for an error.
//!
//! ```text
//! <Error> Code Message  elements of this code  Resource RequestId HostId </Error>
//! ```
//!
//! Most elements repeat what the client has sent, so they are taken from the request, and an error only has to name the
//! argument that it is about.

use crate::error_details::{ErrorDetail, bounded};
use crate::s3::protocol::error_message::message;
use crate::s3::protocol::request::{Request, joined_header};
use crate::s3::protocol::response::{HOST_ID, Response, XML, empty, typed};
use crate::s3::protocol::virtual_host::{MAX_KEY_BYTES, Target};
use crate::xml;
use http::{HeaderName, HeaderValue, Method, StatusCode, header};
use s3s::S3Error;

/// The response with the document of an error. Its control characters are still [masked](crate::xml).
pub(super) fn error_response(request: &Request, error: &S3Error) -> Response {
    let status = error
        .status_code()
        .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = match status {
        StatusCode::NOT_MODIFIED => empty(status),
        _ => typed(XML, document(request, error)),
    };
    *response.status_mut() = status;
    response
        .headers_mut()
        .extend(error.headers().cloned().unwrap_or_default());
    response
}

fn document(request: &Request, error: &S3Error) -> String {
    let mut all = vec![("Code", error.code().as_str().to_owned())];
    all.push(("Message", message(error).to_owned()));
    match ErrorDetail::of(error) {
        Some(ErrorDetail::Element(name, text)) => all.push((name, text.clone())),
        Some(ErrorDetail::Argument(name)) => {
            let parameter = request
                .query
                .get(if *name == "maxKeys" { "max-keys" } else { name });
            let value = parameter
                .map(str::to_owned)
                .or_else(|| joined_header(request.headers(), name));
            all.push(("ArgumentName", (*name).to_owned()));
            all.extend(value.map(|value| ("ArgumentValue", value)));
        }
        None => {}
    }
    all.extend(elements(request, error));
    let names = [&request.target.bucket, &request.target.key]
        .into_iter()
        .flatten()
        .cloned();
    all.push((
        "Resource",
        format!("/{}", names.collect::<Vec<_>>().join("/")),
    ));
    all.push(("RequestId", request.id.clone()));
    all.push(("HostId", HOST_ID.clone()));
    let all: String = all
        .iter()
        .map(|(name, text)| xml::element(name, &bounded(text)))
        .collect();
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?><Error>{all}</Error>")
}

/// The elements that S3 adds for the code of an error.
fn elements(request: &Request, error: &S3Error) -> Vec<(&'static str, String)> {
    let (code, method, sent) = (
        error.code().as_str(),
        &request.parts.method,
        request.headers(),
    );
    let Target { bucket, key, .. } = &request.target;
    // What is missing may also be the source of a copy or an item of a batch, which has another name.
    let names_others = sent.contains_key("x-amz-copy-source") || request.query.has("batch");
    let named =
        |name, text: Option<String>| text.filter(|_| !names_others).map(|text| (name, text));
    let parameter = |name| request.query.get(name).map(str::to_owned);
    let header = |name: HeaderName| error.headers()?.get(name);
    let range = sent
        .get(header::RANGE)
        .or_else(|| sent.get("x-amz-copy-source-range"));
    let text = |value: Option<&HeaderValue>| value?.to_str().ok().map(str::to_owned);
    let found = match code {
        "NoSuchKey" => vec![named("Key", key.clone())],
        "NoSuchVersion" => vec![
            named("Key", key.clone()),
            named("VersionId", parameter("versionId")),
        ],
        "NoSuchUpload" => vec![parameter("uploadId").map(|id| ("UploadId", id))],
        "KeyTooLongError" => vec![
            key.as_ref().map(|key| ("Size", key.len().to_string())),
            Some(("MaxSizeAllowed", MAX_KEY_BYTES.to_string())),
        ],
        "InvalidRange" => {
            let whole = text(header(header::CONTENT_RANGE));
            let length = whole.and_then(|range| Some(range.strip_prefix("bytes */")?.into()));
            // The AWS CRT asks for the first bytes of an object before it knows the length, and learns from this
            // that the object is empty.
            vec![
                text(range).map(|range| ("RangeRequested", range)),
                length.map(|length| ("ActualObjectSize", length)),
            ]
        }
        "PreconditionFailed" if method == Method::POST && key.is_none() => {
            let condition = "Bucket POST must be of the enclosure-type multipart/form-data";
            vec![Some(("Condition", condition.to_owned()))]
        }
        "MethodNotAllowed" | "AccessForbidden" => {
            let kind = match (bucket, key) {
                _ if header(HeaderName::from_static("x-amz-delete-marker")).is_some() => {
                    "DeleteMarker"
                }
                (_, Some(_)) => "OBJECT",
                (Some(_), None) => "BUCKET",
                (None, None) => "SERVICE",
            };
            vec![
                Some(("Method", method.to_string())),
                Some(("ResourceType", kind.to_owned())),
            ]
        }
        _ if code == "NoSuchBucket" || key.is_none() && is_about_bucket(code) => {
            vec![named("BucketName", bucket.clone())]
        }
        _ => Vec::new(),
    };
    found.into_iter().flatten().collect()
}

/// Whether a code says something about a bucket, or about a setting that it does not have.
fn is_about_bucket(code: &str) -> bool {
    code.starts_with("NoSuch")
        || code.ends_with("NotFoundError")
        || code.starts_with("Bucket")
        || code == "InvalidBucketName"
}
