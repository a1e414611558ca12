//! At the start: decides whether the stored rows can be used, and rebuilds them if not.
//!
//! ```text
//! store           snapshot, log                               result
//! at entry i      the log has the same entry i                used as it is
//! at entry i      the snapshot is at i                        used as it is
//! ahead of both   the log has lost entries that it applied    wiped, rebuilt
//! behind          the log was purged beyond i                 wiped, rebuilt
//! behind          the snapshot is ahead of it                 gets the newest layers, or is rebuilt
//! none            nothing was ever purged                     empty; the log is applied again
//! ```
//!
//! If the store is used, a start reads only the manifest of a layered snapshot. Its files are verified in the background.
//!
//! To rebuild means to load the snapshot file. Openraft then applies the log after it. If neither the store nor the
//! snapshot can be used and the log was purged, only a peer has the state. The log is intact in this case, so this
//! server knows its votes and the entries that it has acknowledged. It takes no part until a leader has sent a snapshot
//! that reaches beyond all of them. That snapshot contains everything for which this server was ever counted.
//!
//! A damaged log does not tell which entries were acknowledged. Then the snapshot must reach beyond an entry that was
//! proposed after this server began to wait. A new log begins after it, with the vote of a leader that a quorum has
//! confirmed since.
//!
//! Call that entry E. Every entry for which this server was counted was proposed before E, so the snapshot has it. Votes up
//! to the leader's are not given again. A later candidate that got a forgotten vote asked before E was proposed, so it
//! lacks E. A quorum without this server has committed E, and every majority includes one of its members, which refuses
//! that candidate. During a change of members, this holds for each set of voters.

use crate::network::Network;
use crate::start_error::{RebuildError, StartError};
use crate::state_machine::ApplyLock;
use crate::state_machine::snapshot_loader::{catch_up, load, mark_of};
use crate::storage::frame_file::FrameSealer;
use crate::storage::log;
use crate::storage::log::{LogConfig, LogOpenError, LogView};
use crate::storage::snapshot::{SnapshotError, SnapshotStore};
use crate::type_config::{AppliedMark, LogPosition};
use disk::DiskIo;
use metadata_state::store::Store;
use std::sync::Arc;
use std::time::Duration;

/// The decision about the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StoreVerdict {
    Use,
    Rebuild(&'static str),
}

/// The start fails after this long without a sign of a leader, and is tried again. A leader may take its time, because
/// it has to make a snapshot first.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// As [`prepare`]. If this server's state is lost, it takes a peer's snapshot.
///
/// # Errors
/// When no peer sends one, or disk or store fail.
pub(crate) async fn prepare_or_ask(
    store: &Arc<Store>,
    gate: &Arc<ApplyLock>,
    snapshots: &Arc<SnapshotStore>,
    log: &LogView,
    network: &Network,
) -> Result<(), RebuildError> {
    let lost = match prepare(store, gate, snapshots, log).await {
        Err(lost) if lost.is_state_alone() => lost,
        prepared => return prepared,
    };
    // Beyond everything that this server has acknowledged, and beyond what the unreadable file may have contained.
    let label = snapshots.current().await;
    let label = label.and_then(|file| file.label.applied);
    let reached = log.last().max(label).map_or(0, |at| at.index);
    log_loss(
        &lost,
        "this server's state is lost: it takes no part until the leader has sent it",
    );
    if !network
        .wait_for_state(snapshots, reached + 1, LEADER_TIMEOUT)
        .await
    {
        return Err(lost);
    }
    tracing::warn!("this server's state came from a peer");
    prepare(store, gate, snapshots, log).await
}

