//! The buckets in which copies of what `strongroom destroy begin` deletes stay readable.

use crate::resolution::words;
use crate::whereabouts::{derived_from, holders_of};
use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use messages::copies::{CopyHolder, UNKNOWN_COPIES};
use messages::destruction::DestructionTarget;
use messages::resolution::Fate;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use types::BucketName;

/// The copies of each target, outside of the buckets that are deleted as well.
pub(super) struct FoundCopies {
    holders: Vec<(DestructionTarget, BTreeSet<CopyHolder>)>,
    /// Of each target. The resolver names those of records.
    derived: Vec<Vec<BucketName>>,
}

/// Searches for the copies of these targets.
pub(super) fn find(cluster: &Cluster, targets: &[DestructionTarget]) -> Result<FoundCopies> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let mut found = FoundCopies {
            holders: Vec::new(),
            derived: Vec::new(),
        };
        for target in targets {
            let holders = holders_of(servers, target).await;
            let mut holders =
                holders.with_context(|| format!("searching for copies of {target}"))?;
            holders.retain(|holder| !targets.iter().any(|other| other.is_bucket(holder.id)));
            // Copies of a record are targets themselves.
            holders.retain(|holder| {
                !target.is_record()
                    || !targets
                        .iter()
                        .any(|other| other.is_record() && other.bucket() == holder.id)
            });
            found.derived.push(derived_from(servers, target).await?);
            found.holders.push((target.clone(), holders));
        }
        Ok(found)
    })
}

impl FoundCopies {
    /// Adds the copies to the plans of the same targets.
    pub(super) fn add_to(&self, plans: &mut Value) {
        let plans = plans.as_array_mut().into_iter().flatten();
        for ((plan, (target, holders)), derived) in plans.zip(&self.holders).zip(&self.derived) {
            if !target.is_record() {
                plan["derived"] = json!(derived);
            }
            plan["copies"] = json!(holders);
            plan["unknown_copies"] = UNKNOWN_COPIES.into();
        }
    }

    pub(super) fn to_text(&self) -> String {
        let mut lines = Vec::new();
        for (target, holders) in self
            .holders
            .iter()
            .filter(|(_, holders)| !holders.is_empty())
        {
            lines.push(format!(
                "copies of {target} stay readable in {}",
                buckets_text(holders)
            ));
        }
        for name in BTreeSet::from_iter(self.derived.iter().flatten()) {
            lines.push(format!("{}: {name}", words(Fate::Derived)));
        }
        lines.push(format!("copies that cannot be known: {UNKNOWN_COPIES}"));
        lines.join("\n")
    }
}

/// `buckets fork#17, third#18`.
pub(super) fn buckets_text<'h>(holders: impl IntoIterator<Item = &'h CopyHolder>) -> String {
    let names: Vec<String> = holders.into_iter().map(CopyHolder::to_string).collect();
    match &names[..] {
        [one] => format!("bucket {one}"),
        _ => format!("buckets {}", names.join(", ")),
    }
}
