//! Sends snapshots to the disks, and takes over the copy of an earlier leader.

use super::disks::holders;
use super::format::{Catalogue, CatalogueParts, CataloguedFile, Tip};
use super::keeper::{CopiedSnapshot, CopyContent, Facts, Keeper};
use super::pieces::is_snapshot_due;
use messages::disk_copy::{CopyFileKind, CopyFileName, max_catalogue_bytes};
use metadata_raft::{BlockPurpose, SNAPSHOT_FILE, SnapshotExport};
use metadata_state::store::describe;
use seal::RingKey;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::mpsc;
use types::codec;

/// The files of rows that are on the disks, for a snapshot that is not complete there yet.
#[derive(Default)]
pub(super) struct SentFiles {
    oldest_ring: u32,
    blocks: BTreeMap<String, Vec<CopyFileName>>,
}

impl SentFiles {
    pub(super) fn blocks(&self) -> impl Iterator<Item = CopyFileName> + '_ {
        self.blocks.values().flatten().copied()
    }
}

impl Keeper {
    /// Continues the newest copy on the disks that is whole, if it opens under the ring key in use.
    pub(super) async fn resume(&self) {
        if let Some(copy) = self.find_copy().await {
            self.state.lock().await.copy = Some(copy);
        }
    }

    async fn find_copy(&self) -> Option<CopyContent> {
        self.read_fleet().await.ok()?;
        let (facts, fleet) = (self.facts().await.ok()?, self.fleet());
        let holders = holders(&self.disks.list(&fleet).await);
        let read =
            async |name: CopyFileName| self.disks.read(&fleet, &name, holders.get(&name)?).await;
        let is_tip = |name: &&CopyFileName| {
            name.kind == CopyFileKind::Tip && name.epoch.incarnation == self.epoch.incarnation
        };
        let name = *holders.keys().rev().find(is_tip)?;
        let file = read(name).await?;
        let ring = std::slice::from_ref(facts.ring.as_ref()?);
        let tip = self.sealer.open(ring, BlockPurpose::Tip, &file)?;
        let tip: Tip = codec::decode(&tip).ok()?;
        let rings = self.config.secrets.rings();
        let open = |file: &[u8]| self.sealer.open(&rings, BlockPurpose::Catalogue, file);
        let (catalogue, mut parts) = (open(&read(tip.catalogue).await?)?, Vec::new());
        for part in Catalogue::parts_of(&catalogue) {
            parts.push(open(&read(part).await?)?);
        }
        let catalogue = Catalogue::join(&catalogue, &parts)?;
        let mut named = catalogue
            .blocks()
            .chain(tip.pieces.iter().map(|it| it.name));
        let is_whole = named.all(|name| holders.contains_key(&name));
        drop(named);
        (is_whole && tip.last <= facts.applied).then(|| CopyContent {
            tip: name,
            snapshot: Arc::new(CopiedSnapshot {
                name: tip.catalogue,
                catalogue,
            }),
            last: tip.last,
            is_complete: tip.complete_at.is_some(),
            pieces: tip.into_pieces(name, file.len()),
        })
    }

