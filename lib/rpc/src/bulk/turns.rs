//! How many calls to one server run at a time: as many as the server allows this caller.

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Calls at a time before the server's first answer.
const FIRST_TURNS: usize = 16;

pub(super) struct Turns {
    most: usize,
    free: Semaphore,
    counts: Mutex<Counts>,
}

struct Counts {
    allowed: usize,
    /// Free or taken. More than are allowed, until enough calls have ended.
    existing: usize,
}

/// Dropping it ends the turn.
pub(super) struct Turn<'a> {
    turns: &'a Turns,
    permit: Option<SemaphorePermit<'a>>,
}

impl Turns {
    pub(super) fn new(most: usize) -> Self {
        let allowed = most.min(FIRST_TURNS);
        Self {
            most,
            free: Semaphore::new(allowed),
            counts: Mutex::new(Counts {
                allowed,
                existing: allowed,
            }),
        }
    }

    pub(super) async fn take(&self) -> Turn<'_> {
        Turn {
            turns: self,
            permit: Some(self.free.acquire().await.expect("never closed")),
        }
    }

    pub(super) fn allowed(&self) -> usize {
        self.counts.lock().allowed
    }

    /// Takes note of what an answer allows. An answer without a number sets no limit.
    pub(super) fn allow(&self, connections: Option<usize>) {
        let allowed = connections.map_or(self.most, |allowed| allowed.max(1).min(self.most));
        let mut counts = self.counts.lock();
        counts.allowed = allowed;
        if allowed > counts.existing {
            self.free.add_permits(allowed - counts.existing);
            counts.existing = allowed;
        } else if allowed < counts.existing {
            counts.existing -= self.free.forget_permits(counts.existing - allowed);
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut counts = self.turns.counts.lock();
        if counts.existing > counts.allowed
            && let Some(permit) = self.permit.take()
        {
            permit.forget();
            counts.existing -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    fn take_all(turns: &Turns) -> Vec<Turn<'_>> {
        std::iter::from_fn(|| turns.take().now_or_never()).collect()
    }

    /// Turns that are taken go away when they end.
    #[test]
    fn turns_follow_what_the_server_allows() {
        let turns = Turns::new(40);
        assert_eq!(take_all(&turns).len(), FIRST_TURNS);
        for (said, expected) in [(None, 40), (Some(7), 7), (Some(0), 1), (Some(99), 40)] {
            let running = take_all(&turns);
            turns.allow(said);
            drop(running);
            assert_eq!(take_all(&turns).len(), expected, "{said:?}");
        }
        turns.allow(Some(3));
        assert_eq!(take_all(&turns).len(), 3);
    }
}
