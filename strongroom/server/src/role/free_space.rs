//! Watches the volumes that a server writes to. Data disks report their space themselves.

use host::process_end::spawn_abandonable;
use host::size::size;
use jobs::{Failure, Job, Jobs, Outcome, Schedule, Turn};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use types::size::MIB;

const INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct FreeSpace {
    /// The label `volume` of the metrics, and a folder on it.
    pub(super) volumes: Vec<(&'static str, PathBuf)>,
    /// Fewer free bytes are too few on a volume of any size.
    pub(super) least: u64,
}

impl FreeSpace {
    /// For a server that keeps only small files.
    pub(super) fn beside(certificate: &Path) -> Self {
        Self {
            volumes: vec![("server", certificate.with_file_name("."))],
            least: MIB,
        }
    }

    pub(super) fn start(self, jobs: &Jobs) {
        jobs.start_alone(messages::jobs::FREE_SPACE, Schedule::every(INTERVAL), self);
    }

    /// Returns what is wrong.
    fn measure(&self, volume: &'static str, folder: &Path) -> Option<String> {
        // A folder may be made only when it is needed.
        let space = folder
            .ancestors()
            .find_map(|it| rustix::fs::statvfs(it).ok())?;
        let [free, all] =
            [space.f_bavail, space.f_blocks].map(|it| it.saturating_mul(space.f_frsize));
        metrics::gauge!("strongroom_volume_free_bytes", "volume" => volume).set(free as f64);
        metrics::gauge!("strongroom_volume_size_bytes", "volume" => volume).set(all as f64);
        // Some file systems tell no size.
        let is_short = all > 0 && free < (all / 10).min(5 << 30).max(self.least);
        is_short.then(|| {
            format!(
                "{} has only {} of {} free",
                folder.display(),
                size(free),
                size(all)
            )
        })
    }
}

impl Job<()> for FreeSpace {
    async fn step(&mut self, _: &Arc<()>, _: &Turn) -> Result<Outcome, Failure> {
        let (own, (sender, short)) = (self.clone(), tokio::sync::oneshot::channel());
        // A volume may hang for ever.
        spawn_abandonable(move || {
            let short = own
                .volumes
                .iter()
                .filter_map(|(volume, folder)| own.measure(volume, folder));
            sender.send(Vec::from_iter(short))
        });
        match short.await?.first() {
            Some(short) => Err(short.into()),
            None => Ok(Outcome::Idle),
        }
    }
}