    /// Sends a snapshot if the copy needs one, or if that pays.
    pub(super) async fn send_snapshot_if_due(&self, sent: &mut SentFiles) -> Result<(), String> {
        let facts = self.facts().await?;
        let (copy, outrun) = {
            let state = self.state.lock().await;
            if state.next_snapshot.is_some() {
                return Ok(());
            }
            (state.copy.clone(), state.outrun.clone())
        };
        if sent.oldest_ring != facts.oldest_ring {
            *sent = SentFiles::default();
            sent.oldest_ring = facts.oldest_ring;
        }
        let copy = copy.filter(|copy| copy.snapshot.catalogue.oldest_ring == facts.oldest_ring);
        let mut known = sent.blocks.clone();
        let earlier = copy.as_ref().map(|copy| &copy.snapshot).or(outrun.as_ref());
        let earlier = earlier.filter(|it| it.catalogue.oldest_ring == facts.oldest_ring);
        let files = earlier.iter().flat_map(|it| &it.catalogue.files);
        known.extend(files.map(|file| (file.name.clone(), file.blocks.clone())));
        known.remove(SNAPSHOT_FILE);
        let export = match copy {
            None => {
                facts.ring()?;
                if self.fleet().replicas() == 0 {
                    return Err(super::disks::too_few_disks(&self.fleet(), None));
                }
                let export = self.node.export_new_snapshot().await;
                export.map_err(|error| describe(&error))?
            }
            Some(_) if facts.is_destroying => return Ok(()),
            Some(copy) => {
                let Some(export) = self.node.export_snapshot().await else {
                    return Ok(());
                };
                let files = export.files().into_iter();
                let lacking = files.filter(|(name, _)| !known.contains_key(name));
                let lacking = lacking.map(|(_, bytes)| bytes).sum();
                let last = export
                    .last()
                    .filter(|it| *it > copy.snapshot.catalogue.last);
                if !last.is_some_and(|last| is_snapshot_due(&copy.pieces, last.index, lacking)) {
                    sent.blocks.clear();
                    return Ok(());
                }
                export
            }
        };
        let snapshot = self.send_snapshot(&export, &facts, known, sent).await?;
        self.state.lock().await.next_snapshot = Some(Arc::new(snapshot));
        sent.blocks.clear();
        Ok(())
    }

    async fn send_snapshot(
        &self,
        export: &SnapshotExport,
        before: &Facts,
        mut known: BTreeMap<String, Vec<CopyFileName>>,
        sent: &mut SentFiles,
    ) -> Result<CopiedSnapshot, String> {
        // The ring key is read after the snapshot was taken, so that nobody who was shut out before can open it.
        let facts = self.facts().await?;
        let (ring, mut files) = (facts.ring()?, Vec::new());
        for (name, _) in export.files() {
            let blocks = match known.remove(&name) {
                Some(blocks) => blocks,
                None => self.send_file(export, &name, ring).await?,
            };
            if name != SNAPSHOT_FILE {
                sent.blocks.insert(name.clone(), blocks.clone());
            }
            files.push(CataloguedFile { name, blocks });
        }
        let mut catalogue = Catalogue {
            last: export.last().ok_or("the snapshot is empty")?,
            oldest_ring: before.oldest_ring,
            files,
            parts: Vec::new(),
        };
        let mut plain = codec::encode(&catalogue);
        if plain.len() > max_catalogue_bytes() {
            for part in plain.chunks(max_catalogue_bytes()) {
                catalogue.parts.push(
                    self.send_block(ring, BlockPurpose::Catalogue, part.to_vec())
                        .await?,
                );
            }
            plain = codec::encode(&CatalogueParts {
                parts: catalogue.parts.clone(),
            });
        }
        let name = self
            .send_block(ring, BlockPurpose::Catalogue, plain)
            .await?;
        Ok(CopiedSnapshot { name, catalogue })
    }

    async fn send_file(
        &self,
        export: &SnapshotExport,
        name: &str,
        ring: &RingKey,
    ) -> Result<Vec<CopyFileName>, String> {
        let (sender, mut blocks) = mpsc::channel(1);
        let stored = async move {
            let mut names = Vec::new();
            while let Some(block) = blocks.recv().await {
                names.push(self.send_block(ring, BlockPurpose::Rows, block).await?);
            }
            Ok::<_, String>(names)
        };
        let (read, names) = tokio::join!(export.send(name, sender), stored);
        let names = names?;
        read.map_err(|error| describe(&error))?;
        Ok(names)
    }

    async fn send_block(
        &self,
        ring: &RingKey,
        purpose: BlockPurpose,
        plain: Vec<u8>,
    ) -> Result<CopyFileName, String> {
        let (name, file) = (self.seal(ring, (purpose, self.next_serial()), plain)).await?;
        let fleet = self.fleet();
        (self.disks.replicate(&fleet, &name, &file, Vec::new())).await?;
        Ok(name)
    }
}
