//! The newest state that is left of a cluster: the copy on its data disks, or that of a surviving metadata server.

use super::data_disks::{DataDisks, DiskHost};
use super::kept_keys::KeptKeys;
use super::source::OpenedBackup;
use super::spool::Spool;
use super::survivor::Survivor;
use anyhow::{Context, Result, bail, ensure};
use host::date::exact_date;
use host::files;
use metadata::disk_copy::{CopyReadError, CopySearch, FoundCopy, FoundDisk, OpeningKeys};
use metadata::raft::BackupBuilder;
use metadata::{AccessList, ArchivedGroupTable, OpenAccessListError};
use seal::access_list::AccessListError;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use types::ClusterId;

/// How often a copy is read that changes meanwhile.
const ATTEMPTS: usize = 5;

/// What an operator says about the copy on the disks.
#[derive(clap::Args)]
#[group(skip)]
pub struct CopyOptions {
    /// The fingerprint of the cluster's authority, as the recovery key's file or `strongroom recovery status` shows it
    /// [default: that of the connection file or the key files]
    #[arg(long, value_name = "SHA256", value_parser = fingerprint)]
    authority: Option<String>,
    /// Restore the copy on the disks even if a newer state may be on disks that are missing
    #[arg(long)]
    accept_older: bool,
    /// Restore the copy that the cluster wrote after so many restores [default: the newest]
    #[arg(long, value_name = "N", conflicts_with = "backup")]
    pub incarnation: Option<u8>,
}

impl CopyOptions {
    /// The fingerprint of the authority, from what the operator has and nobody at the disks can have changed. `ca` is the
    /// certificate that the connection file names.
    pub fn authority(
        &self,
        ca: Option<PathBuf>,
        kept: Option<&KeptKeys>,
        survivor: Option<&Survivor>,
    ) -> Result<Option<String>> {
        if self.authority.is_some() {
            return Ok(self.authority.clone());
        }
        let in_key_files = match kept {
            Some(KeptKeys::KeyFiles { folder, .. }) => Some(folder.ca()),
            _ => None,
        };
        let ca = ca.or(in_key_files).or(survivor.map(Survivor::ca));
        ca.map(|ca| Ok(ca::fingerprint(&files::read_certificate(&ca)?)))
            .transpose()
    }

    /// Decodes what storage servers have noted.
    pub fn group_tables(&self, files: Vec<Vec<u8>>, cluster: ClusterId) -> Vec<ArchivedGroupTable> {
        let mut tables = Vec::new();
        for file in BTreeSet::from_iter(files) {
            match ArchivedGroupTable::decode(&file) {
                Ok(table) if table.cluster == cluster => tables.push(table),
                Ok(_) => {}
                Err(error) => eprintln!("note: a group table is left out: {error}"),
            }
        }
        if tables.is_empty() {
            eprintln!(
                "note: no storage server has a group table: data that has moved since the backup may not be found"
            );
        }
        if let Some(chosen) = self.incarnation {
            // A restore that went back in time lacked later users and buckets. Its access list would remove them again.
            let later = tables.iter_mut();
            for table in later.filter(|it| it.table.incarnation() > chosen) {
                table.access = None;
            }
            eprintln!(
                "note: repeat whatever you have closed or removed since the restore that you undo"
            );
        }
        tables
    }

    /// Whether the state may be older than the cluster's last one.
    fn goes_back(&self) -> bool {
        self.accept_older || self.incarnation.is_some()
    }
}

/// Also as `openssl x509 -fingerprint -sha256` prints it.
fn fingerprint(text: &str) -> Result<String, &'static str> {
    let digits = text.replace([':', ' '], "").to_ascii_lowercase();
    let is_right = digits.len() == 64 && digits.bytes().all(|it| it.is_ascii_hexdigit());
    (is_right.then_some(digits)).ok_or("a fingerprint has 64 hexadecimal digits")
}

