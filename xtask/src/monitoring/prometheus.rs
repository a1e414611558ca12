//! Prometheus from Debian's package, and the parts of its HTTP API that are used here.

use crate::{debian, run};
use anyhow::{Context, Result, ensure};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use strongroom_tests::Keeper;

/// Longest wait for an answer.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);

/// The folder of the programs `prometheus` and `promtool`.
pub(super) struct Tools(PathBuf);

impl Tools {
    pub(super) fn install(folder: &Path) -> Result<Self> {
        let unpacked = debian::unpacked(&folder.join("prometheus"), &["prometheus"])?;
        Ok(Self(unpacked.join("usr/bin")))
    }

    pub(super) fn promtool(&self) -> PathBuf {
        self.0.join("promtool")
    }
}

/// An alert that fires, or will if its condition holds for longer.
#[derive(Debug)]
pub(super) struct Alert {
    pub(super) name: String,
    pub(super) fires: bool,
    #[expect(dead_code, reason = "only printed")]
    annotations: BTreeMap<String, String>,
}

/// A running Prometheus. It is killed when this is dropped.
pub(super) struct Prometheus {
    child: Child,
    keeper: Option<Keeper>,
    address: SocketAddr,
}

impl Prometheus {
    /// Starts Prometheus with a copy of its files, to which `complete` adds those that an operator makes.
    pub(super) fn start(
        tools: &Tools,
        files: &Path,
        folder: &Path,
        complete: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<Self> {
        let home = folder.join("run");
        if home.exists() {
            fs::remove_dir_all(&home).context("removing the last run")?;
        }
        fs::create_dir_all(&home)?;
        for entry in fs::read_dir(files)? {
            let entry = entry?;
            fs::copy(entry.path(), home.join(entry.file_name()))?;
        }
        complete(&home)?;
        let mut command = Command::new(tools.0.join("prometheus"));
        command
            .args(["--config.file", "prometheus.yaml"])
            .args(["--storage.tsdb.path", "data"])
            .args(["--web.listen-address", "127.0.0.1:0"])
            .current_dir(&home)
            .stdin(Stdio::null())
            .stderr(Stdio::piped());
        run::print_command(&command);
        let mut child = command.spawn().context("starting Prometheus")?;
        let keeper = Keeper::watch(child.id(), &home)?;
        let log = child.stderr.take().context("Prometheus has no log")?;
        let mut prometheus = Self {
            child,
            keeper: Some(keeper),
            address: SocketAddr::from(([127, 0, 0, 1], 0)),
        };
        let mut lines = BufReader::new(log).lines().map_while(Result::ok);
        let (mut said, mut is_ready) = (String::new(), false);
        while !is_ready {
            let line = lines.next();
            let line = line.with_context(|| format!("Prometheus ended:\n{said}"))?;
            if let Some((_, address)) = line.split_once("msg=\"Listening on\" address=") {
                prometheus.address = address.parse().context("the address of Prometheus")?;
            }
            is_ready = line.contains("ready to receive web requests");
            said += &line;
            said.push('\n');
        }
        // The pipe must be read, or Prometheus blocks.
        std::thread::spawn(move || lines.for_each(drop));
        Ok(prometheus)
    }

    /// The time of the last scrape, once so many targets are up.
    pub(super) fn scraped(&self, targets: usize) -> Result<Option<String>> {
        let answer = self.get("targets?state=active")?;
        let up = list(&answer["activeTargets"]).iter();
        let up = up.filter(|target| target["health"] == "up");
        let times: Vec<String> = up
            .map(|target| text(&target["lastScrape"]))
            .collect::<Result<_>>()?;
        Ok((times.len() == targets)
            .then(|| times.into_iter().max())
            .flatten())
    }

    /// Whether all rules were evaluated after a time.
    pub(super) fn has_evaluated_since(&self, time: &str) -> Result<bool> {
        let answer = self.get("rules")?;
        let mut groups = list(&answer["groups"]).iter();
        // Times in one format and zone compare as text.
        Ok(groups.all(|group| group["lastEvaluation"].as_str() > Some(time)))
    }

    /// All alerts whose condition holds.
    pub(super) fn alerts(&self) -> Result<Vec<Alert>> {
        let answer = self.get("alerts")?;
        let alerts = list(&answer["alerts"]).iter().map(|alert| {
            Ok(Alert {
                name: text(&alert["labels"]["alertname"])?,
                fires: alert["state"] == "firing",
                annotations: serde_json::from_value(alert["annotations"].clone())?,
            })
        });
        alerts.collect()
    }

    /// The names and expressions of all rules.
    pub(super) fn rules(&self) -> Result<Vec<(String, String)>> {
        let answer = self.get("rules")?;
        let groups = list(&answer["groups"]).iter();
        let rules = groups.flat_map(|group| list(&group["rules"]));
        rules
            .map(|rule| Ok((text(&rule["name"])?, text(&rule["query"])?)))
            .collect()
    }

    /// The names of all metrics.
    pub(super) fn metrics(&self) -> Result<BTreeSet<String>> {
        let names = self.get("label/__name__/values")?;
        serde_json::from_value(names).context("reading the names of the metrics")
    }

    /// Evaluates an expression. It is an error if it is invalid, or cannot be evaluated with the present metrics.
    pub(super) fn query(&self, expression: &str) -> Result<()> {
        let encoded = utf8_percent_encode(expression, NON_ALPHANUMERIC);
        self.get(&format!("query?query={encoded}")).map(drop)
    }

    /// The data of an answer.
    fn get(&self, path: &str) -> Result<Value> {
        let mut stream = strongroom_tests::raw::connect(self.address)?;
        stream.set_read_timeout(Some(ANSWERS_WITHIN))?;
        // With HTTP/1.0 the answer has no transfer coding, and ends with the connection.
        write!(stream, "GET /api/v1/{path} HTTP/1.0\r\n\r\n")?;
        let mut answer = String::new();
        stream
            .read_to_string(&mut answer)
            .context("reading an answer of Prometheus")?;
        let (_, body) = answer
            .split_once("\r\n\r\n")
            .context("an answer without a body")?;
        let mut body: Value = serde_json::from_str(body).with_context(|| format!("in {body}"))?;
        ensure!(body["status"] == "success", "Prometheus: {}", body["error"]);
        Ok(body["data"].take())
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        // This fails if it has ended already, which is fine.
        let _ = self.child.kill().and_then(|()| self.child.wait());
        let _ = self.keeper.take().map(Keeper::dismiss);
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> Result<String> {
    Ok(value
        .as_str()
        .context("Prometheus left out a text")?
        .to_owned())
}
