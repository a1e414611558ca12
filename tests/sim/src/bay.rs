//! A bay for a disk. The simulated disk in it can lose power, or be replaced by another one, while a storage server
//! uses the bay.
//!
//! Calls take effect at once. Some answers take a few milliseconds of simulated time, so that other things can happen
//! in between.

use crate::trace::Trace;
use disk::sim::SimDisk;
use disk::{Buffer, DiskIo, File, FileEntry, IoFuture};
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use strongroom_tests::Dice;
use types::{ByteCount, ByteOffset};

/// Whether disks sync. Skipped syncs are a planted bug that the simulation must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syncs {
    Done,
    /// Syncs are acknowledged, but nothing is synced.
    Skipped,
}

/// A bay. Clones share its disk.
#[derive(Clone)]
pub(crate) struct Bay {
    disk: Arc<Mutex<SimDisk>>,
    line: Line,
}

/// Delays the answers of calls.
#[derive(Clone)]
struct Line {
    number: usize,
    trace: Trace,
    dice: Arc<Mutex<Dice>>,
    syncs: Syncs,
}

impl Bay {
    /// An empty disk in the bay with this number.
    pub(crate) fn new(number: usize, mut dice: Dice, syncs: Syncs, trace: Trace) -> Self {
        let disk = SimDisk::new(dice.next_word());
        let line = Line {
            number,
            trace,
            dice: Arc::new(Mutex::new(dice)),
            syncs,
        };
        Self {
            disk: Arc::new(Mutex::new(disk)),
            line,
        }
    }

    /// The current disk.
    pub(crate) fn disk(&self) -> SimDisk {
        self.disk.lock().clone()
    }

    /// Replaces the disk.
    pub(crate) fn put(&self, disk: SimDisk) {
        *self.disk.lock() = disk;
    }

    /// Cuts the power unless it is already cut, and turns it on again. The disk shows what survived.
    pub(crate) fn power_cycle(&self) {
        let seed = self.line.dice.lock().next_word();
        let mut disk = self.disk.lock();
        let after = disk.crash(seed);
        // Waiting calls fail.
        disk.fail_stalled(5);
        *disk = after;
    }

    fn call<T: Send + 'static>(
        &self,
        what: fmt::Arguments<'_>,
        call: impl FnOnce(&SimDisk) -> IoFuture<T>,
    ) -> IoFuture<T> {
        self.line.slowed(what, call(&self.disk()))
    }

    fn file(&self, name: &str, opened: IoFuture<Arc<dyn File>>) -> IoFuture<Arc<dyn File>> {
        let (line, name) = (self.line.clone(), name.to_owned());
        Box::pin(async move {
            let file = opened.await?;
            Ok(Arc::new(BayFile { file, name, line }) as Arc<dyn File>)
        })
    }
}

impl Line {
    /// Makes a call, whose answer may be delayed.
    fn slowed<T: Send + 'static>(
        &self,
        what: fmt::Arguments<'_>,
        call: IoFuture<T>,
    ) -> IoFuture<T> {
        self.trace.note(format_args!("bay {}: {what}", self.number));
        let millis = {
            let mut dice = self.dice.lock();
            if dice.below(8) == 0 {
                dice.below(12)
            } else {
                0
            }
        };
        if millis == 0 {
            return call;
        }
        Box::pin(async move {
            let result = call.await;
            tokio::time::sleep(Duration::from_millis(millis)).await;
            result
        })
    }
}

impl DiskIo for Bay {
    fn create(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.file(
            name,
            self.call(format_args!("create {name}"), |disk| disk.create(name)),
        )
    }

    fn open(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.file(
            name,
            self.call(format_args!("open {name}"), |disk| disk.open(name)),
        )
    }

    fn open_read_only(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.file(
            name,
            self.call(format_args!("open {name}"), |disk| {
                disk.open_read_only(name)
            }),
        )
    }

    fn list(&self) -> IoFuture<Vec<FileEntry>> {
        self.call(format_args!("list"), DiskIo::list)
    }

    fn rename(&self, from: &str, to: &str) -> IoFuture<()> {
        self.call(format_args!("rename {from} {to}"), |disk| {
            disk.rename(from, to)
        })
    }

    fn remove(&self, name: &str) -> IoFuture<()> {
        self.call(format_args!("remove {name}"), |disk| disk.remove(name))
    }

    fn sync_folder(&self) -> IoFuture<()> {
        self.call(format_args!("sync the folder"), DiskIo::sync_folder)
    }

    fn free_space(&self) -> IoFuture<ByteCount> {
        self.call(format_args!("free"), DiskIo::free_space)
    }

    fn is_attached(&self) -> IoFuture<bool> {
        self.call(format_args!("attached"), DiskIo::is_attached)
    }

    fn engine(&self) -> String {
        "a simulated disk in a bay".to_owned()
    }
}

struct BayFile {
    file: Arc<dyn File>,
    name: String,
    line: Line,
}

impl BayFile {
    fn call<T: Send + 'static>(
        &self,
        what: &str,
        at: u64,
        length: u64,
        call: IoFuture<T>,
    ) -> IoFuture<T> {
        let name = &self.name;
        self.line
            .slowed(format_args!("{what} {name} {at} {length}"), call)
    }
}

impl File for BayFile {
    fn read(&self, at: ByteOffset, length: ByteCount) -> IoFuture<bytes::Bytes> {
        let read = self.file.read(at, length);
        self.call("read", at.get(), length.get(), read)
    }

    fn write(&self, at: ByteOffset, data: Buffer) -> IoFuture<()> {
        let length = ByteCount::of(&data).get();
        self.call("write", at.get(), length, self.file.write(at, data))
    }

    fn sync(&self) -> IoFuture<()> {
        let done: IoFuture<()> = match self.line.syncs {
            Syncs::Done => self.file.sync(),
            Syncs::Skipped => Box::pin(async { Ok(()) }),
        };
        self.call("sync", 0, 0, done)
    }

    fn set_length(&self, length: ByteCount) -> IoFuture<()> {
        self.call("set length", 0, length.get(), self.file.set_length(length))
    }

    fn allocate(&self, length: ByteCount) -> IoFuture<()> {
        self.call("allocate", 0, length.get(), self.file.allocate(length))
    }

    fn punch_hole(&self, at: ByteOffset, length: ByteCount) -> IoFuture<()> {
        let punched = self.file.punch_hole(at, length);
        self.call("punch", at.get(), length.get(), punched)
    }

    fn length(&self) -> IoFuture<ByteCount> {
        self.file.length()
    }

    fn allocated(&self) -> IoFuture<ByteCount> {
        self.file.allocated()
    }

    fn link_count(&self) -> IoFuture<u64> {
        self.file.link_count()
    }
}
