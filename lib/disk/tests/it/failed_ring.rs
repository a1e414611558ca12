//! A ring that the kernel no longer serves.
//!
//! Method: `/dev/null` takes the place of the ring's descriptor, so the kernel refuses the next call. Descriptors
//! belong to the whole process, so each test runs in one of its own.

use crate::is_alone;
use crate::suite::{Setting, at, blocks, filled, kind, real, rings};
use futures::executor::block_on;
use futures::poll;
use std::ffi::CString;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use strongroom_disk::{BLOCK, EngineChoice};

/// Every caller gets an error, and nobody can open the folder while a write may still land in it.
/// Method: a write to a full pipe stays in flight.
#[test]
fn a_failed_ring_with_writes_in_flight_keeps_the_folder_locked() {
    if !is_alone("failed_ring::a_failed_ring_with_writes_in_flight_keeps_the_folder_locked") {
        return;
    }
    for setting in Setting::all() {
        let (folder, disk) = setting.disk();
        if !disk.engine().starts_with("io_uring") {
            continue;
        }
        let _outside = full_pipe(&folder.path().join("pipe"));
        block_on(async {
            let pipe = disk.open("pipe").await.unwrap();
            let file = disk.create("file").await.unwrap();
            let mut in_flight = pipe.write(at(0), filled(1, 1));
            assert!(poll!(&mut in_flight).is_pending());
            // When a later write is done, the kernel has the first one.
            file.write(at(0), filled(1, 1)).await.unwrap();
            refuse_calls();
            let refused = [
                file.write(at(0), filled(1, 2)).await,
                in_flight.await,
                file.write(at(0), filled(1, 3)).await,
                Arc::clone(&file)
                    .write_and_sync(vec![(at(0), filled(1, 4))])
                    .await
                    .map(drop)
                    .map_err(Into::into),
                file.read(at(0), blocks(1)).await.map(drop),
            ];
            for refused in refused {
                assert_eq!(kind(refused), ErrorKind::Other, "{setting:?}");
            }
        });
        drop(disk);
        let reopened = strongroom_disk::open(folder.path(), EngineChoice::Threads);
        assert_eq!(kind(reopened), ErrorKind::ResourceBusy, "{setting:?}");
    }
}

/// Reads in flight change nothing on the disk, so it can be opened again at once.
#[test]
fn a_failed_ring_without_writes_leaves_the_folder_free() {
    let alone = is_alone("failed_ring::a_failed_ring_without_writes_leaves_the_folder_free");
    if !alone || !rings() {
        return;
    }
    let (folder, disk) = real(EngineChoice::Uring);
    block_on(async {
        let file = disk.create("file").await.unwrap();
        file.write(at(0), filled(1, 1)).await.unwrap();
        refuse_calls();
        let refused = file.read(at(0), blocks(1)).await;
        assert_eq!(kind(refused), ErrorKind::Other);
    });
    drop(disk);
    strongroom_disk::open(folder.path(), EngineChoice::Threads).unwrap();
}

/// Makes a pipe that takes no more bytes while the returned end is open.
fn full_pipe(path: &Path) -> File {
    let name = CString::new(path.as_os_str().as_bytes()).unwrap();
    // SAFETY: the name ends with a zero and outlives the call.
    let made = unsafe { libc::mkfifo(name.as_ptr(), 0o600) };
    assert_eq!(made, 0, "{}", io::Error::last_os_error());
    let mut options = File::options();
    options.read(true).write(true);
    let mut pipe = options.custom_flags(libc::O_NONBLOCK).open(path).unwrap();
    while pipe.write(&[0; BLOCK]).is_ok() {}
    pipe
}

/// Has the kernel refuse all further calls to the only ring that takes writes.
fn refuse_calls() {
    let [ring] = rings_for_writes()[..] else {
        panic!("one such ring is open");
    };
    let null = File::open("/dev/null").unwrap();
    // SAFETY: both descriptors are open, and the ring's owner will close the new file as if it were the ring.
    let replaced = unsafe { libc::dup3(null.as_raw_fd(), ring, libc::O_CLOEXEC) };
    assert_eq!(replaced, ring, "{}", io::Error::last_os_error());
}

/// This process's rings, without those that a runtime watches: they take reads only.
fn rings_for_writes() -> Vec<RawFd> {
    let entries = |folder: &str| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap());
    let watched: Vec<RawFd> = entries("/proc/self/fdinfo")
        .filter_map(|entry| fs::read_to_string(entry.path()).ok())
        .flat_map(|info| {
            let targets = info.lines().filter_map(|line| line.strip_prefix("tfd:"));
            let targets = targets.map(|line| line.split_whitespace().next().unwrap());
            let targets = targets.map(|target| target.parse().unwrap());
            targets.collect::<Vec<RawFd>>()
        })
        .collect();
    entries("/proc/self/fd")
        .filter(|entry| {
            fs::read_link(entry.path()).is_ok_and(|file| file.ends_with("anon_inode:[io_uring]"))
        })
        .map(|entry| entry.file_name().to_str().unwrap().parse().unwrap())
        .filter(|ring| !watched.contains(ring))
        .collect()
}
