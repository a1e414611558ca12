//! `strongroom bucket release`: opens buckets again that a restore has left open to their owners alone.

use anyhow::{Context, Result};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::Recovery;
use messages::metadata::Bucket;
use serde_json::json;

/// Releases those of the buckets that are closed.
pub(crate) async fn run(
    servers: &RemoteMetadata,
    json: bool,
    mut buckets: Vec<Bucket>,
) -> Result<()> {
    buckets.retain(|bucket| bucket.owner_only);
    for Bucket { id, name, .. } in &buckets {
        let released = servers.release_restored_bucket(*id).await;
        released.with_context(|| format!("releasing bucket {name}"))?;
    }
    if json {
        let named = |bucket: &Bucket| json!({ "name": bucket.name, "id": bucket.id });
        let released: Vec<_> = buckets.iter().map(named).collect();
        return write_json(&json!({ "released": released }));
    }
    if buckets.is_empty() {
        return write_line("nothing was changed: no bucket needs to be released");
    }
    buckets.iter().try_for_each(|Bucket { name, .. }| {
        write_line(&format!(
            "bucket {name}: released. Policies and access control lists open it again"
        ))
    })
}

/// The line about a closed bucket below the list of all.
pub(crate) fn notice(Bucket { name, id, .. }: &Bucket) -> String {
    let id = id.number();
    format!(
        "{name} is open to its owner alone since a restore, until: strongroom bucket release {name} --id {id}"
    )
}
