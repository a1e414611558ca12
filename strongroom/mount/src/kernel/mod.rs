//! The mount as the kernel sees it.
//!
//! ```text
//! requests.rs      answers lookups, listings, opens and reads
//! patience.rs      gives up a request that waits
//! open_files.rs    renews the leases of open files, and notices their end
//! pages.rs         has the kernel drop the pages of a file
//! waiting_reads.rs the reads that hold pages locked
//! mount_point.rs   the folder before and after
//! janitor.rs       the process that unmounts after a kill
//! signals.rs       what ends a mount
//! ```

pub(crate) mod janitor;
pub(crate) mod mount_point;
mod open_files;
mod pages;
mod patience;
mod requests;
pub(crate) mod signals;
mod waiting_reads;

pub(crate) use patience::Patience;

use crate::content::Content;
use crate::lease::LeaseTerms;
use crate::names::Names;
use crate::notices::notice;
use anyhow::{Context, Result, anyhow, ensure};
use fuser::{Config, MountOption, Session, SessionACL, SessionUnmounter};
use janitor::Janitor;
use mount_point::{MountPoint, device_at};
use open_files::OpenFiles;
use requests::Requests;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use types::background::essential;

/// Threads that read the kernel's requests.
const MAX_THREADS: usize = 8;

pub(crate) struct MountOptions {
    pub(crate) allow_other: bool,
    pub(crate) file_mode: u16,
    pub(crate) patience: Patience,
    pub(crate) terms: LeaseTerms,
}

pub(crate) struct Mount {
    files: Arc<OpenFiles>,
    unmounter: SessionUnmounter,
    ended: oneshot::Receiver<io::Result<()>>,
    mount_point: MountPoint,
    device: u64,
    _janitor: Janitor,
}

impl Mount {
    pub(crate) fn begin(
        mount_point: MountPoint,
        names: Arc<Names>,
        content: Arc<Content>,
        options: MountOptions,
    ) -> Result<Self> {
        let folder = &mount_point.path;
        let mut janitor = Janitor::start(folder)?;
        let files = OpenFiles::new(content);
        let requests = Requests::new(
            names,
            Arc::clone(&files),
            options.patience,
            options.file_mode,
        );
        let session = Session::new(requests, folder, &config(options.allow_other));
        let mut session = session.map_err(|error| explained(&error, folder))?;
        let device = device_at(folder).context("looking at the mounted folder")?;
        janitor.tell(device, mount_point.is_temporary);
        files.pages.notifier.get_or_init(|| session.notifier());
        let unmounter = session.unmount_callable();
        tokio::spawn(essential(
            "leases",
            Arc::clone(&files).watch(options.terms.tick),
        ));
        let (end, ended) = oneshot::channel();
        // After an unmount, the session lasts as long as programs have files open.
        std::thread::spawn(move || drop(end.send(session.run())));
        Ok(Self {
            files,
            unmounter,
            ended,
            mount_point,
            device,
            _janitor: janitor,
        })
    }

    /// Returns when somebody else has unmounted the folder, and its last file is closed. Fails if the connection was aborted.
    pub(crate) async fn unmounted(&mut self) -> Result<()> {
        (&mut self.ended).await?.context("serving the folder")?;
        // FUSE ends both in the same way, but an abort leaves the folder mounted.
        let folder = &self.mount_point.path;
        let is_own = device_at(folder).is_ok_and(|it| it == self.device);
        ensure!(
            !(is_own && mount_point::is_dead(folder)?),
            "the mount at {} was aborted, as by `umount -f`, and its reads fail; mount it again",
            folder.display()
        );
        Ok(())
    }

    /// Returns when no file is in use, or after this time.
    pub(crate) fn lingering(&self, longest: Duration) -> impl Future<Output = ()> + use<> {
        let files = Arc::clone(&self.files);
        async move {
            let began = Instant::now();
            if files.is_in_use() {
                notice(format!(
                    "the mount ends when its files are closed, or in {} s (--wait)",
                    longest.as_secs()
                ));
            }
            while files.is_in_use() && began.elapsed() < longest {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }

    /// Unmounts, also while files are open. Their reads fail from now on.
    pub(crate) async fn end(mut self) -> Result<()> {
        self.files.close_all().await;
        // Somebody else has unmounted, so the folder may have another mount.
        if device_at(&self.mount_point.path).is_ok_and(|it| it != self.device) {
            self.mount_point.keep();
            return Ok(());
        }
        self.unmounter.unmount().context("unmounting the folder")
    }
}

fn config(allow_other: bool) -> Config {
    let mut config = Config::default();
    config.mount_options = vec![
        // Every user can read the table of mounts, so it does not name the data set.
        MountOption::FSName("strongroom".to_owned()),
        MountOption::RO,
        MountOption::DefaultPermissions,
        MountOption::NoAtime,
        MountOption::NoDev,
        MountOption::NoSuid,
    ];
    config.acl = match allow_other {
        true => SessionACL::All,
        false => SessionACL::Owner,
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    config.n_threads = Some(cores.min(MAX_THREADS));
    config
}

fn explained(error: &io::Error, folder: &Path) -> anyhow::Error {
    let text = error.to_string();
    let advice = if error.kind() == io::ErrorKind::NotFound {
        mount_point::INSTALL
    } else if text.contains("user_allow_other") {
        "--allow-other needs that line in /etc/fuse.conf"
    } else {
        "you must be able to write to the folder, and a container needs the capability SYS_ADMIN"
    };
    anyhow!(
        "mounting at {}: {}; {advice}",
        folder.display(),
        text.trim()
    )
}
