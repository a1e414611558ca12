//! `strongroom mount`: a data set version as a read-only folder. It is a client like any other, with an access key.
//!
//! ```text
//! kernel/      FUSE: answers the kernel, and drops its pages when a file's lease ends
//! content/     leases and blocks of files: what is asked for, read ahead and kept in memory
//! names/       the tree of names, from listings
//! cache/       sealed blocks on a local disk
//! version/     the two requests to the cluster: a page of a listing, and a batch
//! ```
//!
//! Imports run downwards in this list. What always holds:
//!
//! - The kernel gets bytes of a file only while the file has a lease, and loses them when the lease ends. Only a
//!   gateway's answer about that file gives a lease, and only one about it or with the same stamp renews that.
//! - Every byte belongs to the version with the pinned identity, and to the object with the listed ETag.
//! - The kernel gets all the bytes that it asks for, or an error.
//! - Nothing readable is written to a disk. Messages name no file.
//!
//! A byte is copied four times: from the socket, into its block, into the kernel's page, and to the program. Leaving out the
//! second copy gains nothing measurable. Direct I/O would save the third, but later epochs and other ranks would lose the page
//! cache. A `read_ahead_kb` of 1024 needs root. It saves a twelfth of the processor time for large files, and costs as much for
//! files of a few megabytes.

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

mod background;
mod cache;
mod content;
mod failure;
mod ids;
mod kernel;
mod lease;
mod names;
mod notices;
mod version;

use anyhow::{Context, Result, ensure};
use cache::Cache;
use cli::client::location::Location;
use content::Content;
use host::process_end::{Exit, at_once};
use kernel::mount_point::MountPoint;
use kernel::signals::StopSignals;
use kernel::{Mount, MountOptions, Patience, janitor, mount_point};
use lease::LeaseTerms;
use names::Names;
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use s3_endpoint::S3Endpoint;
use std::path::{PathBuf, absolute};
use std::sync::Arc;
use std::time::Duration;
use version::Version;

#[derive(clap::Args)]
pub struct Options {
    /// The data set version, or a folder in it: s3://corpus--v3 or s3://corpus--v3/train
    #[arg(value_name = "VERSION")]
    version: Location,
    /// Where the files appear. It must be empty, and is made if it is missing
    folder: PathBuf,
    /// Keep what was read in this folder, encrypted with a key that ends with the mount; needs --cache-size
    #[arg(long, value_name = "DIR", requires = "cache_size")]
    cache: Option<PathBuf>,
    /// The most that the cache takes, such as 1TB
    #[arg(long, value_name = "SIZE", requires = "cache", value_parser = cache::parse_size)]
    cache_size: Option<u64>,
    /// Let all users of this host read with your access. The audit then has your name for their reads
    #[arg(long)]
    allow_other: bool,
    /// No read succeeds later than this after access was withdrawn: 5 to 60
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(5..=60))]
    close_within: u64,
    /// How long the mount waits for a gateway, and after SIGTERM for files to be closed
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = clap::value_parser!(u32).range(1..))]
    wait: u32,
    /// Return when the folder is ready; `fusermount3 -u FOLDER` ends the mount
    #[arg(long)]
    background: bool,
    /// The permissions of all files, such as 555 for scripts
    #[arg(long, value_name = "OCTAL", default_value = "444", value_parser = parse_mode)]
    file_mode: u16,
    /// Be the process that unmounts the folder after a mount was killed
    #[arg(long, hide = true)]
    janitor: bool,
    /// Be the process that --background starts
    #[arg(long, hide = true)]
    detached: bool,
}

/// Serves the folder until a signal arrives, or until somebody unmounts it.
pub fn run(options: Options) -> Result<()> {
    if options.janitor {
        return janitor::run(&options.folder);
    }
    // For `top` and `pkill`: the kernel calls a mount in the background "exe". The mount works without its name.
    let _ = std::fs::write("/proc/self/comm", "strongroom");
    ensure!(
        !options.folder.starts_with("s3:"),
        "name the version first, and then the folder"
    );
    if let Some(cache) = &options.cache {
        ensure!(
            !absolute(cache)?.starts_with(absolute(&options.folder)?),
            "the cache cannot be inside the folder that is mounted; name another one with --cache"
        );
    }
    if options.background {
        return background::start();
    }
    // A core dump would contain plaintext and the cache's keys.
    set_dumpable_behavior(DumpableBehavior::NotDumpable).context("turning core dumps off")?;
    // Without the task that ends leases, files would stay readable.
    types::background::on_essential_panic(|task| {
        eprintln!("strongroom: the mount stops, because its task \"{task}\" has panicked");
        at_once(Exit::Failed as u8)
    });
    mount_point::require_fuse()?;
    host::runtime::block_on(serve(options))
}

fn parse_mode(text: &str) -> Result<u16, &'static str> {
    u16::from_str_radix(text, 8)
        .ok()
        .filter(|it| *it <= 0o777)
        .ok_or("a mode has three octal digits, such as 555")
}

async fn serve(options: Options) -> Result<()> {
    let wait = Duration::from_secs(options.wait.into());
    let location = options.version.into_folder();
    let version = Arc::new(Version::pin(S3Endpoint::of_user()?, &location, wait).await?);
    let mount_point = MountPoint::prepare(&options.folder)?;
    let cache = options.cache.zip(options.cache_size);
    let cache = cache.map(|(folder, size)| Cache::create(&folder, size));
    let terms = LeaseTerms::closing_within(Duration::from_secs(options.close_within));
    let names = Names::new(Arc::clone(&version), location.prefix.clone(), terms);
    let content = Content::new(
        Arc::clone(&version),
        Arc::clone(&names),
        cache.transpose()?,
        terms,
    );

    let mut signals = StopSignals::new()?;
    let mount_options = MountOptions {
        allow_other: options.allow_other,
        file_mode: options.file_mode,
        patience: Patience {
            time: wait,
            ceiling: Arc::clone(&version.ceiling),
        },
        terms,
    };
    let begin = || Mount::begin(mount_point, names, content, mount_options);
    let mut mount = match options.detached {
        true => background::detach(begin)?,
        false => begin()?,
    };
    let (folder, identity) = (options.folder.display(), version.identity());
    let served = async {
        host::stdout::write_line(&format!(
            "{location} is mounted at {folder}; its identity is {identity}"
        ))?;
        tokio::select! {
            () = signals.received(mount.lingering(wait)) => Ok(()),
            ended = mount.unmounted() => ended,
        }
    };
    let ended = served.await.and(mount.end().await);
    // The threads of FUSE need the runtime until the end, and a read of the cache may hang.
    if let Err(error) = &ended {
        eprintln!("strongroom: {error:#}");
    }
    at_once(ended.map_or(Exit::Failed, |()| Exit::Done) as u8)
}
