//! Completes the error documents that s3s writes.
//!
//! ```text
//! <Error> Code Message  elements of this code  Resource RequestId HostId </Error>
//! ```
//!
//! s3s writes the first two. Most of the others repeat what the client has sent, so they are taken from the request,
//! and an error only has to name the argument that it is about
//! ([`invalid_argument`](crate::s3::error::invalid_argument)). For some codes s3s has the description from the
//! documentation as message, and for what it cannot parse a message of its own. Clients and people look for the
//! messages of S3, so these are replaced.
//!
//! A request that succeeds costs four references to parts of its head.

use super::batch_route::is_batch;
use crate::query::{percent_decode, query_parameter};
use crate::s3::error::ARGUMENT;
use crate::s3::request::methods;
use crate::s3::request::request_context::RequestContext;
use crate::s3::request::virtual_host::{Domains, parse_target};
use crate::xml;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Uri, header};
use s3s::path::S3Path;
use s3s::{HttpResponse, S3Error, S3ErrorCode};
use std::sync::LazyLock;
use types::wire::origin::RequestOrigin;
use types::wire::trail::RefusedRequest;

/// The longest key, as on S3.
const MAX_KEY_BYTES: &str = "1024";

/// Names this process in responses. Operators can find the gateway that has answered a request by it.
pub(crate) static HOST_ID: LazyLock<String> = LazyLock::new(|| {
    let mut id = [0; 24];
    getrandom::fill(&mut id).expect("the system has randomness");
    STANDARD.encode(id)
});

/// What an error document says about its request.
#[derive(Clone)]
pub(crate) struct ErrorContext {
    context: RequestContext,
    method: Method,
    uri: Uri,
    host: Option<HeaderValue>,
    /// The range that the request reads or copies.
    range: Option<HeaderValue>,
}

impl ErrorContext {
    pub(crate) fn new<B>(request: &Request<B>, context: RequestContext) -> Self {
        let headers = request.headers();
        let copied = || headers.get("x-amz-copy-source-range");
        Self {
            context,
            method: request.method().clone(),
            uri: request.uri().clone(),
            host: headers.get(header::HOST).cloned(),
            range: headers.get(header::RANGE).or_else(copied).cloned(),
        }
    }

    /// The id of the request, for a header.
    pub(crate) fn request_id(&self) -> HeaderValue {
        HeaderValue::try_from(self.context.request_id()).expect("hex is a header value")
    }

    /// Completes the document of an error. Other documents do not change. `headers` are those of the response.
    pub(crate) fn complete(
        &self,
        document: Bytes,
        headers: &HeaderMap,
        domains: &Domains,
    ) -> Bytes {
        let Some(error) = std::str::from_utf8(&document)
            .ok()
            .and_then(ErrorDocument::split)
        else {
            return document;
        };
        let argument = headers.get(ARGUMENT).and_then(|name| name.to_str().ok());
        let unread = UnreadArgument::of(error.message);
        let argument = argument.or(unread.as_ref().map(|unread| unread.name));
        let message = match &unread {
            Some(unread) => unread.message(),
            None => {
                let documented = documented_message(error.code, error.message);
                documented.unwrap_or(error.message).to_owned()
            }
        };
        let mut text = format!(
            "{}{}</Code><Message>{message}</Message>{}",
            error.head, error.code, error.rest
        );
        let target = self.target(domains);
        let mut elements = self.elements(error.code, &target, headers);
        if let Some(name) = argument {
            elements.push(("ArgumentName", name.to_owned()));
            elements.extend(self.value(name).map(|value| ("ArgumentValue", value)));
        }
        elements.push(("Resource", resource(&target)));
        elements.push(("RequestId", self.context.request_id().to_owned()));
        elements.push(("HostId", HOST_ID.clone()));
        for (name, value) in elements {
            text.push_str(&xml::element(name, &value));
        }
        text.push_str(END);
        text.into()
    }

