//! Logs on standard error: readable text on a terminal, JSON lines otherwise.
//!
//! `RUST_LOG` sets the level; the default is `info`, which is what an operator acts on. At no level does a line hold
//! names or contents of objects, rows or requests. Our own crates log none. Others do: sled logs rows, s3s logs object
//! names. So of other crates only warnings and errors appear, and nothing of s3s.

use crate::traces::TraceExporter;
use std::io::IsTerminal;
use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::{self, MakeWriter};
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, registry};

enum LogStyle {
    /// For people.
    Pretty,
    /// For machines: JSON.
    Lines,
}

/// Starts logging for the life of the process. Traces are collected at the same levels.
pub(crate) fn start(traces: Option<&TraceExporter>) {
    // At `info`, sled and openraft log much that no operator acts on. While a metadata server is away, its leader would
    // also log 50 failed heartbeats a second; `strongroom status` shows such a server.
    let default = "info,sled=warn,openraft=warn,openraft::core::heartbeat=error";
    let chosen = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default));
    let style = if std::io::stderr().is_terminal() {
        LogStyle::Pretty
    } else {
        LogStyle::Lines
    };
    subscriber(chosen, style, std::io::stderr)
        .with(traces.map(TraceExporter::layer))
        .init();
}

fn subscriber<W>(
    chosen: EnvFilter,
    style: LogStyle,
    writer: W,
) -> impl Subscriber + for<'a> LookupSpan<'a> + Send + Sync
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let layer = fmt::layer().with_writer(writer);
    let layer = match style {
        LogStyle::Pretty => layer.boxed(),
        LogStyle::Lines => layer.json().boxed(),
    };
    registry()
        .with(chosen)
        .with(layer.with_filter(filter_fn(may_log)))
}

/// Whether a line may appear, whatever `RUST_LOG` says. A directive of our own would not do: a more specific one
/// overrules it.
fn may_log(metadata: &Metadata<'_>) -> bool {
    // Our own crates, and openraft, which sees only opaque proposals.
    let log_no_names = ["strongroom", "openraft"];
    let target = metadata.target();
    let safe = log_no_names.iter().any(|name| target.starts_with(name));
    gateway::may_log(metadata) && (safe || *metadata.level() <= Level::WARN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use std::io;
    use std::sync::Arc;

    #[derive(Clone, Default)]
    struct Written(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Written {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// No line has names or contents that other crates log, however specific the directive. Method: several directives;
    /// events and spans of s3s, an event of ours inside one, and rows of sled, in both styles.
    #[test]
    fn names_and_rows_are_not_logged() {
        for directive in [
            "trace",
            "s3s=trace,info",
            "s3s::ops=debug,s3s=off,info",
            "sled::tree=trace,sled=debug,info",
            "info,[prepare]=trace",
        ] {
            for style in [LogStyle::Pretty, LogStyle::Lines] {
                let written = Written::default();
                let writer = written.clone();
                let subscriber =
                    subscriber(EnvFilter::new(directive), style, move || writer.clone());
                tracing::subscriber::with_default(subscriber, || {
                    let inside =
                        tracing::error_span!(target: "s3s::ops", "prepare", key = "a name");
                    let _entered = inside.enter();
                    tracing::error!(target: "s3s::ops", key = "a name", "failed");
                    tracing::error!(target: "s3s", "a name");
                    tracing::error!(target: "s3s_sigv4", "a name");
                    tracing::trace!(target: "sled::tree", key = "a name", "inserting");
                    tracing::info!(target: "hyper::proto", key = "a name", "parsed");
                    tracing::warn!(target: "sled::tree", "a warning");
                    tracing::info!(target: "strongroom", "told");
                });
                let text = String::from_utf8(written.0.lock().clone()).unwrap();
                assert!(text.contains("told"), "{directive}: {text}");
                assert!(text.contains("a warning"), "{directive}: {text}");
                assert!(!text.contains("a name"), "{directive}: {text}");
            }
        }
    }
}
