//! Finds the operation that a request asks for, and never takes an unknown operation for a known one.
//!
//! S3 names most operations by a parameter without a value, a *subresource*, and adds new ones every year. Without its
//! subresource, such a request reads, replaces or deletes the whole object or bucket. So a row answers a request only if
//! every parameter is accounted for:
//!
//! | parameter | in a read | in a change |
//! | --- | --- | --- |
//! | selects the row, or selects nothing in S3 ([`is_neutral`]) | accepted | accepted |
//! | one of [`ARGUMENTS`] | accepted | accepted, unless the whole object or bucket is changed |
//! | selects another row | refused | refused |
//! | unknown, and looks like a subresource | refused | refused |
//! | any other, such as `?v=2` of a link | ignored, as on S3 | refused |

use super::{Addressed, COPY, Operation, rows};
use crate::error_details::{invalid_argument, with_header};
use crate::s3::protocol::request::Request;
use http::{HeaderValue, Method, header};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

/// The parameters that operations read, apart from those that only select: first S3's, then ours.
const ARGUMENTS: &str = "\
    bucket-region continuation-token delimiter encoding-type fetch-owner id key-marker marker max-buckets max-keys \
    max-parts max-uploads part-number-marker partNumber prefix start-after upload-id-marker version-id-marker versionId \
    after at bring-back fork fresh go-back key leave-out missing no-named-keys open order reads since site skip until \
    user version";

/// Some SDKs repeat the name of the operation in this parameter.
const OPERATION_NAME: &str = "x-id";

/// Operations of S3 that the row of another name answers.
#[rustfmt::skip]
const OTHER_NAMES: [(&str, &str); 8] = [
    ("GetBucketLifecycle",                         "GetBucketLifecycleConfiguration"),
    ("PutBucketLifecycle",                         "PutBucketLifecycleConfiguration"),
    ("GetBucketNotification",                      "GetBucketNotificationConfiguration"),
    ("PutBucketNotification",                      "PutBucketNotificationConfiguration"),
    ("ListBucketAnalyticsConfigurations",          "GetBucketAnalyticsConfiguration"),
    ("ListBucketIntelligentTieringConfigurations", "GetBucketIntelligentTieringConfiguration"),
    ("ListBucketInventoryConfigurations",          "GetBucketInventoryConfiguration"),
    ("ListBucketMetricsConfigurations",            "GetBucketMetricsConfiguration"),
];

impl Operation {
    /// The operation that a request asks for. `is_form`: its object comes from a form.
    pub(in crate::s3) fn of(request: &Request, is_form: bool) -> S3Result<&'static Self> {
        let (method, target) = (&request.parts.method, &request.target);
        let on = match (&target.bucket, &target.key) {
            _ if is_form => Addressed::Form,
            (None, _) => Addressed::Service,
            (Some(_), None) => Addressed::Bucket,
            (Some(_), Some(_)) => Addressed::Object,
        };
        let has = |selector: &&str| match selector.split_once('=') {
            Some((name, value)) => request.query.get(name) == Some(value),
            None if *selector == COPY => request.headers().contains_key(COPY),
            None => request.query.has(selector),
        };
        let found = rows()
            .find(|row| row.on == on && row.method == method && row.selectors.iter().all(has));
        let pairs = request.query.pairs();
        let Some(row) = found else {
            let named = pairs.iter().find(|(name, value)| {
                !is_neutral(name) && !is_argument(name) && is_subresource(on, name, value)
            });
            return Err(match (named, on) {
                (Some((name, _)), _) => no_operation(on, method, name),
                (None, Addressed::Bucket) if method == Method::POST => {
                    S3ErrorCode::PreconditionFailed.into()
                }
                (None, Addressed::Service) => not_allowed("GET"),
                (None, _) => not_allowed("GET, HEAD, PUT, DELETE"),
            });
        };
        for (name, value) in pairs {
            if !row.accepts(name, value) {
                return Err(row.refusal(name, value));
            }
        }
        Ok(row)
    }

    fn accepts(&self, name: &str, value: &str) -> bool {
        if name == OPERATION_NAME {
            return self.is_called(value);
        }
        if self.is_selected_by(name) || is_neutral(name) {
            return true;
        }
        if self.method == Method::GET || self.method == Method::HEAD {
            return is_argument(name) || !is_subresource(self.on, name, value);
        }
        match self.parameters().next() {
            Some(_) => is_argument(name),
            None => (self.name, name) == ("DeleteObject", "versionId"),
        }
    }

    /// The error for a parameter that it does not accept.
    fn refusal(&self, name: &str, value: &str) -> S3Error {
        match (self.name, name) {
            (_, OPERATION_NAME) => s3_error!(
                NotImplemented,
                "The operation {} is not implemented, or the request lacks a parameter of it.",
                value.escape_debug()
            ),
            (_, "partNumber") => invalid_argument(
                "partNumber",
                "This operation does not accept partNumber without uploadId",
            ),
            (_, "versionId") => s3_error!(
                InvalidArgument,
                "This operation does not accept a version-id."
            ),
            ("PutObject", "batch") => s3_error!(
                InvalidRequest,
                "A batch is sent to the bucket. The names in the tar are the whole keys."
            ),
            ("GetObject", "uploads" | "versions") => s3_error!(
                InvalidRequest,
                "There is no such thing as the ?{name} sub-resource for a key"
            ),
            _ => match self.parameters().next() {
                Some(own) if selects_a_row(self.on, name) => s3_error!(
                    InvalidArgument,
                    "Conflicting query string parameters: {own}, {name}"
                ),
                _ => no_operation(self.on, &self.method, name),
            },
        }
    }

    /// Whether an SDK's name for a request has the URL of this row. The method and the headers may differ: people send
    /// HEAD to the URL of a GET.
    fn is_called(&self, name: &str) -> bool {
        let other = OTHER_NAMES.iter().find(|(other, _)| *other == name);
        let name = other.map_or(name, |(_, ours)| ours);
        name == self.name
            || rows().any(|row| {
                row.name == name && row.on == self.on && row.parameters().eq(self.parameters())
            })
    }

    fn is_selected_by(&self, name: &str) -> bool {
        let mut selectors = self.selectors.iter();
        selectors.any(|selector| selector.split('=').next() == Some(name))
    }
}

