//! What each command does to the rows.
//!
//! Pure: the same rows and the same proposal give the same rows and the same reply on every server. Nothing here reads
//! a clock, draws randomness, or reads anything but the rows and the proposal; `apply_purity` searches these files for
//! it.
//!
//! A command decides first and writes afterwards, so a refused command has changed nothing. The exceptions are the
//! stored answer of a numbered request, and the note that the log has values which no row has
//! (`namespace/destruction/losses.rs`). An error means that the store is broken, and never that a command is
//! invalid.
//!
//! An assertion here would stop every server at the same entry. So it states only what the code before it has ensured,
//! whatever the command and the rows contain.

mod cluster;
mod destruction;
mod downtime;
mod level_checks;
mod namespace;
mod owners;
mod relabel;
mod rows_ahead;
mod transfers;

use crate::command::{BatchedCommand, Command, Proposal, TransferCommand};
use crate::feature_level;
use crate::reply::TransferRefusal;
use crate::reply::{Refusal, Reply};
use crate::store::StoreError;
use crate::store::txn::Txn;

pub use crate::apply::cluster::approvals::{APPROVAL_MS, MAX_REQUESTS};
pub use crate::apply::cluster::certificates::MAX_RENEWED_CERTIFICATES;
pub(crate) use crate::apply::cluster::certificates::forget_server_certificates;
pub(crate) use crate::apply::cluster::directories::forget_directory;
pub use crate::apply::cluster::disk_replacement::MAX_SWAPS;
pub use crate::apply::cluster::events::MAX_NOTED;
pub use crate::apply::cluster::healing::MAX_ABSENCES;
pub(crate) use crate::apply::cluster::healing::forget_outages;
pub use crate::apply::cluster::join_tokens::MAX_TOKENS;
pub use crate::apply::cluster::label_names::MAX_LABEL_WORDS;
pub(crate) use crate::apply::cluster::policies::forget_user;
pub use crate::apply::cluster::recovery::MAX_RETIRED;
pub(crate) use crate::apply::cluster::roles::forget_role;
pub use crate::apply::cluster::slot_moves::MAX_MOVES;
pub(crate) use crate::apply::cluster::slot_moves::{any_group, reopen_group};
pub use crate::apply::namespace::blobs::MAX_COMMIT_ROWS;
pub use crate::apply::namespace::blobs::repairs::RUNS_PER_WALK;
pub use crate::apply::namespace::blobs::runs::MAX_RUNS;
pub use crate::apply::namespace::buckets::closings::MAX_LOCK_CHANGES;
pub use crate::apply::namespace::buckets::key_rotation::MAX_LIVE_KEKS;
pub(crate) use crate::apply::namespace::datasets::lineage::set_namespace_level;
pub use crate::apply::namespace::destruction::deletion_obstacle;
pub use crate::apply::namespace::objects::uploads::MAX_MANIFEST_ROWS;
pub(crate) use crate::apply::namespace::objects::uploads::fence_uploads;
pub use crate::apply::namespace::reclaim::sweep::PARTS_PER_SWEEP;
pub use crate::apply::namespace::reclaim::{BLOBS_PER_COMMAND, ROWS_PER_COMMAND, forgettable_runs};
pub use crate::apply::namespace::recoding;
pub use crate::apply::namespace::sessions::request_deduplication::{MAX_UNANSWERED, known_reply};
pub use crate::apply::namespace::sessions::{
    LEASE_CHUNKS, LEASE_OPENS_FOR_MS, MAX_LEASES, MAX_SESSIONS, MAX_TICK_MS, SESSION_TTL_MS,
};
pub use crate::apply::namespace::usage::counting::{MAX_ROWS_PER_COUNT, MIN_ROWS_PER_COUNT};
pub use crate::apply::namespace::usage::exceeded_quota;
pub use crate::id_counters::first_unissued_id;
pub use crate::queries::certificates::certificates_of;
pub use crate::queries::expiry::MAX_EXPIRED;
pub use crate::reply::{MAX_DATASETS, MAX_EARLIER_LABELS, MIN_TRAIL_DAYS};
pub use cluster::MAX_GROUPS;
pub use cluster::group_removal::is_removable_group;
pub(crate) use cluster::policy_rows::forget_policies;
pub use downtime::DOWNTIME_PROPOSAL_TTL_MS;
pub(crate) use namespace::object_lock::commands::restore_lock;
pub(crate) use relabel::note_raise;
pub use rows_ahead::fetch_ahead;

/// Applies one proposal.
///
/// # Errors
/// When the store is broken: this server must stop.
pub fn apply(txn: &mut Txn<'_>, proposal: &Proposal) -> Result<Reply, StoreError> {
    txn.is_compact = feature_level::of_namespace(txn)? >= feature_level::COMPACT_ROWS;
    let result = match &proposal.command {
        Command::Tick(tick) => crate::apply::namespace::sessions::tick(txn, proposal.wall, tick),
        Command::Cluster(command) => cluster::apply(txn, proposal.wall, command),
        Command::Namespace(command) => namespace::apply(txn, proposal.wall, command),
        Command::Raise(raise) => level_checks::raise(txn, *raise),
        Command::Audit => level_checks::audit(txn),
        Command::Downtime(command) => downtime::apply(txn, command),
        Command::Relabel(command) => relabel::apply(txn, command),
        Command::CopyLabel(command) => relabel::apply_to_copies(txn, command),
        Command::DeleteTarget(command) => destruction::apply(txn, *command),
        Command::RemoveGroups(groups) => cluster::group_removal::apply(txn, groups),
        Command::Batch(commands) => apply_batch(txn, commands),
        Command::Transfer(command)
            if matches!(
                **command,
                TransferCommand::Erase(_) | TransferCommand::Replace(_)
            ) =>
        {
            transfers::apply(txn, proposal.wall, command)
                .and_then(|_| destruction::move_list_on(txn))
        }
        Command::Transfer(command) => transfers::apply(txn, proposal.wall, command),
    };
    into_reply(result)
}

fn apply_batch(txn: &mut Txn<'_>, commands: &[BatchedCommand]) -> ApplyResult {
    level_checks::require_namespace_level(txn, feature_level::BATCHES)?;
    let apply = |one: &BatchedCommand| into_reply(namespace::apply(txn, one.wall, &one.command));
    let replies = commands.iter().map(apply).collect::<Result<_, _>>()?;
    Ok(Reply::Batch(replies))
}

/// Why a command was not carried out.
enum ApplyError {
    /// The command is not allowed.
    Refused(Refusal),
    Broken(StoreError),
}

impl From<Refusal> for ApplyError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<TransferRefusal> for ApplyError {
    fn from(refusal: TransferRefusal) -> Self {
        Self::Refused(Refusal::Transfer(refusal))
    }
}

impl From<StoreError> for ApplyError {
    fn from(error: StoreError) -> Self {
        Self::Broken(error)
    }
}

type ApplyResult = Result<Reply, ApplyError>;

fn into_reply(result: ApplyResult) -> Result<Reply, StoreError> {
    match result {
        Ok(reply) => Ok(reply),
        Err(ApplyError::Refused(refusal)) => Ok(Reply::Refused(refusal)),
        Err(ApplyError::Broken(error)) => Err(error),
    }
}
