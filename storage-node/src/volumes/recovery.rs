//! Opens a disk: finds out which shards its volumes hold.
//!
//! Sealed volumes are read from their footers, the open one is scanned (`scan`). Records count in order of volumes
//! and sequence numbers: a tombstone applies to the records before it, and of several records under one key the
//! last one is live.
//!
//! Bad bytes between good records are damage and are reported. Bad bytes at the end were never acknowledged and are
//! truncated. What cannot be read is never truncated: if that is in the newest volume, the disk does not open for
//! writing. In other volumes nothing is truncated, and unreadable bytes are damage like any other. Such a volume
//! may hold shards that nobody has counted, so it is not deleted while the disk lacks any (`accounts`).
//!
//! A sealed volume may have holes where dead records lay. Without a footer, a hole looks like a lost record. The
//! comparison with the metadata tells them apart later.
//!
//! Everything that was found is made durable before the disk serves. After a crash, records may only be in a cache,
//! and a retry of their writers would be told that they are safe.
//!
//! A disk that accepts no writes is opened read-only. Nothing on it is changed or made durable. So no shard on it
//! is acknowledged, neither to a writer that retries nor to a repair.

use crate::format::footer::FooterError;
use crate::format::volume::VolumeId;
use crate::format::volume_list::VolumeList;
use crate::volumes::damage::{Damage, OpenError};
use crate::volumes::plan::{AccessMode, AcknowledgedEnd, OpenVolume, VolumeLimits};
use crate::volumes::scan::{NoFooter, VolumeReader};
use crate::volumes::store::VolumeStore;
use crate::volumes::volume_list_file::{StoredVolumeList, VolumeListFile};
use disk::is_full;
use disk::{DiskIo, File, FileEntry};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset, DiskId};

/// A disk that is ready to serve.
pub(crate) struct OpenedVolumes {
    pub(crate) store: VolumeStore,
    pub(crate) files: BTreeMap<VolumeId, Arc<dyn File>>,
    pub(crate) damage: Vec<Damage>,
    /// `None` if the disk is read-only.
    pub(crate) volume_list: Option<VolumeListFile>,
}

/// Opens a stamped disk, for writing or only for reading. `failed_at` says where its acknowledged records end, if it
/// failed before and that is known. Later ones are ignored: they may be in the page cache alone, and a sync that
/// succeeds now would prove nothing.
pub(crate) async fn open(
    disk: &dyn DiskIo,
    id: DiskId,
    limits: VolumeLimits,
    failed_at: Option<AcknowledgedEnd>,
    access: AccessMode,
) -> Result<OpenedVolumes, OpenError> {
    let free = match access {
        AccessMode::Write => disk.free_space().await.map_err(OpenError::FreeSpace)?,
        AccessMode::Read => ByteCount::ZERO,
    };
    let names = disk.list().await?;
    let held: u64 = names.iter().map(|entry| entry.length.get()).sum();
    let limits = limits.for_disk_of(ByteCount::new(free.get() + held));
    let mut survey = VolumeSurvey::of(disk, id, &names, access).await?;
    let mut opened = OpenedVolumes {
        store: VolumeStore::new(id, limits),
        files: BTreeMap::new(),
        damage: std::mem::take(&mut survey.damage),
        volume_list: None,
    };
    for &volume in &survey.current {
        let is_newest = survey.current.last() == Some(&volume);
        let name = volume.file_name();
        let file = match access {
            AccessMode::Write => disk.open(&name).await?,
            AccessMode::Read => disk.open_read_only(&name).await?,
        };
        let acknowledged = failed_at
            .filter(|at| at.volume == volume)
            .map(|at| at.end - ByteOffset::ZERO);
        let length = match (access, acknowledged) {
            (AccessMode::Write, Some(end)) if is_newest => {
                file.set_length(end).await?;
                file.length().await?
            }
            (AccessMode::Read, Some(end)) => file.length().await?.min(end),
            _ => file.length().await?,
        };
        let reader = VolumeReader {
            file: &*file,
            disk: id,
            volume,
            is_writable: is_newest && access == AccessMode::Write,
            length,
        };
        load_volume(&reader, &mut opened, is_newest, limits).await?;
        opened.files.insert(volume, file);
    }
    // After all volumes: later ones say which records of earlier ones are dead.
    for (volume, file) in &opened.files {
        let allocated = file.allocated().await?;
        let volumes = opened.store.volumes_mut();
        volumes.load_allocated_length(*volume, allocated);
    }
    if access == AccessMode::Write {
        let list = update_volume_list(disk, &mut opened.store, survey, failed_at.is_some()).await?;
        opened.store.set_file_system_free(disk.free_space().await?);
        opened.volume_list = Some(list);
    }
    Ok(opened)
}

