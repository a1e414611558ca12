//! What this server knows about its own fitness. Nothing here waits for its disk.
//!
//! ```text
//! sound --its volume hangs or is slow, it is starved, or its links lose frames--> unsound
//!   ^------ a rest without any of these ------ resting <------ that ends ---------'
//! ```
//!
//! A server that is unsound or resting is not chosen as a successor, and stands for election only if nobody else does.

use crate::fitness::{HANGS_AFTER, SLOW_FACTOR, Standing};
use crate::time::millis;
use disk::WriteTimer;
use messages::trouble::{Complaint, Symptom, Vitals};
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use types::Backoff;

/// Faster writes are never slow, whatever the peers take.
const SLOW_FROM: Duration = Duration::from_millis(50);
/// Storing rows also computes, and waits for merges. So it only counts as hung, and only after this long.
const ROWS_HANG_AFTER: Duration = Duration::from_secs(8);
/// For so long after a hang, the write that hung still counts among the usual ones.
const HANG_LINGERS: Duration = Duration::from_secs(3);
/// Peers hear the worst time of so many looks. So one hiccup that all have had makes no server look better than another.
const LOOKS_REMEMBERED: usize = 10;
/// The rest doubles each time that the server gives way again within [`FORGIVEN_AFTER`].
const REST: Backoff = Backoff::new(Duration::from_secs(30), Duration::from_mins(16));
const FORGIVEN_AFTER: Duration = Duration::from_hours(1);
/// A write waits for the runtime a few times. It is not the volume's fault if it takes less than so many such waits.
const RUNTIME_WAITS: u32 = 8;
const NAP: Duration = Duration::from_millis(10);

pub(crate) struct OwnStanding {
    rows: Arc<WriteTimer>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Of the log, and of the audit trail.
    timers: Vec<Arc<WriteTimer>>,
    vitals: Vitals,
    volume_times: VecDeque<Option<Duration>>,
    volume_unsound_since: Option<Instant>,
    last_hung: Option<Instant>,
    last_unsound: Option<Instant>,
    /// When it last gave way, and the rest that this has earned.
    gave_way: Option<(Instant, Duration)>,
    /// The term in which it did. A hung leader does not learn of the next one, and tries again and again.
    gave_way_in: u64,
}

impl State {
    fn earned_rest(&self) -> Option<Duration> {
        let recent = self
            .gave_way
            .filter(|(at, _)| at.elapsed() < FORGIVEN_AFTER);
        recent.map(|(_, rest)| rest)
    }
}

impl OwnStanding {
    pub(crate) fn new(log: Arc<WriteTimer>, rows: Arc<WriteTimer>) -> Self {
        let timers = vec![log];
        let state = Mutex::new(State {
            timers,
            ..State::default()
        });
        Self { rows, state }
    }

    pub(crate) fn watch(&self, timer: Arc<WriteTimer>) {
        self.state().timers.push(timer);
    }

    /// How long its oldest running write has taken so far.
    pub(crate) fn waiting(&self) -> Duration {
        let rows = Some(self.rows.waiting()).filter(|waiting| *waiting >= ROWS_HANG_AFTER);
        let state = self.state();
        let others = state.timers.iter().map(|timer| timer.waiting());
        others.chain(rows).max().unwrap_or_default()
    }

    /// How long a write takes now. `None`: there was none lately.
    pub(crate) fn volume_time(&self) -> Option<Duration> {
        let waiting = Some(self.waiting()).filter(|waiting| *waiting >= SLOW_FROM);
        self.usual().max(waiting)
    }

    /// As the peers are told.
    pub(crate) fn standing(&self) -> Standing {
        let now = self.volume_time();
        let state = self.state();
        let rest = state.earned_rest().unwrap_or(REST.first);
        Standing {
            vitals: state.vitals.clone(),
            volume_ms: state
                .volume_times
                .iter()
                .copied()
                .chain([now])
                .max()
                .flatten()
                .map(millis),
            resting: state.last_unsound.is_some_and(|at| at.elapsed() < rest),
            trail_full: state.timers.iter().any(|timer| timer.is_full()),
        }
    }

