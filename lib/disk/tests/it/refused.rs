//! No engine reports success for a call that the kernel refused.

use crate::is_alone;
use crate::suite::{Setting, at, blocks, filled, kind};
use futures::executor::block_on;
use std::io::ErrorKind;
use std::path::Path;
use strongroom_disk::{BLOCK, EngineChoice};

/// A sync of a file or of the folder returns the kernel's answer. Method: a device and a folder that the kernel never
/// syncs. It answers `InvalidInput` to `fdatasync` and `fsync` only; calls that promise less, such as
/// `sync_file_range`, get another answer.
#[test]
fn no_sync_is_answered_unasked() {
    for setting in Setting::all() {
        let (folder, disk) = setting.disk();
        std::os::unix::fs::symlink("/dev/full", folder.path().join("device")).unwrap();
        block_on(async {
            let file = disk.open("device").await.unwrap();
            let refused = file.sync().await;
            assert_eq!(kind(refused), ErrorKind::InvalidInput, "{setting:?}");
        });
    }
    let folder =
        strongroom_disk::open(Path::new("/proc/self/fdinfo"), EngineChoice::Threads).unwrap();
    let refused = block_on(folder.sync_folder());
    assert_eq!(kind(refused), ErrorKind::InvalidInput);
}

/// A write fails if the kernel takes only a part of it and refuses the rest.
/// Method: a limit on the length of files, in a process of its own.
#[test]
fn a_part_is_not_the_whole() {
    if !is_alone("refused::a_part_is_not_the_whole") {
        return;
    }
    limit_files(5 * BLOCK as u64);
    for setting in Setting::all() {
        let (_folder, disk) = setting.disk();
        block_on(async {
            let file = disk.create("file").await.unwrap();
            let refused = file.write(at(2), filled(8, 1)).await;
            assert_eq!(kind(refused), ErrorKind::FileTooLarge, "{setting:?}");
            let part = file.read(at(2), blocks(3)).await.unwrap();
            assert_eq!(part, [1; 3 * BLOCK][..], "{setting:?}");
            assert_eq!(file.length().await.unwrap(), blocks(5), "{setting:?}");
        });
    }
}

/// Limits the length of all files that this process writes.
fn limit_files(length: u64) {
    let limit = libc::rlimit {
        rlim_cur: length,
        rlim_max: length,
    };
    // SAFETY: `limit` is valid for the call, which copies it.
    let limited = unsafe { libc::setrlimit(libc::RLIMIT_FSIZE, &raw const limit) };
    assert_eq!(limited, 0, "{}", std::io::Error::last_os_error());
    // SAFETY: the signal is ignored, so no handler runs.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
}
