//! What a test from outside cannot bring about: calls that move only a part, and a runtime that ends.

use super::folder::Folder;
use super::{threads, uring};
use crate::buffer::{BLOCK, Buffer};
use crate::device::DiskIo;
use futures::executor::block_on;
use futures::future::maybe_done;
use io_uring::IoUring;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use tokio::runtime::Runtime;
use types::{ByteCount, ByteOffset};

type Start = fn(Arc<Folder>) -> io::Result<Arc<dyn DiskIo>>;

/// Blocks of one read or write.
const LENGTH: usize = 7;
/// Reads at once: more than can be in flight, so that the queue is used as well.
const READS: usize = 160;

/// Each sector differs from the others, and from the same sector of another number, since memory is used again.
fn content(number: usize) -> Vec<u8> {
    let sectors = (0..=250_u8).cycle().skip(60 * number);
    let sectors = sectors.take(LENGTH * BLOCK / 512);
    sectors.flat_map(|sector| [sector; 512]).collect()
}

/// If one call moves only a part, the next calls move the rest, each byte to its place.
/// Method: files of which a call moves two blocks at most, written and read from outside.
#[test]
fn what_a_call_leaves_is_moved_by_the_next() {
    let threads: Start = |folder| threads::start(folder, String::new());
    let mut engines = vec![
        (threads, false),
        (uring::start, false),
        (uring::start, true),
    ];
    if let Err(error) = IoUring::new(4) {
        eprintln!("left out: the ring engine; io_uring says: {error}");
        engines.truncate(1);
    }
    let runtime = Runtime::new().unwrap();
    for (n, (start, tasks_read)) in engines.into_iter().enumerate() {
        let path = tempfile::tempdir().unwrap();
        let mut folder = Folder::open(path.path()).unwrap();
        folder.max_transfer = 2 * BLOCK;
        let _entered = tasks_read.then(|| runtime.enter());
        let disk = start(Arc::new(folder)).unwrap();
        let engine = disk.engine();
        assert_eq!(engine.contains("tasks submit"), tasks_read, "{engine}");
        block_on(async {
            let [ours, theirs] = [2 * n, 2 * n + 1].map(content);
            let outside = path.path().join("file");
            let file = disk.create("file").await.unwrap();
            let buffer = Buffer::copy_of(&ours);
            file.write(ByteOffset::ZERO, buffer).await.unwrap();
            assert!(std::fs::read(&outside).unwrap() == ours, "{engine}");
            std::fs::write(&outside, &theirs).unwrap();
            let read = file.read(ByteOffset::ZERO, ByteCount::of(&theirs)).await;
            assert!(read.unwrap() == theirs, "{engine}");
            let parts = [0..1, 1..4, 4..LENGTH].map(|blocks| {
                let bytes = blocks.start * BLOCK..blocks.end * BLOCK;
                (
                    ByteOffset::new(bytes.start as u64),
                    Buffer::copy_of(&ours[bytes]),
                )
            });
            file.write_and_sync(parts.into()).await.unwrap();
            assert!(std::fs::read(&outside).unwrap() == ours, "{engine}");
        });
    }
}

/// No read is lost when the runtime ends: those in flight are answered, and later ones use the other ring.
#[test]
fn reads_outlive_their_runtime() {
    if IoUring::new(4).is_err() {
        eprintln!("left out; there is no io_uring");
        return;
    }
    // Beside this test's program, since a temporary folder may be in memory.
    let program = std::env::current_exe().unwrap();
    let path = tempfile::tempdir_in(program.parent().unwrap()).unwrap();
    let whole: Vec<u8> = (0..READS).flat_map(content).collect();
    std::fs::write(path.path().join("file"), whole).unwrap();
    let runtime = Runtime::new().unwrap();
    let disk = {
        let _entered = runtime.enter();
        uring::start(Arc::new(Folder::open(path.path()).unwrap())).unwrap()
    };
    assert!(disk.engine().contains("tasks submit"), "{}", disk.engine());
    let file = block_on(disk.open("file")).unwrap();
    let read = |number: usize| {
        let at = ByteOffset::new((number * LENGTH * BLOCK) as u64);
        file.read(at, ByteCount::new((LENGTH * BLOCK) as u64))
    };
    assert!(block_on(read(0)).unwrap() == content(0));
    let begin = |number| {
        let mut read = maybe_done(read(number));
        block_on(async {
            let _begun = futures::poll!(&mut read);
        });
        read
    };
    let begun: Vec<_> = (0..READS).map(begin).collect();
    drop(runtime);
    for (number, mut read) in begun.into_iter().enumerate() {
        block_on(&mut read);
        let bytes = Pin::new(&mut read).take_output().expect("it is done");
        assert!(bytes.unwrap() == content(number), "{number}");
    }
    assert!(block_on(read(1)).unwrap() == content(1));
    assert!(!disk.engine().contains("tasks submit"), "{}", disk.engine());
}
