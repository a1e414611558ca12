//! Finds a backup in a folder or in S3, and opens it with what an operator has kept.
//!
//! An operator names one backup, or the place of several, of which the newest is taken. Later backups beside it help.
//! Their ring keys open a backup from before the recovery key, and what storage servers have noted since. Their settings
//! are those that the cluster had last.

use super::kept_keys::KeptKeys;
use anyhow::{Context, Result, bail, ensure};
use host::date::date;
use messages::metadata::WallTime;
use messages::recovery::RecoveryKeyId;
use metadata::ClusterKeys;
use metadata::raft::{
    BackupDescription, DESCRIPTION_FILE, KEYS_FILE, SETTINGS_FILE, SNAPSHOT_FILE, is_log_file,
    is_row_file, stored_backups,
};
use s3_endpoint::S3Endpoint;
use seal::recovery::RecoveryKey;
use server::backup::s3_backups::{FileLengths, S3Backups, S3Place, file_lengths};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use zeroize::Zeroizing;

/// The backup that an operator has named, among those beside it.
pub struct BackupSource {
    store: BackupStore,
    /// The backups of its cluster, the newest first.
    backups: Vec<FoundBackup>,
    chosen: FoundBackup,
    /// Whether the operator has named it, and not its place.
    is_named: bool,
}

#[derive(Clone)]
struct FoundBackup {
    name: String,
    about: BackupDescription,
}

/// A place with a folder for each backup.
enum BackupStore {
    Folder(PathBuf),
    S3(Box<S3Backups>, BTreeMap<String, FileLengths>),
}

/// A backup in a local folder, and what opens it.
pub struct OpenedBackup {
    pub folder: PathBuf,
    pub about: BackupDescription,
    pub keys: ClusterKeys,
    /// The settings in the newest backup that has any.
    pub settings: Option<Zeroizing<String>>,
    /// Holds the folder if it was downloaded or made.
    _download: Option<TempDir>,
}

impl BackupSource {
    /// Finds the backup at a folder or an `s3://` address.
    pub async fn find(at: &Path) -> Result<Self> {
        let (store, mut backups, named) = match at.to_str().filter(|at| at.starts_with("s3://")) {
            Some(url) => find_in_s3(url.parse()?).await?,
            None => find_in_folder(at)?,
        };
        backups.sort_by_key(|FoundBackup { about, .. }| {
            std::cmp::Reverse((about.position(), about.written, about.entry))
        });
        if named.is_none() {
            for name in store.begun() {
                if backups.iter().all(|found| found.name != name) {
                    eprintln!(
                        "note: {} is incomplete, and left out; it may be newer",
                        store.address(&name)
                    );
                }
            }
        }
        let chosen = named.as_ref().or(backups.first()).cloned();
        let chosen =
            chosen.with_context(|| format!("there is no complete backup in {}", at.display()))?;
        let all = backups.len();
        backups.retain(|found| found.about.cluster == chosen.about.cluster);
        ensure!(
            named.is_some() || backups.len() == all,
            "{} has backups of several clusters: name one of them",
            at.display()
        );
        // Either a clock was wrong, or a later restore did not know of the chosen backup's.
        let rival = backups.iter().find(|FoundBackup { about, .. }| {
            about.written > chosen.about.written && about.incarnation() < chosen.about.incarnation()
        });
        if let (None, Some(rival)) = (&named, rival) {
            bail!(
                "{} has a later date, but {} was written after more restores: name one of them with --backup",
                store.address(&rival.name),
                store.address(&chosen.name)
            );
        }
        Ok(Self {
            store,
            backups,
            chosen,
            is_named: named.is_some(),
        })
    }

    /// Where the backup is, for people.
    pub fn address(&self) -> String {
        self.store.address(&self.chosen.name)
    }

    /// When it was written. `None` for the copy in S3 of a backup that does not say.
    pub fn written(&self) -> Option<WallTime> {
        self.about().written.or_else(|| {
            let BackupStore::Folder(folder) = &self.store else {
                return None;
            };
            let mut stored = stored_backups(folder).ok()?.into_iter();
            Some(stored.find(|one| one.name == self.chosen.name)?.written)
        })
    }