/// Writes the list of volumes if it differs from what was found, and removes the files of volumes that are not on it.
async fn update_volume_list(
    disk: &dyn DiskIo,
    store: &mut VolumeStore,
    survey: VolumeSurvey,
    has_failed: bool,
) -> Result<VolumeListFile, OpenError> {
    let VolumeSurvey {
        volume_list: mut file,
        current,
        leftover,
        ..
    } = survey;
    disk.sync_folder().await?;
    let mut list = file.list().clone();
    list.volumes.extend(&current);
    let after_last = current.last().map_or(1, |last| last.next().0);
    list.next_id = list.next_id.max(after_last);
    store.reserve_volume_ids(VolumeId(list.next_id));
    if list != *file.list() || has_failed {
        let corrected = file.replace_list(disk, list).await;
        corrected.map_err(OpenError::VolumeList)?;
    }
    file.add_unlisted(leftover);
    match file.delete_unlisted_files(disk).await {
        Err(error) if !error.is_transient() => Err(OpenError::VolumeList(error)),
        _ => Ok(file),
    }
}

/// The volumes of a disk.
struct VolumeSurvey {
    volume_list: VolumeListFile,
    damage: Vec<Damage>,
    /// Volumes that are part of the disk.
    current: Vec<VolumeId>,
    /// Volumes that were deleted, but whose files still exist.
    leftover: Vec<VolumeId>,
}

impl VolumeSurvey {
    async fn of(
        disk: &dyn DiskIo,
        id: DiskId,
        names: &[FileEntry],
        access: AccessMode,
    ) -> Result<Self, OpenError> {
        let present = names
            .iter()
            .filter_map(|entry| VolumeId::of_file(&entry.name));
        let present: BTreeSet<VolumeId> = present.collect();
        let mut damage = Vec::new();
        let file = match VolumeListFile::read(disk, id, access).await? {
            StoredVolumeList::Good(file) => file,
            found => {
                let mut list = VolumeList::default();
                if matches!(found, StoredVolumeList::Damaged) {
                    damage.push(Damage::VolumeList);
                } else if let Some(last) = present.last() {
                    // The build before the first list of volumes never deleted any.
                    list.next_id = last.next().0;
                    list.volumes = (1..list.next_id).map(VolumeId).collect();
                }
                VolumeListFile::new(id, list)
            }
        };
        let listed = &file.list().volumes;
        damage.extend(listed.difference(&present).copied().map(Damage::Volume));
        // New volumes were created just before a power cut. All others that are not on the list were about to
        // be deleted.
        let is_list_lost = damage.contains(&Damage::VolumeList);
        let next = VolumeId(file.list().next_id);
        let stays = |volume: &VolumeId| is_list_lost || *volume >= next || listed.contains(volume);
        let (current, leftover) = present.iter().partition(|volume| stays(volume));
        Ok(Self {
            volume_list: file,
            damage,
            current,
            leftover,
        })
    }
}

/// Loads what a volume holds: from its footer, or from a scan if it has none. The newest one may have been open, and
/// then has none.
async fn load_volume(
    reader: &VolumeReader<'_>,
    opened: &mut OpenedVolumes,
    is_newest: bool,
    limits: VolumeLimits,
) -> Result<(), OpenError> {
    let volume = reader.volume;
    let store = &mut opened.store;
    match reader.footer().await {
        Ok(footer) => {
            if reader.is_writable {
                reader.file.sync().await?;
            }
            store.load_sealed_volume(volume, footer.entries(), reader.length);
            return Ok(());
        }
        Err(NoFooter::Io(error)) if reader.is_writable => return Err(error.into()),
        Err(NoFooter::Footer(source @ FooterError::Version(_))) => {
            return Err(OpenError::Footer { volume, source });
        }
        Err(NoFooter::Footer(_) | NoFooter::Io(_)) => {}
    }
    let scan = reader.scan().await?;
    for damage in scan.damage {
        // Only sealed volumes have holes.
        if is_newest || !reader.is_hole(&damage).await {
            opened.damage.push(damage);
        }
    }
    if !reader.is_writable {
        if !is_newest {
            opened.damage.push(Damage::Footer(volume));
        }
        store.load_sealed_volume(volume, scan.entries, reader.length);
        if scan.unreadable_blocks > 0 {
            store.volumes_mut().mark_partly_read(volume);
        }
        return Ok(());
    }
    for torn in scan.torn_records {
        reader.erase_record(torn).await?;
    }
    let end = scan.end - ByteOffset::ZERO;
    let allocated = truncate_tail(reader, end, limits.tombstone_spare()).await?;
    reader.file.sync().await?;
    store.load_open_volume(OpenVolume {
        volume,
        next_sequence: scan.entries.last().map_or(1, |last| last.sequence + 1),
        entries: scan.entries,
        end: scan.end,
        opened_end: scan.end,
        allocated,
    });
    Ok(())
}

/// Truncates a volume after its last record, but keeps space for tombstones. Returns the new length.
async fn truncate_tail(
    reader: &VolumeReader<'_>,
    end: ByteCount,
    spare: ByteCount,
) -> io::Result<ByteCount> {
    if end == reader.length {
        return Ok(end);
    }
    reader.file.set_length(end).await?;
    match reader.file.allocate(end + spare).await {
        Ok(()) => Ok(end + spare),
        Err(error) if is_full(&error) => Ok(end),
        Err(error) => Err(error),
    }
}
