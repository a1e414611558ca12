//! A limited number of things that are done at once, and handed out in fair order.

use crate::fair::semaphore::{FairSemaphore, Limits, Permit};
use crate::fair::share::Share;
use machine::Machine;

/// For this many turns there is one more, for a user who has none.
const TURNS_PER_EXPRESS_TURN: usize = 8;

#[derive(Debug)]
pub struct FairTurns(FairSemaphore);

/// Dropping it ends the turn.
#[derive(Debug)]
pub struct Turn {
    _permit: Permit,
}

impl FairTurns {
    /// So many turns on any machine.
    pub fn new(turns: usize) -> Self {
        Self::scaled(turns, Machine::SMALLEST)
    }

    /// So many turns on the smallest machine, and more on a larger one.
    pub fn scaled(turns: usize, machine: Machine) -> Self {
        let turns = machine.scaled(turns);
        let limits = Limits {
            regular: turns,
            express: turns / TURNS_PER_EXPRESS_TURN,
            modest: 1,
            oversized: false,
        };
        Self(FairSemaphore::for_all_cores(limits, machine))
    }

    /// Waits for a turn on the current [`Share`].
    pub async fn take(&self) -> Turn {
        Turn {
            _permit: self.0.acquire(&Share::current(), 1).await,
        }
    }
}
