//! Notices that this process is starved: it stands still most of the time, although it computes little.
//!
//! A thread of its own sleeps again and again, and adds up by how much it wakes too late. The kernel wakes such a thread
//! promptly on a busy machine, too. It is late under a tight processor limit, while the process is stopped or swapped out,
//! and while its virtual machine does not run. A process that is throttled because it computes much is only busy.

use messages::trouble::{Complaint, Symptom};
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use std::io;
use std::time::{Duration, Instant};
use types::background::run_essential;

/// Well below 100 ms, the usual period of a processor limit. Lateness of less than a beat does not count.
const BEAT: Duration = Duration::from_millis(25);
const WINDOW: Duration = Duration::from_secs(2);

static STARVED_SINCE: Mutex<Option<Instant>> = Mutex::new(None);

/// Watches the process until it ends.
///
/// # Errors
/// When no thread can be started.
pub fn watch() -> io::Result<()> {
    let thread = std::thread::Builder::new().name("pulse".to_owned());
    thread.spawn(|| run_essential("pulse", run)).map(drop)
}

/// `None` while the process is not starved, or not watched.
pub fn complaint() -> Option<Complaint> {
    Some(Complaint {
        symptom: Symptom::Starved,
        peer: None,
        seconds: STARVED_SINCE.lock().as_ref()?.elapsed().as_secs(),
    })
}

fn run() {
    loop {
        let (began, computed_before) = (Instant::now(), processor_time());
        let mut stood_still = Duration::ZERO;
        let mut woke = began;
        while woke - began < WINDOW {
            std::thread::sleep(BEAT);
            let before = std::mem::replace(&mut woke, Instant::now());
            if woke - before >= 2 * BEAT {
                stood_still += woke - before;
            }
        }
        let computed = processor_time().saturating_sub(computed_before);
        let mut since = STARVED_SINCE.lock();
        *since = is_starved(woke - began, stood_still, computed).then(|| since.unwrap_or(began));
    }
}

fn is_starved(window: Duration, stood_still: Duration, computed: Duration) -> bool {
    3 * stood_still >= 2 * window && 4 * computed < window
}

fn processor_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_process_is_not_starved() {
        let percent = |share: u32| WINDOW * share / 100;
        for (stood_still, computed, expected) in [
            (90, 5, true),
            (90, 200, false),
            (30, 5, false),
            (0, 0, false),
        ] {
            let found = is_starved(WINDOW, percent(stood_still), percent(computed));
            assert_eq!(found, expected, "{stood_still} {computed}");
        }
    }
}
