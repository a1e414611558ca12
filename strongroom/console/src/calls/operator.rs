//! The calls that take an operator's certificate. They cross labels.

use super::DroppedFile;
use anyhow::{Result, anyhow, ensure};
use bucket_commands::destroy::order::Order;
use bucket_commands::destroy::records::PlacesReport;
use bucket_commands::destroy::{self, ObjectArg, list_file, requests};
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use host::duration::parse_duration;
use host::terminal::printable_lines;
use messages::destruction::DestructionStage;
use messages::{AccountService, Destructions};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Call {
    Roles {},
    Rehearse(Asked),
    Approve {
        order: Asked,
        /// That of the dry run.
        fingerprint: String,
    },
    Requests {},
    Destructions {},
    Cancel {
        number: u64,
    },
    Receipt {
        number: u64,
    },
    Where {
        object: String,
    },
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Asked {
    List {
        list: DroppedFile,
        /// Empty: each line names its bucket.
        within: String,
        reason: String,
        after: String,
        with_related: bool,
    },
    /// Another operator's.
    Request(u64),
}

impl Call {
    pub(super) fn run(self, cluster: &Cluster) -> Result<Value> {
        Ok(match self {
            Self::Roles {} => cluster.ask(async |servers: &RemoteMetadata| {
                Ok(json!(servers.roles(None, None).await?))
            })?,
            Self::Rehearse(asked) => {
                let order = asked.order(cluster)?;
                let (rehearsal, mut page) =
                    (order.rehearse(cluster, true)?, order.resolution.to_page());
                page["plans"] = rehearsal.plans.into();
                page["refusal"] = json!(rehearsal.check.err().map(|it| format!("{it:#}")));
                (page["terms"], page["fingerprint"]) =
                    (order.terms().into(), order.fingerprint().into());
                page
            }
            Self::Approve { order, fingerprint } => {
                let order = order.order(cluster)?;
                ensure!(
                    order.fingerprint() == fingerprint,
                    "the objects have changed since the dry run; run it again"
                );
                order.approve(cluster)?.text.into()
            }
            Self::Requests {} => requests::waiting(cluster)?
                .iter()
                .map(requests::row)
                .collect(),
            Self::Destructions {} => {
                let all = destroy::all(cluster)?;
                let open = all.iter().filter(|it| can_be_cancelled(&it.stage));
                let numbers = Vec::from_iter(open.map(|it| it.number));
                json!({ "text": destroy::progress(&all), "cancellable": numbers })
            }
            Self::Cancel { number } => {
                destroy::cancel(cluster, number)?;
                Value::Null
            }
            Self::Receipt { number } => cluster.ask(async |servers: &RemoteMetadata| {
                Ok(servers.destruction_receipt(number).await?.into())
            })?,
            Self::Where { object } => {
                let places = PlacesReport::of(cluster, &object.parse::<ObjectArg>()?)?;
                (printable_lines(&places.to_text()) + "\n").into()
            }
        })
    }
}

impl Asked {
    fn order(self, cluster: &Cluster) -> Result<Order> {
        match self {
            Self::Request(number) => Order::waiting(cluster, number),
            Self::List {
                list,
                within,
                reason,
                after,
                with_related,
            } => {
                let after_ms =
                    parse_duration(&after).map_err(|error| anyhow!("the waiting time: {error}"))?;
                let within = Some(within.trim()).filter(|it| !it.is_empty());
                let within = within.map(list_file::named_bucket).transpose()?;
                let lines = list_file::read(&list.bytes()?[..], within.as_ref())?;
                Order::of_list(cluster, &reason, after_ms, &lines, with_related)
            }
        }
    }
}

fn can_be_cancelled(stage: &DestructionStage) -> bool {
    matches!(
        stage,
        DestructionStage::Waiting { .. } | DestructionStage::Deleting { .. }
    )
}
