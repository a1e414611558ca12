//! Errors as S3 documents them: status, code, and what else their documents and headers say.

use crate::cluster::{ACCESS_KEY, World};
use crate::iam::iam;
use crate::wire::{Ask, ask};

/// What an error says about its request.
struct Expected {
    status: u16,
    code: &'static str,
    /// Elements of the document, with their text.
    elements: &'static [(&'static str, &'static str)],
}

fn is(
    status: u16,
    code: &'static str,
    elements: &'static [(&'static str, &'static str)],
) -> Expected {
    Expected {
        status,
        code,
        elements,
    }
}

fn bucket(method: &'static str, parameter: &str) -> Ask {
    ask(method, "/bucket").query(parameter, "")
}

fn object(method: &'static str, name: &str, value: &str) -> Ask {
    ask(method, "/bucket/key").query(name, value)
}

fn put(name: &str, value: &str) -> Ask {
    ask("PUT", "/bucket/key").header(name, value).body("x")
}

fn copy_to_part(range: &str) -> Ask {
    object("PUT", "uploadId", "UPLOAD")
        .query("partNumber", "1")
        .header("x-amz-copy-source", "/bucket/key")
        .header("x-amz-copy-source-range", range)
}

/// An error names the bucket, the object or the argument that it is about, and has the code and status of S3.
/// Method: a table of wrong requests.
#[tokio::test]
async fn errors_say_what_is_wrong() {
    let world = World::new().await;
    let at = world.address;
    assert_eq!(ask("PUT", "/bucket").send(at).await.status, 200);
    let stored = ask("PUT", "/bucket/key").body("hello").send(at).await;
    assert_eq!(stored.status, 200);
    let upload = object("POST", "uploads", "").send(at).await.all("UploadId");
    let version = "315cb03ed33a7e937e81b3b9cb2e3283";
    let long = format!("/bucket/{}", "k".repeat(1025));
    let not_part = "<CompleteMultipartUpload><Part><PartNumber>0</PartNumber><ETag>a</ETag></Part></CompleteMultipartUpload>";
    let malformed =
        "The XML you provided was not well-formed or did not validate against our published schema";
    for (request, expected) in [
        // Names.
        (
            ask("GET", "/missing"),
            is(
                404,
                "NoSuchBucket",
                &[("BucketName", "missing"), ("Resource", "/missing")],
            ),
        ),
        (
            ask("PUT", "/Bad_Name"),
            is(400, "InvalidBucketName", &[("BucketName", "Bad_Name")]),
        ),
        (
            ask("DELETE", "/bucket"),
            is(409, "BucketNotEmpty", &[("BucketName", "bucket")]),
        ),
        (
            ask("GET", "/bucket/a%26b%01"),
            is(
                404,
                "NoSuchKey",
                &[
                    ("Key", "a&amp;b&#x01;"),
                    ("Resource", "/bucket/a&amp;b&#x01;"),
                ],
            ),
        ),
        (
            ask("GET", long),
            is(
                400,
                "KeyTooLongError",
                &[("Size", "1025"), ("MaxSizeAllowed", "1024")],
            ),
        ),
        (
            object("GET", "versionId", version),
            is(
                404,
                "NoSuchVersion",
                &[
                    ("Key", "key"),
                    ("Message", "The specified version does not exist."),
                ],
            ),
        ),
        (
            object("GET", "uploadId", "none"),
            is(404, "NoSuchUpload", &[("UploadId", "none")]),
        ),
        (
            bucket("GET", "policy"),
            is(404, "NoSuchBucketPolicy", &[("BucketName", "bucket")]),
        ),
        (
            ask("PUT", "/bucket/copy").header("x-amz-copy-source", "/bucket/missing"),
            is(404, "NoSuchKey", &[("Resource", "/bucket/copy")]),
        ),
        // Arguments.
        (
            object("GET", "partNumber", "x"),
            is(
                400,
                "InvalidArgument",
                &[("ArgumentName", "partNumber"), ("ArgumentValue", "x")],
            ),
        ),
        (
            object("GET", "partNumber", "10001"),
            is(
                400,
                "InvalidArgument",
                &[("ArgumentName", "partNumber"), ("ArgumentValue", "10001")],
            ),
        ),
        (
            object("PUT", "partNumber", "1").body("x"),
            is(400, "InvalidArgument", &[("ArgumentName", "partNumber")]),
        ),
        (
            ask("GET", "/bucket").query("max-keys", "-1"),
            is(
                400,
                "InvalidArgument",
                &[("ArgumentName", "maxKeys"), ("ArgumentValue", "-1")],
            ),
        ),
        (
            ask("GET", "/bucket").query("max-keys", "many"),
            is(
                400,
                "InvalidArgument",
                &[("ArgumentName", "max-keys"), ("ArgumentValue", "many")],
            ),
        ),
        (
            ask("GET", "/bucket")
                .query("list-type", "2")
                .query("continuation-token", "a"),
            is(
                400,
                "InvalidArgument",
                &[
                    ("ArgumentName", "continuation-token"),
                    ("ArgumentValue", "a"),
                ],
            ),
        ),
        (
            ask("GET", "/").query("max-buckets", "0"),
            is(
                400,
                "InvalidArgument",
                &[("ArgumentName", "max-buckets"), ("Resource", "/")],
            ),
        ),
        (
            object("GET", "versionId", "a"),
            is(
                400,
                "InvalidArgument",
                &[("ArgumentName", "versionId"), ("ArgumentValue", "a")],
            ),
        ),
        (
            put("x-amz-acl", "open"),
            is(
                400,
                "InvalidArgument",
                &[("ArgumentName", "x-amz-acl"), ("ArgumentValue", "open")],
            ),
        ),
        (
            put("x-amz-tagging", "a=1&a=2"),
            is(400, "InvalidArgument", &[("ArgumentName", "x-amz-tagging")]),
        ),
        (
            put("x-amz-copy-source", "bucket"),
            is(
                400,
                "InvalidArgument",
                &[
                    ("ArgumentName", "x-amz-copy-source"),
                    ("ArgumentValue", "bucket"),
                ],
            ),
        ),
        (
            copy_to_part("bytes=0-9"),
            is(416, "InvalidRange", &[("ActualObjectSize", "5")]),
        ),
        (
            object("POST", "uploadId", "UPLOAD").body(not_part),
            is(400, "InvalidArgument", &[("ArgumentName", "PartNumber")]),
        ),
        (
            put("x-amz-storage-class", "COLD"),
            is(400, "InvalidStorageClass", &[]),
        ),
        (
            put("x-amz-website-redirect-location", "a"),
            is(400, "InvalidRedirectLocation", &[]),
        ),
        (
            object("GET", "attributes", ""),
            is(400, "InvalidRequest", &[]),
        ),
        (
            object("GET", "versions", ""),
            is(400, "InvalidRequest", &[]),
        ),
        (
            object("GET", "a", "b").header("range", "bytes=9-"),
            is(
                416,
                "InvalidRange",
                &[("RangeRequested", "bytes=9-"), ("ActualObjectSize", "5")],
            ),
        ),
        // Documents.
        (
            bucket("PUT", "versioning").body("<a"),
            is(400, "MalformedXML", &[]),
        ),
        (
            bucket("PUT", "tagging"),
            is(
                400,
                "MissingRequestBodyError",
                &[("Message", "Request Body is empty")],
            ),
        ),
        // Methods.
        (
            ask("DELETE", "/"),
            is(
                405,
                "MethodNotAllowed",
                &[("Method", "DELETE"), ("ResourceType", "SERVICE")],
            ),
        ),
        (
            ask("POST", "/bucket/key"),
            is(
                405,
                "MethodNotAllowed",
                &[("Method", "POST"), ("ResourceType", "OBJECT")],
            ),
        ),
        (
            bucket("DELETE", "acl"),
            is(
                405,
                "MethodNotAllowed",
                &[("Method", "DELETE"), ("ResourceType", "BUCKET")],
            ),
        ),
        (
            object("PUT", "uploadId", "a").body("x"),
            is(405, "MethodNotAllowed", &[("Method", "PUT")]),
        ),
        (
            ask("POST", "/bucket").body("x"),
            is(
                412,
                "PreconditionFailed",
                &[(
                    "Condition",
                    "Bucket POST must be of the enclosure-type multipart/form-data",
                )],
            ),
        ),
        (
            object("POST", "restore", "").body("<RestoreRequest/>"),
            is(501, "NotImplemented", &[]),
        ),
    ] {
        let mut request = request;
        for (name, value) in &mut request.query {
            if name == "uploadId" && value == "UPLOAD" {
                value.clone_from(&upload[0]);
            }
        }
        let what = format!(
            "{} {} {:?} {:?}",
            request.method, request.path, request.query, request.headers
        );
        let reply = request.send(at).await;
        assert_eq!(
            (reply.status, reply.code().as_str()),
            (expected.status, expected.code),
            "{what}: {}",
            reply.text()
        );
        for (name, text) in expected.elements {
            assert_eq!(reply.all(name), [*text], "{what}: {}", reply.text());
        }
        assert_eq!(reply.all("Resource").len(), 1, "{what}");
        assert_eq!(
            reply.all("RequestId"),
            [reply.header("x-amz-request-id").expect("named")]
        );
        assert_eq!(
            reply.all("HostId"),
            [reply.header("x-amz-id-2").expect("named")]
        );
        assert_eq!(
            reply.header("allow").is_some(),
            expected.status == 405,
            "{what}"
        );
        assert!(
            reply
                .headers
                .iter()
                .all(|(name, _)| !name.contains("strongroom")),
            "{what}"
        );
        if expected.code == "MalformedXML" {
            assert_eq!(reply.all("Message"), [malformed]);
        }
    }
}