/// What is left of a cluster, and what opens it.
pub struct Remains<'a, H> {
    pub cluster: ClusterId,
    pub disks: &'a DataDisks<H>,
    pub tables: &'a [ArchivedGroupTable],
    pub survivor: Option<&'a Survivor>,
    pub kept: &'a KeptKeys,
    /// The fingerprint that the operator has kept.
    pub authority: Option<String>,
    pub options: &'a CopyOptions,
}

pub struct NewestState {
    pub backup: OpenedBackup,
    /// Which state it is, as the rest of a line that begins with "state".
    pub text: String,
    /// Whether nothing is known to have changed since, so that the state says who had access last.
    pub is_last: bool,
}

impl<H: DiskHost> Remains<'_, H> {
    /// Makes a backup of the newest state below `scratch`. The cluster may be serving.
    pub async fn newest_state(&self, scratch: &Path) -> Result<NewestState> {
        let spool = Spool::below(scratch, self.disks)?;
        let mut found = self.disks.with_copies();
        for _ in 1..ATTEMPTS {
            let error = match self.state_on(&found, &spool, scratch).await {
                Ok(state) => return Ok(state),
                Err(error) => error,
            };
            let later = self.disks.listed_again();
            if later == found {
                return Err(error);
            }
            found = later;
        }
        self.state_on(&found, &spool, scratch).await
    }

    async fn state_on(
        &self,
        found: &[FoundDisk],
        spool: &Spool<'_>,
        scratch: &Path,
    ) -> Result<NewestState> {
        let search = CopySearch::new(self.cluster, found, spool);
        let copy = match (self.copy(&search), self.survivor) {
            (Ok(copy), _) => Some(copy),
            (Err(error), Some(_))
                if self.options.accept_older || search.incarnations().is_empty() =>
            {
                eprintln!("note: only the surviving server is used: {error:#}");
                None
            }
            (Err(error), Some(_)) => bail!(
                "{error:#}. The surviving server may lack the latest changes; to restore it all the same, add --accept-older"
            ),
            (Err(error), None) => return Err(error),
        };
        if let Some(survivor) = self.survivor {
            let (backup, last) = survivor.make_backup(scratch).await?;
            // A server that was deposed has entries that never counted, and one that was away lacks some.
            let is_newer = |copy: &FoundCopy| match survivor.incarnation() == copy.incarnation {
                true => last >= copy.last && last.index >= copy.last.index,
                false => survivor.incarnation() > copy.incarnation,
            };
            if copy.as_ref().is_none_or(is_newer) {
                self.refuse_if_restored_since(survivor.incarnation())?;
                let (place, entry) = (survivor.folder().display(), last.index);
                let text = format!(
                    "of the surviving server in {place}, with all of its log, up to entry {entry}"
                );
                return Ok(self.state(backup, text));
            }
            eprintln!("note: the copy on the disks is newer than the surviving server");
        }
        let copy = copy.expect("there is a copy or a survivor");
        self.refuse_if_restored_since(copy.incarnation)?;
        let text = format!(
            "of the copy on {} disks, up to entry {}: all that was acknowledged until {}",
            found.len(),
            copy.last.index,
            exact_date(copy.complete_at)
        );
        (search.fetch(&copy)).context("reading the copy on the disks")?;
        let folder = TempDir::with_prefix_in("from-disks-", scratch);
        let folder = folder.with_context(|| format!("writing in {}", scratch.display()))?;
        let mut backup =
            BackupBuilder::new(folder.path(), search.sealer(), copy.ring().clone()).await?;
        let read = search.assemble(&copy, &mut backup).await;
        read.context("reading the copy on the disks")?;
        let about = backup.finish(copy.complete_at)?;
        let backup = OpenedBackup::temporary(folder, about, copy.keys, copy.settings);
        Ok(self.state(backup, text))
    }

    fn state(&self, backup: OpenedBackup, text: String) -> NewestState {
        NewestState {
            is_last: !self.options.accept_older && !self.has_later_ring_key(&backup),
            backup,
            text,
        }
    }

    /// Whether storage servers have noted who has access under a ring key from after this state.
    fn has_later_ring_key(&self, backup: &OpenedBackup) -> bool {
        let (provider, rings) = (seal::provider::default(), &backup.keys.rings);
        let newest = rings.iter().map(seal::RingKey::version).max();
        let mut lists = self.tables.iter().filter_map(|table| table.access.as_ref());
        lists.any(|sealed| match AccessList::open(&*provider, rings, sealed) {
            Err(OpenAccessListError::Sealed(AccessListError::NoRingKey(ring))) => {
                Some(ring) > newest
            }
            _ => false,
        })
    }

    fn copy(&self, search: &CopySearch<'_>) -> Result<FoundCopy> {
        let incarnations = search.incarnations();
        ensure!(
            !incarnations.is_empty(),
            "{}: name a backup, or the folder of a surviving metadata server, with --backup",
            CopyReadError::NoCopy
        );
        if let Some(wanted) = self.options.incarnation {
            ensure!(
                incarnations.contains(&wanted),
                "the disks have no copy of incarnation {wanted}, but of {incarnations:?}"
            );
        }
        let Some(authority) = &self.authority else {
            bail!(
                "without a connection file or key files, nothing says which authority is the cluster's. The copy on the \
                 disks names {}. Give the fingerprint that the recovery key's file has, or that you have kept, with --authority",
                search.claimed_authority().unwrap_or("none".to_owned())
            );
        };
        let keys = match self.kept {
            KeptKeys::RecoveryKey(key) => OpeningKeys::RecoveryKey(key),
            KeptKeys::KeyFiles { keys, .. } => OpeningKeys::KeyFiles(keys),
        };
        let copy = search.newest(authority, keys, self.options.incarnation)?;
        for disk in &copy.forged_on {
            eprintln!(
                "note: {disk} has a copy that the other disks contradict. It is forged, and not used"
            );
        }
        for doubt in &copy.doubts {
            ensure!(
                self.options.accept_older,
                "the disks that were found have a copy up to {}, but there may be a newer one: {doubt}. Bring those \
                 disks back, or add --accept-older",
                exact_date(copy.complete_at)
            );
            eprintln!("note: there may be a newer copy: {doubt}");
        }
        if let (Some(held), None) = (copy.held_since, self.options.incarnation) {
            let earlier = incarnations.range(..copy.incarnation).rev();
            let earlier = earlier.filter_map(|it| search.newest(authority, keys, Some(*it)).ok());
            let earlier: Vec<FoundCopy> = earlier.collect();
            // Entries of different incarnations compare only along restores that lost nothing.
            let mut since = Some(held);
            let is_whole = earlier.iter().all(|before| {
                let has_all = since.is_none_or(|since| before.last.index <= since);
                since = since.and(before.held_since);
                has_all
            });
            let line = |it: &FoundCopy| {
                format!(
                    "\n  --incarnation {}: up to {}",
                    it.incarnation,
                    exact_date(it.complete_at)
                )
            };
            ensure!(
                is_whole,
                "as far as the disks know, the newest copy is of a restore that went back in time, and was never \
                 released. Choose one:{}",
                [&copy]
                    .into_iter()
                    .chain(&earlier)
                    .map(line)
                    .collect::<String>()
            );
        }
        Ok(copy)
    }

    /// A state from before the last restore lacks everything since.
    fn refuse_if_restored_since(&self, incarnation: u8) -> Result<()> {
        let latest = self.tables.iter().map(|it| it.table.incarnation()).max();
        ensure!(
            self.options.goes_back() || latest.is_none_or(|latest| latest <= incarnation),
            "this state is from before the cluster was last restored, and lacks whatever was written since. Name a later \
             backup with --backup, or add --accept-older"
        );
        Ok(())
    }
}
