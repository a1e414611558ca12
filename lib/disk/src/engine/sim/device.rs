//! The implementation of the traits: what each call does to the state.

use super::SimDisk;
use super::pending_changes::{FileChange, FileContent, NameChange};
use super::script::{Call, CallOutcome, Operation, new_call};
use super::state::{StalledCall, power_cut};
use crate::buffer::Buffer;
use crate::device::{DiskIo, File, FileEntry, IoFuture};
use bytes::Bytes;
use futures::FutureExt;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use tokio::sync::oneshot;
use types::{ByteCount, ByteOffset};

impl DiskIo for SimDisk {
    fn create(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        let name = name.to_owned();
        self.run_call(new_call(Operation::Create, &name), move |disk, state| {
            if state.names.contains_key(&name) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            let file = state.files.len();
            state.files.push(FileContent::settled(Arc::default()));
            state.apply_name_change(NameChange::Create {
                name: name.clone(),
                file,
            });
            Ok(disk.file(file, name))
        })
    }

    fn open(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        let name = name.to_owned();
        self.run_call(new_call(Operation::Open, &name), move |disk, state| {
            state.check_writable()?;
            Ok(disk.file(state.lookup(&name)?, name))
        })
    }

    fn open_read_only(&self, name: &str) -> IoFuture<Arc<dyn File>> {
        let name = name.to_owned();
        self.run_call(new_call(Operation::Open, &name), move |disk, state| {
            Ok(disk.file(state.lookup(&name)?, name))
        })
    }

    fn list(&self) -> IoFuture<Vec<FileEntry>> {
        self.run_call(new_call(Operation::List, ""), |_, state| {
            let entry = |(name, id): (&String, &usize)| FileEntry {
                name: name.clone(),
                length: ByteCount::of(&state.files[*id].now),
            };
            Ok(state.names.iter().map(entry).collect())
        })
    }

    fn rename(&self, from: &str, to: &str) -> IoFuture<()> {
        let (from, to) = (from.to_owned(), to.to_owned());
        self.run_call(new_call(Operation::Rename, &from), move |_, state| {
            let file = state.lookup(&from)?;
            state.apply_name_change(NameChange::Rename { from, to, file });
            Ok(())
        })
    }

    fn remove(&self, name: &str) -> IoFuture<()> {
        let name = name.to_owned();
        self.run_call(new_call(Operation::Remove, &name), move |_, state| {
            let file = state.lookup(&name)?;
            state.apply_name_change(NameChange::Remove { name, file });
            Ok(())
        })
    }

    fn sync_folder(&self) -> IoFuture<()> {
        let disk = self.clone();
        async move {
            let mut state = disk.state();
            match state.next_outcome(new_call(Operation::SyncFolder, ""))? {
                CallOutcome::Fail(errno) => Err(io::Error::from_raw_os_error(errno)),
                CallOutcome::CutPower => {
                    state.cut_power();
                    Err(power_cut())
                }
                CallOutcome::Proceed | CallOutcome::Short | CallOutcome::Stall => {
                    state.durable_names = state.names.clone();
                    state.pending_names.clear();
                    Ok(())
                }
            }
        }
        .boxed()
    }

    fn free_space(&self) -> IoFuture<ByteCount> {
        self.run_call(new_call(Operation::Free, ""), |_, state| {
            state.check_writable()?;
            let capacity = state.capacity.unwrap_or(1 << 40);
            Ok(ByteCount::new(capacity.saturating_sub(state.used())))
        })
    }

    fn is_attached(&self) -> IoFuture<bool> {
        self.run_call(new_call(Operation::Attached, ""), |_, state| {
            Ok(!state.detached)
        })
    }

    fn engine(&self) -> String {
        "simulated".to_owned()
    }
}

/// An open file.
pub(super) struct SimFile {
    pub(super) disk: SimDisk,
    pub(super) id: usize,
    pub(super) name: String,
}

impl SimFile {
    fn call(&self, operation: Operation, at: ByteOffset, length: ByteCount) -> Call {
        Call {
            at,
            length,
            ..new_call(operation, &self.name)
        }
    }

    fn change(&self, operation: Operation, at: ByteOffset, change: FileChange) -> IoFuture<()> {
        let length = ByteCount::new(change.end().saturating_sub(index(at)) as u64);
        let id = self.id;
        let call = self.call(operation, at, length);
        self.disk
            .run_call(call, move |_, state| state.change(id, change))
    }
}

