//! The file of a login, `~/.strongroom/logins/PROFILE.json`, which many hosts may share over NFS.
//!
//! Readers take no lock, because the file is replaced whole. Only the holder of its lock can write. Lock files are never
//! removed: two processes could then hold locks of different files.

use super::state::Login;
use anyhow::{Context, Result, anyhow, bail, ensure};
use host::files::{self, FileAccess};
use messages::metadata::WallTime;
use std::fs::{self, File, OpenOptions, Permissions, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use zeroize::Zeroizing;

const FOLDER: &str = ".strongroom/logins";
/// Longer than a renewal holds the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(60);
const LOCK_POLL: Duration = Duration::from_millis(50);
/// On NFS, a read fails if another host replaces the file meanwhile.
const READ_ATTEMPTS: u32 = 5;

pub(super) struct LoginFile {
    folder: PathBuf,
    path: PathBuf,
    /// The command that logs this profile in.
    command: String,
}

/// The right to change a login. It ends when this is dropped, or when the process dies.
pub(super) struct LockedLogin<'a> {
    path: &'a Path,
    _lock: File,
}

impl LoginFile {
    pub(super) fn of(profile: &str, command: String) -> Result<Self> {
        let home = std::env::home_dir().filter(|home| home.is_absolute());
        let home = home.context("your home folder is not known; set HOME")?;
        Ok(Self::in_folder(home.join(FOLDER), profile, command))
    }

    pub(super) fn in_folder(folder: PathBuf, profile: &str, command: String) -> Self {
        Self {
            path: folder.join(format!("{profile}.json")),
            folder,
            command,
        }
    }

    /// Makes the folder, closes it to others, and checks that it has locks.
    pub(super) fn prepare(&self) -> Result<()> {
        files::make_folder(&self.folder)?;
        fs::set_permissions(&self.folder, Permissions::from_mode(0o700))
            .with_context(|| format!("closing {} to others", self.folder.display()))?;
        self.try_lock().map(drop)
    }

    pub(super) fn exists(&self) -> Result<bool> {
        let exists = self.path.try_exists();
        exists.with_context(|| format!("looking for {}", self.path.display()))
    }

    pub(super) fn read(&self) -> Result<Login> {
        let (path, command) = (self.path.display(), &self.command);
        let Some(bytes) = self.bytes()? else {
            bail!("you are not logged in, since there is no {path}; run `{command}`");
        };
        // The parser's error could quote a secret.
        serde_json::from_slice(&bytes).map_err(|_| anyhow!("{path} is damaged; run `{command}`"))
    }

    /// The login that jobs may be running on. A damaged file has none, so that a new login can replace it.
    pub(super) fn live(&self, now: WallTime) -> Result<Option<Login>> {
        let bytes = self.bytes()?;
        let login = bytes.and_then(|bytes| serde_json::from_slice::<Login>(&bytes).ok());
        Ok(login.filter(|login| login.is_live(now)))
    }

    /// `None`: there is no file.
    fn bytes(&self) -> Result<Option<Zeroizing<Vec<u8>>>> {
        let (path, mut attempts) = (self.path.display(), 0);
        loop {
            // NFS caches names for up to a minute. Opening the folder makes it check them.
            drop(File::open(&self.folder));
            attempts += 1;
            let error = match fs::read(&self.path) {
                Ok(bytes) => return Ok(Some(Zeroizing::new(bytes))),
                Err(error) => error,
            };
            match error.kind() {
                ErrorKind::StaleNetworkFileHandle if attempts < READ_ATTEMPTS => {}
                ErrorKind::NotFound => return Ok(None),
                _ => return Err(error).with_context(|| format!("reading {path}")),
            }
        }
    }

    /// `None`: another process has the lock.
    pub(super) fn try_lock(&self) -> Result<Option<LockedLogin<'_>>> {
        let lock = try_lock(&self.path.with_extension("lock"))?;
        Ok(lock.map(|lock| self.locked(lock)))
    }

    pub(super) fn lock(&self) -> Result<LockedLogin<'_>> {
        Ok(self.locked(wait_for_lock(&self.path.with_extension("lock"))?))
    }

    /// Keeps the logins of other profiles from editing AWS's config file. No profile's name begins with a dot.
    pub(super) fn lock_config(&self) -> Result<File> {
        wait_for_lock(&self.folder.join(".config.lock"))
    }

    fn locked(&self, lock: File) -> LockedLogin<'_> {
        LockedLogin {
            path: &self.path,
            _lock: lock,
        }
    }
}

impl LockedLogin<'_> {
    pub(super) fn write(&self, login: &Login) -> Result<()> {
        let bytes = Zeroizing::new(serde_json::to_vec(login)?);
        files::write(self.path, &bytes, FileAccess::Private)
    }

    /// Also removes the copy that an interrupted [`write`](Self::write) leaves.
    pub(super) fn remove(&self) -> Result<()> {
        for path in [self.path.with_extension("new"), self.path.to_owned()] {
            if let Err(error) = fs::remove_file(&path)
                && error.kind() != ErrorKind::NotFound
            {
                return Err(error).with_context(|| format!("removing {}", path.display()));
            }
        }
        Ok(())
    }
}

fn wait_for_lock(path: &Path) -> Result<File> {
    let began = Instant::now();
    loop {
        if let Some(lock) = try_lock(path)? {
            return Ok(lock);
        }
        ensure!(
            began.elapsed() < LOCK_TIMEOUT,
            "another process has held {} for {} s; end the `strongroom login` that hangs, and try again",
            path.display(),
            LOCK_TIMEOUT.as_secs()
        );
        std::thread::sleep(LOCK_POLL);
    }
}

fn try_lock(path: &Path) -> Result<Option<File>> {
    // NFS gives an exclusive lock only on a file that is open for writing.
    let mut options = OpenOptions::new();
    options.create(true).truncate(false).write(true).mode(0o600);
    let file = options.open(path);
    let file = file.with_context(|| format!("opening {}", path.display()))?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error).with_context(|| {
            let path = path.display();
            format!("locking {path}; its file system has to support flock")
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::login::state::tests::login;

    /// Only its owner can read a login, and removing it leaves no secret.
    #[test]
    fn a_login_is_private() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("logins");
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("other.json"), "").unwrap();
        fs::set_permissions(&folder, Permissions::from_mode(0o755)).unwrap();
        let file = LoginFile::in_folder(folder.clone(), "a.b", "log in".to_owned());
        file.prepare().unwrap();
        file.lock().unwrap().write(&login("key", 0, 9)).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&folder), mode(&file.path)), (0o700, 0o600));
        assert_eq!(file.read().unwrap().session.key, "key");

        fs::write(folder.join("a.b.new"), "half").unwrap();
        file.lock().unwrap().remove().unwrap();
        let left = folder.read_dir().unwrap().map(|it| it.unwrap().file_name());
        let mut left = Vec::from_iter(left);
        left.sort();
        assert_eq!(left, ["a.b.lock", "other.json"]);
        let error = file.read().unwrap_err().to_string();
        assert!(error.ends_with("run `log in`"), "{error}");
    }
}
