//! Counts what a destruction would delete, before anybody is asked.

use anyhow::{Context, Result, bail, ensure};
use cli::client::cluster::Cluster;
use cli::output::display::{date, size, table};
use client::RemoteMetadata;
use messages::Destructions;
use messages::destruction::{DeletionPlan, DestructionTarget};
use serde_json::{Value, json};
use types::BucketName;
use types::wording::printable;

/// What would be deleted first.
pub(super) struct DeletionPlans(pub(super) Vec<(DestructionTarget, DeletionPlan)>);

/// Counts what would be deleted after the waiting time.
pub(super) fn count(
    cluster: &Cluster,
    targets: &[DestructionTarget],
    after_ms: u64,
) -> Result<DeletionPlans> {
    if targets.is_empty() {
        return Ok(DeletionPlans(Vec::new()));
    }
    let counted = cluster.ask(async |servers: &RemoteMetadata| {
        let mut counted = Vec::new();
        for target in targets {
            let plan = count_one(servers, target, after_ms).await;
            let plan = plan.with_context(|| format!("counting what {target} has"))?;
            counted.push((target.clone(), plan));
        }
        Ok(counted)
    })?;
    Ok(DeletionPlans(counted))
}

async fn count_one(
    servers: &RemoteMetadata,
    target: &DestructionTarget,
    after_ms: u64,
) -> Result<DeletionPlan> {
    let mut all = DeletionPlan::default();
    loop {
        let from = all.next.take();
        all.add(
            servers
                .plan_deletion(target.clone(), after_ms, from)
                .await?,
        );
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

impl DeletionPlans {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn to_json(&self) -> Value {
        let plans = self.0.iter().map(|(target, plan)| {
            let mut value = json!(plan);
            value["target"] = json!(target);
            value["text"] = target.to_string().into();
            value
        });
        plans.collect()
    }

    /// In the order of deletion.
    pub(super) fn to_text(&self) -> String {
        let heading = ["DELETED FIRST", "VERSIONS", "BYTES", "COPIED", "LOCKED"];
        let mut rows = vec![heading.map(str::to_owned).to_vec()];
        for (target, plan) in &self.0 {
            if let DestructionTarget::Bucket { .. } = target {
                let versions = plan.datasets.iter();
                rows.extend(versions.map(|name| vec![format!("data set version {name}")]));
            }
            rows.push(vec![
                target.to_string(),
                plan.versions.to_string(),
                size(plan.bytes),
                plan.shared.to_string(),
                locked_text(plan),
            ]);
        }
        table(&rows)
    }

    /// What operators have to know before they approve, beside what they have named.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (target, plan) in &self.0 {
            if plan.past_states > 0 {
                all.push(format!(
                    "earlier states of the mirror that end with {target}: {}",
                    plan.past_states
                ));
            }
        }
        all
    }

    /// Fails if something that is named would not be deleted, or would stay readable. A locked copy stops nothing, or
    /// anybody who may copy a record could prevent its erasure.
    pub(super) fn check(&self, named: &[DestructionTarget]) -> Result<()> {
        let is_named = |wanted: &BucketName| {
            self.0.iter().any(|(target, _)| {
                matches!(target, DestructionTarget::Dataset { name, .. } if name == wanted)
            })
        };
        for (target, plan) in self.0.iter().filter(|(it, _)| named.contains(it)) {
            if let Some(key) = &plan.locked_key {
                let (locked, key) = (locked_text(plan), printable(key.as_str()));
                bail!("{target} has locked versions: {locked}. The first is {key}");
            }
            if let DestructionTarget::Object { .. } = target
                && let Some(name) = plan.datasets.iter().find(|name| !is_named(name))
            {
                bail!(
                    "{target} would stay readable in the data set version {name}: name that, too, with --dataset, or keep it with --erase"
                );
            }
            if let DestructionTarget::Object { .. } = target {
                let is_somewhere = plan.versions > 0 || !plan.datasets.is_empty();
                ensure!(is_somewhere, "there is no {target}");
            }
        }
        Ok(())
    }
}

/// `3 until 2027-01-31 00:00 UTC`.
fn locked_text(plan: &DeletionPlan) -> String {
    match (plan.locked, plan.locked_until) {
        (0, _) => String::new(),
        (locked, Some(until)) => format!("{locked} until {}", date(until)),
        (locked, None) => format!("{locked}, some until a legal hold ends"),
    }
}
