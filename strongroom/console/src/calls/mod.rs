//! `POST /call`: what pages ask of the S3 client, and of commands that run in this process.
//!
//! Names travel in bodies, so that no address in the browser has one. Each call has a thread of its own, because the
//! commands block. Nothing of an object is kept here, so each read reaches a gateway and its audit.

mod browse;
mod dataset_access;
mod delivery;
mod operator;
mod preview;
mod readers;
mod takedown;

use anyhow::{Context, Result};
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cli::client::cluster::Cluster;
use cli::client::s3_client::{S3Client, refusal};
use s3_endpoint::CredentialError;
use serde::Deserialize;
use serde_json::json;
use std::sync::{Arc, OnceLock};
use types::BucketName;

/// The longest receipt, in base64.
const MAX_CALL_BYTES: usize = 180 << 20;

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Call {
    Buckets {},
    Label {
        bucket: BucketName,
        key: Option<String>,
    },
    Dataset(browse::DatasetCall),
    List(browse::Page),
    Manifest {
        bucket: BucketName,
        version: String,
    },
    Bytes(preview::Extent),
    Text {
        of: preview::Extent,
        form: preview::Form,
    },
    Members(preview::Extent),
    Difference {
        old: preview::Extent,
        new: preview::Extent,
    },
    Folder {
        path: String,
    },
    NewLabel {
        bucket: BucketName,
    },
    Import(delivery::Delivery),
    LastImport {},
    Findings {},
    Shares {
        bucket: BucketName,
    },
    Share {
        bucket: BucketName,
        share: dataset_access::Share,
    },
    Unshare {
        bucket: BucketName,
        share: dataset_access::Share,
    },
    Readers {
        bucket: BucketName,
        days: u32,
    },
    Match {
        bucket: BucketName,
        list: DroppedFile,
        with_related: bool,
    },
    Authority {},
    Verify {
        receipt: DroppedFile,
        ca: String,
    },
    Operator(operator::Call),
}

/// A file from the browser, in base64.
#[derive(Deserialize)]
struct DroppedFile(String);

impl DroppedFile {
    fn bytes(&self) -> Result<Vec<u8>> {
        Ok(STANDARD.decode(&self.0)?)
    }
}

struct Desk {
    /// `None`: its user is no operator.
    cluster: Option<Cluster>,
    import: delivery::LastImport,
}

pub(super) fn router(cluster: &Cluster) -> Router {
    let desk = Desk {
        cluster: cluster
            .is_named()
            .then(|| cluster.by_file(cluster.file().to_owned())),
        import: delivery::LastImport::default(),
    };
    let route = post(answer).layer(DefaultBodyLimit::max(MAX_CALL_BYTES));
    Router::new()
        .route("/call", route)
        .with_state(Arc::new(desk))
}

/// Made at its first use, since an operator may have no AWS settings.
pub(super) fn s3() -> Result<&'static S3Client> {
    static CLIENT: OnceLock<S3Client> = OnceLock::new();
    match CLIENT.get() {
        Some(client) => Ok(client),
        None => S3Client::from_environment().map(|made| CLIENT.get_or_init(|| made)),
    }
}

async fn answer(State(desk): State<Arc<Desk>>, Json(call): Json<Call>) -> Response {
    match on_own_thread(move || desk.answer(call)).await {
        Ok(response) => response,
        Err(error) => (status_of(&error), format!("{error:#}")).into_response(),
    }
}

/// Commands block, and Ctrl-C would wait for a blocking task of the runtime.
pub(super) async fn on_own_thread(
    work: impl FnOnce() -> Result<Response> + Send + 'static,
) -> Result<Response> {
    let (reply, answered) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || drop(reply.send(work())));
    answered.await.context("the console has failed").flatten()
}

/// Pages close at 401, and at 403 for what they show.
fn status_of(error: &anyhow::Error) -> StatusCode {
    match refusal(error) {
        Some(it) if it.has_invalid_credentials() => StatusCode::UNAUTHORIZED,
        Some(it) if it.status == StatusCode::FORBIDDEN => it.status,
        None if error.is::<CredentialError>() => StatusCode::UNAUTHORIZED,
        _ => StatusCode::BAD_GATEWAY,
    }
}

impl Desk {
    fn answer(&self, call: Call) -> Result<Response> {
        let answer = match call {
            Call::Bytes(extent) => return Ok(extent.bytes()?.into_response()),
            Call::Manifest { bucket, version } => return browse::manifest(&bucket, version),
            Call::Buckets {} => browse::buckets()?,
            Call::Label { bucket, key } => browse::label(&bucket, key)?,
            Call::Dataset(call) => call.send()?,
            Call::List(page) => page.list()?,
            Call::Text { of, form } => of.text(form)?,
            Call::Members(shard) => shard.members()?,
            Call::Difference { old, new } => old.difference(&new)?,
            Call::Folder { path } => delivery::folder(&path)?,
            Call::NewLabel { bucket } => delivery::new_label(&bucket)?,
            Call::Import(delivery) => self.import.begin(delivery)?,
            Call::LastImport {} => self.import.state(),
            Call::Findings {} => json!(self.import.findings_csv()),
            Call::Shares { bucket } => dataset_access::list(&bucket)?,
            Call::Share { bucket, share } => dataset_access::add(&bucket, &share)?,
            Call::Unshare { bucket, share } => dataset_access::remove(&bucket, &share)?,
            Call::Readers { bucket, days } => readers::report(&bucket, days)?,
            Call::Match {
                bucket,
                list,
                with_related,
            } => takedown::preview(&bucket, &list, with_related)?,
            Call::Authority {} => match &self.cluster {
                Some(cluster) => json!(cluster.connection_file()?.ca),
                None => json!(s3()?.endpoint().authorities().first()),
            },
            Call::Verify { receipt, ca } => takedown::verify(&receipt, &ca)?,
            Call::Operator(call) => call.run(
                self.cluster
                    .as_ref()
                    .context("this takes an operator's certificate")?,
            )?,
        };
        Ok(Json(answer).into_response())
    }
}
