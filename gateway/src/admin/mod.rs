//! The admin API of a server process: health, metrics, status, and operations on disks.
//!
//! ```text
//! GET /healthz   200 while the process answers
//! GET /readyz    200 if the process can do its work, otherwise 503 and the reason
//! GET /metrics   Prometheus text
//! GET /status    JSON
//! GET /events    the part of the status about withheld events
//! GET /metadata-servers   {ID: ADDRESS}: where the metadata servers listen
//! /disks, /check, /scrub  operations on disks (see `operations`)
//! /bench                  measurements (see `bench`)
//! /nodes                  of `strongroom dev` (see `cluster_setup`)
//! ```
//!
//! The API is served only over mutual TLS. The process implements [`StatusReporter`] and [`AdminOperations`]. A
//! monitor's certificate can read the state of the process, and nothing else. For users, buckets and all other
//! metadata, commands call the metadata servers.

mod accounts;
mod bench;
mod cluster_setup;
pub(crate) mod health;
mod metric_descriptions;
mod operations;
pub(crate) mod policy_check;
mod process_metrics;
mod refusal;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Json, Response};
use axum::routing::get;
use ca::{PeerCertificate, Role};
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Either, Full};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use messages::origin::{Origins, RequestOrigin};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use types::{HostAddress, NodeId};

pub use accounts::{IssuedKey, check_user_policy};
pub use bench::{DiskBench, LinkBench, MAX_BENCH_SECONDS, MeasuredDisk, MeasuredLink, S3Addresses};
pub use cluster_setup::{AddedNode, ClusterSetup, GroupCount, SetupFuture};
pub use metric_descriptions::metric_help;
pub use operations::{
    AdminOperations, CheckRequest, RemoveOrphansRequest, ReplaceRequest, ReplacementDisk,
    ScrubRequest,
};
pub use refusal::{AdminError, explain_refusal};

/// What a process reports about itself.
pub trait StatusReporter: Send + Sync + 'static {
    /// Whether the process can do its work now. An error is the reason, for an operator.
    fn ready(&self) -> BoxFuture<'_, Result<(), String>>;
    /// The state in detail.
    fn status(&self) -> BoxFuture<'_, serde_json::Value>;
    /// The metrics as Prometheus text.
    fn metrics(&self) -> String;
    /// Metrics that come from other processes. They must be ready after a short time, complete or not.
    fn cluster_metrics(&self) -> BoxFuture<'_, String> {
        Box::pin(std::future::ready(String::new()))
    }
    /// The part of the status that only this process knows if it is a gateway: the events that it withholds.
    fn withheld_events(&self) -> serde_json::Value {
        serde_json::Value::Array(Vec::new())
    }
    /// Where the metadata servers listen. So the address of any server leads a command to them.
    fn metadata_servers(&self) -> BTreeMap<NodeId, HostAddress> {
        BTreeMap::new()
    }
}

/// The process's metrics recorder.
#[derive(Clone)]
pub struct MetricsRecorder(PrometheusHandle);

impl MetricsRecorder {
    /// Installs the recorder. Later calls return the same one. Metrics whose handles were created before are not
    /// recorded.
    ///
    /// # Panics
    /// Another recorder is installed.
    pub fn install() -> Self {
        static INSTALLED: OnceLock<MetricsRecorder> = OnceLock::new();
        INSTALLED
            .get_or_init(|| {
                // In seconds. The first byte of a response takes from a fraction of a millisecond to a minute.
                let seconds = [
                    0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1.0, 5.0, 30.0,
                ];
                // A read takes less than 0.1 ms from flash, and seconds from a failing disk. The same holds for
                // requests to a storage server.
                let of_disks = [
                    0.00002, 0.00005, 0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02,
                    0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0,
                ];
                let disks = Matcher::Full("strongroom_disk_seconds".to_owned());
                let shards = Matcher::Full("strongroom_shard_seconds".to_owned());
                // Up to the number of records that can wait for a disk.
                let records = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0];
                let per_sync = Matcher::Suffix("_per_sync".to_owned());
                let builder = PrometheusBuilder::new()
                    .set_buckets(&seconds)
                    .and_then(|builder| builder.set_buckets_for_metric(disks, &of_disks))
                    .and_then(|builder| builder.set_buckets_for_metric(shards, &of_disks))
                    .and_then(|builder| builder.set_buckets_for_metric(per_sync, &records))
                    .expect("there are buckets");
                let installed = builder.install_recorder().expect("the only recorder");
                metric_descriptions::register_descriptions();
                // Prometheus sees no increase in a counter that first appears with 1.
                metrics::counter!("strongroom_panics_total").absolute(0);
                Self(installed)
            })
            .clone()
    }

    /// All metrics as Prometheus text.
    pub fn render(&self) -> String {
        self.0.run_upkeep();
        self.0.render() + &process_metrics::render()
    }
}