    /// The request as the audit records it after this response. `origin` is known if the signature was right.
    pub(super) fn refused(
        &self,
        response: &HttpResponse,
        origin: Option<&RequestOrigin>,
        domains: &Domains,
    ) -> RefusedRequest {
        let unproven = || {
            let mut origin = self.context.origin(RequestOrigin {
                key: self.context.named_key().unwrap_or_default().to_owned(),
                ..RequestOrigin::default()
            });
            if origin.operation == "none" {
                origin.operation = self.method.to_string();
            }
            origin
        };
        let document = response.body().bytes().unwrap_or_default();
        let document = std::str::from_utf8(&document).ok();
        let error = document.and_then(ErrorDocument::split);
        let (bucket, object) = self.target(domains);
        RefusedRequest {
            origin: origin.cloned().unwrap_or_else(unproven),
            bucket: bucket.unwrap_or_default(),
            object: object.unwrap_or_default(),
            why: error.map_or_else(|| response.status().to_string(), |it| it.code.to_owned()),
            ..RefusedRequest::default()
        }
    }

    /// The error for a request that is no operation of S3.
    pub(crate) fn unknown_operation(&self, domains: &Domains) -> S3Error {
        match self.target(domains) {
            (Some(_), None) if self.method == Method::POST => {
                S3ErrorCode::PreconditionFailed.into()
            }
            (None, _) => methods::not_allowed("GET"),
            _ => methods::not_allowed("GET, HEAD, PUT, DELETE"),
        }
    }

    /// What the request names: bucket and key, as far as it has them.
    fn target(&self, domains: &Domains) -> (Option<String>, Option<String>) {
        let host = self.host.iter().cloned();
        let headers = host.map(|host| (header::HOST, host)).collect();
        match parse_target(domains, &headers, &self.uri) {
            Ok(S3Path::Root) => (None, None),
            Ok(S3Path::Bucket { bucket }) => (Some(bucket.into()), None),
            Ok(S3Path::Object { bucket, key }) => (Some(bucket.into()), Some(key.into())),
            // A malformed name of a bucket, or a key that is too long.
            Err(_) => {
                let path = percent_decode(self.uri.path());
                let path = path.strip_prefix('/').unwrap_or(&path);
                match path.split_once('/') {
                    Some((bucket, key)) => (Some(bucket.to_owned()), Some(key.to_owned())),
                    None => (Some(path.to_owned()), None),
                }
            }
        }
    }