    /// Its description.
    pub fn about(&self) -> &BackupDescription {
        &self.chosen.about
    }

    /// The recovery keys of the backups in its place, the newest first.
    pub fn recovery_keys(&self) -> impl Iterator<Item = RecoveryKeyId> {
        let all = self.backups.iter().chain([&self.chosen]);
        all.filter_map(|found| found.about.recovery_key)
    }

    /// Whether the operator's words may mean the backup that ends with this log entry.
    pub fn may_mean(&self, entry: u64) -> bool {
        match self.is_named {
            true => self.chosen.about.entry == entry,
            false => self.backups.iter().any(|found| found.about.entry == entry),
        }
    }

    /// Fails if the newest backup was taken, and may be the outcome of a wrong restore.
    pub fn ensure_unambiguous(&self) -> Result<()> {
        if self.is_named || !self.about().is_unreleased {
            return Ok(());
        }
        let line = |FoundBackup { name, about }: &FoundBackup| {
            let written = about.written.map(|at| format!(", written {}", date(at)));
            let mark = if about.is_unreleased {
                ", after a restore that was not released"
            } else {
                ""
            };
            format!(
                "\n  {}{}{mark}",
                self.store.address(name),
                written.unwrap_or_default()
            )
        };
        bail!(
            "the newest backup is of a restored cluster that was never released, so an older one may have later data. \
             Name one with --backup:{}",
            self.backups.iter().map(line).collect::<String>()
        )
    }

    /// The keys that open the backup. Says if the cluster has had later ones.
    pub async fn keys(&self, kept: &KeptKeys) -> Result<ClusterKeys> {
        let keys = self.opening_keys(kept).await?;
        let later = self.backups.iter().find(|found| {
            found.about.ring > self.about().ring && keys.ring(found.about.ring).is_none()
        });
        if let Some(FoundBackup { name, about }) = later {
            let other = about
                .recovery_key
                .map(|id| format!(", such as recovery key {id}"));
            eprintln!(
                "note: these keys were replaced, and do not open the later backup {name}. Use the later keys if you have \
                 them{}: only they open the record of who has access. Otherwise confirm a new recovery key after a restore",
                other.unwrap_or_default()
            );
        }
        Ok(keys)
    }

    async fn opening_keys(&self, kept: &KeptKeys) -> Result<ClusterKeys> {
        let about = self.about();
        let keys = match kept {
            KeptKeys::RecoveryKey(key) => self.keys_for(key).await?,
            KeptKeys::KeyFiles { cluster, keys, .. } => {
                ensure!(
                    *cluster == about.cluster,
                    "the backup is of cluster {}, and the keys are of {cluster}",
                    about.cluster
                );
                keys.clone()
            }
        };
        if keys.ring(about.ring).is_none() {
            let (address, ring) = (self.address(), about.ring);
            let why = match keys.rings.iter().all(|held| held.version() < ring) {
                true => "they are from before it was made",
                false => "a destruction has erased it",
            };
            let other = about
                .recovery_key
                .map(|id| format!(". Recovery key {id} opens it"));
            let other = other.unwrap_or_default();
            bail!(
                "{address} is sealed under master key {ring}, which these keys do not hold: {why}{other}"
            );
        }
        Ok(keys)
    }

    /// Opens the backup with its [`Self::keys`]. If it is in S3, it is downloaded into a new folder below `scratch`.
    pub async fn open(&self, keys: ClusterKeys, scratch: &Path) -> Result<OpenedBackup> {
        let settings = self.settings(&keys).await;
        let name = &self.chosen.name;
        let (folder, download) = match &self.store {
            BackupStore::Folder(folder) => (folder.join(name), None),
            BackupStore::S3(bucket, folders) => {
                let download = TempDir::with_prefix_in("download-", scratch);
                let download =
                    download.with_context(|| format!("writing in {}", scratch.display()))?;
                bucket
                    .download(name, &folders[name], download.path())
                    .await?;
                (download.path().to_owned(), Some(download))
            }
        };
        Ok(OpenedBackup {
            folder,
            about: self.chosen.about,
            keys,
            settings,
            _download: download,
        })
    }

