//! A limited number of things that are done at once, and handed out in fair order.

use crate::fair::semaphore::{FairSemaphore, Limits, Permit};
use crate::fair::share::Share;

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
    pub fn new(turns: usize) -> Self {
        Self(FairSemaphore::new(Limits {
            regular: turns,
            express: turns / TURNS_PER_EXPRESS_TURN,
            modest: 1,
            oversized: false,
        }))
    }

    /// Waits for a turn on the current [`Share`].
    pub async fn take(&self) -> Turn {
        Turn {
            _permit: self.0.acquire(&Share::current(), 1).await,
        }
    }
}
