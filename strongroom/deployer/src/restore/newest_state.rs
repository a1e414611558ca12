//! The newest state that is left of a cluster: the copy on its data disks, or that of a surviving metadata server.

use super::super::data_disks::DataDisks;
use anyhow::{Context, Result, bail, ensure};
use host::date::exact_date;
use host::stdout::write_line;
use metadata::ArchivedGroupTable;
use metadata::disk_copy::{CopyReadError, CopySearch, FoundCopy, OpeningKeys};
use metadata::raft::BackupBuilder;
use recovery_commands::backup::kept_keys::KeptKeys;
use recovery_commands::backup::source::OpenedBackup;
use recovery_commands::backup::survivor::Survivor;
use std::path::Path;
use tempfile::TempDir;
use types::ClusterId;

/// What an operator says about the copy on the disks.
#[derive(clap::Args)]
#[group(skip)]
pub(super) struct CopyOptions {
    /// The fingerprint of the cluster's authority, as `strongroom recovery status` has shown it [default: that of the
    /// operator's connection file]
    #[arg(long, value_name = "SHA256", value_parser = fingerprint)]
    pub(super) authority: Option<String>,
    /// Restore the copy on the disks even if a newer state may be on disks that are missing
    #[arg(long)]
    pub(super) accept_older: bool,
    /// Restore the copy that the cluster wrote after so many restores [default: the newest]
    #[arg(long, value_name = "N", conflicts_with = "backup")]
    pub(super) incarnation: Option<u8>,
}

impl CopyOptions {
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
pub(super) struct Remains<'a> {
    pub(super) cluster: ClusterId,
    pub(super) disks: &'a DataDisks<'a>,
    pub(super) tables: &'a [ArchivedGroupTable],
    pub(super) survivor: Option<&'a Survivor>,
    pub(super) kept: &'a KeptKeys,
    /// The fingerprint that the operator has kept.
    pub(super) authority: Option<String>,
    pub(super) options: &'a CopyOptions,
}

impl Remains<'_> {
    /// Makes a backup of the newest state below `scratch`, and says which one it is.
    pub(super) async fn newest_state(&self, scratch: &Path) -> Result<OpenedBackup> {
        let found = self.disks.with_copies();
        let search = CopySearch::new(self.cluster, &found, self.disks);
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
                write_line(&format!(
                    "state    of the surviving server in {place}, with all of its log, up to entry {entry}"
                ))?;
                return Ok(backup);
            }
            eprintln!("note: the copy on the disks is newer than the surviving server");
        }
        let copy = copy.expect("there is a copy or a survivor");
        self.refuse_if_restored_since(copy.incarnation)?;
        write_line(&format!(
            "state    of the copy on {} disks, up to entry {}: all that was acknowledged until {}",
            found.len(),
            copy.last.index,
            exact_date(copy.complete_at)
        ))?;
        let folder = TempDir::with_prefix_in("from-disks-", scratch);
        let folder = folder.with_context(|| format!("writing in {}", scratch.display()))?;
        let mut backup =
            BackupBuilder::new(folder.path(), search.sealer(), copy.ring().clone()).await?;
        let read = search.assemble(&copy, &mut backup).await;
        read.context("reading the copy on the disks")?;
        let about = backup.finish(copy.complete_at)?;
        Ok(OpenedBackup::temporary(
            folder,
            about,
            copy.keys,
            copy.settings,
        ))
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
                "there is no connection file, so nothing says which authority is the cluster's. The copy on the disks \
                 names {}. Give the fingerprint that you have kept with --authority",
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
