//! Adds the log to the copy, a tip at a time, and writes a new anchor when its terms change.
//!
//! A tip comes before the anchor that names its disks, and the old anchor stays until most disks have the new one. So a
//! restore finds a whole copy at every moment.

use super::disks::too_few_disks;
use super::format::{Anchor, AnchorTerms, Piece, Tip};
use super::keeper::{CopiedSnapshot, CopyContent, CopyState, Facts, Keeper, WrittenAnchor};
use super::pieces::{TIP_BYTES, kept_pieces};
use super::placement::DiskMap;
use bytes::Bytes;
use messages::disk_copy::{CopyFileKind, CopyFileName};
use metadata_raft::{BlockPurpose, LogEntries, LogPosition};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use types::{Backoff, DiskId, codec};

/// Between two tips, unless the copy is behind.
const INTERVAL: Duration = Duration::from_secs(2);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), INTERVAL);
const PURGED: &str = "the log no longer has the entries after it, so a snapshot is being sent";

/// What the next tip builds on.
struct Base {
    snapshot: Arc<CopiedSnapshot>,
    pieces: Vec<Piece>,
    last: LogPosition,
}

impl Keeper {
    pub(super) async fn add_tips(&self) {
        let mut backoff = BACKOFF;
        loop {
            let added = self.add_tip(&mut *self.state.lock().await).await;
            match added {
                Ok(true) => {
                    backoff = BACKOFF;
                    sleep(INTERVAL).await;
                }
                Ok(false) => {}
                Err(why) => {
                    self.note_obstacle(why);
                    sleep(backoff.next_pause()).await;
                }
            }
        }
    }

    /// Returns false if the copy lacks further entries.
    async fn add_tip(&self, state: &mut CopyState) -> Result<bool, String> {
        let (facts, fleet) = (self.facts().await?, self.fleet());
        let Some(base) = base_of(state) else {
            // The other loop says why there is no snapshot.
            return Ok(true);
        };
        let terms = self.terms(&facts, &fleet, state, &base)?;
        let has_terms = |anchor: &WrittenAnchor| anchor.terms == terms;
        let is_same_anchor = state.anchor.as_ref().is_some_and(has_terms);
        let is_needless = (is_same_anchor && state.is_anchored
            || state.pending_anchor.as_ref().is_some_and(has_terms))
            && state.copy.as_ref().is_some_and(|copy| copy.is_complete)
            && state.next_snapshot.is_none()
            && self.is_routine(state, base.last.index, &facts).await?;
        if !is_needless {
            state.pending_anchor.take_if(|anchor| !has_terms(anchor));
            let Some(tip) = self.next_tip(&facts, &base).await? else {
                (state.copy, state.next_snapshot, state.is_anchored) = (None, None, false);
                state.outrun = Some(base.snapshot);
                self.upkeep_due.notify_one();
                return Err(PURGED.to_owned());
            };
            let copy = self.write_tip(&facts, &fleet, &terms, base, tip).await?;
            let is_complete = copy.is_complete;
            state.is_anchored &= is_same_anchor;
            (state.copy, state.outrun) = (Some(copy), None);
            if state.next_snapshot.take().is_some() {
                self.upkeep_due.notify_one();
            }
            if !is_complete {
                return Ok(false);
            }
        }
        if !is_same_anchor {
            let anchor = match state.pending_anchor.clone() {
                Some(anchor) => anchor,
                None => self.make_anchor(&facts, terms.clone())?,
            };
            state.pending_anchor = Some(anchor.clone());
            self.write_anchor(&fleet, &anchor).await?;
            state.anchor = state.pending_anchor.take();
        }
        if !std::mem::replace(&mut state.is_anchored, true) {
            self.upkeep_due.notify_one();
        }
        let progress = self.progress();
        progress.update(|known| known.told.recovery_key = Some(terms.recovery_key));
        progress.note_complete(facts.at, facts.wall, facts.cluster_ms);
        Ok(true)
    }

    /// The terms of the anchor for the next tip.
    fn terms(
        &self,
        facts: &Facts,
        fleet: &DiskMap,
        state: &CopyState,
        base: &Base,
    ) -> Result<AnchorTerms, String> {
        let (ring, present) = (facts.ring()?, state.anchor.as_ref().map(|it| &it.terms));
        if base.snapshot.catalogue.oldest_ring < facts.oldest_ring {
            // The new recovery key gets no key for the old snapshot. The old one serves until there is a new snapshot.
            let old = present.filter(|terms| terms.ring == ring.version());
            let waiting = || "it is being written anew for a destruction".to_owned();
            return old.cloned().ok_or_else(waiting);
        }
        let latest = state
            .pending_anchor
            .as_ref()
            .map(|it| &it.terms)
            .or(present);
        let holders = latest.map_or(&[][..], |terms| &terms.tip_disks);
        let tip_disks = fleet.choose(&[0; 32], &self.disks.usable(fleet), holders);
        if tip_disks.len() < fleet.replicas().max(1) {
            self.disks.forget_failures();
            return Err(too_few_disks(fleet, None));
        }
        Ok(AnchorTerms {
            ring: ring.version(),
            oldest_ring: facts.oldest_ring,
            recovery_key: facts.recovery_key.id(),
            disks: Some(fleet.voting())
                .filter(|voting| !voting.is_empty())
                .unwrap_or_else(|| fleet.staying().collect()),
            tip_disks,
        })
    }