/// Whether a parameter belongs to a signature, stands for a header, or is a client's own: S3 leaves names with `x-` to
/// clients. Those with `x-amz-` are checked as headers.
fn is_neutral(name: &str) -> bool {
    let begins_with = |prefix: &&str| {
        let start = name.get(..prefix.len());
        start.is_some_and(|start| start.eq_ignore_ascii_case(prefix))
    };
    let prefixes = ["x-", "response-", "content-", "cache-control"];
    prefixes.iter().any(begins_with) || ["AWSAccessKeyId", "Expires", "Signature"].contains(&name)
}

fn is_argument(name: &str) -> bool {
    ARGUMENTS.split(' ').any(|known| known == name)
}

/// Whether a parameter names an operation, here or perhaps on S3. A number such as `?1700000000` only defeats a cache.
fn is_subresource(on: Addressed, name: &str, value: &str) -> bool {
    let is_word = name.starts_with(|first: char| first.is_ascii_alphabetic());
    is_word && value.is_empty() || selects_a_row(on, name)
}

fn selects_a_row(on: Addressed, name: &str) -> bool {
    rows().any(|row| row.on == on && row.is_selected_by(name))
}

/// The error for a parameter with which this method has no operation.
fn no_operation(on: Addressed, method: &Method, name: &str) -> S3Error {
    let is_selected = |row: &Operation| row.on == on && row.parameters().next() == Some(name);
    let others = [Method::GET, Method::PUT, Method::POST, Method::DELETE];
    let others: Vec<&str> = others
        .iter()
        .filter(|other| *other != method)
        .filter(|other| rows().any(|row| row.method == *other && is_selected(row)))
        .map(Method::as_str)
        .collect();
    match others.is_empty() {
        true => s3_error!(
            NotImplemented,
            "{method} with ?{} is not implemented.",
            name.escape_debug()
        ),
        false => not_allowed(&others.join(", ")),
    }
}

