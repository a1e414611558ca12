//! `cargo xtask monitoring`: checks the files that operators load into Prometheus and Grafana.
//!
//! ```text
//! deploy/prometheus/   used as they are, with the addresses and a monitor's certificate of a small cluster
//! deploy/grafana/      compared with Grafana's schema; every query is sent to that Prometheus
//! tests/monitoring/    the load that makes metrics appear, and the schema as types
//! target/monitoring/   programs, and the data of the last run
//! ```
//!
//! The cluster has a process for each role, as in production. While it is healthy, no alert may fire or be about to.
//! Then it loses a disk.

mod dashboards;
mod expression;
mod prometheus;
mod rules;

use crate::python::Python;
use crate::steps::Report;
use crate::workspace::Workspace;
use crate::{build, run};
use anyhow::{Context, Result, bail, ensure};
use dashboards::Dashboard;
use prometheus::{Prometheus, Tools};
use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use strongroom_tests::Joined;
use strongroom_tests::roles::Server;

/// Metrics that a healthy cluster does not have, or not within minutes, and when they appear.
const RARE: [(&str, &str); 15] = [
    ("ALERTS", "while an alert fires"),
    (
        "strongroom_audit_export_failing",
        "with a syslog server or an archive for audit records",
    ),
    ("strongroom_class_usable_bytes", "with spinning disks"),
    ("strongroom_class_usable_free_bytes", "with spinning disks"),
    (
        "strongroom_disk_errors_total",
        "once an operation on a disk has failed",
    ),
    ("strongroom_flapping", "while a server or a disk flaps"),
    (
        "strongroom_gateway_event_failures_total",
        "once a notification target has failed",
    ),
    (
        "strongroom_gateway_events_delivered_total",
        "with a notification target",
    ),
    (
        "strongroom_gateway_events_waiting",
        "with a notification target",
    ),
    (
        "strongroom_gateway_refused_connections_total",
        "once a client has had too many connections",
    ),
    ("strongroom_metadata_backup_copy_failing", "with backup_s3"),
    (
        "strongroom_metadata_disk_copy_behind_seconds",
        "with a recovery key",
    ),
    (
        "strongroom_outvoted_total",
        "once a disk has returned wrong data",
    ),
    (
        "strongroom_trouble_seconds",
        "while something is half broken",
    ),
    (
        "strongroom_job_failing_seconds",
        "while a job keeps failing",
    ),
];
/// The file in which every metric of the product is described.
const DESCRIPTIONS: &str = "gateway/src/admin/metric_descriptions.rs";
/// Longest wait for anything here. The slowest is an alert, which needs a minute and some scrapes.
const PATIENCE: Duration = Duration::from_secs(180);

/// Checks everything, and prints how long each step took.
pub(crate) fn check() -> Result<()> {
    let report = Report::begin();
    let outcome = steps(&report);
    eprint!("{report}");
    outcome
}

fn steps(report: &Report) -> Result<()> {
    let workspace = Workspace::read()?;
    let folder = workspace.target().join("monitoring");
    let files = workspace.root().join("deploy/prometheus");
    let (tools, python) = (Tools::install(&folder)?, Python::ready(&workspace)?);
    report.step("rules and their tests", || {
        rules::check(&tools, workspace.root(), &files)
    })?;
    let dashboards = dashboards::read(&workspace.root().join("deploy/grafana"))?;
    report.step("Grafana's schema", || {
        dashboards::check_schema(&workspace, &folder, &dashboards)
    })?;
    build::program()?;
    let (cluster, prometheus) = report.step("cluster", || {
        let cluster = Joined::start("monitoring", 1, 2, 1)?;
        prepare(&cluster, &python, &folder)?;
        lint_metrics(&cluster, &tools)?;
        let prometheus =
            Prometheus::start(&tools, &files, &folder, |home| connect(&cluster, home))?;
        Ok((cluster, prometheus))
    })?;
    report.step("a healthy cluster", || {
        let scraped = wait_for("all servers are scraped", || {
            prometheus.scraped(servers(&cluster).count())
        })?;
        wait_for("the rules are evaluated", || {
            Ok(prometheus.has_evaluated_since(&scraped)?.then_some(()))
        })?;
        let alerts = prometheus.alerts()?;
        ensure!(
            alerts.is_empty(),
            "the cluster is healthy, but: {alerts:#?}"
        );
        Ok(())
    })?;
    report.step("queries", || {
        let described = fs::read_to_string(workspace.root().join(DESCRIPTIONS))?;
        check_queries(&prometheus, &dashboards, &described)
    })?;
    report.step("a lost disk", || {
        let disk = cluster.folder("storage-0").join("disk");
        fs::rename(&disk, disk.with_extension("lost")).context("moving the disk away")?;
        let alert = wait_for("an alert of the lost disk fires", || {
            let mut alerts = prometheus.alerts()?.into_iter();
            Ok(alerts.find(|alert| alert.fires && alert.name == "StrongroomDiskLost"))
        })?;
        eprintln!("{alert:#?}");
        Ok(())
    })
}

