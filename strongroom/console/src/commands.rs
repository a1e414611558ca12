//! The commands that pages run: `GET /command?run=bucket+stat&with=corpus` is `strongroom bucket stat corpus --json`.
//!
//! Each is a process of this program, so the console needs no knowledge of the cluster, and an answer or an error is
//! that of the command. Only the commands listed here run, with at most one argument, which is never taken for an option.

use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use cli::client::own_program::{own_command, user_command};
use host::process_end::Exit;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Commands that only read.
const READS: &[&str] = &[
    "status",
    "events",
    "jobs",
    "rebalance status",
    "scrub status",
    "bucket ls",
    "bucket stat",
    "tenant ls",
    "user ls",
    "user group ls",
    "key ls",
    "directory ls",
    "kms-key ls",
    "label ls",
    "server ls",
    "operator ls",
    "metadata status",
    "metadata level",
    "top",
    SHOW_VERSION,
];
/// Operators read no cards. This command takes the access key of whoever has started the console.
const SHOW_VERSION: &str = "dataset show";
/// Commands that change something. Pages ask first.
const CHANGES: &[&str] = &["disk drain", "disk drain --cancel", "scrub start"];
/// The metrics that pages show. Those of single disks would be megabytes.
const METRICS: &[&str] = &[
    "strongroom_server_info",
    "strongroom_certificate_",
    "strongroom_gateway_requests_total",
    "strongroom_gateway_first_byte_seconds",
    "strongroom_gateway_received_bytes_total",
    "strongroom_gateway_sent_bytes_total",
    "strongroom_repair_",
    "strongroom_metadata_",
    "process_",
];
/// How many commands run at once. Others wait.
const MAX_RUNNING: usize = 4;

/// Runs commands on one cluster.
pub(super) struct Commands {
    connection_file: PathBuf,
    running: Semaphore,
}

/// What a page asks for.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Request {
    /// The words of the command.
    run: String,
    /// Its argument.
    with: Option<String>,
}

impl Commands {
    pub(super) fn new(connection_file: &Path) -> Self {
        Self {
            connection_file: connection_file.to_owned(),
            running: Semaphore::new(MAX_RUNNING),
        }
    }

    async fn run(&self, request: Request) -> Response {
        let mut command = self.command(&request);
        let _turn = self.running.acquire().await;
        // Every command has time limits of its own.
        match tokio::task::spawn_blocking(move || command.output()).await {
            Ok(Ok(output)) => answer(output),
            Ok(Err(error)) => refuse(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
            Err(error) => refuse(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
        }
    }

    fn command(&self, request: &Request) -> Command {
        let words: Vec<&str> = request.run.split(' ').collect();
        if request.run == SHOW_VERSION {
            let name = request.with.as_deref().unwrap_or_default();
            let (bucket, version) = name.rsplit_once("--").unwrap_or_default();
            let mut command = user_command(&words);
            command.args(["--json", "--", &format!("s3://{bucket}"), version]);
            return command;
        }
        let mut command = own_command(&words, &self.connection_file);
        match request.run.as_str() {
            "metrics" => command.arg("--all").args(METRICS),
            _ => command.arg("--json"),
        };
        if let Some(with) = &request.with {
            command.args(["--", with]);
        }
        command
    }
}

fn answer(output: Output) -> Response {
    let code = output.status.code();
    if output.status.success() || code == Some(Exit::NeedsAttention as i32) {
        let kind = match output.stdout.first() {
            Some(b'{' | b'[' | b'"') => "application/json",
            _ => "text/plain; charset=utf-8",
        };
        return ([(header::CONTENT_TYPE, kind)], output.stdout).into_response();
    }
    let error = String::from_utf8_lossy(&output.stderr);
    let error = error.trim().trim_start_matches("strongroom: ");
    refuse(StatusCode::BAD_GATEWAY, error.to_owned())
}

fn refuse(status: StatusCode, why: String) -> Response {
    (status, why).into_response()
}

/// Answers `GET`.
pub(super) async fn read(
    State(commands): State<Arc<Commands>>,
    Query(request): Query<Request>,
) -> Response {
    if request.run != "metrics" && !READS.contains(&request.run.as_str()) {
        return refuse(
            StatusCode::NOT_FOUND,
            "the console does not read this".to_owned(),
        );
    }
    commands.run(request).await
}

/// Answers `POST`.
pub(super) async fn change(
    State(commands): State<Arc<Commands>>,
    Query(request): Query<Request>,
) -> Response {
    if !CHANGES.contains(&request.run.as_str()) {
        return refuse(
            StatusCode::NOT_FOUND,
            "the console does not do this".to_owned(),
        );
    }
    commands.run(request).await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a page sends as an argument is never an option.
    #[test]
    fn arguments_are_no_options() {
        let commands = Commands::new(Path::new("profile.toml"));
        let request = Request {
            run: "bucket stat".to_owned(),
            with: Some("--cluster=/elsewhere".to_owned()),
        };
        let command = commands.command(&request);
        let arguments: Vec<_> = command
            .get_args()
            .map(|part| part.to_str().unwrap())
            .collect();
        assert_eq!(
            arguments,
            [
                "bucket",
                "stat",
                "--cluster",
                "profile.toml",
                "--json",
                "--",
                "--cluster=/elsewhere"
            ]
        );
    }
}
