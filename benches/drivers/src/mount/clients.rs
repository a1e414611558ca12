//! The three programs that mount, each with the settings that its manual gives for data that does not change.

use crate::servers::guarded::Guarded;
use crate::servers::{READY_WITHIN, Server};
use anyhow::{Result, ensure};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const RCLONE: &str = "--read-only --no-modtime --use-server-modtime \
                      --no-checksum --s3-no-head-object --dir-cache-time 1000h --attr-timeout 1000h";
/// Its manual recommends them for fast object stores.
const RCLONE_STREAMS: &str = "--vfs-read-chunk-streams 16 --vfs-read-chunk-size 4M";
const S3FS: &str = "ro,use_path_request_style,kernel_cache,enable_noobj_cache,max_stat_cache_size=2000000,\
                    stat_cache_expire=86400,complement_stat,parallel_count=16";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Client {
    Strongroom,
    Rclone,
    RcloneWithStreams,
    S3fs,
}

pub(super) struct Clients<'a> {
    pub(super) server: &'a Server,
    pub(super) strongroom: PathBuf,
    pub(super) rclone: PathBuf,
    pub(super) s3fs: PathBuf,
    pub(super) folder: PathBuf,
}

/// It is unmounted when this is dropped.
pub(super) struct Mounted {
    pub(super) folder: PathBuf,
    pub(super) process: Guarded,
}

impl Clients<'_> {
    pub(super) fn mount(&self, client: Client, bucket: &str, options: &[&str]) -> Result<Mounted> {
        let program = match client {
            Client::Strongroom => &self.strongroom,
            Client::Rclone | Client::RcloneWithStreams => &self.rclone,
            Client::S3fs => &self.s3fs,
        };
        client.mount(program, (self.server, bucket), &self.folder, options)
    }
}

impl Client {
    pub(super) fn mount(
        self,
        program: &Path,
        (server, bucket): (&Server, &str),
        below: &Path,
        options: &[&str],
    ) -> Result<Mounted> {
        let folder = below.join("mounted");
        fs::create_dir_all(&folder)?;
        let unmounted = fs::metadata(&folder)?.dev();
        let mut command = self.command(program, (server, bucket), &folder);
        server.give_key(command.args(options))?;
        let key = (&server.access_key, &server.secret_key);
        // The names that s3fs reads.
        command.envs([("AWSACCESSKEYID", key.0), ("AWSSECRETACCESSKEY", key.1)]);
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        let process = Guarded::start(server.beside(command).stdout(Stdio::null()), None)?;
        let (mounted, began) = (Mounted { folder, process }, Instant::now());
        while fs::metadata(&mounted.folder)?.dev() == unmounted {
            ensure!(began.elapsed() < READY_WITHIN, "{self:?} does not mount");
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(mounted)
    }

    fn command(self, program: &Path, (server, bucket): (&Server, &str), folder: &Path) -> Command {
        let url = server.endpoint("http").unwrap_or_default();
        let mut command = Command::new(program);
        match self {
            Self::Strongroom => command.args(["mount", bucket]).arg(folder),
            Self::Rclone | Self::RcloneWithStreams => command
                .args(["mount", &format!(":s3:{bucket}")])
                .arg(folder)
                .args(rclone_remote(server))
                .args(RCLONE.split_whitespace()),
            Self::S3fs => {
                let options = format!("url={url},{S3FS}");
                command.arg(bucket).arg(folder).args(["-f", "-o", &options])
            }
        };
        if self == Self::RcloneWithStreams {
            command.args(RCLONE_STREAMS.split(' '));
        }
        command
    }
}

/// The options with which `:s3:` is this server.
pub(super) fn rclone_remote(server: &Server) -> [&str; 5] {
    let url = server.endpoint("http").unwrap_or_default();
    [
        "--config=/dev/null",
        "--s3-provider=Other",
        "--s3-env-auth",
        "--s3-endpoint",
        url,
    ]
}

/// Copies a folder into a server's bucket, with its empty folders.
pub(crate) fn copy_to(rclone: &Path, server: &Server, folder: &Path) -> Result<()> {
    let mut copy = Command::new(rclone);
    copy.args(["copy", "--create-empty-src-dirs", "--s3-directory-markers"])
        .arg(folder)
        .arg(":s3:bench");
    server.give_key(copy.args(rclone_remote(server)))?;
    xtask_tools::run::run_quietly(&mut server.beside(copy))
}

impl Drop for Mounted {
    fn drop(&mut self) {
        let _gone = Command::new("fusermount3")
            .arg("-uz")
            .arg(&self.folder)
            .status();
    }
}