/// An error quotes a bounded part of its request.
/// Method: a long text in the path, the query, a header, a document, a list of objects and a form of IAM.
#[tokio::test]
async fn errors_stay_short() {
    let world = World::new().await;
    let at = world.address;
    assert_eq!(ask("PUT", "/bucket").send(at).await.status, 200);
    let (long, huge) = ("a".repeat(12_000), "a".repeat(500_000));
    let parts = format!(
        "<CompleteMultipartUpload><Part><PartNumber>{huge}</PartNumber></Part></CompleteMultipartUpload>"
    );
    let cors = format!(
        "<CORSConfiguration><CORSRule><AllowedMethod>{long}</AllowedMethod><AllowedOrigin>*</AllowedOrigin>\
         </CORSRule></CORSConfiguration>"
    );
    let delete =
        format!("<Delete><Object><Key>{huge}</Key><VersionId>{huge}</VersionId></Object></Delete>");
    for (number, request) in (1..).zip([
        ask("GET", format!("/bucket/{long}")),
        object("GET", "versionId", &long),
        object("GET", "uploadId", &long),
        put("x-amz-storage-class", &long),
        object("POST", "uploadId", "UPLOAD").body(parts),
        bucket("PUT", "cors").body(cors),
        bucket("POST", "delete").body(delete),
        iam(ACCESS_KEY, &[("Action", "GetUser"), ("UserName", &long)]),
        iam(ACCESS_KEY, &[("Action", &long)]),
    ]) {
        let reply = request.send(at).await;
        assert!(reply.text().contains("<Error>"), "request {number}");
        let length = reply.body.len();
        assert!(length < 8 << 10, "request {number}: {length} bytes");
    }
}

