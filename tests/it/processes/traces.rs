//! Traces for OpenTelemetry.

use super::metadata::client_of;
use super::{SOON, content};
use crate::mock::{Mock, response};
use crate::support::{self, MIB, make_bucket};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;
use std::sync::{Arc, Mutex};
use strongroom_tests::{Joined, wait_until};

/// All spans, with the service that sent them.
type Spans = Arc<Mutex<Vec<(String, Span)>>>;

/// Takes spans as a collector does. Returns its address.
fn collect(spans: &Spans) -> String {
    let spans = Arc::clone(spans);
    let collector = Mock::start(move |request| {
        take(&request.body, &spans);
        response(200, "content-type: application/x-protobuf\r\n", "")
    });
    collector.url
}

/// Takes the spans of one request.
fn take(body: &[u8], spans: &Spans) {
    let sent = ExportTraceServiceRequest::decode(body).unwrap();
    for of_service in sent.resource_spans {
        let attributes = of_service.resource.unwrap().attributes;
        let name = attributes.into_iter().find(|one| one.key == "service.name");
        let name = name.unwrap().value.unwrap().value.unwrap();
        let Value::StringValue(service) = name else {
            panic!("{name:?}");
        };
        let found = of_service.scope_spans.into_iter().flat_map(|of| of.spans);
        let found = found.map(|span| (service.clone(), span));
        spans.lock().unwrap().extend(found);
    }
}

/// A GET is one trace through the gateway, a metadata server and storage servers, and no span has the name of the object.
/// Method: all servers of a cluster send their spans to a collector here.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_is_one_trace() {
    let mut cluster = Joined::start("joined-traces", 1, 1, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, "traced").await;
    let spans = Spans::default();
    let collector = collect(&spans);
    tokio::task::block_in_place(|| {
        let metadata = cluster.metadata.iter_mut().map(|(_, server)| server);
        let servers = metadata.chain(&mut cluster.storage);
        for server in servers.chain([&mut cluster.gateway]) {
            server.set("OTEL_EXPORTER_OTLP_ENDPOINT", &collector);
            server.set("OTEL_BSP_SCHEDULE_DELAY", "100");
            server.stop().unwrap();
            server.start().unwrap();
        }
        cluster.find_gateway().unwrap();
    });
    let client = client_of(&cluster, &cluster.gateway);
    let put = support::put(&client, "traced", "planted-name", content(3 * MIB));
    put.await.unwrap();
    support::get(&client, "traced", "planted-name")
        .await
        .unwrap();
    let wanted = [
        ("strongroom-gateway", "GetObject"),
        ("strongroom-metadata", "POST /metadata/lookup"),
        ("strongroom-storage", "GET /shards"),
    ];
    wait_until("there is a trace through all servers", SOON, || {
        let spans = spans.lock().unwrap();
        let of = |trace: &[u8], (service, name): (&str, &str)| {
            spans.iter().any(|(by, span)| {
                (by.as_str(), span.name.as_str()) == (service, name) && span.trace_id == trace
            })
        };
        let begun = spans.iter().filter(|(_, span)| span.name == "GetObject");
        let mut traces = begun.map(|(_, span)| span.trace_id.clone());
        traces.any(|trace| wanted.iter().all(|one| of(&trace, *one)))
    });
    let spans = format!("{:?}", spans.lock().unwrap());
    assert!(!spans.contains("planted-name") && !spans.contains("traced"));
}