impl File for SimFile {
    fn read(&self, at: ByteOffset, length: ByteCount) -> IoFuture<Bytes> {
        let id = self.id;
        let call = self.call(Operation::Read, at, length);
        self.disk.run_call(call, move |_, state| {
            let start = index(at);
            let bytes = state.files[id]
                .now
                .get(start..start + length.as_usize())
                .ok_or(io::ErrorKind::UnexpectedEof)?;
            Ok(Buffer::copy_of(bytes).freeze())
        })
    }

    fn write(&self, at: ByteOffset, data: Buffer) -> IoFuture<()> {
        let (disk, id) = (self.disk.clone(), self.id);
        let call = self.call(Operation::Write, at, ByteCount::of(&data));
        let change = FileChange::Write {
            at: index(at),
            data: data.freeze(),
        };
        async move {
            let mut state = disk.state();
            state.beside_syncs += u64::from(state.syncing > 0);
            match state.next_outcome(call)? {
                CallOutcome::Proceed | CallOutcome::Short | CallOutcome::Stall => {
                    state.change(id, change)
                }
                CallOutcome::CutPower => {
                    let _nobody_learns = state.change(id, change);
                    state.cut_power();
                    Err(power_cut())
                }
                CallOutcome::Fail(errno) => {
                    let mut left = state.files[id].now.to_vec();
                    change.apply_after_power_cut(&mut left, &mut state.random);
                    let data = Bytes::from(left);
                    state.files[id].change(FileChange::Write { at: 0, data });
                    Err(io::Error::from_raw_os_error(errno))
                }
            }
        }
        .boxed()
    }

    fn sync(&self) -> IoFuture<()> {
        let (disk, id) = (self.disk.clone(), self.id);
        let call = self.call(Operation::Sync, ByteOffset::ZERO, ByteCount::ZERO);
        async move {
            let (pending, under_way) = {
                let mut state = disk.state();
                let pending = state.files.get(id).map_or(0, |file| file.changes);
                match state.next_outcome(call)? {
                    CallOutcome::CutPower => {
                        state.cut_power();
                        return Err(power_cut());
                    }
                    CallOutcome::Fail(errno) => return Err(state.fail_sync(id, errno)),
                    CallOutcome::Proceed | CallOutcome::Short => {
                        state.syncing += 1;
                        (pending, Err(state.sync_turns))
                    }
                    CallOutcome::Stall => {
                        let (done, waiting) = oneshot::channel();
                        state.stalled.push(StalledCall {
                            sync: Some((id, pending)),
                            done,
                        });
                        (pending, Ok(waiting))
                    }
                }
            };
            match under_way {
                Ok(stalled) => stalled.await.unwrap_or_else(|_| Err(power_cut())),
                Err(turns) => {
                    pause(turns).await;
                    let mut state = disk.state();
                    state.syncing -= 1;
                    state.finish_sync(id, pending)
                }
            }
        }
        .boxed()
    }

    fn set_length(&self, length: ByteCount) -> IoFuture<()> {
        let change = FileChange::Length(length.as_usize());
        self.change(Operation::SetLength, ByteOffset::ZERO, change)
    }

    fn allocate(&self, length: ByteCount) -> IoFuture<()> {
        let change = FileChange::Allocate(length.as_usize());
        self.change(Operation::Allocate, ByteOffset::ZERO, change)
    }

    fn punch_hole(&self, at: ByteOffset, length: ByteCount) -> IoFuture<()> {
        let change = FileChange::Punch {
            at: index(at),
            length: length.as_usize(),
        };
        self.change(Operation::Punch, at, change)
    }

    fn length(&self) -> IoFuture<ByteCount> {
        let id = self.id;
        let call = self.call(Operation::Length, ByteOffset::ZERO, ByteCount::ZERO);
        self.disk.run_call(call, move |_, state| {
            Ok(ByteCount::of(&state.files[id].now))
        })
    }

    fn allocated(&self) -> IoFuture<ByteCount> {
        let id = self.id;
        let call = self.call(Operation::Length, ByteOffset::ZERO, ByteCount::ZERO);
        self.disk.run_call(call, move |_, state| {
            Ok(ByteCount::new(state.files[id].space() as u64))
        })
    }

    fn link_count(&self) -> IoFuture<u64> {
        let id = self.id;
        let call = self.call(Operation::Links, ByteOffset::ZERO, ByteCount::ZERO);
        self.disk.run_call(call, move |_, state| {
            Ok(state.names.values().filter(|file| **file == id).count() as u64)
        })
    }
}

/// Lets other tasks that are ready run, so many times.
async fn pause(turns: u32) {
    let mut left = turns;
    poll_fn(|context| {
        if left == 0 {
            return Poll::Ready(());
        }
        left -= 1;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

fn index(at: ByteOffset) -> usize {
    usize::try_from(at.get()).expect("a simulated disk fits in memory")
}
