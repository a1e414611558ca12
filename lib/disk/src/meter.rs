//! Metrics of a disk.
//!
//! [`MeteredDisk`] wraps any [`DiskIo`] and passes every call on. It counts by disk and operation (`read`, `write`,
//! `sync`, and `other` for names, lengths and space):
//!
//! ```text
//! strongroom_disk_operations_total{disk,operation}    operations that ended
//! strongroom_disk_bytes_total{disk,operation}         bytes of reads and writes that succeeded
//! strongroom_disk_seconds{disk,operation}             from the call to its end, waiting in queues included
//! strongroom_disk_in_flight{disk}                     operations that a caller waits for
//! strongroom_disk_errors_total{disk,operation,kind}   io, full, eof, other
//! strongroom_disk_engine{disk,engine,reason}          1 for the engine that serves it, and why; 0 for an earlier one
//! ```
//!
//! An operation whose future is dropped is no longer in flight and never counts as ended, though the engine carries it
//! out. That a name is free or taken is an answer, not an error.

use crate::buffer::Buffer;
use crate::device::{
    DiskIo, File, FileEntry, IoFuture, SyncedWriteError, SyncedWriteFuture, Writes,
};
use bytes::Bytes;
use futures::FutureExt;
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use types::{ByteCount, ByteOffset, DiskId};

/// A disk whose operations are counted.
pub struct MeteredDisk {
    /// Declared first, so that it is dropped first: the next owner of the disk may then report its own engine.
    served: Mutex<EngineGauge>,
    disk: Arc<dyn DiskIo>,
    meters: Arc<DiskMeters>,
}

impl MeteredDisk {
    /// Counts the operations of `disk` under this id.
    pub fn new(disk: Arc<dyn DiskIo>, id: DiskId) -> Self {
        let meters = Arc::new(DiskMeters::of(id));
        let served = Mutex::new(EngineGauge::by(disk.engine(), &meters.disk));
        Self {
            served,
            disk,
            meters,
        }
    }

    /// Updates the metric if the engine's description has changed.
    fn update_engine(&self) {
        let engine = self.disk.engine();
        let mut served = self.served.lock().unwrap_or_else(PoisonError::into_inner);
        if served.engine != engine {
            *served = EngineGauge::by(engine, &self.meters.disk);
        }
    }

    fn file(&self, file: IoFuture<Arc<dyn File>>) -> IoFuture<Arc<dyn File>> {
        let meters = Arc::clone(&self.meters);
        let file = self.meters.count(OperationKind::Other, 0, file);
        async move {
            let file = MeteredFile {
                file: file.await?,
                meters,
            };
            Ok(Arc::new(file) as Arc<dyn File>)
        }
        .boxed()
    }

    fn count_other<T: 'static>(&self, call: IoFuture<T>) -> IoFuture<T> {
        self.meters.count(OperationKind::Other, 0, call)
    }
}

#[derive(Clone, Copy)]
enum OperationKind {
    Read,
    Write,
    Sync,
    Other,
}

impl OperationKind {
    const ALL: [Self; 4] = [Self::Read, Self::Write, Self::Sync, Self::Other];

    fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Sync => "sync",
            Self::Other => "other",
        }
    }
}

/// The metrics' handles. Looking one up by its labels costs more than counting, so it is done once.
struct DiskMeters {
    disk: String,
    /// By [`OperationKind`].
    operations: [OperationMeter; 4],
    in_flight: Gauge,
}

struct OperationMeter {
    ended: Counter,
    bytes: Counter,
    seconds: Histogram,
}

impl DiskMeters {
    fn of(id: DiskId) -> Self {
        let disk = || ("disk", id.get().to_string());
        let meter = |operation: OperationKind| {
            let labels = [disk(), ("operation", operation.name().to_owned())];
            OperationMeter {
                ended: counter!("strongroom_disk_operations_total", &labels),
                bytes: counter!("strongroom_disk_bytes_total", &labels),
                seconds: histogram!("strongroom_disk_seconds", &labels),
            }
        };
        Self {
            operations: OperationKind::ALL.map(meter),
            in_flight: gauge!("strongroom_disk_in_flight", &[disk()]),
            disk: disk().1,
        }
    }

    /// Counts a call that moves so many bytes when it succeeds.
    fn count<T: 'static>(
        self: &Arc<Self>,
        operation: OperationKind,
        bytes: u64,
        call: IoFuture<T>,
    ) -> IoFuture<T> {
        let meters = Arc::clone(self);
        async move {
            let _in_flight = InFlightGuard::begin(&meters.in_flight);
            let began = Instant::now();
            let done = call.await;
            meters.ended(operation, began.elapsed(), done.as_ref().map(|_| bytes));
            done
        }
        .boxed()
    }

    /// Counts an operation that has moved so many bytes, or failed.
    fn ended(&self, operation: OperationKind, took: Duration, moved: Result<u64, &io::Error>) {
        let meter = &self.operations[operation as usize];
        meter.seconds.record(took);
        meter.ended.increment(1);
        match moved {
            Ok(bytes) => meter.bytes.increment(bytes),
            Err(error) => self.failed(operation, error),
        }
    }

    fn failed(&self, operation: OperationKind, error: &io::Error) {
        if let Some(kind) = error_kind(error) {
            let labels = [
                ("disk", self.disk.clone()),
                ("operation", operation.name().to_owned()),
                ("kind", kind.to_owned()),
            ];
            counter!("strongroom_disk_errors_total", &labels).increment(1);
        }
    }
}