/// A response to HEAD has the status and headers of an error, and no body.
/// Method: errors of each kind.
#[tokio::test]
async fn errors_of_head_have_no_body() {
    let world = World::new().await;
    let at = world.address;
    assert_eq!(ask("PUT", "/bucket").send(at).await.status, 200);
    for (request, status) in [
        (ask("HEAD", "/missing"), 404),
        (ask("HEAD", "/bucket/missing"), 404),
        (ask("HEAD", "/Bad_Name"), 400),
        (ask("HEAD", "/bucket/key").query("partNumber", "x"), 400),
        (ask("HEAD", "/bucket/key").query("versionId", "x"), 400),
    ] {
        let what = format!("{} {:?}", request.path, request.query);
        let reply = request.send(at).await;
        assert_eq!((reply.status, reply.body.len()), (status, 0), "{what}");
        assert!(reply.header("x-amz-id-2").is_some(), "{what}");
        let names = reply.headers.iter().map(|(name, _)| name.as_str());
        let own = Vec::from_iter(names.filter(|name| name.contains("strongroom")));
        // An import names the label that a new bucket would get.
        let expected: &[&str] = match what.starts_with("/missing") {
            true => &["x-strongroom-key-label"],
            false => &[],
        };
        assert_eq!(own, expected, "{what}");
    }
}
