//! Waits until a restored cluster serves, and says what it lacks.
//!
//! It does not wait for lost disks or unreadable objects: waiting would bring back neither.

use anyhow::Result;
use cli::client::cluster::Cluster;
use cluster_commands::state::health;
use host::stdout::write_line;
use recovery_commands::unreadable;
use std::collections::BTreeSet;
use std::time::Duration;
use types::DiskId;

/// How long a restore waits for repairs.
const REPAIR_WAIT: Duration = Duration::from_secs(15);

/// `found` are the disks that the machines have. Returns whether all objects can be read.
pub(super) fn await_and_report(
    target: &Cluster,
    found: &BTreeSet<DiskId>,
    timeout: Duration,
) -> Result<bool> {
    health::wait_until_serving(target, found, timeout)?;
    let disks = target.status()?.disks.into_iter();
    let missing = disks.filter(|it| !it.is_readable() && !found.contains(&it.disk));
    let missing: Vec<String> = missing.map(|it| it.disk.to_string()).collect();
    if !missing.is_empty() {
        write_line(&format!(
            "missing  {}. Healing rebuilds their shards; if one turns up, apply the file again",
            missing.join(", ")
        ))?;
    }
    let objects = unreadable::list(target)?;
    if !objects.is_empty() {
        write_line(&unreadable::summary(&objects))?;
    }
    // Shards that were missing at the time of the state are repaired within moments.
    let is_whole =
        missing.is_empty() && objects.is_empty() && health::wait(target, REPAIR_WAIT).is_ok();
    write_line(match is_whole {
        true => "the cluster is healthy",
        false => "the cluster is restored; `strongroom status` shows what it still lacks",
    })?;
    Ok(objects.is_empty())
}
