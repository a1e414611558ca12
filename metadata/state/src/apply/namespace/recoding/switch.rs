//! The switch of a blob to the runs that a gateway has written for it.

use super::queue::dequeue;
use super::retired::retire;
use crate::apply::ApplyError;
use crate::apply::namespace::blobs::runs::{admit_runs, note_run_lengths};
use crate::apply::namespace::blobs::{MAX_COMMIT_ROWS, noted_birth, write_runs};
use crate::apply::namespace::sessions::live_session;
use crate::apply::namespace::{allocate_ids, next_revision};
use crate::queries::recoding::{find_queued, find_recoding, still_wanted};
use crate::queries::time::cluster_time_ms;
use crate::reply::Refusal;
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BLOBS, BlobRow, BlobRowLocation, DEAD_BLOBS, DeadBlobRow, NamespaceIdKind, RECODINGS,
};
use messages::recoding::RecodedBlob;
use types::id::BlobId;

/// A repeated command is refused, because its runs overlap those that the first has written.
pub(super) fn switch(txn: &mut Txn<'_>, recoded: &RecodedBlob) -> Result<(), ApplyError> {
    let RecodedBlob {
        session,
        blob: id,
        profile,
        ..
    } = *recoded;
    live_session(txn, session)?;
    let blob = BLOBS.get(txn, &id)?.ok_or(Refusal::NoSuchObject)?;
    let written = &recoded.runs;
    let runs = admit_runs(txn, session, blob.length, profile, written, MAX_COMMIT_ROWS)?;
    // A slot that has changed since its shard was acknowledged is repaired, as if it had changed after the switch.
    let is_whole = written.iter().all(|run| run.missing.is_empty())
        && runs.iter().all(|run| run.profile.is_none());
    if !is_whole {
        return Err(Refusal::TooFewRemain.into());
    }
    let is_wanted = is_wanted(txn, recoded)?;
    let other_id = BlobId::new(allocate_ids(txn, NamespaceIdKind::Blob, 1)?);

    let revision = next_revision(txn)?;
    let born = noted_birth(txn, revision)?;
    note_run_lengths(txn, session, written)?;
    let place = BlobRowLocation::Runs { profile, runs };
    let unreferenced = |place, born| BlobRow {
        references: 0,
        place,
        born,
        condemned: None,
        ..blob
    };
    if !is_wanted {
        // As orphans, these shards would count towards the limit beyond which an operator has to look.
        write_runs(txn, other_id, &place, revision);
        BLOBS.put(txn, &other_id, &unreferenced(place, born));
        let died = (cluster_time_ms(txn)?, other_id);
        DEAD_BLOBS.put(txn, &died, &DeadBlobRow { born: revision });
        return Ok(());
    }
    retire(
        txn,
        id,
        other_id,
        &unreferenced(blob.place.clone(), blob.born),
        revision,
    )?;
    write_runs(txn, id, &place, revision);
    let generation = blob.generation + 1;
    let blob = BlobRow {
        generation,
        place,
        born,
        ..blob
    };
    BLOBS.put(txn, &id, &blob);
    let queued = dequeue(txn, id)?.expect("a wanted blob is queued");
    for counting in queued.recodings {
        if let Some(mut recoding) = find_recoding(txn, counting)? {
            recoding.done.add(blob.length);
            RECODINGS.put(txn, &counting.of, &recoding);
        }
    }
    Ok(())
}

/// Whether the blob lives, is where the gateway has read it, and still waits for this profile.
fn is_wanted(rows: &impl Rows, recoded: &RecodedBlob) -> Result<bool, StoreError> {
    let queued = find_queued(rows, recoded.blob)?;
    let Some(queued) = queued.filter(|queued| queued.wanted == recoded.profile) else {
        return Ok(false);
    };
    let blob = still_wanted(rows, recoded.blob, &queued)?;
    Ok(blob.is_some_and(|blob| blob.generation == recoded.generation))
}
