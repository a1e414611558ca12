//! Buckets, their labels and versions, and pages of their objects.

use super::s3;
use anyhow::{Context, Result};
use axum::body::Body;
use axum::http::Method;
use axum::response::Response;
use cli::client::location::label_name;
use cli::client::s3_client::refusal;
use futures::{StreamExt, stream};
use s3_endpoint::{Listing, element};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::BucketName;

/// `GET /BUCKET?dataset=VERSION&…`, whose answer the page reads itself.
#[derive(Deserialize)]
pub(super) struct DatasetCall {
    bucket: BucketName,
    #[serde(default)]
    version: String,
    #[serde(default)]
    query: BTreeMap<String, String>,
}

#[derive(Deserialize)]
pub(super) struct Page {
    bucket: BucketName,
    prefix: String,
    most: u16,
    #[serde(default)]
    by_folder: bool,
    token: Option<String>,
}

/// The user's own. `null`: they may not list them, and can still open one by its name.
pub(super) fn buckets() -> Result<Value> {
    let (mut names, mut token) = (Vec::new(), None::<String>);
    loop {
        let query = Vec::from_iter(token.as_deref().map(|it| ("continuation-token", it)));
        let page = match s3()?.request(&Method::GET, "", &query) {
            Err(error) if refusal(&error).is_some_and(|it| it.code == "AccessDenied") => {
                return Ok(Value::Null);
            }
            page => String::from_utf8(page?)?,
        };
        names.extend(
            page.split("<Bucket>")
                .skip(1)
                .filter_map(|it| element(it, "Name")),
        );
        token = element(&page, "ContinuationToken");
        if token.is_none() {
            return Ok(json!(names));
        }
    }
}

/// Fails unless the user may list the bucket now, and read this object.
pub(super) fn label(bucket: &BucketName, key: Option<String>) -> Result<Value> {
    let head = |path: &str| {
        s3()?.prepare(Method::HEAD, path).send().map_err(|error| {
            // The answer to a HEAD has no message.
            match refusal(&error).map(|it| it.status.as_u16()) {
                Some(400 | 403) => error.context("you may not read this, or your login has ended"),
                Some(404) => error.context("it does not exist, or your label does not cover it"),
                Some(410) => error.context("two operators have erased it"),
                _ => error,
            }
        })
    };
    let headers = head(bucket.as_str())?.headers;
    key.map(|key| head(&format!("{bucket}/{key}")))
        .transpose()?;
    let numbers = headers.get("x-strongroom-label-numbers");
    let numbers = numbers.context("the gateway's response has no label")?;
    Ok(json!(
        label_name(&headers).as_deref().unwrap_or(numbers.to_str()?)
    ))
}

impl DatasetCall {
    pub(super) fn send(&self) -> Result<Value> {
        let mut query = vec![("dataset", self.version.as_str())];
        query.extend(
            self.query
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str())),
        );
        Ok(serde_json::from_slice(&s3()?.request(
            &Method::GET,
            self.bucket.as_str(),
            &query,
        )?)?)
    }
}

impl Page {
    pub(super) fn list(&self) -> Result<Value> {
        let most = self.most.to_string();
        let mut query = vec![
            ("list-type", "2"),
            ("encoding-type", "url"),
            ("prefix", &self.prefix),
            ("max-keys", &most),
        ];
        query.extend(self.by_folder.then_some(("delimiter", "/")));
        query.extend(self.token.as_deref().map(|it| ("continuation-token", it)));
        let page = Listing::parse(&s3()?.request(&Method::GET, self.bucket.as_str(), &query)?)?;
        Ok(json!({
            "folders": Vec::from_iter(page.common_prefixes.iter().map(|it| &it.prefix)),
            "files": Vec::from_iter(page.contents.iter().map(|it| json!({ "key": it.key, "size": it.size }))),
            "next": page.next_continuation_token,
        }))
    }
}

/// Streams it. An error after the first page breaks the connection, so that the browser saves nothing.
pub(super) fn manifest(bucket: &BucketName, version: String) -> Result<Response> {
    let (pages, mut received) = tokio::sync::mpsc::channel::<Result<String>>(2);
    let (client, bucket) = (s3()?, bucket.to_string());
    std::thread::spawn(move || {
        let send = |page: &str| {
            let sent = pages.blocking_send(Ok(format!("{page}\n")));
            sent.ok().context("the browser has stopped reading")
        };
        if let Err(error) = dataset::manifest_pages(client, &bucket, &version, send) {
            drop(pages.blocking_send(Err(error)));
        }
    });
    let first = received.blocking_recv().context("there is no manifest")??;
    let rest = stream::poll_fn(move |context| received.poll_recv(context));
    Ok(Response::new(Body::from_stream(
        stream::iter([Ok(first)]).chain(rest),
    )))
}