/// The routes for operators, and those for monitors.
#[derive(Clone)]
pub(crate) struct AdminRoutes {
    operators: Router,
    monitors: Router,
}

impl AdminRoutes {
    /// Also tells operators where this process serves S3.
    pub(crate) fn with_s3(self, addresses: S3Addresses) -> Self {
        Self {
            operators: self.operators.merge(bench::s3_router(addresses)),
            ..self
        }
    }

    /// The routes for a client. `None`: there is no admission policy, and every client that TLS accepts is an operator.
    pub(crate) fn for_caller(&self, holder: Option<&PeerCertificate>) -> Router {
        match holder {
            None => self.operators.clone(),
            Some(holder) if holder.identity.role == Role::Operator => {
                let number = holder.number();
                let name_operator = middleware::from_fn(move |request: Request, next: Next| {
                    let origin = Origins::new_request();
                    origin.identify(|| RequestOrigin {
                        operation: format!("{} {}", request.method(), request.uri().path()),
                        user: format!("operator {number}"),
                        ..RequestOrigin::default()
                    });
                    origin.scope(next.run(request))
                });
                self.operators.clone().layer(name_operator)
            }
            Some(_) => self.monitors.clone(),
        }
    }
}

/// The whole admin API.
pub(crate) fn router(
    report: Arc<dyn StatusReporter>,
    operations: Arc<dyn AdminOperations>,
) -> AdminRoutes {
    let reads = status_router(report).merge(operations::progress_router(Arc::clone(&operations)));
    AdminRoutes {
        operators: reads
            .clone()
            .merge(cluster_setup::router(operations.setup()))
            .merge(bench::router(Arc::clone(&operations)))
            .merge(operations::router(operations)),
        monitors: reads
            .fallback(refuse_change)
            .method_not_allowed_fallback(refuse_change),
    }
}

async fn refuse_change() -> Response {
    let refusal = AdminError {
        error: "OnlyReads".to_owned(),
        message: "a monitor's certificate can only read the state of the cluster; use an operator's certificate"
            .to_owned(),
    };
    (StatusCode::FORBIDDEN, Json(refusal)).into_response()
}

/// The admin API, for calls that arrive at another address of the process.
#[derive(Clone)]
pub struct AdminApi(AdminRoutes);

impl AdminApi {
    /// Serves `report` and `operations`.
    pub fn new(report: Arc<dyn StatusReporter>, operations: Arc<dyn AdminOperations>) -> Self {
        Self(router(report, operations))
    }

    /// Answers a request. The caller must have checked that it comes from an operator.
    pub async fn answer(&self, mut request: rpc::Request) -> rpc::CallResponse {
        // Bodies are JSON here, and calls between servers do not send this header.
        let json = HeaderValue::from_static("application/json");
        request
            .headers_mut()
            .entry(header::CONTENT_TYPE)
            .or_insert(json);
        let response = TowerToHyperService::new(self.0.operators.clone()).call(request);
        let (head, body) = response
            .await
            .unwrap_or_else(|never| match never {})
            .into_parts();
        match body.collect().await {
            Ok(body) => Response::from_parts(head, Either::Left(Full::new(body.to_bytes()))),
            Err(error) => {
                tracing::error!(%error, "a response of the admin API broke off");
                rpc::make_response(StatusCode::INTERNAL_SERVER_ERROR, "the response broke off")
            }
        }
    }
}

fn status_router(report: Arc<dyn StatusReporter>) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .route("/metrics", get(metrics))
        .route("/status", get(status))
        .route("/events", get(withheld_events))
        .route("/metadata-servers", get(metadata_servers))
        .with_state(report)
}