    /// Whether all entries after the copy are routine. Each is looked at once.
    async fn is_routine(
        &self,
        state: &mut CopyState,
        copied: u64,
        facts: &Facts,
    ) -> Result<bool, String> {
        loop {
            let first = state.routine_up_to.max(copied) + 1;
            if first > facts.applied.index {
                return Ok(true);
            }
            let entries = self.entries(first, facts, TIP_BYTES / 64).await?;
            match entries
                .filter(LogEntries::are_routine)
                .and_then(|it| it.last())
            {
                Some(last) => state.routine_up_to = last.index,
                None => return Ok(false),
            }
        }
    }

    /// `None` if the log no longer has the entries that the copy lacks.
    async fn next_tip(&self, facts: &Facts, base: &Base) -> Result<Option<Tip>, String> {
        for kept in [kept_pieces(&base.pieces), base.pieces.len()] {
            let repeated = base.pieces.get(kept);
            let first = repeated.map_or(base.last.index + 1, |piece| piece.first);
            let entries = self.entries(first, facts, TIP_BYTES).await?;
            let Some(entries) = entries else { continue };
            let last = entries.last().unwrap_or(base.last);
            if last < base.last {
                continue;
            }
            return Ok(Some(Tip {
                epoch: self.epoch,
                serial: self.next_serial(),
                complete_at: (last >= facts.applied).then_some(facts.wall),
                held_since: facts.held_since,
                catalogue: base.snapshot.name,
                pieces: base.pieces[..kept].to_vec(),
                entries,
                last,
            }));
        }
        Ok(None)
    }

    async fn entries(
        &self,
        first: u64,
        facts: &Facts,
        bytes: usize,
    ) -> Result<Option<LogEntries>, String> {
        let read = self.node.export_entries(first, facts.applied.index, bytes);
        (read.await).map_err(|error| format!("reading the log: {error}"))
    }

    async fn write_tip(
        &self,
        facts: &Facts,
        fleet: &DiskMap,
        terms: &AnchorTerms,
        base: Base,
        tip: Tip,
    ) -> Result<CopyContent, String> {
        let purpose = (BlockPurpose::Tip, tip.serial);
        let (name, file) = (self.seal(facts.ring()?, purpose, codec::encode(&tip))).await?;
        if let (_, Some(why)) = self
            .disks
            .write(fleet, &terms.tip_disks, &name, &file)
            .await
        {
            return Err(why);
        }
        Ok(CopyContent {
            tip: name,
            snapshot: base.snapshot,
            last: tip.last,
            is_complete: tip.complete_at.is_some(),
            pieces: tip.into_pieces(name, file.len()),
        })
    }

    fn make_anchor(&self, facts: &Facts, terms: AnchorTerms) -> Result<WrittenAnchor, String> {
        let (config, ring) = (&self.config, facts.ring()?);
        let keys = config.sealed_keys(&facts.recovery_key, facts.oldest_ring, ring)?;
        let anchor = Anchor {
            cluster: config.cluster,
            epoch: self.epoch,
            serial: self.next_serial(),
            written: facts.wall,
            ca: ca::to_pem(config.authority.certificate()),
            terms,
            keys: keys.into(),
            settings: config.wrapped_settings(ring),
        };
        let file = anchor.sign(&self.credentials);
        let file = Bytes::from(file.map_err(|error| format!("signing: {error}"))?);
        let name = CopyFileName::of(self.epoch, anchor.serial, CopyFileKind::Anchor, &file);
        if Anchor::verify(&name, &file).is_none() {
            return Err("the leader's certificate is not valid by its clock".to_owned());
        }
        let terms = anchor.terms;
        Ok(WrittenAnchor { name, file, terms })
    }

    async fn write_anchor(&self, fleet: &DiskMap, anchor: &WrittenAnchor) -> Result<(), String> {
        let usable: Vec<DiskId> = self.disks.usable(fleet).into_iter().collect();
        let (written, failure) =
            (self.disks.write(fleet, &usable, &anchor.name, &anchor.file)).await;
        let voters = &anchor.terms.disks;
        let (votes, all) = (
            voters.iter().filter(|it| written.contains(it)).count(),
            voters.len(),
        );
        if 2 * votes <= all {
            self.disks.forget_failures();
            let cause = failure.map(|why| format!("; {why}")).unwrap_or_default();
            return Err(format!(
                "most disks must serve, and {votes} of {all} do{cause}"
            ));
        }
        Ok(())
    }
}

/// The copy, with the next snapshot in place of the entries that this has.
fn base_of(state: &CopyState) -> Option<Base> {
    let copy = state.copy.as_ref();
    let snapshot = state
        .next_snapshot
        .as_ref()
        .or(copy.map(|it| &it.snapshot))?;
    let after = snapshot.catalogue.last;
    // A tip from before a destruction goes, even if it has later entries.
    let is_alike =
        |copy: &&CopyContent| copy.snapshot.catalogue.oldest_ring == snapshot.catalogue.oldest_ring;
    let copy = copy.filter(is_alike);
    let pieces = copy.iter().flat_map(|copy| &copy.pieces);
    Some(Base {
        pieces: pieces.filter(|it| it.last > after.index).copied().collect(),
        last: copy.map_or(after, |copy| copy.last.max(after)),
        snapshot: Arc::clone(snapshot),
    })
}
