//! A read or a write, from submission to completion.

use super::ring_failed_error;
use crate::buffer::Buffer;
use crate::engine::folder::{RawFile, advance_transfer};
use bytes::Bytes;
use io_uring::{opcode, squeue, types::Fd};
use std::io;
use std::mem;
use std::sync::Arc;
use tokio::sync::oneshot;
use types::ByteOffset;

/// An operation, with everything that the kernel needs until it completes.
pub(crate) struct RingOperation {
    pub(crate) file: Arc<RawFile>,
    pub(crate) buffer: Buffer,
    pub(crate) at: ByteOffset,
    /// Bytes moved so far: whole blocks.
    pub(crate) done: usize,
    pub(crate) work: OperationWork,
}

/// What to do, and where the result goes.
pub(crate) enum OperationWork {
    Read(oneshot::Sender<io::Result<Bytes>>),
    Write(oneshot::Sender<io::Result<()>>),
}

impl RingOperation {
    pub(crate) fn new(
        file: Arc<RawFile>,
        buffer: Buffer,
        at: ByteOffset,
        work: OperationWork,
    ) -> Self {
        Self {
            file,
            buffer,
            at,
            done: 0,
            work,
        }
    }

    /// The submission entry for the rest of the operation.
    pub(super) fn submission_entry(&mut self) -> squeue::Entry {
        let file = Fd(self.file.descriptor());
        let at = self.at.get() + self.done as u64;
        let rest = &mut self.buffer[self.done..];
        let piece = u32::try_from(self.file.next_length(rest.len())).expect("below 2 GiB");
        match self.work {
            OperationWork::Read(_) => opcode::Read::new(file, rest.as_mut_ptr(), piece)
                .offset(at)
                .build(),
            OperationWork::Write(_) => opcode::Write::new(file, rest.as_ptr(), piece)
                .offset(at)
                .build(),
        }
    }

    pub(super) fn is_write(&self) -> bool {
        matches!(self.work, OperationWork::Write(_))
    }

    /// Whether all bytes were moved.
    pub(super) fn is_complete(&self) -> bool {
        self.done == self.buffer.len()
    }

    /// Takes in a completion. Returns the operation's outcome, or `None` if its rest has to be submitted.
    pub(super) fn complete_part(&mut self, moved: io::Result<usize>) -> Option<io::Result<()>> {
        let ended = match self.work {
            OperationWork::Read(_) => io::ErrorKind::UnexpectedEof,
            OperationWork::Write(_) => io::ErrorKind::WriteZero,
        };
        match advance_transfer(self.done, moved, ended) {
            Err(error) => Some(Err(error)),
            Ok(done) => {
                self.done = done;
                self.is_complete().then_some(Ok(()))
            }
        }
    }

    /// Answers the caller. Closes the file first: after the answer, the caller may close the folder and expect its lock
    /// to be free.
    pub(super) fn answer(self, result: io::Result<()>) {
        drop(self.file);
        let _abandoned = match self.work {
            OperationWork::Read(answer) => {
                answer.send(result.map(|()| self.buffer.freeze())).is_err()
            }
            OperationWork::Write(answer) => answer.send(result).is_err(),
        };
    }

    /// Answers with an error while the kernel may still carry the operation out. Its memory is never freed.
    ///
    /// A write keeps its file open, too, and with it the lock of the folder. Otherwise the folder could be opened
    /// again, and this write could then undo a newer one.
    pub(super) fn abandon(self) {
        mem::forget(self.buffer);
        let _abandoned = match self.work {
            OperationWork::Read(answer) => {
                drop(self.file);
                answer.send(Err(ring_failed_error())).is_err()
            }
            OperationWork::Write(answer) => {
                mem::forget(self.file);
                answer.send(Err(ring_failed_error())).is_err()
            }
        };
    }
}