    async fn keys_for(&self, key: &RecoveryKey) -> Result<ClusterKeys> {
        let is_for_key = |found: &&FoundBackup| found.about.recovery_key == Some(key.id());
        let own = Some(&self.chosen).filter(is_for_key);
        let newest = self.backups.iter().find(is_for_key);
        let Some(first) = own.or(newest) else {
            let (address, given) = (self.address(), key.id());
            match self.about().recovery_key {
                Some(id) => bail!("{address} is sealed for recovery key {id}, and this is {given}"),
                None => bail!(
                    "{address} was written without a recovery key, and no backup beside it is sealed for {given}: use \
                     the key files of its time (--keys)"
                ),
            }
        };
        let mut keys = self.keys_in(first, key).await?;
        if let Some(newest) = newest.filter(|newest| newest.name != first.name) {
            match self.keys_in(newest, key).await {
                Ok(later) => keys.add_later(later),
                Err(error) => eprintln!("note: the keys of a later backup are not used: {error:#}"),
            }
        }
        Ok(keys)
    }

    async fn keys_in(&self, backup: &FoundBackup, key: &RecoveryKey) -> Result<ClusterKeys> {
        let sealed = self.store.read(&backup.name, KEYS_FILE).await?;
        let keys = ClusterKeys::open(key, backup.about.cluster, &sealed);
        keys.with_context(|| format!("opening {}/{KEYS_FILE}", backup.name))
    }

    async fn settings(&self, keys: &ClusterKeys) -> Option<Zeroizing<String>> {
        for FoundBackup { name, about } in self.backups.iter().chain([&self.chosen]) {
            let Some(ring) = keys.ring(about.ring).filter(|_| about.written.is_some()) else {
                continue;
            };
            let open = async {
                let wrapped = self.store.read(name, SETTINGS_FILE).await?;
                let provider = seal::provider::default();
                let text = seal::wrap::unwrap_settings(&*provider, ring, &wrapped, about.cluster)?;
                anyhow::Ok(Zeroizing::new(str::from_utf8(&text)?.to_owned()))
            };
            match open.await {
                Ok(settings) => return Some(settings),
                Err(error) => eprintln!("note: the settings in {name} are not used: {error:#}"),
            }
        }
        None
    }
}

impl OpenedBackup {
    /// A backup that was made for this restore, and goes with it.
    pub fn temporary(
        folder: TempDir,
        about: BackupDescription,
        keys: ClusterKeys,
        settings: Option<Zeroizing<String>>,
    ) -> Self {
        Self {
            folder: folder.path().to_owned(),
            about,
            keys,
            settings,
            _download: Some(folder),
        }
    }

    /// The names and paths of its snapshot, of the files of rows that this names, and of its log.
    pub fn snapshot_files(&self) -> Result<Vec<(String, PathBuf)>> {
        let reading = || format!("reading {}", self.folder.display());
        let mut files = file_lengths(&self.folder).with_context(reading)?;
        ensure!(
            files.contains_key(SNAPSHOT_FILE),
            "{} lacks the file {SNAPSHOT_FILE}: restore another backup",
            self.folder.display()
        );
        files.retain(|name, _| name == SNAPSHOT_FILE || is_row_file(name) || is_log_file(name));
        let paths = files
            .into_keys()
            .map(|name| (name.clone(), self.folder.join(name)));
        Ok(paths.collect())
    }
}

impl BackupStore {
    fn address(&self, name: &str) -> String {
        match self {
            Self::Folder(folder) => folder.join(name).display().to_string(),
            Self::S3(bucket, _) => format!("{}{name}", bucket.place),
        }
    }