/// Uses the cluster as its clients and its operator do, so that it has what alerts and dashboards ask for.
fn prepare(cluster: &Joined, python: &Python, folder: &Path) -> Result<()> {
    let key = cluster.credentials()?;
    let text = format!(
        "[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n",
        key.access_key, key.secret_key
    );
    fs::write(folder.join("credentials"), text).context("writing the access key")?;
    let script = python.script("../monitoring/load.py");
    let gateway = cluster.gateway.address("s3")?;
    run::run(python.program_at("python", gateway, folder).arg(script))?;
    for command in [
        "bucket quota monitoring --bytes 1GiB --objects 1000",
        "scrub start --wait",
        "metadata audit",
        "metadata backup first",
    ] {
        cluster.command(&command.split(' ').collect::<Vec<_>>())?;
    }
    Ok(())
}

/// All servers of the cluster.
fn servers(cluster: &Joined) -> impl Iterator<Item = &Server> {
    let metadata = cluster.metadata.iter().map(|(_, server)| server);
    metadata.chain(&cluster.storage).chain([&cluster.gateway])
}

/// Compares names, types and help texts with the conventions of Prometheus.
fn lint_metrics(cluster: &Joined, tools: &Tools) -> Result<()> {
    for server in servers(cluster) {
        let metrics = cluster.command_at(server, &["metrics"])?.stdout;
        let mut lint = Command::new(tools.promtool());
        lint.args(["check", "metrics"]).stdin(Stdio::piped());
        let mut lint = lint.spawn().context("starting promtool")?;
        let mut input = lint.stdin.take().context("promtool has no input")?;
        input.write_all(&metrics)?;
        drop(input);
        ensure!(lint.wait()?.success(), "promtool objects to the metrics");
    }
    Ok(())
}

/// Writes what an operator puts beside the configuration: certificates, and the addresses of the servers.
fn connect(cluster: &Joined, files: &Path) -> Result<()> {
    let home = cluster.folder("metadata-0");
    let (data, out) = (home.to_string_lossy(), files.join("monitor.pem"));
    cluster.offline(&[
        "certificate",
        "--role",
        "monitor",
        "--node",
        "1",
        "--data",
        &data,
        "--out",
        &out.to_string_lossy(),
    ])?;
    fs::copy(home.join("ca.pem"), files.join("ca.pem")).context("copying ca.pem")?;
    let addresses: Vec<SocketAddr> = servers(cluster)
        .map(|server| server.address("admin"))
        .collect::<Result<_>>()?;
    let addresses = addresses.iter().map(|address| format!("\"{address}\""));
    let addresses = addresses.collect::<Vec<_>>().join(", ");
    fs::write(
        files.join("targets.yaml"),
        format!("- targets: [{addresses}]\n"),
    )
    .context("writing the addresses")
}

/// Sends every query of the rules and dashboards. Each metric in them must have been scraped, or be one of [`RARE`] and
/// exist in the product.
fn check_queries(prometheus: &Prometheus, dashboards: &[Dashboard], described: &str) -> Result<()> {
    let mut queries = prometheus.rules()?;
    for dashboard in dashboards {
        let label = |name: &str| format!("{}: {name}", dashboard.name);
        let with_labels = dashboard.queries.iter();
        queries.extend(with_labels.map(|(panel, query)| (label(panel), query.clone())));
    }
    let scraped = prometheus.metrics()?;
    let (mut problems, mut used) = (Vec::new(), BTreeSet::new());
    for (place, query) in &queries {
        let query = expression::without_variables(query);
        if let Err(error) = prometheus.query(&query) {
            problems.push(format!("{place}: {error:#}"));
        }
        for metric in expression::metrics(&query) {
            let rare = RARE.iter().any(|(name, _)| *name == metric)
                && (metric == "ALERTS" || described.contains(&format!("\"{metric}\"")));
            if !rare && !scraped.contains(&metric) {
                problems.push(format!("{place}: no server has told {metric}"));
            }
            used.insert(metric);
        }
    }
    let unused = RARE.iter().filter(|(name, _)| !used.contains(*name));
    problems.extend(unused.map(|(name, _)| format!("no query uses {name}: remove it from RARE")));
    if !problems.is_empty() {
        bail!("{}", problems.join("\n"));
    }
    eprintln!("{} queries name {} metrics", queries.len(), used.len());
    Ok(())
}

/// Polls until there is a result.
fn wait_for<T>(what: &str, poll: impl Fn() -> Result<Option<T>>) -> Result<T> {
    let began = Instant::now();
    loop {
        if let Some(result) = poll()? {
            return Ok(result);
        }
        ensure!(began.elapsed() < PATIENCE, "timeout: {what}");
        std::thread::sleep(Duration::from_millis(500));
    }
}