    /// Adds its own symptoms to what its links show. `best_peer` is the fastest volume among the other voters.
    pub(crate) async fn look(&self, mut vitals: Vitals, best_peer: Option<Duration>) {
        let is_outpaced = |usual: &Duration| {
            *usual >= SLOW_FROM && best_peer.is_some_and(|best| *usual >= best * SLOW_FACTOR)
        };
        let is_slow = match self.usual().filter(is_outpaced) {
            Some(usual) => usual >= runtime_wait().await * RUNTIME_WAITS,
            None => false,
        };
        let (waiting, usual, now) = (self.waiting(), self.usual(), Instant::now());
        let mut state = self.state();
        if waiting >= HANGS_AFTER {
            state.last_hung = Some(now);
        }
        let has_hung = state.last_hung.is_some_and(|at| now - at < HANG_LINGERS);
        let symptom = match waiting >= HANGS_AFTER || (has_hung && is_slow) {
            true => Some(Symptom::VolumeHangs),
            false => is_slow.then_some(Symptom::VolumeSlow),
        };
        let since = state.volume_unsound_since.unwrap_or(now - waiting);
        state.volume_unsound_since = symptom.map(|_| since);
        let seconds = (now - since).as_secs();
        vitals.complaints.extend(symptom.map(|symptom| Complaint {
            symptom,
            peer: None,
            seconds,
        }));
        vitals.complaints.extend(rpc::pulse::complaint());
        state.vitals = vitals;
        if state.volume_times.len() == LOOKS_REMEMBERED {
            state.volume_times.pop_front();
        }
        state
            .volume_times
            .push_back(usual.map(|usual| usual.max(waiting)));
    }

    pub(crate) fn note_unsound(&self) {
        self.state().last_unsound = Some(Instant::now());
    }

    /// If the load itself is what makes a leader slow, the growing rest keeps it from being passed round and round.
    pub(crate) fn note_gave_way(&self, term: u64) {
        let mut state = self.state();
        if std::mem::replace(&mut state.gave_way_in, term) != term {
            let rest = REST.after_pause(state.earned_rest());
            state.gave_way = Some((Instant::now(), rest));
        }
    }

    fn usual(&self) -> Option<Duration> {
        self.state()
            .timers
            .iter()
            .filter_map(|timer| timer.usual())
            .max()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// How long a task waits for its turn at the moment.
async fn runtime_wait() -> Duration {
    const NAPS: u32 = 5;
    let began = Instant::now();
    for _ in 0..NAPS {
        sleep(NAP).await;
    }
    (began.elapsed() / NAPS).saturating_sub(NAP)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    async fn symptoms(own: &OwnStanding, best_peer_ms: u32) -> Vec<Symptom> {
        own.look(Vitals::default(), Some(best_peer_ms * MILLISECOND))
            .await;
        let complaints = own.standing().vitals.complaints;
        complaints.iter().map(|it| it.symptom).collect()
    }

    /// A volume is slow only beside faster peers. It hangs whatever they do.
    #[tokio::test(start_paused = true)]
    async fn volumes_are_compared_with_peers() {
        let log = Arc::<WriteTimer>::default();
        let own = OwnStanding::new(Arc::clone(&log), Arc::default());
        for (own_ms, peer_ms, expected) in [
            (30, 1, None),
            (300, 2, Some(Symptom::VolumeSlow)),
            (300, 200, None),
        ] {
            for _ in 0..3 {
                let _write = log.begin();
                sleep(own_ms * MILLISECOND).await;
            }
            assert_eq!(
                symptoms(&own, peer_ms).await,
                Vec::from_iter(expected),
                "{own_ms} {peer_ms}"
            );
        }
        let _hung = log.begin();
        sleep(HANGS_AFTER).await;
        assert_eq!(symptoms(&own, 9000).await, [Symptom::VolumeHangs]);
        assert_eq!(own.standing().volume_ms, Some(2000));
    }

    #[tokio::test(start_paused = true)]
    async fn the_end_of_a_hang_is_no_new_trouble() {
        let log = Arc::<WriteTimer>::default();
        let own = OwnStanding::new(Arc::clone(&log), Arc::default());
        let hung = log.begin();
        sleep(5 * HANGS_AFTER).await;
        assert_eq!(symptoms(&own, 1).await, [Symptom::VolumeHangs]);
        drop(hung);
        for _ in 0..8 {
            sleep(500 * MILLISECOND).await;
            assert_ne!(symptoms(&own, 1).await, [Symptom::VolumeSlow]);
        }
        assert_eq!(symptoms(&own, 1).await, []);
    }

    #[tokio::test(start_paused = true)]
    async fn the_rest_grows_with_each_handover() {
        let own = OwnStanding::new(Arc::default(), Arc::default());
        for (term, factor) in [(1, 1), (1, 1), (2, 2), (3, 4), (4, 1)] {
            if term == 4 {
                sleep(FORGIVEN_AFTER).await;
            }
            let rest = factor * REST.first;
            own.note_unsound();
            own.note_gave_way(term);
            sleep(rest - MILLISECOND).await;
            assert!(own.standing().resting);
            sleep(MILLISECOND).await;
            assert!(!own.standing().resting);
        }
    }
}