/// The error for a request that is no operation of S3. `methods` are those that would be.
fn not_allowed(methods: &str) -> S3Error {
    let methods = HeaderValue::try_from(methods).expect("names of methods");
    with_header(S3ErrorCode::MethodNotAllowed.into(), header::ALLOW, methods)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The name of the operation, or the code of the error.
    fn answer(method: &Method, uri: &str, headers: &[(&str, &str)], is_form: bool) -> String {
        let mut request = Request::example(uri, headers);
        request.parts.method = method.clone();
        match Operation::of(&request, is_form) {
            Ok(row) => row.name.to_owned(),
            Err(error) => error.code().as_str().to_owned(),
        }
    }

    /// The answer to the request with exactly what selects a row, and with one more parameter.
    fn answer_of_row(row: &Operation, more: &str) -> String {
        let path = match row.on {
            Addressed::Service => "/",
            Addressed::Bucket => "/bucket",
            Addressed::Object | Addressed::Form => "/bucket/key",
        };
        let (copy, parameters): (Vec<&str>, Vec<&str>) =
            row.selectors.iter().partition(|it| **it == COPY);
        let headers: Vec<_> = copy.into_iter().map(|name| (name, "a/b")).collect();
        let uri = format!("{path}?{}&{more}", parameters.join("&"));
        answer(&row.method, &uri, &headers, row.on == Addressed::Form)
    }

    /// No row hides a later one, so every operation can be reached.
    #[test]
    fn every_row_answers_its_request() {
        for row in rows() {
            for more in ["", "x-note", &format!("x-id={}", row.name)] {
                assert_eq!(answer_of_row(row, more), row.name, "{more}");
            }
        }
    }

    /// No row answers an operation that S3 adds later.
    #[test]
    fn no_row_answers_an_unknown_operation() {
        for row in rows() {
            for more in ["somethingNew", "something-new=", "x-id=SomethingNew"] {
                assert_eq!(answer_of_row(row, more), "NotImplemented", "{}", row.name);
            }
            let is_read = row.method == Method::GET || row.method == Method::HEAD;
            let expected = if is_read { row.name } else { "NotImplemented" };
            assert_eq!(answer_of_row(row, "somethingNew=1"), expected);
        }
    }

    /// A request for a part or a setting is not answered with the whole, and what selects nothing is accepted.
    #[test]
    fn parameters_are_accounted_for() {
        #[rustfmt::skip]
        let cases = [
            ("PUT /b/k?uploadId=5", "MethodNotAllowed"),
            ("PUT /b/k?partNumber=5&x-id=UploadPart", "InvalidArgument"),
            ("PUT /b/k?versionId=null", "InvalidArgument"),
            ("PUT /b/k?renameObject", "NotImplemented"),
            ("PUT /b/k?annotation&annotationName=a", "NotImplemented"),
            ("PUT /b/k?encryption", "NotImplemented"),
            ("PUT /b/k?label=SECRET", "NotImplemented"),
            ("PUT /b/k?If-None-Match=*", "NotImplemented"),
            ("PUT /b/k?Content-Type=a&AWSAccessKeyId=a&Expires=1&Signature=a", "PutObject"),
            ("PUT /b/k?acl&tagging", "InvalidArgument"),
            ("DELETE /b/k?versionId=null", "DeleteObject"),
            ("DELETE /b/k?version=3", "NotImplemented"),
            ("DELETE /b/k?versionid=null", "NotImplemented"),
            ("DELETE /b/k?x-id=AbortMultipartUpload", "NotImplemented"),
            ("DELETE /b/k?%61cl=", "MethodNotAllowed"),
            ("DELETE /b?label=SECRET", "MethodNotAllowed"),
            ("DELETE /b?versioning", "MethodNotAllowed"),
            ("DELETE /b?metadataTable", "NotImplemented"),
            ("POST /b?metadataTable", "NotImplemented"),
            ("POST /b?acl", "MethodNotAllowed"),
            ("POST /b/k?select&select-type=2", "NotImplemented"),
            ("GET /b/k?part&partNumber=1&uploadId=5", "NotImplemented"),
            ("GET /b/k?partNumber=5", "GetObject"),
            ("GET /b/k?v=2&1700000000&export=download", "GetObject"),
            ("GET /b/k?versions", "InvalidRequest"),
            ("GET /b/k?uploads", "InvalidRequest"),
            ("HEAD /b/k?x-id=GetObject", "HeadObject"),
            ("HEAD /b/k?tagging", "MethodNotAllowed"),
            ("GET /b?prefix=&delimiter=&marker=", "ListObjects"),
            ("GET /b?list-type=2&metadata=true", "ListObjectsV2"),
            ("GET /b?list-type=3", "NotImplemented"),
            ("GET /b?metrics&x-id=ListBucketMetricsConfigurations", "GetBucketMetricsConfiguration"),
            ("GET /?x-id=ListDirectoryBuckets", "NotImplemented"),
        ];
        for (request, expected) in cases {
            let (method, uri) = request.split_once(' ').expect("a method and a URL");
            let method = method.parse().expect("a method");
            assert_eq!(answer(&method, uri, &[], false), expected, "{request}");
        }
    }
}
