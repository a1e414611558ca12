//! Whether it is worth asking for the tasks of each disk. In an idle cluster, a server only asks for the news.

use messages::upkeep_news::WaitingTasks;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// Disks ask this often whatever the news say, so that a wrong hint only delays a task.
const ASK_ANYWAY: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct TaskHints {
    pub(super) deletes: TaskHint,
    pub(super) repairs: TaskHint,
}

impl TaskHints {
    pub(super) fn note(&self, waiting: WaitingTasks) {
        self.deletes.0.lock().0 = waiting.deletes;
        self.repairs.0.lock().0 = waiting.repairs;
    }
}

/// Whether tasks of one kind wait, and when the disks last asked for them.
#[derive(Debug, Default)]
pub(super) struct TaskHint(Mutex<(bool, Option<Instant>)>);

impl TaskHint {
    /// Whether the disks should ask now.
    pub(super) fn is_time_to_ask(&self) -> bool {
        let (waits, asked) = &mut *self.0.lock();
        let is_time = *waits || asked.is_none_or(|at| at.elapsed() >= ASK_ANYWAY);
        if is_time {
            *asked = Some(Instant::now());
        }
        is_time
    }
}