/// The label of an error; `None` if it is an answer.
fn error_kind(error: &io::Error) -> Option<&'static str> {
    use io::ErrorKind::{AlreadyExists, NotFound, UnexpectedEof};
    match error.kind() {
        NotFound | AlreadyExists => None,
        UnexpectedEof => Some("eof"),
        _ if crate::is_full(error) => Some("full"),
        _ if crate::is_unreadable(error) => Some("io"),
        _ => Some("other"),
    }
}

/// Reports which engine serves a disk, until it is dropped.
struct EngineGauge {
    /// See [`DiskIo::engine`].
    engine: String,
    gauge: Gauge,
}

impl EngineGauge {
    fn by(engine: String, disk: &str) -> Self {
        let (name, reason) = engine.split_once(" (").unwrap_or((&engine, ""));
        let reason = reason.strip_suffix(')').unwrap_or(reason);
        let labels = [
            ("disk", disk.to_owned()),
            ("engine", name.to_owned()),
            ("reason", reason.to_owned()),
        ];
        let gauge = gauge!("strongroom_disk_engine", &labels);
        gauge.set(1.0);
        Self { engine, gauge }
    }
}

impl Drop for EngineGauge {
    fn drop(&mut self) {
        self.gauge.set(0.0);
    }
}

/// One more in flight, until it is dropped.
struct InFlightGuard<'a>(&'a Gauge);

impl<'a> InFlightGuard<'a> {
    fn begin(gauge: &'a Gauge) -> Self {
        gauge.increment(1);
        Self(gauge)
    }
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}

impl DiskIo for MeteredDisk {
    fn create(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.file(self.disk.create(name))
    }

    fn open(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.file(self.disk.open(name))
    }

    fn open_read_only(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        self.file(self.disk.open_read_only(name))
    }

    fn list(&self) -> IoFuture<Vec<FileEntry>> {
        self.count_other(self.disk.list())
    }

    fn rename(&self, from: &str, to: &str) -> IoFuture<()> {
        self.count_other(self.disk.rename(from, to))
    }

    fn remove(&self, name: &str) -> IoFuture<()> {
        self.count_other(self.disk.remove(name))
    }

    fn sync_folder(&self) -> IoFuture<()> {
        let call = self.disk.sync_folder();
        self.meters.count(OperationKind::Sync, 0, call)
    }

    fn free_space(&self) -> IoFuture<ByteCount> {
        self.count_other(self.disk.free_space())
    }

    /// Also updates the engine's metric, because servers make this call regularly.
    fn is_attached(&self) -> IoFuture<bool> {
        self.update_engine();
        self.count_other(self.disk.is_attached())
    }

    fn engine(&self) -> String {
        self.disk.engine()
    }
}

struct MeteredFile {
    file: Arc<dyn File>,
    meters: Arc<DiskMeters>,
}

impl MeteredFile {
    fn count_other<T: 'static>(&self, call: IoFuture<T>) -> IoFuture<T> {
        self.meters.count(OperationKind::Other, 0, call)
    }
}

