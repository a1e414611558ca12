//! Traces of requests through gateway, metadata and storage servers, for OpenTelemetry. They are sent by OTLP over HTTP if
//! the environment names a collector, with OpenTelemetry's own variables.

use anyhow::{Context, Result};
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::{TraceContextExt, TracerProvider};
use opentelemetry_otlp::{
    OTEL_EXPORTER_OTLP_TIMEOUT, OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT,
    OTEL_EXPORTER_OTLP_TRACES_TIMEOUT, WithHttpConfig,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{SdkTracer, SdkTracerProvider};
use reqwest::blocking::{Client, ClientBuilder};
use rpc::trace::{Propagation, propagate};
use std::collections::HashMap;
use std::time::Duration;
use std::{env, thread};
use tracing::{Metadata, Span, Subscriber};
use tracing_opentelemetry::{OpenTelemetryLayer, OpenTelemetrySpanExt};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::Layer;
use tracing_subscriber::registry::LookupSpan;

/// Each of them names a collector.
const ENDPOINTS: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_ENDPOINT",
    "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
];
const HEADER: &str = "traceparent";

/// Sends spans to the collector. The last ones leave when it is dropped.
pub(crate) struct TraceExporter(SdkTracerProvider);

impl TraceExporter {
    /// Starts to send the spans of a process with this role. `None`: no collector is named.
    pub(crate) fn start(role: &str) -> Result<Option<Self>> {
        if !ENDPOINTS.iter().any(|name| env::var_os(name).is_some()) {
            return Ok(None);
        }
        let exporter = opentelemetry_otlp::SpanExporter::builder().with_http();
        let exporter = exporter.with_http_client(http_client()?);
        let exporter = exporter.build().context("starting to send traces")?;
        let mut resource = Resource::builder();
        if env::var_os("OTEL_SERVICE_NAME").is_none() {
            resource = resource.with_service_name(format!("strongroom-{role}"));
        }
        let provider = SdkTracerProvider::builder()
            .with_batch_exporter(exporter)
            .with_resource(resource.build());
        propagate(Propagation {
            header,
            join: join_trace,
            rename,
        });
        Ok(Some(Self(provider.build())))
    }

    /// Collects spans, and the log lines within them.
    pub(crate) fn layer<S>(&self) -> impl Layer<S> + Send + Sync + use<S>
    where
        S: Subscriber + for<'a> LookupSpan<'a> + Send + Sync,
    {
        let layer: OpenTelemetryLayer<S, SdkTracer> =
            tracing_opentelemetry::layer().with_tracer(self.0.tracer("strongroom"));
        let layer = layer.with_location(false).with_threads(false);
        layer
            .with_tracked_inactivity(false)
            .with_filter(filter_fn(is_ours))
    }
}

impl Drop for TraceExporter {
    fn drop(&mut self) {
        if let Err(error) = self.0.shutdown() {
            tracing::debug!(%error, "the last traces were not sent");
        }
    }
}

/// The exporter's own client would follow proxy variables and redirects, with the secrets in its headers.
fn http_client() -> Result<Client> {
    let timeout = [
        OTEL_EXPORTER_OTLP_TRACES_TIMEOUT,
        OTEL_EXPORTER_OTLP_TIMEOUT,
    ]
    .into_iter()
    .find_map(|name| env::var(name).ok()?.parse().ok())
    .map_or(OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT, Duration::from_millis);
    // A blocking client cannot be built on a thread of a runtime.
    let build = move || {
        ClientBuilder::from(rpc::direct_client())
            .timeout(timeout)
            .build()
    };
    let built = thread::spawn(build)
        .join()
        .expect("building does not panic");
    built.context("starting to send traces")
}

/// Spans of other crates have names of objects.
fn is_ours(metadata: &Metadata<'_>) -> bool {
    metadata.target().starts_with("strongroom")
}

fn header(span: &Span) -> Option<String> {
    let mut headers = HashMap::new();
    TraceContextPropagator::new().inject_context(&span.context(), &mut headers);
    headers.remove(HEADER)
}

fn rename(span: &Span, name: String) {
    span.context().span().update_name(name);
}

fn join_trace(span: &Span, from: &str) {
    let headers = HashMap::from([(HEADER.to_owned(), from.to_owned())]);
    // It fails if the span is not collected.
    let _unsampled = span.set_parent(TraceContextPropagator::new().extract(&headers));
}