    /// The elements that S3 adds for a code.
    fn elements(
        &self,
        code: &str,
        (bucket, key): &(Option<String>, Option<String>),
        headers: &HeaderMap,
    ) -> Vec<(&'static str, String)> {
        // What is missing may also be the source of a copy or an item of a batch, which has another name.
        let copies = self.context.facts();
        let copies = copies.is_some_and(|facts| facts.header("x-amz-copy-source").is_some());
        let names_others = copies || is_batch(&self.method, &self.uri);
        let named =
            |name, text: Option<String>| text.filter(|_| !names_others).map(|text| (name, text));
        let text = |value: Option<&HeaderValue>| value?.to_str().ok().map(str::to_owned);
        let found = match code {
            "NoSuchKey" => vec![named("Key", key.clone())],
            "NoSuchVersion" => vec![
                named("Key", key.clone()),
                named("VersionId", self.parameter("versionId")),
            ],
            "NoSuchUpload" => vec![self.parameter("uploadId").map(|id| ("UploadId", id))],
            "KeyTooLongError" => vec![
                key.as_ref().map(|key| ("Size", key.len().to_string())),
                Some(("MaxSizeAllowed", MAX_KEY_BYTES.to_owned())),
            ],
            "InvalidRange" => {
                let whole = text(headers.get(header::CONTENT_RANGE));
                let length = whole.and_then(|range| Some(range.strip_prefix("bytes */")?.into()));
                // The AWS CRT asks for the first bytes of an object before it knows the length, and learns from this
                // that the object is empty.
                vec![
                    text(self.range.as_ref()).map(|range| ("RangeRequested", range)),
                    length.map(|length| ("ActualObjectSize", length)),
                ]
            }
            "PreconditionFailed" if self.method == Method::POST && key.is_none() => {
                let condition = "Bucket POST must be of the enclosure-type multipart/form-data";
                vec![Some(("Condition", condition.to_owned()))]
            }
            "MethodNotAllowed" | "AccessForbidden" => {
                let kind = match (bucket, key) {
                    _ if headers.contains_key("x-amz-delete-marker") => "DeleteMarker",
                    (_, Some(_)) => "OBJECT",
                    (Some(_), None) => "BUCKET",
                    (None, None) => "SERVICE",
                };
                vec![
                    Some(("Method", self.method.to_string())),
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

    /// The value of an argument: of a parameter or a header.
    fn value(&self, name: &str) -> Option<String> {
        let in_header = || self.context.facts()?.header(name);
        let parameter = match name {
            "maxKeys" => "max-keys",
            name => name,
        };
        self.parameter(parameter).or_else(in_header)
    }

    fn parameter(&self, name: &str) -> Option<String> {
        query_parameter(&self.uri, name)
    }
}

const END: &str = "</Error>";

/// A document as s3s writes it.
struct ErrorDocument<'d> {
    /// Everything before the code.
    head: &'d str,
    code: &'d str,
    message: &'d str,
    /// Elements that were added since.
    rest: &'d str,
}

impl<'d> ErrorDocument<'d> {
    /// `None`: it is no such document.
    fn split(document: &'d str) -> Option<Self> {
        let begin = "<Error><Code>";
        let at = document.find(begin)? + begin.len();
        let (code, rest) = document[at..]
            .strip_suffix(END)?
            .split_once("</Code><Message>")?;
        let (message, rest) = rest.split_once("</Message>")?;
        let (code, message) = match message {
            "invalid header: authorization" => (
                "AuthorizationHeaderMalformed",
                "The authorization header that you provided is not valid.",
            ),
            _ => (code, message),
        };
        Some(Self {
            head: &document[..at],
            code,
            message,
            rest,
        })
    }
}

/// The message of S3 where s3s has a description or its own message.
fn documented_message(code: &str, message: &str) -> Option<&'static str> {
    if message == "missing header: x-amz-object-attributes" {
        return Some(
            "The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty",
        );
    }
    let mut descriptions = ["This happens when ", "Indicates that "].iter();
    if !descriptions.any(|begin| message.starts_with(begin)) {
        return None;
    }
    match code {
        "MalformedXML" => Some(
            "The XML you provided was not well-formed or did not validate against our published schema",
        ),
        "MissingRequestBodyError" => Some("Request Body is empty"),
        "NoSuchVersion" => Some("The specified version does not exist."),
        _ => None,
    }
}

/// A parameter or header that s3s could not read.
struct UnreadArgument<'m> {
    name: &'m str,
}

impl<'m> UnreadArgument<'m> {
    fn of(message: &'m str) -> Option<Self> {
        let mut begins = ["invalid query: ", "invalid header: "].into_iter();
        let rest = begins.find_map(|begin| message.strip_prefix(begin))?;
        let (name, _) = rest.split_once(": ")?;
        Some(Self { name })
    }

    fn message(&self) -> String {
        let name = self.name;
        match name {
            "partNumber" => {
                "Part number must be an integer between 1 and 10000, inclusive".to_owned()
            }
            "max-buckets" => {
                "Argument max-buckets must be an integer between 1 and 10000.".to_owned()
            }
            "max-keys" | "max-parts" | "max-uploads" | "part-number-marker" => {
                format!("Provided {name} not an integer or within integer range")
            }
            "x-amz-copy-source" => {
                "Copy Source must mention the source bucket and key: sourcebucket/sourcekey"
                    .to_owned()
            }
            "x-amz-object-lock-retain-until-date" => {
                "The retain until date must be provided in ISO 8601 format".to_owned()
            }
            _ => format!("The value of {name} is malformed."),
        }
    }
}

/// Whether a code says something about a bucket, or about a setting that it does not have.
fn is_about_bucket(code: &str) -> bool {
    code.starts_with("NoSuch")
        || code.ends_with("NotFoundError")
        || code.starts_with("Bucket")
        || code == "InvalidBucketName"
}

fn resource((bucket, key): &(Option<String>, Option<String>)) -> String {
    let names = [bucket, key].into_iter().flatten().cloned();
    format!("/{}", names.collect::<Vec<_>>().join("/"))
}