    /// The names of the folders that have any file of a backup.
    fn begun(&self) -> Vec<String> {
        let files = [SNAPSHOT_FILE, SETTINGS_FILE, KEYS_FILE, DESCRIPTION_FILE];
        match self {
            Self::Folder(folder) => {
                let entries = fs::read_dir(folder).into_iter().flatten().flatten();
                let begun = entries
                    .filter(|entry| files.iter().any(|file| entry.path().join(file).exists()));
                begun
                    .map(|entry| entry.file_name().to_string_lossy().into_owned())
                    .collect()
            }
            Self::S3(_, folders) => {
                let begun = folders.iter().filter(|(_, found)| {
                    found
                        .keys()
                        .any(|file| is_row_file(file) || files.contains(&file.as_str()))
                });
                begun.map(|(name, _)| name.clone()).collect()
            }
        }
    }

    async fn read(&self, name: &str, file: &str) -> Result<Vec<u8>> {
        match self {
            Self::Folder(folder) => {
                let path = folder.join(name).join(file);
                fs::read(&path).with_context(|| format!("reading {}", path.display()))
            }
            Self::S3(bucket, _) => Ok(bucket.read(name, file).await?.into()),
        }
    }
}

/// A place, its whole backups, and the one that the operator has named.
type Found = (BackupStore, Vec<FoundBackup>, Option<FoundBackup>);

fn find_in_folder(at: &Path) -> Result<Found> {
    let list = |folder: &Path| -> std::io::Result<Vec<FoundBackup>> {
        let stored = stored_backups(folder)?.into_iter();
        Ok(stored
            .map(|one| FoundBackup {
                name: one.name,
                about: one.about,
            })
            .collect())
    };
    let reading = || format!("reading {}", at.display());
    let at = fs::canonicalize(at).with_context(reading)?;
    if !at.join(DESCRIPTION_FILE).exists() {
        let backups = list(&at).with_context(reading)?;
        return Ok((BackupStore::Folder(at), backups, None));
    }
    let about = BackupDescription::read(&at)?;
    let (above, name) = match (at.parent(), at.file_name().and_then(|name| name.to_str())) {
        (Some(above), Some(name)) => (above.to_owned(), name.to_owned()),
        _ => (at.clone(), String::new()),
    };
    let beside = list(&above).unwrap_or_default();
    Ok((
        BackupStore::Folder(above),
        beside,
        Some(FoundBackup { name, about }),
    ))
}

async fn find_in_s3(place: S3Place) -> Result<Found> {
    let endpoint = S3Endpoint::of_backups()?;
    let mut bucket = S3Backups { endpoint, place };
    let mut folders = bucket.list().await?;
    let is_whole = |files: &FileLengths| files.contains_key(DESCRIPTION_FILE);
    let own = folders.remove("").filter(is_whole);
    let mut named = None;
    if let Some((files, (above, name))) = own.zip(bucket.place.split_last()) {
        bucket.place = above;
        // The access key may be good for this backup alone.
        folders = bucket.list().await.unwrap_or_default();
        folders.remove("");
        folders.insert(name.clone(), files);
        named = Some(name);
    }
    let mut backups = Vec::new();
    for (name, _) in folders.iter().filter(|(_, files)| is_whole(files)) {
        let read = async {
            let text = bucket.read(name, DESCRIPTION_FILE).await?;
            let about = BackupDescription::parse(&String::from_utf8_lossy(&text));
            about.with_context(|| {
                format!("{}{name} is no backup that this build knows", bucket.place)
            })
        };
        match read.await {
            Ok(about) => backups.push(FoundBackup {
                name: name.clone(),
                about,
            }),
            Err(_) if named.as_ref().is_some_and(|named| named != name) => {}
            // It may be the newest.
            Err(error) => return Err(error),
        }
    }
    let named = backups
        .iter()
        .find(|found| Some(&found.name) == named.as_ref())
        .cloned();
    Ok((BackupStore::S3(Box::new(bucket), folders), backups, named))
}
