//! Requests that were captured from version 2 of the AWS CLI. `cargo xtask clients awscli2` runs the program itself.

use crate::cluster::World;
use crate::verdicts::done;
use crate::wire::{Ask, ask};
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;

const CAPTURED: &str = include_str!("aws_cli.txt");

/// `cp`, `mv` and `sync` copy small and large objects, within a bucket and into another one.
/// Method: make the objects that the capture had, send its requests, and read the copies.
#[tokio::test]
async fn the_aws_cli_copies_and_moves() {
    let world = World::new().await;
    let (small, large) = (b"small".to_vec(), vec![b'x'; 9 << 20]);
    for bucket in ["/bucket", "/other"] {
        done(&world, ask("PUT", bucket)).await;
    }
    for (path, body) in [("/bucket/set/small", &small), ("/bucket/set/large", &large)] {
        let put = ask("PUT", path).header("x-amz-meta-run", "7");
        let put = put.header("x-amz-tagging", "class=open");
        done(&world, put.body(body.clone())).await;
    }
    let mut said = BTreeMap::new();
    for text in CAPTURED.split("\n\n").filter(|text| !text.starts_with('#')) {
        let request = parse(text, &said);
        let reply = done(&world, request.clone()).await;
        for (name, value) in &request.query {
            match name.as_str() {
                "uploads" => said.insert("{upload}".to_owned(), reply.all("UploadId").concat()),
                "partNumber" => {
                    said.insert(format!("{{etag {value}}}"), reply.all("ETag").concat())
                }
                _ => None,
            };
        }
    }
    for (path, body) in [
        ("/bucket/copy", &small),
        ("/bucket/large", &large),
        ("/other/set/large", &large),
        ("/other/set/small", &small),
        ("/other/small", &small),
    ] {
        let copy = done(&world, ask("GET", path)).await;
        assert!(copy.body == *body, "{path}");
        assert_eq!(copy.header("x-amz-meta-run"), Some("7"), "{path}");
        assert_eq!(copy.header("x-amz-tagging-count"), Some("1"), "{path}");
    }
    let left = done(&world, ask("GET", "/bucket")).await;
    assert_eq!(left.all("Key"), ["copy", "large"]);
}

/// A captured request, with what the responses of this run have said in place of its braces.
fn parse(text: &'static str, said: &BTreeMap<String, String>) -> Ask {
    let (method, rest) = text.split_once(' ').expect("a method");
    let fill = |text: String, (name, value): (&String, &String)| text.replace(name, value);
    let rest = said.iter().fold(rest.to_owned(), fill);
    let mut lines = rest.lines();
    let url = lines.next().expect("a URL");
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let mut request = ask(method, path);
    for pair in query.split_terminator('&') {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        request = request.query(name, &percent_decode_str(value).decode_utf8_lossy());
    }
    for line in lines {
        request = match line.starts_with('<') {
            true => request.body(line),
            false => {
                let (name, value) = line.split_once(": ").expect("a header");
                request.header(name, value)
            }
        };
    }
    request
}