async fn ready(State(report): State<Arc<dyn StatusReporter>>) -> (StatusCode, String) {
    match report.ready().await {
        Ok(()) => (StatusCode::OK, "ready\n".into()),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}

async fn metrics(State(report): State<Arc<dyn StatusReporter>>) -> Response {
    let kind = "text/plain; version=0.0.4; charset=utf-8";
    let text = report.metrics() + &report.cluster_metrics().await;
    ([(header::CONTENT_TYPE, kind)], text).into_response()
}

async fn status(State(report): State<Arc<dyn StatusReporter>>) -> Json<serde_json::Value> {
    Json(report.status().await)
}

async fn withheld_events(State(report): State<Arc<dyn StatusReporter>>) -> Json<serde_json::Value> {
    Json(report.withheld_events())
}

async fn metadata_servers(State(report): State<Arc<dyn StatusReporter>>) -> Response {
    Json(report.metadata_servers()).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;
    use axum::http::Request;
    use ca::{Authority, Identity};
    use http_body_util::BodyExt;
    use tower::ServiceExt;
    use types::ClusterId;

    struct FakeReport(Result<(), String>);

    impl StatusReporter for FakeReport {
        fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
            Box::pin(async { self.0.clone() })
        }
        fn status(&self) -> BoxFuture<'_, serde_json::Value> {
            Box::pin(async { serde_json::json!({ "state": "fine" }) })
        }
        fn metrics(&self) -> String {
            "one 1\n".into()
        }
    }

    async fn ask(report: FakeReport, path: &str) -> (u16, String) {
        let request = Request::get(path).body(Body::empty()).expect("valid");
        let response = status_router(Arc::new(report)).oneshot(request).await;
        let response = response.expect("infallible");
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.expect("in memory");
        (
            status,
            String::from_utf8(body.to_bytes().into()).expect("text"),
        )
    }

    struct NoDisks;

    impl AdminOperations for NoDisks {}

    /// A monitor's certificate can only read the state of the process. An operator's can do everything.
    /// Method: a table of requests.
    #[tokio::test]
    async fn a_monitor_only_reads() {
        let routes = router(Arc::new(FakeReport(Ok(()))), Arc::new(NoDisks));
        let holder = |role| {
            let cluster = ClusterId::new([1; 16]);
            let identity = Identity::server(cluster, role, NodeId::new(2));
            let authority = Authority::load(&Authority::generate().unwrap()).unwrap();
            let own = authority.credentials(&identity, &[]).unwrap();
            PeerCertificate::parse(&own.certificate()).unwrap()
        };
        let (monitor, operator) = (holder(Role::Monitor), holder(Role::Operator));
        for (method, path, of_monitor, of_operator) in [
            ("GET", "/metrics", 200, 200),
            ("GET", "/status", 200, 200),
            ("GET", "/scrub", 200, 200),
            ("GET", "/metadata-servers", 200, 200),
            ("POST", "/scrub", 403, 415),
            ("POST", "/disks/4/replace", 403, 415),
            ("POST", "/nodes", 403, 409),
            ("GET", "/other", 403, 404),
        ] {
            for (who, expected) in [(&monitor, of_monitor), (&operator, of_operator)] {
                let request = Request::builder().method(method).uri(path);
                let request = request.body(Body::empty()).unwrap();
                let response = routes.for_caller(Some(who)).oneshot(request).await.unwrap();
                assert_eq!(response.status().as_u16(), expected, "{method} {path}");
            }
        }
    }

    /// Disks answer within microseconds, and clients get responses within milliseconds. So they have different buckets.
    #[test]
    fn disks_have_finer_buckets() {
        let metrics = MetricsRecorder::install();
        metrics::histogram!("strongroom_disk_seconds", "disk" => "1").record(0.00003);
        metrics::histogram!("strongroom_shard_seconds", "call" => "read").record(0.00003);
        metrics::histogram!("strongroom_gateway_lookup_seconds").record(0.00003);
        let text = metrics.render();
        for line in [
            "strongroom_disk_seconds_bucket{disk=\"1\",le=\"0.00002\"} 0",
            "strongroom_disk_seconds_bucket{disk=\"1\",le=\"0.00005\"} 1",
            "strongroom_shard_seconds_bucket{call=\"read\",le=\"0.00005\"} 1",
            "strongroom_gateway_lookup_seconds_bucket{le=\"0.001\"} ",
        ] {
            assert!(text.contains(line), "{line} in\n{text}");
        }
        assert!(
            !text.contains("lookup_seconds_bucket{le=\"0.00005\"}"),
            "{text}"
        );
    }

    /// Each path has its report, and readiness is a status code.
    /// Method: requests to a process that is ready, and to one that is not.
    #[tokio::test]
    async fn paths_report() {
        for (path, status, text) in [
            ("/healthz", 200, "ok\n"),
            ("/readyz", 200, "ready\n"),
            ("/metrics", 200, "one 1\n"),
            ("/status", 200, "{\"state\":\"fine\"}"),
            ("/other", 404, ""),
        ] {
            assert_eq!(ask(FakeReport(Ok(())), path).await, (status, text.into()));
        }
        let waits = FakeReport(Err("no leader".into()));
        assert_eq!(ask(waits, "/readyz").await, (503, "no leader\n".into()));
    }
}
