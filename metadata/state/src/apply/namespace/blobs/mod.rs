//! Blobs. A new blob is checked against every fence, then written with its runs and their missing shards. A blob that
//! loses its last reference is dead for good.

pub(crate) mod repairs;
pub(crate) mod runs;

use super::incarnation;
use super::recoding::shared_blobs;
use crate::apply::ApplyError;
use crate::command::CommittedLocation;
use crate::feature_level;
use crate::id_counters::was_issued;
use crate::queries::time::cluster_time_ms;
use crate::reply::Refusal;
use crate::store::StoreError;
use crate::store::txn::Txn;
use crate::tables::{
    BLOBS, BUCKETS, BlobRow, BlobRowLocation, BucketRow, DEAD_BLOBS, DeadBlobRow, GROUP_RUNS,
    GroupRunRow, INLINE_BLOBS, NAMESPACE_COUNTERS, NamespaceIdKind, REPAIRS, RepairRow,
};
use runs::{admit_runs, last_chunk, note_run_lengths};
use types::block::SEAL_OVERHEAD;
use types::id::{BlobId, BucketId, SessionId};
use types::manifest::INLINE_LIMIT;
use types::size::ByteCount;

/// Most rows that a commit writes for its runs, and for what it replaces.
pub const MAX_COMMIT_ROWS: usize = 900;

/// A new blob, as its command describes it.
pub(in crate::apply) struct NewBlob<'a> {
    pub(in crate::apply) id: BlobId,
    /// Plaintext length.
    pub(in crate::apply) length: ByteCount,
    /// Cluster time from which on the wrap that the gateway showed is refused.
    pub(in crate::apply) wrap_expires_ms: u64,
    /// The gateway's session, whose leases cover its runs.
    pub(in crate::apply) session: SessionId,
    /// Where its bytes are stored.
    pub(in crate::apply) place: &'a CommittedLocation,
}

/// The bucket, if it exists and still accepts values under the key version that the command used.
pub(in crate::apply) fn writable_bucket(
    txn: &Txn<'_>,
    bucket: BucketId,
    kek_version: u32,
) -> Result<BucketRow, ApplyError> {
    let row = BUCKETS.get(txn, &bucket)?;
    let row = row.ok_or(Refusal::NoSuchBucket)?;
    if row.live_keks.contains(&kek_version) {
        Ok(row)
    } else {
        Err(Refusal::KekRetired.into())
    }
}

/// Checks a new blob against every fence. Returns its location as the row will store it, in at most `max_rows` rows.
pub(in crate::apply) fn check_new_blob(
    txn: &Txn<'_>,
    new: &NewBlob<'_>,
    max_rows: usize,
) -> Result<BlobRowLocation, ApplyError> {
    if new.wrap_expires_ms <= cluster_time_ms(txn)? {
        return Err(Refusal::WrapExpired.into());
    }
    let next = NAMESPACE_COUNTERS.get(txn, &NamespaceIdKind::Blob)?;
    if !was_issued(incarnation(txn)?, next, new.id.get()) || BLOBS.contains(txn, &new.id)? {
        return Err(Refusal::BlobNotFresh.into());
    }
    match new.place {
        CommittedLocation::Inline { sealed } => {
            let sealed_length = new.length.get().checked_add(SEAL_OVERHEAD as u64);
            if new.length.get() > INLINE_LIMIT || sealed_length != Some(sealed.len() as u64) {
                return Err(Refusal::BadInline.into());
            }
            Ok(BlobRowLocation::Inline)
        }
        CommittedLocation::Runs { profile, runs } => {
            let runs = admit_runs(txn, new.session, new.length, *profile, runs, max_rows)?;
            let profile = *profile;
            Ok(BlobRowLocation::Runs { profile, runs })
        }
    }
}

/// Writes an admitted blob with one reference.
pub(in crate::apply) fn write_blob(
    txn: &mut Txn<'_>,
    new: &NewBlob<'_>,
    place: BlobRowLocation,
    born: u64,
) -> Result<(), StoreError> {
    let blob = new.id;
    let is_inline = matches!(new.place, CommittedLocation::Inline { .. });
    assert_eq!(
        is_inline,
        matches!(place, BlobRowLocation::Inline),
        "the row says where the bytes are"
    );
    match new.place {
        CommittedLocation::Inline { sealed } => INLINE_BLOBS.put(txn, &blob, sealed),
        CommittedLocation::Runs { runs, .. } => note_run_lengths(txn, new.session, runs)?,
    }
    write_runs(txn, blob, &place, born);
    let row = BlobRow {
        born: if is_inline {
            0
        } else {
            noted_birth(txn, born)?
        },
        length: new.length,
        references: 1,
        generation: 1,
        place,
        condemned: None,
    };
    BLOBS.put(txn, &blob, &row);
    Ok(())
}

/// The value of [`BlobRow::born`] for shards that are committed at this revision.
pub(in crate::apply) fn noted_birth(txn: &Txn<'_>, revision: u64) -> Result<u64, StoreError> {
    let is_noted = feature_level::of_namespace(txn)? >= feature_level::HELD_SHARDS;
    Ok(if is_noted { revision } else { 0 })
}

/// Enters the runs of a location in their groups as those of `blob`, with a repair for each missing slot.
pub(in crate::apply) fn write_runs(
    txn: &mut Txn<'_>,
    blob: BlobId,
    place: &BlobRowLocation,
    born: u64,
) {
    if let BlobRowLocation::Runs { runs, .. } = place {
        for run in runs {
            let last = last_chunk(run.first_chunk, run.chunks);
            let first = run.first_chunk;
            GROUP_RUNS.put(
                txn,
                &(run.group, last),
                &GroupRunRow {
                    first,
                    blob,
                    condemned: false,
                    queued_as: None,
                },
            );
            let chunks = run.chunks;
            let repair = RepairRow { chunks, blob, born };
            for slot in &run.missing {
                REPAIRS.put(txn, &(run.group, first, *slot), &repair);
            }
        }
    }
}

/// Removes one reference. A blob without references is dead. Changes at most two rows, or three if the blob
/// has waited for this to move.
pub(in crate::apply) fn drop_reference(
    txn: &mut Txn<'_>,
    blob: BlobId,
    revision: u64,
) -> Result<(), StoreError> {
    let Some(mut row) = BLOBS.get(txn, &blob)? else {
        return Ok(());
    };
    if row.references == 0 {
        return Ok(());
    }
    row.references -= 1;
    BLOBS.put(txn, &blob, &row);
    if row.references == 0 {
        let died = cluster_time_ms(txn)?;
        DEAD_BLOBS.put(txn, &(died, blob), &DeadBlobRow { born: revision });
    } else {
        shared_blobs::reconsider(txn, blob, row.references)?;
    }
    Ok(())
}