/// Replaces a damaged log by a new one, which begins after a leader's snapshot.
///
/// # Errors
/// When no leader sends a snapshot: the error of the damaged log. Or when the disk fails.
pub(crate) async fn replace_damaged_log(
    damage: LogOpenError,
    disk: &Arc<dyn DiskIo>,
    config: &LogConfig,
    sealing: &FrameSealer,
    network: &Network,
) -> Result<(), StartError> {
    log_loss(
        &damage,
        "this server's log is damaged: it takes no part until the leader has sent it everything",
    );
    let snapshots = SnapshotStore::open(Arc::clone(disk), sealing.clone(), Arc::default());
    let snapshots = Arc::new(snapshots.await?);
    let Some(vote) = network
        .wait_for_state_and_log(&snapshots, LEADER_TIMEOUT)
        .await
    else {
        return Err(damage.into());
    };
    let file = snapshots.current().await;
    let at = file.and_then(|file| file.label.applied);
    log::restart_log(&**disk, config, sealing, at, vote).await?;
    tracing::warn!("this server's log begins anew, behind what came from a peer");
    Ok(())
}

/// Makes the store ready for openraft.
///
/// # Errors
/// When the state is lost, or disk or store fail.
async fn prepare(
    store: &Arc<Store>,
    gate: &Arc<ApplyLock>,
    snapshots: &SnapshotStore,
    log: &LogView,
) -> Result<(), RebuildError> {
    let applied = mark_of(store).map_err(SnapshotError::from)?.applied;
    let label = snapshots.current().await;
    let label = label.and_then(|file| file.label.applied);
    let state = applied.is_some() || label.is_some() || snapshots.is_unread();
    if log.is_pristine() && state {
        return Err(RebuildError::LogMissing);
    }
    let verdict = judge_store(applied, label, log);
    if let StoreVerdict::Rebuild(reason) = verdict {
        tracing::warn!(
            reason,
            "the metadata store is rebuilt from snapshot and log"
        );
    }
    // Soon the log may be truncated or purged up to the snapshot. So the snapshot has to be intact.
    let needed = verdict != StoreVerdict::Use || label > log.last();
    if snapshots.trust_manifest().await? && label <= log.last() {
        let file = snapshots.current().await.expect("it has a manifest");
        if verdict == StoreVerdict::Use || catch_up(store, gate, &file).await {
            gate.changed.up_to_now(store);
            return Ok(());
        }
    }
    let current = match snapshots.verify_current().await {
        Ok(current) => current,
        Err(error @ SnapshotError::Version(_)) => return Err(error.into()),
        // The file is damaged or unreadable, but neither store nor log depend on it.
        Err(error) if !needed || log.purged().is_none() => {
            log_loss(
                &error,
                "the snapshot file cannot be used, and another one will be written",
            );
            snapshots.forget_current().await;
            None
        }
        Err(error) => return Err(error.into()),
    };
    match (verdict, current) {
        (StoreVerdict::Use, file) => {
            if file.is_some_and(|file| file.manifest.is_some()) {
                gate.changed.up_to_now(store);
            }
            Ok(())
        }
        (StoreVerdict::Rebuild(_), Some(file)) => load(store, gate, &file).await,
        (StoreVerdict::Rebuild(_), None) => match log.purged() {
            Some(purged) => Err(RebuildError::Lost { purged }),
            None => store.replace([], &types::codec::encode(&AppliedMark::default())),
        },
    }
}

/// A function of its own, so that no error is held across an await.
fn log_loss(error: &(dyn std::error::Error + 'static), what: &'static str) {
    tracing::error!(error, "{what}");
}

fn judge_store(
    applied: Option<LogPosition>,
    label: Option<LogPosition>,
    log: &LogView,
) -> StoreVerdict {
    let Some(at) = applied else {
        return match (label, log.purged()) {
            (None, None) => StoreVerdict::Use,
            _ => StoreVerdict::Rebuild("it holds nothing"),
        };
    };
    if applied < label {
        return StoreVerdict::Rebuild("the snapshot file is ahead of it");
    }
    if applied == label {
        return StoreVerdict::Use;
    }
    if log.purged().is_some_and(|purged| at.index < purged.index) {
        return StoreVerdict::Rebuild("the log was purged beyond it");
    }
    match log.position_of(at.index) {
        Some(held) if held == at => StoreVerdict::Use,
        _ => StoreVerdict::Rebuild("it is ahead of the log"),
    }
}
