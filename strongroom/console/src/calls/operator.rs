//! The calls that take an operator's certificate. They cross labels.

use super::in_process::{DroppedFile, text};
use anyhow::{Result, ensure};
use bucket_commands::destroy;
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use messages::{AccountService, Destructions};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Call {
    Roles {},
    Rehearse(Order),
    /// With all names.
    RehearseInFull(Order),
    Approve {
        order: Order,
        rehearsed: String,
    },
    Destructions {},
    Receipt {
        number: u64,
    },
    Where {
        object: String,
    },
}

#[derive(Deserialize)]
pub(super) struct Order {
    list: DroppedFile,
    /// Empty: each line names its bucket.
    within: String,
    reason: String,
    after: String,
}

impl Call {
    pub(super) fn run(self, cluster: &Cluster) -> Result<Value> {
        let file = &format!("--cluster={}", cluster.file().display());
        Ok(Value::from(match self {
            Self::Roles {} => {
                return cluster
                    .ask(async |servers: &RemoteMetadata| Ok(json!(servers.roles(None).await?)));
            }
            Self::Rehearse(order) => order.begin(&[file, "--dry-run"])?,
            Self::RehearseInFull(order) => order.begin(&[file, "--dry-run", "--json"])?,
            Self::Approve { order, rehearsed } => {
                // The last line has the digest of the object versions.
                let now = order.begin(&[file, "--dry-run"])?;
                ensure!(
                    now.lines().last() == rehearsed.lines().last(),
                    "the objects have changed since the dry run; run it again"
                );
                order.begin(&[file])?
            }
            Self::Destructions {} => text(destroy::run, &["status", file])?,
            Self::Receipt { number } => cluster.ask(async |servers: &RemoteMetadata| {
                Ok(servers.destruction_receipt(number).await?)
            })?,
            Self::Where { object } => text(dataset::run, &["where", file, "--", &object])?,
        }))
    }
}

impl Order {
    fn begin(&self, more: &[&str]) -> Result<String> {
        let options = [
            ("in", &self.within),
            ("reason", &self.reason),
            ("after", &self.after),
        ];
        let given = options.iter().filter(|it| !it.1.is_empty());
        let given = Vec::from_iter(given.map(|(name, value)| format!("--{name}={value}")));
        self.list.with_path(|path| {
            let mut words = [&["begin", "--erase-list", path], more].concat();
            words.extend(given.iter().map(String::as_str));
            text(destroy::run, &words)
        })
    }
}
