//! What a script gets and returns: each call before it acts, and its outcome.

use crate::buffer::BLOCK;
use types::{ByteCount, ByteOffset};

/// The function that was called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Create,
    Open,
    List,
    Rename,
    Remove,
    SyncFolder,
    Free,
    Attached,
    Read,
    Write,
    Sync,
    SetLength,
    Allocate,
    Punch,
    Length,
    Links,
}

impl Operation {
    /// Whether the operation changes the disk or makes a change durable.
    pub fn changes(self) -> bool {
        !matches!(
            self,
            Self::Open
                | Self::List
                | Self::Free
                | Self::Attached
                | Self::Read
                | Self::Length
                | Self::Links
        )
    }
}

/// One call, as the script sees it before it acts.
#[derive(Clone, Debug)]
pub struct Call {
    /// Calls on this disk are numbered from 0.
    pub number: u64,
    /// The function that was called.
    pub operation: Operation,
    /// The name that is created, opened, renamed or removed; for calls on a file, its name when it was opened.
    pub name: String,
    /// The position of a read, a write or a hole.
    pub at: ByteOffset,
    /// The length of a read or a write, or the new length of the file.
    pub length: ByteCount,
}

/// What happens to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// It acts.
    Proceed,
    /// The device moves half of its blocks. The engine continues with the rest, which is a call of its own. A call that
    /// cannot be halved acts.
    Short,
    /// It fails with this errno. Any part of a write may have been written.
    Fail(i32),
    /// It waits for [`SimDisk::release`](super::SimDisk::release), and then acts. Writes and syncs of the folder act at
    /// once.
    Stall,
    /// The power fails while it acts: the call fails, and its change is pending like earlier ones.
    CutPower,
}

impl Call {
    /// The rest of a read or a write after half of its blocks were moved.
    pub(super) fn rest(&self) -> Option<Self> {
        let block = BLOCK as u64;
        let rest = ByteCount::new(self.length.get() / block / 2 * block);
        let moves = matches!(self.operation, Operation::Read | Operation::Write);
        (moves && rest > ByteCount::ZERO).then(|| Self {
            at: self.at + (self.length - rest),
            length: rest,
            ..self.clone()
        })
    }
}

pub(super) type Script = Box<dyn FnMut(&Call) -> CallOutcome + Send>;

/// A call without a position and a length.
pub(super) fn new_call(operation: Operation, name: &str) -> Call {
    Call {
        number: 0,
        operation,
        name: name.to_owned(),
        at: ByteOffset::ZERO,
        length: ByteCount::ZERO,
    }
}