impl File for MeteredFile {
    fn read(&self, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes> {
        let call = self.file.read(at, length);
        self.meters.count(OperationKind::Read, length.get(), call)
    }

    fn write(&self, at: ByteOffset, data: Buffer) -> IoFuture<()> {
        let length = data.len() as u64;
        let call = self.file.write(at, data);
        self.meters.count(OperationKind::Write, length, call)
    }

    fn sync(&self) -> IoFuture<()> {
        self.meters.count(OperationKind::Sync, 0, self.file.sync())
    }

    /// Counts one write and one sync.
    fn write_and_sync(self: Arc<Self>, writes: Writes) -> SyncedWriteFuture {
        use OperationKind::{Sync, Write};
        let bytes = writes.iter().map(|(_, data)| data.len() as u64).sum();
        async move {
            let meters = &self.meters;
            let _in_flight = InFlightGuard::begin(&meters.in_flight);
            let began = Instant::now();
            let done = Arc::clone(&self.file).write_and_sync(writes).await;
            let took = began.elapsed();
            match &done {
                Ok(syncing) => {
                    meters.ended(Write, took.saturating_sub(*syncing), Ok(bytes));
                    meters.ended(Sync, *syncing, Ok(0));
                }
                Err(SyncedWriteError::Write(error)) => meters.ended(Write, took, Err(error)),
                Err(SyncedWriteError::Sync(error)) => {
                    meters.ended(Write, Duration::ZERO, Ok(bytes));
                    meters.ended(Sync, took, Err(error));
                }
            }
            done
        }
        .boxed()
    }

    fn set_length(&self, length: ByteCount) -> IoFuture<()> {
        self.count_other(self.file.set_length(length))
    }

    fn allocate(&self, length: ByteCount) -> IoFuture<()> {
        self.count_other(self.file.allocate(length))
    }

    fn punch_hole(&self, at: ByteOffset, length: ByteCount) -> IoFuture<()> {
        self.count_other(self.file.punch_hole(at, length))
    }

    fn length(&self) -> IoFuture<ByteCount> {
        self.count_other(self.file.length())
    }

    fn allocated(&self) -> IoFuture<ByteCount> {
        self.count_other(self.file.allocated())
    }

    fn link_count(&self) -> IoFuture<u64> {
        self.count_other(self.file.link_count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::buffer::BLOCK;
    use crate::sim::{Call, CallOutcome, Operation as Simulated, SimDisk};
    use futures::executor::block_on;
    use futures::poll;
    use metrics_exporter_prometheus::PrometheusBuilder;

    /// Every metric counts exactly what was done.
    /// Method: a scripted disk that fails in each way, and the exporter that operators use.
    #[test]
    fn operations_bytes_errors_and_what_is_in_flight_are_counted() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        let sim = SimDisk::new(1);
        let at = |block: u64| ByteOffset::new(block * BLOCK as u64);
        let block = ByteCount::new(BLOCK as u64);
        metrics::with_local_recorder(&recorder, || {
            let disk = MeteredDisk::new(Arc::new(sim.clone()), DiskId::new(11));
            block_on(async {
                assert!(disk.open("file").await.is_err());
                let file = disk.create("file").await.unwrap();
                file.write(at(0), Buffer::zeroed(3 * BLOCK)).await.unwrap();
                file.read(at(1), block).await.unwrap();
                assert!(file.read(at(3), block).await.is_err());
                let append = |block| {
                    Arc::clone(&file).write_and_sync(vec![(at(block), Buffer::zeroed(BLOCK))])
                };
                append(2).await.unwrap();
                sim.set_capacity(block);
                assert!(matches!(append(3).await, Err(SyncedWriteError::Write(_))));
                assert!(file.write(at(3), Buffer::zeroed(BLOCK)).await.is_err());
                sim.script(|call: &Call| match call.operation {
                    Simulated::Read => CallOutcome::Fail(libc::EIO),
                    Simulated::Sync => CallOutcome::Stall,
                    _ => CallOutcome::Proceed,
                });
                assert!(file.read(at(1), block).await.is_err());
                let mut sync = file.sync();
                assert!(poll!(&mut sync).is_pending());
                let text = handle.render();
                assert!(
                    text.contains("strongroom_disk_in_flight{disk=\"11\"} 1"),
                    "{text}"
                );
                sim.release();
                sync.await.unwrap();
                let mut dropped = file.sync();
                assert!(poll!(&mut dropped).is_pending());
            });
        });
        let text = handle.render();
        for line in [
            "operations_total{disk=\"11\",operation=\"read\"} 3",
            "operations_total{disk=\"11\",operation=\"write\"} 4",
            "operations_total{disk=\"11\",operation=\"sync\"} 2",
            "operations_total{disk=\"11\",operation=\"other\"} 2",
            "bytes_total{disk=\"11\",operation=\"read\"} 4096",
            "bytes_total{disk=\"11\",operation=\"write\"} 16384",
            "seconds_count{disk=\"11\",operation=\"read\"} 3",
            "in_flight{disk=\"11\"} 0",
            "errors_total{disk=\"11\",operation=\"read\",kind=\"eof\"} 1",
            "errors_total{disk=\"11\",operation=\"read\",kind=\"io\"} 1",
            "errors_total{disk=\"11\",operation=\"write\",kind=\"full\"} 2",
        ] {
            let line = format!("strongroom_disk_{line}");
            assert!(text.lines().any(|shown| shown == line), "{line} in\n{text}");
        }
        assert!(!text.contains("kind=\"other\""), "{text}");
    }

    /// The engine of a disk is reported with its reason, also after it has changed, until the disk is closed.
    #[test]
    fn the_engine_is_reported_with_its_reason() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        let shown = |engine: &str, reason: &str| {
            let labels = format!("disk=\"11\",engine=\"{engine}\",reason=\"{reason}\"");
            let series = format!("strongroom_disk_engine{{{labels}}} ");
            let text = handle.render();
            let mut values = text.lines().filter_map(|line| line.strip_prefix(&series));
            values.next().map(str::to_owned)
        };
        let (one, none) = (Some("1".to_owned()), Some("0".to_owned()));
        metrics::with_local_recorder(&recorder, || {
            let folder = tempfile::tempdir().unwrap();
            let mut disk = MeteredDisk::new(Arc::new(SimDisk::new(1)), DiskId::new(11));
            assert_eq!(shown("simulated", ""), one);
            disk.disk = crate::open(folder.path(), crate::EngineChoice::Threads).unwrap();
            assert!(block_on(disk.is_attached()).unwrap());
            assert_eq!(shown("simulated", ""), none);
            assert_eq!(shown("threads", "as configured"), one);
            drop(disk);
            assert_eq!(shown("threads", "as configured"), none);
        });
    }
}
